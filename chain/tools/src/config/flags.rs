//! The flags that are settings. Each is serialised under its key in the configuration file.

use std::path::PathBuf;

use clap::{ArgAction, Args};
use serde::Serialize;

/// Flags of every command. Each can also be set in the environment (TENSORCHAIN_DATA_DIR …) or in
/// the configuration file (data_dir = …); a flag wins over the environment, that over the file.
#[derive(Debug, Default, Args, Serialize)]
#[command(next_help_heading = "Global options")]
pub struct GlobalArgs {
    /// Configuration file (TOML); also TENSORCHAIN_CONFIG.
    #[arg(long, global = true, value_name = "FILE")]
    #[serde(skip)]
    pub config: Option<PathBuf>,
    /// Directory that holds the chain [default: tensorchain-data].
    #[arg(long, global = true, value_name = "DIR")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_dir: Option<PathBuf>,
    /// Use the cluster at http://HOST:PORT or https://HOST:PORT instead of a directory. May be repeated.
    #[arg(long, global = true, value_name = "URL", value_delimiter = ',', conflicts_with = "data_dir",
        value_parser = clap::builder::NonEmptyStringValueParser::new())]
    #[serde(serialize_with = "joined", skip_serializing_if = "Vec::is_empty")]
    pub endpoint: Vec<String>,
    /// Compute device: auto, cpu, simd, scalar, gpu or gpu:N [default: auto].
    #[arg(long, global = true, value_name = "DEVICE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    /// If the GPU fails: warn (continue on the CPU) or error (exit) [default: warn].
    #[arg(long, global = true, value_name = "ACTION")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_fallback: Option<String>,
    /// Worker threads, at most 1024; 0 means one per core [default: 0].
    #[arg(long, global = true, value_name = "N")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub threads: Option<usize>,
    /// Output format: table or json [default: table].
    #[arg(long, global = true, value_name = "FORMAT")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub output: Option<String>,
    /// Log format on stderr: text or json [default: text].
    #[arg(long, global = true, value_name = "FORMAT")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_format: Option<String>,
    /// Log more; may be repeated.
    #[arg(short, long, global = true, action = ArgAction::Count)]
    #[serde(skip)]
    pub verbose: u8,
    /// Print only errors on stderr, and no progress bars.
    #[arg(short, long, global = true, action = ArgAction::Count, conflicts_with = "verbose")]
    #[serde(skip)]
    pub quiet: u8,
}

/// A list as files and environment have it: with commas.
fn joined<S: serde::Serializer>(list: &[String], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&list.join(","))
}

/// Flags of every command that limit the use of a GPU.
#[derive(Debug, Default, Args, Serialize)]
#[command(next_help_heading = "Global options")]
#[non_exhaustive]
pub struct GpuArgs {
    /// GPU memory to use at most, in MiB [default: half of the card's].
    #[arg(long, global = true, value_name = "MIB")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gpu_memory_mib: Option<u64>,
}
