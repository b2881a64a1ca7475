//! `--block`: the sets of rows that are compared with each other.

use clap::Args;
use tensor_datasets::files::Keys;
use tensor_datasets::tasks::{Block, UnmatchedKeys, blocks};

use super::input::Input;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::format::counted;

#[derive(Debug, Args)]
pub(super) struct BlockArgs {
    /// Compare only rows that have the same values in these columns, separated by commas.
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',')]
    pub(super) block: Vec<String>,
}

impl BlockArgs {
    /// Like [`of`](Self::of), without the rows whose texts are too incomplete to be in a pair.
    pub(super) fn for_pairs(
        &self,
        config: &Config,
        first: &Input,
        second: Option<(&Input, &[String])>,
    ) -> Result<Vec<Block>, Failure> {
        let mut blocks = self.of(config, first, second)?;
        let second = second.map(|(input, _)| input);

        std::iter::once(first)
            .chain(second)
            .for_each(|input| input.add_warnings(config, input.text_gaps.warnings()));
        let [own, other] = [first, second.unwrap_or(first)].map(|input| &input.text_gaps.unmatchable);
        blocks.iter_mut().for_each(|block| block.remove(own, other));
        Ok(blocks)
    }

    /// Like [`for_pairs`](Self::for_pairs). The rows of a key that the `older` table lacks still form a block.
    pub(super) fn for_duplicates(
        &self,
        config: &Config,
        input: &Input,
        older: Option<&Input>,
    ) -> Result<Vec<Block>, Failure> {
        let Some(older) = older.filter(|_| !self.block.is_empty()) else {
            return self.for_pairs(config, input, older.map(|older| (older, &[][..])));
        };
        let mut own = read_cells(config, input, "--block", &self.block)?;
        let mut others = read_cells(config, older, "--block", &self.block)?;
        own.align_with(&mut others);

        let all = [keys(input, 0, &own)?, keys(older, 1, &others)?].concat();
        let mut blocks = blocks(&all, &[]).map_err(input.too_large())?;
        for block in &mut blocks {
            let own_rows = block.first.partition_point(|&row| (row as usize) < input.rows());
            block.second = block.first.drain(own_rows..).map(|row| row - input.rows() as u32).collect();
            block.remove(&input.text_gaps.unmatchable, &older.text_gaps.unmatchable);
        }
        blocks.retain(|block| !block.first.is_empty());
        for table in [input, older] {
            table.add_warnings(config, table.text_gaps.warnings());
        }
        Ok(blocks)
    }

    /// The blocks of one file, or of two. The second comes with its own columns, if they differ.
    pub(super) fn of(
        &self,
        config: &Config,
        first: &Input,
        second: Option<(&Input, &[String])>,
    ) -> Result<Vec<Block>, Failure> {
        if self.block.is_empty() {
            let whole = Block::whole(first.rows(), second.map_or(0, |(input, _)| input.rows()));
            return Ok(vec![whole.map_err(first.too_large())?]);
        }

        let mut own = read_cells(config, first, "--block", &self.block)?;
        let Some((second, columns)) = second else {
            return blocks(&keys(first, 0, &own)?, &[]).map_err(first.too_large());
        };
        let mut others = match columns {
            [] => read_cells(config, second, "--block", &self.block)?,
            _ if columns.len() == self.block.len() => read_cells(config, second, "--query-block", columns)?,
            _ => return Err(Failure::new(Exit::Usage, "--query-block needs as many columns as --block")),
        };
        own.align_with(&mut others);

        let own = keys(first, 0, &own)?;
        let others = keys(second, 1, &others)?;
        let blocks = blocks(&own, &others).map_err(first.too_large())?;

        if let Some(UnmatchedKeys { rows, example, first_example }) =
            UnmatchedKeys::find(&blocks, &own, &others)
        {
            let rows = counted(rows as u64, "row");
            let first = first.path.display();
            let warning = format!(
                "{rows} with a value of --block that {first} lacks, and so without a match, such as {example}; \
                 {first} has {first_example}"
            );
            second.add_warnings(config, [warning]);
        }
        Ok(blocks)
    }
}

fn read_cells(config: &Config, input: &Input, flag: &str, columns: &[String]) -> Result<Keys, Failure> {
    let cells = input.table_for(flag)?.keys(flag, columns)?;

    let unknown = cells.unknown_rows();
    let warning = |first| {
        format!(
            "rows with an error or an uncomputed formula in {flag} match nothing ({} in all, first: row {first})",
            unknown.len()
        )
    };
    input.add_warnings(config, unknown.first().map(warning));
    Ok(cells)
}

/// The key of each row. A row with an unknown cell gets a key of its own, which `side` tells from those of the other
/// file.
fn keys(input: &Input, side: u8, cells: &Keys) -> Result<Vec<String>, Failure> {
    let texts = |row| cells.row(input.number(row));
    let bytes: usize = (0..input.rows()).flat_map(texts).map(|text| text.len() + 48).sum();
    input.check_memory(bytes as u64, "the blocks")?;

    // No other key begins with a space.
    let key = |row| match cells.unknown_rows().binary_search(&input.number(row)) {
        Ok(_) => format!(" {side} {row}"),
        Err(_) => texts(row).join("\0"),
    };
    Ok((0..input.rows()).map(key).collect())
}
