//! `man`: a manual page in roff.

use clap::CommandFactory;
use tensor_tools::output;

use super::Program;
use crate::exit::{Exit, Failure};

/// The page of a command, or of the program where none is named.
pub(super) fn run(command: &[String]) -> Result<(), Failure> {
    let mut program = Program::command();
    program.build();
    let unknown = || Failure::new(Exit::Usage, format!("there is no command {:?}", command.join(" ")));
    let found =
        command.iter().try_fold(&program, |above, name| above.find_subcommand(name)).ok_or_else(unknown)?;
    let mut page = Vec::new();
    let source = format!("{} {}", program.get_name(), program.get_version().unwrap_or_default());
    let rendered = clap_mangen::Man::new(found.clone()).source(source).render(&mut page);
    rendered.map_err(|error| Failure::new(Exit::Failed, error))?;
    Ok(output::bytes(&page)?)
}
