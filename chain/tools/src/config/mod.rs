//! The settings of everything that runs without a cluster.

mod flags;
mod layers;
mod load;
mod raw;
mod variables;

use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

pub use tensor_datasets::tasks::Device;
use tensor_kernels::Threads;

pub use self::flags::{GlobalArgs, GpuArgs};
pub use self::load::{Flags, Loaded, Setting};
pub use self::raw::Raw;
use crate::exit::Failure;

/// Prefix of environment variables.
const PREFIX: &str = "TENSORCHAIN_";
/// The settings whose values are shown nowhere.
const SECRETS: [&str; 2] = ["admin_token", "token"];
/// What is shown of a secret.
pub const HIDDEN: &str = "(set)";
/// Most worker threads: more than any machine has processors for; starting millions would never end.
const MAX_THREADS: usize = 1_024;
/// What flags are called as the origin of a setting.
pub const COMMAND_LINE: &str = "command line";
/// Variables with the prefix that are read elsewhere and are not settings.
const NOT_SETTINGS: [&str; 5] = ["CONFIG", "JOIN", "ISA", "CACHE", "ALLOW_SOFTWARE_GPU"];

/// Form of answers on stdout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// For people.
    Table,
    /// For programs.
    Json,
}

/// Form of logs on stderr.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogFormat {
    /// A line an event.
    Text,
    /// A JSON object an event.
    Json,
}

/// How the JSON log names the source of the server's lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum LogTargets {
    /// By their modules in `tensor_server`.
    Server,
    /// By the modules of `tensor_node` that wrote them up to release 0.1.1.
    Node,
}

/// What to do when a device fails in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnFallback {
    /// Say so once and go on without it.
    Warn,
    /// Fail.
    Error,
}

/// Checked settings.
#[derive(Debug, Clone)]
pub struct Config {
    /// The name of the running program, for messages that suggest a command.
    pub program: &'static str,
    /// Directory that holds the chain.
    pub data_dir: PathBuf,
    /// Whether `data_dir` was named anywhere, rather than left to the default.
    pub data_dir_given: bool,
    /// The shard whose replica is in `data_dir`, if one was chosen.
    pub shard: Option<u16>,
    /// How long to wait for the lock on the data directory.
    pub lock_timeout: Duration,
    /// The compute device.
    pub device: Device,
    /// Whether the device names an adapter by its number, as `gpu:0` does and `gpu` does not.
    pub adapter_given: bool,
    /// What to do when a device fails in use.
    pub on_fallback: OnFallback,
    /// Bytes of GPU memory that may be used.
    pub gpu_memory_bytes: u64,
    /// Worker threads.
    pub threads: Threads,
    /// Form of answers.
    pub output: Format,
    /// Form of logs.
    pub log_format: LogFormat,
    /// The targets of the JSON log.
    pub log_targets: LogTargets,
    /// `-v` counts up, `-q` counts down.
    pub verbosity: i16,
}

impl Config {
    /// Checks these settings, and ignores those of a node.
    ///
    /// # Errors
    /// Exit 10, naming the key of a value that is out of range.
    pub fn checked(program: &'static str, args: &GlobalArgs, loaded: &Loaded) -> Result<Self, Failure> {
        let raw = &loaded.raw;
        Ok(Self {
            program,
            data_dir: raw.data_dir.clone(),
            data_dir_given: loaded.origin("data_dir") != "default",
            shard: None,
            lock_timeout: Duration::from_millis(raw.lock_timeout_ms),
            device: Device::from_str(&raw.device)
                .map_err(|()| loaded.invalid("device", &raw.device, "auto, scalar, simd, gpu or gpu:N"))?,
            adapter_given: raw.device.contains(':'),
            on_fallback: match raw.on_fallback.as_str() {
                "warn" => OnFallback::Warn,
                "error" => OnFallback::Error,
                other => return Err(loaded.invalid("on_fallback", other, "warn or error")),
            },
            gpu_memory_bytes: match raw.gpu_memory_mib {
                // Opening a device takes a few MiB.
                mib @ (0 | 16..=1_048_576) => mib << 20,
                other => {
                    return Err(loaded.invalid("gpu_memory_mib", &other.to_string(), "0, or 16 to 1048576"));
                }
            },
            threads: match raw.threads {
                count @ 0..=MAX_THREADS => Threads::from_count(count),
                other => {
                    return Err(loaded.invalid(
                        "threads",
                        &other.to_string(),
                        &format!("0 to {MAX_THREADS}"),
                    ));
                }
            },
            output: match raw.output.as_str() {
                "table" => Format::Table,
                "json" => Format::Json,
                other => return Err(loaded.invalid("output", other, "table or json")),
            },
            log_format: match raw.log_format.as_str() {
                "text" => LogFormat::Text,
                "json" => LogFormat::Json,
                other => return Err(loaded.invalid("log_format", other, "text or json")),
            },
            log_targets: match raw.log_targets.as_str() {
                "server" => LogTargets::Server,
                "node" => LogTargets::Node,
                other => return Err(loaded.invalid("log_targets", other, "server or node")),
            },
            verbosity: i16::from(args.verbose) - i16::from(args.quiet),
        })
    }
}
