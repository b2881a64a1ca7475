//! Line editing: statements of several lines, history and completion. Only this file uses rustyline.

use std::path::PathBuf;

use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::FileHistory;
use rustyline::validate::{ValidationContext, ValidationResult, Validator};
use rustyline::{CompletionType, Context, Helper};
use tensor_sql::Table;
use tensor_tools::notice;

use crate::config::Config;
use crate::exit::{Exit, Failure};

const HISTORY_FILE: &str = ".tensorchain_history";
const HISTORY_ENTRIES: usize = 1_000;
const KEYWORDS: &str = "ANALYZE AND AS ASC BEGIN BETWEEN BLOCK BY CHAIN CLUSTER CODEBOOK COMMIT CONFLICT CONNECT DELETE DESC \
    DISCONNECT DO DRIFT EXPLAIN FROM GLOBAL HEIGHT HISTORY IN INSERT INTO IS LEADER LIKE LIMIT LOCAL NODES NOT NOTHING NULL OF \
    OFFSET ON OR ORDER RELEASE RETURNING ROLLBACK SAVEPOINT SELECT SET SHARD SHOW SIMILAR STATUS TIP TO TRANSACTION \
    TRANSITIONS UPDATE VALUES VERIFY WHERE";

pub(super) struct Editor<'c> {
    config: &'c Config,
    lines: rustyline::Editor<Sql, FileHistory>,
    /// `None` without a home directory, or once the file has failed.
    history: Option<PathBuf>,
}

impl<'c> Editor<'c> {
    pub(super) fn new(config: &'c Config) -> Result<Self, Failure> {
        let settings =
            rustyline::Config::builder().completion_type(CompletionType::List).history_ignore_space(true);
        let settings = settings.max_history_size(HISTORY_ENTRIES).map_err(failed)?.build();
        let mut lines = rustyline::Editor::with_config(settings).map_err(failed)?;
        lines.set_helper(Some(Sql));
        let history = std::env::home_dir().map(|home| home.join(HISTORY_FILE));
        let mut editor = Self { config, lines, history };
        editor.with_history(|lines, file| if file.exists() { lines.load_history(file) } else { Ok(()) });
        Ok(editor)
    }

    /// Reads complete statements or a meta-command. `None` at the end of the input.
    pub(super) fn read(&mut self, prompt: &str) -> Result<Option<String>, Failure> {
        let text = match self.lines.readline(prompt) {
            Ok(text) => text,
            Err(ReadlineError::Interrupted) => String::new(),
            Err(ReadlineError::Eof) => return Ok(None),
            Err(error) => return Err(failed(error)),
        };
        if self.lines.add_history_entry(&text).map_err(failed)? {
            self.with_history(|lines, file| lines.append_history(file));
        }
        Ok(Some(text))
    }

    fn with_history(
        &mut self,
        action: impl FnOnce(&mut rustyline::Editor<Sql, FileHistory>, &PathBuf) -> rustyline::Result<()>,
    ) {
        let Some(file) = self.history.take() else { return };
        match action(&mut self.lines, &file) {
            Ok(()) => self.history = Some(file),
            Err(error) => notice::warning(
                &self.config.local(),
                format_args!("keeping no history: {}: {error}", file.display()),
            ),
        }
    }
}

fn failed(error: ReadlineError) -> Failure {
    Failure::new(Exit::Failed, format!("cannot read from the terminal: {error}"))
}

/// The name of a command to the shell itself, which needs no semicolon.
pub(super) fn meta_command(text: &str) -> Option<&str> {
    let word = text.trim().trim_end_matches(';');
    word.strip_prefix('\\').or_else(|| ["help", "quit", "exit"].contains(&word).then_some(word))
}

/// The words that start with `start`. Keywords follow its case.
fn completions(start: &str) -> Vec<String> {
    let is_lower = start.chars().any(|c| c.is_ascii_lowercase());
    let keywords =
        KEYWORDS.split_whitespace().map(|word| if is_lower { word.to_lowercase() } else { word.to_owned() });
    let tables = Table::all().map(|table| table.name().to_owned());
    let columns = Table::all().flat_map(Table::columns).map(|column| column.name);
    let mut words: Vec<_> = keywords.chain(tables).chain(columns).collect();
    let start = if is_lower { start.to_lowercase() } else { start.to_owned() };
    words.retain(|word| word.starts_with(&start));
    words.sort();
    words.dedup();
    words
}

struct Sql;

impl Completer for Sql {
    type Candidate = String;

    fn complete(&self, line: &str, end: usize, _: &Context<'_>) -> rustyline::Result<(usize, Vec<String>)> {
        let start = line[..end].trim_end_matches(|c: char| c.is_alphanumeric() || c == '_').len();
        Ok((start, completions(&line[start..end])))
    }
}

impl Validator for Sql {
    fn validate(&self, context: &mut ValidationContext<'_>) -> rustyline::Result<ValidationResult> {
        let text = context.input();
        let is_complete =
            text.trim().is_empty() || meta_command(text).is_some() || tensor_sql::is_complete(text);
        Ok(if is_complete { ValidationResult::Valid(None) } else { ValidationResult::Incomplete })
    }
}

impl Hinter for Sql {
    type Hint = String;
}

impl Highlighter for Sql {}

impl Helper for Sql {}

#[cfg(test)]
mod tests {
    use super::completions;

    #[test]
    fn keywords_tables_and_columns_complete_in_the_case_that_was_typed() {
        assert_eq!(completions("SEL"), ["SELECT"]);
        assert_eq!(completions("ve"), ["vectors", "verify"]);
        assert_eq!(completions("Emb"), ["embedding"]);
        assert_eq!(completions("hei"), ["height"]);
    }
}
