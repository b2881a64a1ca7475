//! `completions`: a completion script for a shell.

use clap::CommandFactory;
use clap_complete::Shell;
use tensor_tools::output;

use super::Program;
use crate::exit::Failure;

pub(super) fn run(shell: Shell) -> Result<(), Failure> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Program::command(), "tensorchain", &mut script);
    Ok(output::bytes(&script)?)
}
