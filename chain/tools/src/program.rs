//! The command line of `tensor-tools`, which the program of that name and the Python package both run.

use std::ffi::OsString;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::commands::{caps, data, demo, files};
use crate::config::{Config, Flags, GlobalArgs, GpuArgs};
use crate::exit::{Exit, Failure};
use crate::{interrupt, logging, memory_limit, notice};

const PROGRAM: &str = "tensor-tools";
const FULL_PROGRAM: &str = "The program tensorchain has these commands and those of the ledger. From its source: cargo run --release -- --help";

/// Exact vector search, matching and clustering on data files.
#[derive(Debug, Parser)]
#[command(name = PROGRAM, version, max_term_width = 100, after_help = FULL_PROGRAM)]
#[command(mut_arg("endpoint", |flag| flag.hide(true)))]
#[command(mut_arg("data_dir", |flag| flag.help("For demo: keep its chain in this directory")))]
struct Program {
    #[command(flatten)]
    global: GlobalArgs,
    #[command(flatten)]
    gpu: GpuArgs,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    #[command(flatten)]
    File(Box<files::FileCommand>),
    /// Build and analyse an example chain of 27 years of exchange rates, with an HTML report.
    Demo(demo::LocalDemoArgs),
    /// Download, list and verify the benchmark data sets.
    #[command(subcommand)]
    Data(data::DataCommand),
    /// Show the available SIMD levels and GPUs, and which one runs each kernel.
    Caps,
}

/// Runs a command line, which starts with the program's name. Call it once and first: it takes over Ctrl-C and the log,
/// and may end the process.
pub fn main(arguments: Vec<OsString>) -> Exit {
    memory_limit::share_one_arena();
    let matches = Program::command().mut_subcommands(rename_in_examples).get_matches_from(arguments);
    let program = Program::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    run(program).map_or_else(|failure| failure.print(PROGRAM), |()| Exit::Ok)
}

fn rename_in_examples(command: clap::Command) -> clap::Command {
    let examples = command.get_after_help().map(|text| text.to_string().replace("tensorchain", PROGRAM));
    let command = command.mut_subcommands(rename_in_examples);
    match examples {
        Some(examples) => command.after_help(examples),
        None => command,
    }
}

fn run(Program { global, gpu, command }: Program) -> Result<(), Failure> {
    if !global.endpoint.is_empty() {
        return Err(Failure::new(
            Exit::Usage,
            "--endpoint: only the program tensorchain connects to a cluster",
        ));
    }
    let loaded = Flags::of(&global).and(&gpu).load()?;
    let config = Config::checked(PROGRAM, &global, &loaded)?;
    logging::start(&config, Vec::new());
    memory_limit::install(PROGRAM);
    interrupt::install()?;
    for warning in &loaded.warnings {
        notice::warning(&config, warning);
    }
    if global.data_dir.is_some() && !matches!(command, Command::Demo(_)) {
        notice::warning(&config, "ignoring --data-dir: this command uses no chain");
    }
    match command {
        Command::File(command) => files::run(*command, &config),
        Command::Demo(args) => demo::run(&config, &args),
        Command::Data(command) => data::run(&config, &command),
        Command::Caps => caps::run(&config),
    }
}
