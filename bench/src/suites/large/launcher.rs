//! Starts a contender so that it dies with the harness, even after `kill -9`. An orphan would compute for hours, and
//! distort later measurements.
//!
//! Only a process itself can ask for a signal at its parent's death. So the child starts as `tensor-bench`, asks for it,
//! and then executes the contender.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

/// The contender's command line.
#[derive(Debug, clap::Args)]
pub(crate) struct LaunchOptions {
    program: OsString,
    arguments: Vec<OsString>,
}

/// A command that runs `contender`, with its arguments and variables, through the launcher in `bench`.
pub(super) fn wrap(bench: &Path, contender: &Command) -> Command {
    let mut command = Command::new(bench);
    command.args(["large-launch", "--"]).arg(contender.get_program()).args(contender.get_args());
    for (name, value) in contender.get_envs() {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    command
}

/// Becomes the contender, and so returns only on failure.
pub(crate) fn launch(options: &LaunchOptions) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
    Err(Command::new(&options.program).args(&options.arguments).exec())
}
