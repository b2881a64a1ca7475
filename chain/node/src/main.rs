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

/// By default the allocator keeps growing reserves of addresses for each thread, which count against a `ulimit`. It reads
/// its settings before `main`, so under such a limit the program starts again with others, unless the user has chosen some.
#[cfg(target_os = "linux")]
fn restart_without_reserves() {
    use std::env;
    use std::os::unix::process::CommandExt;

    const SETTINGS: &str = "_RJEM_MALLOC_CONF";

    if env::var_os(SETTINGS).is_none()
        && memory_limit::has_limit()
        && let Ok(program) = env::current_exe()
    {
        let mut command = std::process::Command::new(program);
        command.args(env::args_os().skip(1)).env(SETTINGS, "narenas:1,retain:false,dirty_decay_ms:0");
        // If this fails, the command only needs more memory.
        let _ = command.exec();
    }
}

fn run(cli: Program) -> Result<(), Failure> {
    if matches!(cli.command, Command::Node(_)) {
        // They give memory back while a node idles. Some systems have none, and other commands would only pay for their stacks.
        let _ = tikv_jemalloc_ctl::background_thread::write(true);
        tensor_tools::logging::start_queue()
            .map_err(|error| Failure::new(Exit::Failed, format!("cannot start the log: {error}")))?;
    }

    // These handle signals themselves: a node drains its requests, the demo stops its nodes, and the shell cancels a
    // statement.
    let watches = match &cli.command {
        Command::Node(_) => true,
        Command::Demo(args) => args.watches_for_interrupts(),
        Command::Sql(args) => args.is_interactive(),
        _ => false,
    };
    #[cfg(target_os = "linux")]
    if !watches {
        restart_without_reserves();
    }

    let config = cli.config()?;
    logging::start(&config);
    if !watches {
        memory_limit::install(PROGRAM);
        interrupt::install()?;
    }

    commands::run(cli.command, &config)
}
