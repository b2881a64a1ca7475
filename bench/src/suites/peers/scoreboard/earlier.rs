//! Times another build of this program as a peer. It makes its own input, and speaks the protocol of the Python peers.

use std::io::{self, Write};
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use tensor_kernels::Kernels;
use tensor_kernels::devices::ISA_ENV;

use super::{ScoreboardOptions, cases};
use crate::error::{BenchError, PeerError};
use crate::harness::options::Options;
use crate::harness::runner::Bench;
use crate::record::work::Work;
use crate::suites::peers::cases::folder::Folder;
use crate::suites::peers::child::Script;
use crate::suites::peers::contender::Contender;

/// The command with which `program` serves a case, at the level and with the threads of `kernels`.
pub fn command(program: &Path, folder: &Path, id: &str, kernels: &Kernels, quick: bool) -> Command {
    let mut command = Command::new(program);
    command.args(["scoreboard", "--serve", id, "--threads", &kernels.threads().to_string()]);
    command.args(quick.then_some("--quick")).arg("--").arg(folder).env(ISA_ENV, kernels.level().name());
    command
}

/// Starts the other build. The inner error concerns only this case, and the outer one the program.
pub fn start(
    command: Command,
    scratch: &Path,
    work: &Work,
) -> Result<Result<Box<dyn Contender>, PeerError>, PeerError> {
    match Script::start(command, scratch) {
        Ok(script) if script.work() == work.variant => Ok(Ok(Box::new(script))),
        Ok(script) => Ok(Err(PeerError::Refused(format!("its case of this name is {}", script.work())))),
        Err(refused @ PeerError::Refused(_)) => Ok(Err(refused)),
        Err(error) => Err(error),
    }
}

/// The other end: prepares the case `id`, then answers each line of stdin.
pub(crate) fn serve(
    id: &str,
    options: Options,
    board: &ScoreboardOptions,
    out: &mut impl Write,
) -> Result<(), BenchError> {
    let mut reply = |line: Value| writeln!(out, "{line}").and_then(|()| out.flush());
    let Some(case) = cases::all().into_iter().find(|case| case.id == id) else {
        return Ok(reply(json!({ "error": "it has no such case" }))?);
    };
    let workload =
        Folder::read(&board.folder, std::slice::from_ref(&case), options.quick)?.workload(id, case.input)?;
    let kernels = Bench::new(options)?.kernels()?.pop().ok_or(BenchError::NothingToRun)?;
    let mut ours = workload.ours(&kernels)?.ok_or(PeerError::NotInstalled)?;
    reply(json!({ "isa": ours.isa(), "work": workload.work().variant }))?;
    for line in io::stdin().lines() {
        if let Some(file) = line?.strip_prefix("answer ") {
            let values = ours.answer()?;
            std::fs::write(file, values.iter().flat_map(|value| value.to_le_bytes()).collect::<Vec<_>>())?;
            reply(json!({ "values": values.len() }))?;
        } else {
            let (wall, cpu) = ours.sample()?;
            reply(json!({ "wall_s": wall.as_secs_f64(), "cpu_s": cpu.as_secs_f64() }))?;
        }
    }
    Ok(())
}
