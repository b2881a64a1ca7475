//! `config show`: the effective settings and their origins.

use tensor_tools::output;

use crate::config::{Config, Setting};
use crate::exit::Failure;

pub(super) fn run(config: &Config, with_origin: bool) -> Result<(), Failure> {
    let line = |Setting { key, value, origin }: &Setting| match with_origin {
        true => format!("{key:<26} {value:<24} {origin}\n"),
        false => format!("{key:<26} {value}\n"),
    };
    let table: String = config.settings().iter().map(line).collect();
    Ok(output::field(config.output, "settings", config.settings(), table)?)
}
