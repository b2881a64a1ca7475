//! Loads the settings (flag > environment > file > default) and records the origin of each.

mod connect;
mod flags;
mod layers;
mod limits;
mod secret;
mod sql;
mod variables;

use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use figment::Figment;
use figment::providers::{Env, Serialized};
use serde::{Deserialize, Serialize};
use tensor_chain::dir::holds_chain;
use tensor_cluster::Timing;
use tensor_gossip::members;
use tensor_kernels::{ISA_ENV, Threads};
use tensor_shards::driver::DriverConfig;

pub use self::connect::ClientSettings;
pub use self::flags::{ApiArgs, ConnectionArgs, GlobalArgs, GpuArgs};
use self::layers::{AsWritten, Named, check_keys, defaults, in_words, origin, read_file};
pub(crate) use self::limits::Limits;
use self::secret::secret;
use crate::exit::{Exit, Failure};
use crate::home;
use tensor_server::http::{HealthLimits, SqlConfig, Token};

/// Prefix of environment variables.
const PREFIX: &str = "TENSORCHAIN_";
/// The settings whose values are shown nowhere.
const SECRETS: [&str; 2] = ["admin_token", "token"];
/// What is shown of a secret.
const HIDDEN: &str = "(set)";
/// Most worker threads: more than any machine has processors for; starting millions would never end.
const MAX_THREADS: usize = 1_024;
/// What flags are called as the origin of a setting.
const COMMAND_LINE: &str = "command line";
/// Variables with the prefix that are read elsewhere and are not settings.
const NOT_SETTINGS: [&str; 5] = ["CONFIG", "JOIN", "ISA", "CACHE", "ALLOW_SOFTWARE_GPU"];

/// The compute device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Device {
    /// The fastest available device for each operation.
    Auto,
    /// The scalar reference implementation.
    Scalar,
    /// The CPU's vector units.
    Simd,
    /// A GPU, by its number.
    Gpu(u32),
}

impl FromStr for Device {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        match text {
            "auto" => Ok(Self::Auto),
            "scalar" => Ok(Self::Scalar),
            "simd" => Ok(Self::Simd),
            "gpu" => Ok(Self::Gpu(0)),
            _ => text.strip_prefix("gpu:").and_then(|n| n.parse().ok()).map(Self::Gpu).ok_or(()),
        }
    }
}

/// Settings as written, before they are checked. Field names are the keys of the file.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Raw {
    data_dir: PathBuf,
    endpoint: String,
    device: String,
    on_fallback: String,
    gpu_memory_mib: u64,
    threads: usize,
    output: String,
    log_format: String,
    listen_peer: String,
    listen_http: String,
    listen_pg: String,
    advertise_peer: String,
    admin_token: String,
    timing: String,
    advertise_http: String,
    health: String,
    checkpoint_every: u64,
    disk_limit_percent: u8,
    keep_history: String,
    ca_file: PathBuf,
    token: String,
    token_file: PathBuf,
    admin_token_file: PathBuf,
    tls_cert: PathBuf,
    tls_key: PathBuf,
    behind_proxy: bool,
    lock_timeout_ms: u64,
    probe_interval_ms: u64,
    suspicion_ms: u64,
    deadlock_victim: String,
    transaction_timeout_ms: u64,
    sql_max_connections: usize,
    sql_memory_mib: usize,
    sql_statement_timeout_ms: u64,
    sql_transaction_timeout_ms: u64,
    batch_max_writes: u32,
    snapshot_entries: u32,
    snapshot_mib: u32,
    snapshot_keep_entries: u32,
    heal_probes: u32,
    push_interval_ms: u32,
    repair_interval_ms: u32,
    http_max_connections: u32,
    http_incoming_mib: u32,
    http_outgoing_mib: u32,
    peer_mib_per_s: u32,
}

impl Default for Raw {
    fn default() -> Self {
        let sql = SqlConfig::default();
        Self {
            data_dir: "tensorchain-data".into(),
            endpoint: String::new(),
            device: "auto".into(),
            on_fallback: "warn".into(),
            gpu_memory_mib: 2_048,
            threads: 0,
            output: "table".into(),
            log_format: "text".into(),
            listen_peer: "127.0.0.1:7080".into(),
            listen_http: "127.0.0.1:8080".into(),
            listen_pg: String::new(),
            advertise_peer: String::new(),
            admin_token: String::new(),
            timing: "default".into(),
            advertise_http: String::new(),
            health: String::new(),
            checkpoint_every: 1_000,
            disk_limit_percent: 95,
            keep_history: "all".into(),
            ca_file: PathBuf::new(),
            token: String::new(),
            token_file: PathBuf::new(),
            admin_token_file: PathBuf::new(),
            tls_cert: PathBuf::new(),
            tls_key: PathBuf::new(),
            behind_proxy: false,
            lock_timeout_ms: 30_000,
            probe_interval_ms: members::Config::default().probe_interval().as_millis() as u64,
            suspicion_ms: 0,
            deadlock_victim: DriverConfig::default().victim.to_string(),
            transaction_timeout_ms: DriverConfig::default().lock_timeout.as_millis() as u64,
            sql_max_connections: sql.max_connections,
            sql_memory_mib: sql.limits.memory.total() >> 20,
            sql_statement_timeout_ms: sql.limits.statement_timeout.as_millis() as u64,
            sql_transaction_timeout_ms: sql.limits.transaction_timeout.as_millis() as u64,
            batch_max_writes: 1_000,
            snapshot_entries: 10_000,
            snapshot_mib: 32,
            snapshot_keep_entries: 1_000,
            heal_probes: 3,
            push_interval_ms: 50,
            repair_interval_ms: 1_000,
            http_max_connections: 2_048,
            http_incoming_mib: 64,
            http_outgoing_mib: 128,
            peer_mib_per_s: 1_024,
        }
    }
}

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
    settings: Vec<Setting>,
    warnings: Vec<String>,
}

// As released. The clock in `transactions` keeps the compiler from inferring these.
impl std::panic::UnwindSafe for Config {}
impl std::panic::RefUnwindSafe for Config {}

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

/// One setting, for `config show`.
#[derive(Debug, Clone, Serialize)]
pub struct Setting {
    /// Key in the file.
    pub key: String,
    /// Value in force.
    pub value: String,
    /// Where it came from.
    pub origin: String,
}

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

/// What to do when a device fails in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnFallback {
    /// Say so once and go on without it.
    Warn,
    /// Fail.
    Error,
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
        let file =
            args.config.clone().or_else(|| std::env::var_os(format!("{PREFIX}CONFIG")).map(PathBuf::from));
        let mut figment = Figment::from(Named("default", Serialized::defaults(Raw::default())));
        if let Some(path) = &file {
            figment = figment.merge(read_file(&home::expand(path)?).map_err(bad)?);
        }
        let defaults = defaults().map_err(bad)?;
        let figment = figment
            .merge(AsWritten { variables: Env::prefixed(PREFIX), defaults: &defaults })
            .merge(Named(COMMAND_LINE, Serialized::defaults(args)))
            .merge(Named(COMMAND_LINE, Serialized::defaults(connection)))
            .merge(Named(COMMAND_LINE, Serialized::defaults(gpu)))
            .merge(Named(COMMAND_LINE, Serialized::defaults(api)));
        check_keys(&figment, &defaults).map_err(bad)?;
        let mut raw: Raw = figment.extract().map_err(|error| bad(in_words(error)))?;
        // The first release took `~` literally. A chain created there must not be replaced by an empty one.
        if raw.data_dir.starts_with("~") && !holds_chain(&raw.data_dir) {
            raw.data_dir = home::expand(&raw.data_dir)?;
        }

        let settings = settings(&figment, &raw);
        let origin = |key: &str| settings.iter().find(|s| s.key == key).map_or("", |s| &s.origin).to_owned();
        let parse_error = |key: &str, value: &str, expected: &str| {
            bad(format!("{key} = {value:?} (from {}): expected {expected}", origin(key)))
        };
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
            lock_timeout: Duration::from_millis(raw.lock_timeout_ms),
            failure_detector: failure_detector(&raw)
                .map_err(|(key, ms, expected)| parse_error(key, &ms.to_string(), expected))?,
            transactions: transactions(&raw)
                .map_err(|(key, value, expected)| parse_error(key, &value, expected))?,
            sql: sql::checked(&raw).map_err(|(key, value, expected)| parse_error(key, &value, expected))?,
            limits: Limits::checked(&raw)
                .map_err(|(key, value, expected)| parse_error(key, &value, &expected))?,
            keep_history: match raw.keep_history.as_str() {
                "all" => None,
                text => Some(period(text).ok_or_else(|| {
                    parse_error("keep_history", text, "all, or a period such as 90s, 30m, 12h or 365d")
                })?),
            },
            ambiguity,
            data_dir_given: origin("data_dir") != "default",
            // A directory on the command line means the directory, whatever the environment says.
            endpoints: match (origin("data_dir").as_str(), origin("endpoint").as_str()) {
                (COMMAND_LINE, from) if from != COMMAND_LINE => Vec::new(),
                _ => raw.endpoint.split(',').filter(|url| !url.is_empty()).map(str::to_owned).collect(),
            },
            data_dir: raw.data_dir,
            device: Device::from_str(&raw.device)
                .map_err(|()| parse_error("device", &raw.device, "auto, scalar, simd, gpu or gpu:N"))?,
            on_fallback: match raw.on_fallback.as_str() {
                "warn" => OnFallback::Warn,
                "error" => OnFallback::Error,
                other => return Err(parse_error("on_fallback", other, "warn or error")),
            },
            gpu_memory_bytes: match raw.gpu_memory_mib {
                // Opening a device takes a few MiB.
                mib @ 16..=1_048_576 => mib << 20,
                other => return Err(parse_error("gpu_memory_mib", &other.to_string(), "16 to 1048576")),
            },
            threads: match raw.threads {
                count @ 0..=MAX_THREADS => Threads::from_count(count),
                other => {
                    return Err(parse_error("threads", &other.to_string(), &format!("0 to {MAX_THREADS}")));
                }
            },
            output: match raw.output.as_str() {
                "table" => Format::Table,
                "json" => Format::Json,
                other => return Err(parse_error("output", other, "table or json")),
            },
            log_format: match raw.log_format.as_str() {
                "text" => LogFormat::Text,
                "json" => LogFormat::Json,
                other => return Err(parse_error("log_format", other, "text or json")),
            },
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
                    other => return Err(parse_error("timing", other, "default, lan or wan")),
                },
                checkpoint_every: NonZeroU64::new(raw.checkpoint_every)
                    .ok_or_else(|| parse_error("checkpoint_every", "0", "1 or more"))?,
                disk_limit_percent: match raw.disk_limit_percent {
                    percent @ 1..=100 => percent,
                    other => {
                        return Err(parse_error("disk_limit_percent", &other.to_string(), "1 to 100"));
                    }
                },
            },
            verbosity: i16::from(args.verbose) - i16::from(args.quiet),
            settings,
            warnings: variables::warnings(&defaults),
        })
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
    (!path.as_os_str().is_empty()).then(|| home::expand(path)).transpose()
}

fn settings(figment: &Figment, raw: &Raw) -> Vec<Setting> {
    let hidden = |secret: &str| if secret.is_empty() { "" } else { HIDDEN }.to_owned();
    let values = [
        ("admin_token", hidden(&raw.admin_token)),
        ("admin_token_file", raw.admin_token_file.display().to_string()),
        ("advertise_http", raw.advertise_http.clone()),
        ("advertise_peer", raw.advertise_peer.clone()),
        ("behind_proxy", raw.behind_proxy.to_string()),
        ("ca_file", raw.ca_file.display().to_string()),
        ("checkpoint_every", raw.checkpoint_every.to_string()),
        ("data_dir", raw.data_dir.display().to_string()),
        ("deadlock_victim", raw.deadlock_victim.clone()),
        ("device", raw.device.clone()),
        ("disk_limit_percent", raw.disk_limit_percent.to_string()),
        ("endpoint", raw.endpoint.clone()),
        ("gpu_memory_mib", raw.gpu_memory_mib.to_string()),
        ("health", raw.health.clone()),
        ("keep_history", raw.keep_history.clone()),
        ("listen_http", raw.listen_http.clone()),
        ("listen_peer", raw.listen_peer.clone()),
        ("listen_pg", raw.listen_pg.clone()),
        ("lock_timeout_ms", raw.lock_timeout_ms.to_string()),
        ("log_format", raw.log_format.clone()),
        ("on_fallback", raw.on_fallback.clone()),
        ("output", raw.output.clone()),
        ("probe_interval_ms", raw.probe_interval_ms.to_string()),
        ("sql_max_connections", raw.sql_max_connections.to_string()),
        ("sql_memory_mib", raw.sql_memory_mib.to_string()),
        ("sql_statement_timeout_ms", raw.sql_statement_timeout_ms.to_string()),
        ("sql_transaction_timeout_ms", raw.sql_transaction_timeout_ms.to_string()),
        ("suspicion_ms", raw.suspicion_ms.to_string()),
        ("threads", raw.threads.to_string()),
        ("timing", raw.timing.clone()),
        ("tls_cert", raw.tls_cert.display().to_string()),
        ("tls_key", raw.tls_key.display().to_string()),
        ("token", hidden(&raw.token)),
        ("token_file", raw.token_file.display().to_string()),
        ("transaction_timeout_ms", raw.transaction_timeout_ms.to_string()),
    ];
    let mut settings: Vec<_> = values
        .into_iter()
        .chain(limits::listed(raw).map(|(key, value, _)| (key, value.to_string())))
        .map(|(key, value)| Setting { key: key.to_owned(), value, origin: origin(figment, key) })
        .collect();
    settings.sort_by(|a, b| a.key.cmp(&b.key));
    if let Some(value) = std::env::var_os(ISA_ENV).filter(|value| !value.is_empty()) {
        let (value, origin) = (value.to_string_lossy().into_owned(), format!("environment {ISA_ENV}"));
        settings.push(Setting { key: "isa".to_owned(), value, origin });
    }
    settings
}
