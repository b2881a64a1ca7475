//! Parses the arguments, runs one command, and turns the outcome into an exit code.
#![forbid(unsafe_code)]

use std::process::ExitCode;

use clap::Parser;
use clap::error::ErrorKind::{DisplayHelp, DisplayHelpOnMissingArgumentOrSubcommand};
use tensor_kernels::internal::allocator::Watched;
use tensor_node::commands::program::{Command, Program};
use tensor_node::exit::{Exit, Failure};
use tensor_node::{commands, logging};
use tensor_tools::{exit, interrupt, memory_limit, stderr};
use tikv_jemallocator::Jemalloc;

const PROGRAM: &str = "tensorchain";

/// A node allocates buffers of every size on many threads. With this allocator a write takes a tenth less time than
/// with mimalloc, and a node a quarter less memory.
#[global_allocator]
static ALLOCATOR: Watched<Jemalloc> = Watched(Jemalloc);

fn main() -> ExitCode {
    memory_limit::share_one_arena();
    let cli = match Program::try_parse() {
        Ok(cli) => cli,
        Err(mut answer) => {
            if matches!(answer.kind(), DisplayHelp | DisplayHelpOnMissingArgumentOrSubcommand) {
                answer = Program::with_help().try_get_matches().err().unwrap_or(answer);
            }
            // Help and version go to stdout with code 0; everything else is a usage error.
            let _ = answer.print();
            return if answer.use_stderr() { Exit::Usage } else { Exit::Ok }.into();
        }
    };

    let _flush_at_exit = stderr::FlushGuard;
    exit::report(PROGRAM, run(cli))
}

fn run(cli: Program) -> Result<(), Failure> {
    if matches!(cli.command, Command::Node(_)) {
        // They give memory back while a node idles. Some systems have none, and other commands would only pay for their stacks.
        let _ = tikv_jemalloc_ctl::background_thread::write(true);
        tensor_tools::logging::start_queue()
            .map_err(|error| Failure::new(Exit::Failed, format!("cannot start the log: {error}")))?;
    }
    let config = cli.config()?;
    logging::start(&config);

    // These handle signals themselves: a node drains its requests, the demo stops its nodes, and the shell cancels a
    // statement.
    let watches = match &cli.command {
        Command::Node(_) => true,
        Command::Demo(args) => args.watches_for_interrupts(),
        Command::Sql(args) => args.is_interactive(),
        _ => false,
    };
    if !watches {
        memory_limit::install(PROGRAM);
        interrupt::install()?;
    }

    commands::run(cli.command, &config)
}
