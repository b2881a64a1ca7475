//! `sql`: runs statements from the arguments, from stdin, or in an interactive shell.

mod connection;
mod editor;
mod print;

use std::io::{self, BufRead, IsTerminal, Read, Write};

use clap::Args;
use tensor_client::wire::SqlError;
use tensor_tools::notice;

use self::connection::Connection;
use self::editor::Editor;
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// Maximum bytes of stdin that are held while a statement is incomplete.
const MAX_PENDING_BYTES: usize = 8 << 20;

pub(crate) const HELP: &str = "Examples:
  tensorchain sql -c \"INSERT INTO kv (key, value) VALUES ('greeting', 'hello')\" -c 'CHAIN TIP'
  tensorchain sql -c \"SELECT key FROM vectors ORDER BY embedding <=> '[0.6, 0.8]' LIMIT 3\"
  tensorchain sql --endpoint http://127.0.0.1:8001 < script.sql";

const SHELL_HELP: &str =
    "End a statement with a semicolon. Tab completes, Ctrl-C cancels, and \\q or Ctrl-D quits.

  SELECT … FROM kv | vectors | history | blocks [AS OF HEIGHT n] [WHERE …] [ORDER BY …] [LIMIT k]
  SELECT key FROM vectors ORDER BY embedding <=> '[…]' LIMIT k     also <-> and <#>
  INSERT, UPDATE, DELETE                                           on kv and vectors
  BEGIN, SAVEPOINT name, SET delta = '[…]', COMMIT, ROLLBACK
  CHAIN HEIGHT | TIP | BLOCK n | VERIFY | HISTORY 'key' | SIMILAR […] LIMIT k | DRIFT FROM a TO b
  SHOW CODEBOOK GLOBAL | LOCAL 'domain', ANALYZE CODEBOOK TRANSITIONS, ROLLBACK CHAIN TO n
  CLUSTER STATUS | NODES | LEADER | CONNECT 'host:port,…' | DISCONNECT
";

/// Arguments of `sql`.
#[derive(Debug, Args)]
#[non_exhaustive]
pub struct SqlArgs {
    /// Run these statements and exit. May be repeated.
    #[arg(short, long, value_name = "SQL", allow_hyphen_values = true)]
    pub command: Vec<String>,
}

impl SqlArgs {
    /// Whether this starts the shell, in which Ctrl-C cancels a statement instead of ending the program.
    #[must_use]
    pub fn is_interactive(&self) -> bool {
        self.command.is_empty() && io::stdin().is_terminal()
    }
}

pub(super) fn run(config: &Config, args: &SqlArgs) -> Result<(), Failure> {
    let mut connection = Connection::new(config, args.is_interactive())?;
    let ran = match args.command.as_slice() {
        [] if args.is_interactive() => interact(config, &mut connection),
        [] => run_stdin(&mut connection),
        texts => texts.iter().try_for_each(|text| run_text(&mut connection, text, 0)),
    };
    let is_left_open = connection.is_in_transaction();
    ran.and(connection.close())?;
    let message = "the transaction was not committed, and was rolled back";
    match (is_left_open, args.is_interactive()) {
        (true, false) => return Err(Failure::new(Exit::Failed, message)),
        (true, true) => notice::warning(&config.local(), message),
        (false, _) => {}
    }
    Ok(())
}

fn interact(config: &Config, connection: &mut Connection<'_>) -> Result<(), Failure> {
    let mut editor = Editor::new(config)?;
    notice::info(&config.local(), "Type help for a list of statements, and \\q to quit.");
    while let Some(text) = editor.read(&connection.prompt())? {
        let ran = match editor::meta_command(&text) {
            Some("q" | "quit" | "exit") => break,
            Some("?" | "h" | "help") => {
                tensor_tools::output::bytes(SHELL_HELP.as_bytes()).map_err(Failure::from)
            }
            Some(other) => Err(Failure::new(Exit::Usage, format!("unknown command \\{other}; try help"))),
            None => run_text(connection, &text, 0),
        };
        if let Some(message) = ran.as_ref().err().and_then(Failure::message) {
            // A closed stderr must not end the shell.
            let _ = writeln!(io::stderr(), "error: {message}");
        }
    }
    Ok(())
}

/// Runs each statement as soon as its last line has arrived.
fn run_stdin(connection: &mut Connection<'_>) -> Result<(), Failure> {
    let (mut stdin, mut pending, mut lines_before) = (io::stdin().lock(), String::new(), 0);
    loop {
        let start = pending.len();
        let read = (&mut stdin).take((MAX_PENDING_BYTES + 1 - start) as u64).read_line(&mut pending);
        if read.map_err(|error| Failure::new(Exit::Failed, format!("cannot read stdin: {error}")))? == 0 {
            return run_text(connection, &pending, lines_before);
        }
        if pending.len() > MAX_PENDING_BYTES {
            let line = lines_before + 1;
            let message = format!(
                "the text from line {line} on exceeds {MAX_PENDING_BYTES} bytes before a line ends a statement"
            );
            return Err(Failure::new(Exit::Failed, message));
        }
        if pending[start..].contains(';') && tensor_sql::is_complete(&pending) {
            run_text(connection, &pending, lines_before)?;
            lines_before += pending.lines().count();
            pending.clear();
        }
    }
}

/// Runs statements one by one, until one fails.
fn run_text(connection: &mut Connection<'_>, text: &str, lines_before: usize) -> Result<(), Failure> {
    // Some editors begin a file with a byte order mark.
    let text = text.trim_prefix('\u{feff}');
    for piece in tensor_sql::split(text) {
        if let Some(error) = connection.run(piece.text)? {
            let place =
                error.position.map(|position| print::place(text, piece.offset + position, lines_before));
            let hint = error.hint.as_ref().map(|hint| format!("\nhint: {hint}"));
            let message = format!(
                "{}{}{}",
                print::escaped(&error.to_string()),
                place.unwrap_or_default(),
                hint.unwrap_or_default()
            );
            return Err(Failure::new(exit_of(&error), message));
        }
    }
    Ok(())
}

fn exit_of(error: &SqlError) -> Exit {
    match error.code.as_str() {
        "40001" | "23505" => Exit::Unexpected,
        "40003" => Exit::Timeout,
        "57P01" | "57P03" | "53000" => Exit::Unavailable,
        "53100" => Exit::NoSpace,
        "XX001" => Exit::Corruption,
        _ => Exit::Failed,
    }
}
