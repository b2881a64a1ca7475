//! Checks the settings of nodes and their clients. [`tensor_tools::config`] loads them, and checks the others.

mod connect;
mod flags;
mod limits;
mod secret;
mod sql;

use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tensor_cluster::Timing;
use tensor_gossip::members;
use tensor_kernels::Threads;
use tensor_server::http::{HealthLimits, SqlConfig, Token};
use tensor_shards::driver::DriverConfig;
use tensor_tools::config::{COMMAND_LINE, Config as LocalConfig, Flags, HIDDEN, LogTargets, Raw};
pub use tensor_tools::config::{Device, Format, GlobalArgs, GpuArgs, LogFormat, OnFallback, Setting};
use tensor_tools::home;

pub use self::connect::ClientSettings;
pub use self::flags::{ApiArgs, ConnectionArgs};
pub(crate) use self::limits::Limits;
use self::secret::secret;
use crate::exit::{Exit, Failure};

const PROGRAM: &str = "tensorchain";

/// Checked settings.
#[derive(Debug, Clone)]
pub struct Config {
    /// Directory that holds the chain.
    pub data_dir: PathBuf,
    /// Whether `data_dir` was named anywhere, rather than left to the default.
    pub data_dir_given: bool,
    /// Nodes to ask instead of the directory; none for the directory.
    pub endpoints: Vec<String>,
    /// The error to report if the file names a directory and the environment a cluster, or the reverse.
    pub ambiguity: Option<String>,
    /// The compute device.
    pub device: Device,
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
    /// How a node is run.
    pub node: NodeConfig,
    /// `-v` counts up, `-q` counts down.
    pub verbosity: i16,
    /// The credentials of commands that use a cluster.
    pub client: ClientSettings,
    /// How a node protects its API.
    pub api: ApiSettings,
    /// How long to wait for the lock on the data directory.
    pub lock_timeout: Duration,
    /// How often a node probes another member, and how long a suspect has to refute.
    pub failure_detector: members::Config,
    /// How long a transaction across shards waits for locks, and which one a deadlock aborts.
    pub(crate) transactions: DriverConfig,
    /// The Postgres listener, and the limits of SQL sessions.
    pub(crate) sql: SqlConfig,
    /// The period that a node prunes to by itself.
    pub(crate) keep_history: Option<Duration>,
    pub(crate) limits: Limits,
    adapter_given: bool,
    log_targets: LogTargets,
    settings: Vec<Setting>,
    warnings: Vec<String>,
}

/// How a node protects its API.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct ApiSettings {
    /// The certificate chain, as a PEM file.
    pub tls_cert: Option<PathBuf>,
    /// Its private key, as a PEM file.
    pub tls_key: Option<PathBuf>,
    /// Whether a proxy terminates TLS.
    pub behind_proxy: bool,
}

/// How a node is run.
#[derive(Debug, Clone)]
pub struct NodeConfig {
    /// Where it listens for other nodes.
    pub listen_peer: SocketAddr,
    /// Where it listens for clients.
    pub listen_http: SocketAddr,
    /// Where other nodes reach it, where that is not the address it listens on.
    pub advertise_peer: Option<String>,
    /// Where clients reach this node, where that is not the address it listens on.
    pub advertise_http: Option<String>,
    /// Thresholds of the health checks.
    pub health: HealthLimits,
    /// Token of the requests that change the cluster; without one a node takes none.
    pub admin_token: Option<Token>,
    /// Heartbeat and election timeouts.
    pub timing: Timing,
    /// Blocks between finality checkpoints. The same for all nodes of a cluster.
    pub checkpoint_every: NonZeroU64,
    /// Disk usage at which the node refuses writes, in percent: 1 to 100.
    pub disk_limit_percent: u8,
}

/// A whole number of seconds, minutes, hours or days, above zero.
pub(crate) fn period(text: &str) -> Option<Duration> {
    let units = [('s', 1), ('m', 60), ('h', 3_600), ('d', 86_400)];
    let (number, seconds) =
        units.into_iter().find_map(|(unit, seconds)| Some((text.strip_suffix(unit)?, seconds)))?;
    Some(Duration::from_secs(number.parse::<NonZeroU64>().ok()?.get().checked_mul(seconds)?))
}

impl Config {
    /// Reads and checks all settings.
    ///
    /// # Errors
    /// Exit 10 naming the key: a file that cannot be read, an unknown key in it, a value out of range.
    pub fn load(args: &GlobalArgs) -> Result<Self, Failure> {
        Self::load_with(args, &ConnectionArgs::default(), &GpuArgs::default(), &ApiArgs::default())
    }

    /// As [`load`](Self::load), with all flags that are settings.
    pub(crate) fn load_with(
        args: &GlobalArgs,
        connection: &ConnectionArgs,
        gpu: &GpuArgs,
        api: &ApiArgs,
    ) -> Result<Self, Failure> {
        let bad = |message: String| Failure::new(Exit::BadConfig, message);
        let flags = Flags::of(args).and(connection).and(gpu).and(api);
        let loaded = flags.load()?;
        let (raw, local) = (&loaded.raw, LocalConfig::checked(PROGRAM, args, &loaded)?);
        let origin = |key: &str| loaded.origin(key).to_owned();
        let parse_error = |key: &str, value: &str, expected: &str| loaded.invalid(key, value, expected);
        let (dir, nodes) = (origin("data_dir"), origin("endpoint"));
        let is_decided = [&dir, &nodes].iter().any(|from| *from == "default" || *from == COMMAND_LINE);
        let from_environment = |from: &str| from.starts_with("environment");
        let ambiguity = (!is_decided && from_environment(&dir) != from_environment(&nodes)).then(|| {
            format!("data_dir is set by {dir} and endpoint by {nodes}: choose with --data-dir or --endpoint")
        });
        let token = secret("token", &raw.token, &raw.token_file, &origin)?;
        let admin_token = secret("admin_token", &raw.admin_token, &raw.admin_token_file, &origin)?;
        Ok(Self {
            client: ClientSettings { ca_file: optional_path(&raw.ca_file)?, token, shard: None },
            api: ApiSettings {
                tls_cert: optional_path(&raw.tls_cert)?,
                tls_key: optional_path(&raw.tls_key)?,
                behind_proxy: raw.behind_proxy,
            },
            lock_timeout: local.lock_timeout,
            adapter_given: local.adapter_given,
            failure_detector: failure_detector(raw)
                .map_err(|(key, ms, expected)| parse_error(key, &ms.to_string(), expected))?,
            transactions: transactions(raw)
                .map_err(|(key, value, expected)| parse_error(key, &value, expected))?,
            sql: sql::checked(raw, origin("sql_memory_mib") != "default")
                .map_err(|(key, value, expected)| parse_error(key, &value, expected))?,
            limits: Limits::checked(raw)
                .map_err(|(key, value, expected)| parse_error(key, &value, &expected))?,
            keep_history: match raw.keep_history.as_str() {
                "all" => None,
                text => Some(period(text).ok_or_else(|| {
                    parse_error("keep_history", text, "all, or a period such as 90s, 30m, 12h or 365d")
                })?),
            },
            ambiguity,
            data_dir_given: local.data_dir_given,
            // A directory on the command line means the directory, whatever the environment says.
            endpoints: match (origin("data_dir").as_str(), origin("endpoint").as_str()) {
                (COMMAND_LINE, from) if from != COMMAND_LINE => Vec::new(),
                _ => raw.endpoint.split(',').filter(|url| !url.is_empty()).map(str::to_owned).collect(),
            },
            data_dir: local.data_dir,
            device: local.device,
            on_fallback: local.on_fallback,
            gpu_memory_bytes: local.gpu_memory_bytes,
            threads: local.threads,
            output: local.output,
            log_format: local.log_format,
            log_targets: local.log_targets,
            node: NodeConfig {
                listen_peer: raw
                    .listen_peer
                    .parse()
                    .map_err(|_| parse_error("listen_peer", &raw.listen_peer, "ADDRESS:PORT"))?,
                listen_http: raw
                    .listen_http
                    .parse()
                    .map_err(|_| parse_error("listen_http", &raw.listen_http, "ADDRESS:PORT"))?,
                advertise_peer: Some(raw.advertise_peer.clone()).filter(|address| !address.is_empty()),
                advertise_http: Some(raw.advertise_http.clone()).filter(|address| !address.is_empty()),
                health: raw
                    .health
                    .parse()
                    .map_err(|wrong: String| bad(format!("health (from {}): {wrong}", origin("health"))))?,
                admin_token: match admin_token.as_deref() {
                    None => None,
                    Some(secret) => Some(Token::new(secret).ok_or_else(|| {
                        parse_error(
                            if raw.admin_token.is_empty() { "admin_token_file" } else { "admin_token" },
                            HIDDEN,
                            "16 bytes or more",
                        )
                    })?),
                },
                timing: match raw.timing.as_str() {
                    "default" => Timing::default(),
                    "lan" => Timing::lan(),
                    "wan" => Timing::wan(),
                    other => return Err(parse_error("timing", other, "default, lan or wan").into()),
                },
                checkpoint_every: NonZeroU64::new(raw.checkpoint_every)
                    .ok_or_else(|| parse_error("checkpoint_every", "0", "1 or more"))?,
                disk_limit_percent: match raw.disk_limit_percent {
                    percent @ 1..=100 => percent,
                    other => {
                        return Err(parse_error("disk_limit_percent", &other.to_string(), "1 to 100").into());
                    }
                },
            },
            verbosity: local.verbosity,
            settings: loaded.settings,
            warnings: loaded.warnings,
        })
    }

    /// The settings that the code shared with `tensor-tools` needs.
    pub(crate) fn local(&self) -> LocalConfig {
        LocalConfig {
            program: PROGRAM,
            data_dir: self.data_dir.clone(),
            shard: self.client.shard,
            data_dir_given: self.data_dir_given,
            lock_timeout: self.lock_timeout,
            device: self.device,
            adapter_given: self.adapter_given,
            on_fallback: self.on_fallback,
            gpu_memory_bytes: self.gpu_memory_bytes,
            threads: self.threads,
            output: self.output,
            log_format: self.log_format,
            log_targets: self.log_targets,
            verbosity: self.verbosity,
        }
    }

    /// Every setting with its origin, in a fixed order.
    #[must_use]
    pub fn settings(&self) -> &[Setting] {
        &self.settings
    }

    /// Problems that do not stop a command, such as unknown environment variables.
    #[must_use]
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Whether a setting was given on the command line.
    pub(crate) fn is_flag(&self, key: &str) -> bool {
        self.settings.iter().any(|setting| setting.key == key && setting.origin == COMMAND_LINE)
    }

    /// Whether a setting was given nowhere.
    pub(crate) fn is_default(&self, key: &str) -> bool {
        self.settings.iter().any(|setting| setting.key == key && setting.origin == "default")
    }
}

/// The failure detector's timing, or the key, the value and the valid range of the setting that is wrong.
fn failure_detector(raw: &Raw) -> Result<members::Config, (&'static str, u64, &'static str)> {
    let interval = match raw.probe_interval_ms {
        // With a shorter one, an ordinary pause would look like a failure.
        ms @ 50..=60_000 => Duration::from_millis(ms),
        other => return Err(("probe_interval_ms", other, "50 to 60000")),
    };
    let suspicion = match raw.suspicion_ms {
        0 => 5 * interval,
        ms => Duration::from_millis(ms),
    };
    let expected = "probe_interval_ms to 3600000, or 0 for five probe intervals";
    members::Config::new(interval, suspicion).map_err(|_| ("suspicion_ms", raw.suspicion_ms, expected))
}

/// The settings of transactions across shards, or the key, the value and the valid values of the one that is wrong.
fn transactions(raw: &Raw) -> Result<DriverConfig, (&'static str, String, &'static str)> {
    let mut config = DriverConfig::default();
    let policies = "youngest, oldest, lowest-priority or most-locks";
    config.victim = raw
        .deadlock_victim
        .parse()
        .map_err(|_| ("deadlock_victim", raw.deadlock_victim.clone(), policies))?;
    config.lock_timeout = match raw.transaction_timeout_ms {
        // A write as a whole times out after 10 s.
        ms @ 10..=10_000 => Duration::from_millis(ms),
        other => return Err(("transaction_timeout_ms", other.to_string(), "10 to 10000")),
    };
    Ok(config)
}

/// A path that may be unset, with `~` expanded.
fn optional_path(path: &Path) -> Result<Option<PathBuf>, Failure> {
    Ok((!path.as_os_str().is_empty()).then(|| home::expand(path)).transpose()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_those_of_the_libraries() {
        let raw = Raw::default();
        let ours = (
            failure_detector(&raw).unwrap(),
            transactions(&raw).unwrap(),
            sql::checked(&raw, false).unwrap(),
        );
        let theirs = (members::Config::default(), DriverConfig::default(), SqlConfig::default());
        assert_eq!(format!("{ours:?}"), format!("{theirs:?}"));
        assert_eq!(raw.sql_memory_mib << 20, theirs.2.limits.memory.total());
    }
}
