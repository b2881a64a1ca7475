//! The report of any chain. Keys are users' text: they appear only in tables, escaped, and never in a plot.

use chrono::{DateTime, SecondsFormat};
use tensor_kernels::SparseVec;

use super::plots::{self, Share};
use super::{escape, page, section};
use crate::classes::{self, Classes};
use crate::demo::WINDOW;
use crate::demo::survey::{Shown, Survey};
use crate::format::{counted, grouped, percent, significant};

/// Components of a delta that are drawn.
const COMPONENTS: usize = 40;
/// Characters of a key that are shown.
const KEY_CHARS: usize = 60;

/// The report as one HTML document.
pub fn html(survey: &Survey) -> String {
    let mut body =
        format!("<p>{}.</p>\n{}", escape(&format!("The chain has {}", survey.parameters)), facts(survey));
    if survey.transactions == 0 {
        body += &section("Nothing to draw yet", "The chain has only its genesis block.", "");
    } else {
        body += &moves(survey);
        body += &conflicts(survey);
        body.extend(survey.alike.iter().map(|blocks| alike(blocks)));
        body += &codebook(survey);
    }
    body += &format!("<footer>Drawn by Tensor Chain {}.</footer>\n", env!("CARGO_PKG_VERSION"));
    page(&format!("Tensor Chain: {}", counted(survey.tip.height.0, "block")), &body)
}

fn facts(survey: &Survey) -> String {
    let facts = [
        ("Blocks", survey.tip.height.0),
        ("Transactions", survey.transactions),
        ("Writes", survey.writes),
        ("Supplied deltas", survey.supplied),
    ];
    let facts = facts.map(|(name, count)| format!("<div><dt>{name}</dt><dd>{}</dd></div>\n", grouped(count)));
    format!(
        "<section><dl>\n{}</dl>\n<p class=\"below\">Tip hash <code>{}</code><br>State root <code>{}</code><br>\
         <code>tensorchain verify</code> checks them.</p>\n</section>\n",
        facts.concat(),
        survey.tip.hash,
        survey.tip.state_root
    )
}

fn moves(survey: &Survey) -> String {
    let mut note = "The norm of each block's delta, and the blocks with the largest.".to_owned();
    if (survey.norms.len() as u64) < survey.tip.height.0 {
        note += " Each point is the largest of a run of blocks.";
    }
    if survey.supplied < survey.transactions {
        note += " Transactions without a supplied delta have one that is derived from their writes.";
    }
    let drawn = plots::over_heights(&survey.norms, "‖delta‖") + &table(&survey.largest, "norm");
    section("How far each block moved", &note, &drawn)
}

fn conflicts(survey: &Survey) -> String {
    const TITLE: &str = "Could two transactions be merged?";
    let spans: Vec<Classes> = survey.spans.iter().map(|span| span.1).collect();
    let total = classes::total(&spans);
    if total.pairs == 0 {
        return section(TITLE, "Only supplied deltas can conflict, and this chain has fewer than two.", "");
    }
    let share = |name, color, count: fn(&Classes) -> u64| {
        let values = spans.iter().map(|span| span.share(count(span))).collect();
        (format!("{name} {}", percent(total.share(count(&total)))), Share { name, color, values })
    };
    let (totals, shares): (Vec<_>, Vec<_>) = [
        share("conflicting: by cosine", "var(--plot-4)", |c| c.conflicting_by_cosine),
        share("conflicting: by overlap", "var(--plot-3)", |c| c.conflicting_by_overlap),
        share("low conflict", "var(--plot-2)", |c| c.low_conflict),
        share("orthogonal", "var(--plot-5)", |c| c.orthogonal),
    ]
    .into_iter()
    .unzip();
    let note = format!(
        "Classes of {} inside windows of {WINDOW} supplied deltas, keys taken as disjoint: {}.",
        counted(total.pairs, "pair"),
        totals.join("; ")
    );
    let heights: Vec<u64> = survey.spans.iter().map(|span| span.0).collect();
    section(TITLE, &note, &plots::shares_over_heights(&heights, &shares))
}

fn alike(blocks: &[Shown]) -> String {
    let [event, _, ..] = blocks else { return String::new() };
    let mut strongest: Vec<(u32, f32)> =
        event.delta.indices().iter().copied().zip(event.delta.values().iter().copied()).collect();
    strongest.sort_by(|a, b| b.1.abs().total_cmp(&a.1.abs()));
    let mut columns: Vec<u32> = strongest.iter().take(COMPONENTS).map(|&(index, _)| index).collect();
    columns.sort_unstable();
    let component = |delta: &SparseVec, index: &u32| {
        delta.indices().binary_search(index).map_or(0.0, |at| f64::from(delta.values()[at]))
    };
    let row = |block: &Shown| -> (String, Vec<f64>) {
        (
            format!("block {}", block.height),
            columns.iter().map(|index| component(&block.delta, index)).collect(),
        )
    };
    let rows: Vec<_> = blocks.iter().map(row).collect();
    let names: Vec<_> = columns.iter().map(u32::to_string).collect();
    let note = "The largest components of its delta, and the same components of the most similar blocks. Blue is \
                positive, red negative.";
    let drawn = plots::signed_grid(&rows, &names) + &table(blocks, "cosine");
    section(&format!("Blocks like block {}", event.height), note, &drawn)
}

fn codebook(survey: &Survey) -> String {
    let Some((codebook, members)) = &survey.codebook else { return String::new() };
    let mut members = members.clone();
    members.sort_unstable_by(|a, b| b.cmp(a));
    let bars: Vec<_> =
        (1u32..).zip(&members).map(|(rank, &blocks)| (rank.to_string(), blocks as f64)).collect();
    let note = format!(
        "k-means found {} typical deltas in {}, spread over the chain; they explain {} of the variance. How many \
         blocks each stands for:",
        codebook.entries,
        counted(members.iter().sum(), "block"),
        percent(codebook.explained_variance)
    );
    section("A vocabulary of typical blocks", &note, &plots::bars(&bars, "entry, most used first", "blocks"))
}

fn table(blocks: &[Shown], figure: &str) -> String {
    let row = |block: &Shown| {
        let mut keys = block.keys.iter().map(|key| code(key)).collect::<Vec<_>>().join(", ");
        if block.writes > block.keys.len() {
            keys += &format!(" and {} more", grouped((block.writes - block.keys.len()) as u64));
        }
        let (height, time, figure) = (block.height, rfc3339(block.timestamp_ms), significant(block.figure));
        format!("<tr><td>{height}</td><td>{time}</td><td>{figure}</td><td>{keys}</td></tr>\n")
    };
    let rows: String = blocks.iter().map(row).collect();
    if rows.is_empty() {
        return rows;
    }
    format!("\n<table><tr><th>block</th><th>time</th><th>{figure}</th><th>keys</th></tr>\n{rows}</table>")
}

fn code(key: &str) -> String {
    let mut characters = key.chars().map(|c| if c.is_control() { char::REPLACEMENT_CHARACTER } else { c });
    let mut shown: String = characters.by_ref().take(KEY_CHARS).collect();
    shown.extend(characters.next().map(|_| '…'));
    format!("<code>{}</code>", escape(&shown))
}

fn rfc3339(unix_ms: u64) -> String {
    let time = i64::try_from(unix_ms).ok().and_then(DateTime::from_timestamp_millis);
    time.map_or_else(|| format!("{unix_ms} ms"), |time| time.to_rfc3339_opts(SecondsFormat::Millis, true))
}
