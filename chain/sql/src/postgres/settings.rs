//! The run-time parameters that clients set and read.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::error::{Error, Result, SqlState};
use crate::session::{Boundary, Limits, Session};

/// The version that clients are told. They choose their catalogue queries by it.
pub(super) const SERVER_VERSION: &str = concat!("15.0 (Tensor Chain ", env!("CARGO_PKG_VERSION"), ")");
const MAX_VALUE_BYTES: usize = 1_024;

#[derive(Clone, Copy)]
enum Rule {
    /// It takes any value.
    Free,
    /// The setting keeps its value. It accepts values that contain one of these words, since they are equivalent.
    Fixed(&'static [&'static str]),
    /// It keeps its value whatever is asked, for this reason.
    Ignored(&'static str),
    /// A time limit, which can be set below the server's.
    Timeout,
}

struct Setting {
    name: &'static str,
    default: &'static str,
    rule: Rule,
}

const fn setting(name: &'static str, default: &'static str, rule: Rule) -> Setting {
    Setting { name, default, rule }
}

const ON: Rule = Rule::Fixed(&["on", "true"]);
const OFF: Rule = Rule::Fixed(&["off", "false"]);
const EXACT: Rule = Rule::Ignored("vector search is always exact");
/// SQL allows more isolation than was requested, but not less.
const ONE_LEVEL: Rule = Rule::Fixed(&["committed", "uncommitted"]);

const SETTINGS: &[Setting] = &[
    setting("application_name", "", Rule::Free),
    setting("bytea_output", "hex", Rule::Fixed(&["hex"])),
    // With SQL_ASCII, PostgreSQL converts nothing either.
    setting("client_encoding", "UTF8", Rule::Fixed(&["utf8", "utf-8", "unicode", "sql_ascii"])),
    setting("client_min_messages", "notice", Rule::Ignored("all notices are sent")),
    setting("DateStyle", "ISO, MDY", Rule::Fixed(&["iso"])),
    setting("default_table_access_method", "heap", Rule::Fixed(&[])),
    setting("default_transaction_isolation", Session::ISOLATION, ONE_LEVEL),
    setting("default_transaction_read_only", "off", OFF),
    setting("extra_float_digits", "1", Rule::Fixed(&["1", "2", "3"])),
    setting("hnsw.ef_search", "", EXACT),
    setting("hnsw.iterative_scan", "", EXACT),
    setting("idle_in_transaction_session_timeout", "", Rule::Timeout),
    setting("idle_session_timeout", "", Rule::Timeout),
    setting("in_hot_standby", "off", OFF),
    setting("integer_datetimes", "on", ON),
    setting("IntervalStyle", "postgres", Rule::Ignored("there is no interval type")),
    setting("ivfflat.probes", "", EXACT),
    setting("jit", "off", Rule::Ignored(NO_PLANNER)),
    setting("lock_timeout", "0", Rule::Ignored("transactions take no locks")),
    setting("search_path", "public", Rule::Fixed(&["public"])),
    setting("server_encoding", "UTF8", Rule::Fixed(&[])),
    setting("server_version", SERVER_VERSION, Rule::Fixed(&[])),
    setting("server_version_num", "150000", Rule::Fixed(&[])),
    setting("standard_conforming_strings", "on", ON),
    setting("statement_timeout", "", Rule::Timeout),
    setting("synchronous_commit", "on", Rule::Ignored("every commit is on disk")),
    setting("TimeZone", "UTC", Rule::Ignored("times are always sent in UTC")),
    setting("transaction_isolation", Session::ISOLATION, ONE_LEVEL),
    setting("transaction_read_only", "off", OFF),
    setting("transaction_timeout", "", Rule::Timeout),
];

const NO_PLANNER: &str = "there is nothing here for it to tune";
/// How the names of PostgreSQL's planner, resource and logging settings start or end. They are accepted.
const TUNING: &str = "enable_ geqo jit_ log_ max_parallel_ min_parallel_ parallel_ effective_ tcp_ hnsw. ivfflat. _cost _mem \
    _collapse_limit plan_cache_mode constraint_exclusion cursor_tuple_fraction default_statistics_target hash_mem_multiplier \
    temp_buffers temp_file_limit deadlock_timeout client_connection_check_interval row_security check_function_bodies";

/// The settings that a client is told at startup. Only the first can change.
const REPORTED: [&str; 8] = [
    "application_name",
    "client_encoding",
    "DateStyle",
    "integer_datetimes",
    "server_encoding",
    "server_version",
    "standard_conforming_strings",
    "TimeZone",
];

fn find(name: &str) -> Result<&'static Setting> {
    SETTINGS.iter().find(|setting| setting.name.eq_ignore_ascii_case(name)).ok_or_else(|| {
        Error::new(SqlState::UNDEFINED_OBJECT, format!("unrecognized configuration parameter \"{name}\""))
            .with_hint("SHOW ALL lists the parameters.")
    })
}

type Values = BTreeMap<&'static str, Arc<str>>;

/// One connection's settings.
pub(super) struct Settings {
    pub(super) user: String,
    /// Any name is accepted, since a server has one database.
    pub(super) database: String,
    server: Limits,
    startup: Values,
    session: Values,
    /// Those of `SET LOCAL`.
    local: Values,
    /// `session` as the last transaction left it.
    committed: Values,
    /// `session` and `local` at each savepoint.
    saved: Vec<(Values, Values)>,
    /// Whether the transaction is.
    pub(super) is_read_only: bool,
    reported_application: Option<String>,
}

impl Settings {
    pub(super) fn at_startup(
        user: String,
        mut parameters: BTreeMap<String, String>,
        server: &Limits,
    ) -> Result<Self> {
        let database = parameters.remove("database").unwrap_or_else(|| user.clone());
        let options = parameters.remove("options").unwrap_or_default();
        for option in options.split_whitespace().filter(|&word| word != "-c") {
            let pair =
                option.strip_prefix("-c").or(option.strip_prefix("--")).unwrap_or(option).split_once('=');
            let (name, value) = pair.ok_or_else(|| {
                Error::unsupported(format!("the option \"{option}\""), "Write -c name=value.")
            })?;
            parameters.insert(name.replace('-', "_"), value.to_owned());
        }
        let [startup, session, local, committed] = Default::default();
        let server = Limits::clone(server);
        let mut settings = Self {
            user,
            database,
            server,
            startup,
            session,
            local,
            committed,
            saved: Vec::new(),
            is_read_only: false,
            reported_application: None,
        };
        for (name, value) in &parameters {
            settings.set(name, Some(value), false)?;
        }
        settings.startup = std::mem::take(&mut settings.session);
        Ok(settings)
    }

    /// Sets a parameter, or resets it. Returns a notice if the value has no effect.
    pub(super) fn set(&mut self, name: &str, value: Option<&str>, is_local: bool) -> Result<Option<String>> {
        let is_tuning = |part| name.starts_with(part) || name.ends_with(part);
        let &Setting { name, default, rule } = match find(name) {
            Err(_) if TUNING.split(' ').any(is_tuning) => {
                return Ok(Some(format!("\"{name}\" has no effect: {NO_PLANNER}")));
            }
            found => found?,
        };
        let value = value.or(self.startup.get(name).map(AsRef::as_ref)).unwrap_or(default).to_owned();
        let invalid = || {
            Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid value for parameter \"{name}\""))
        };
        let has =
            |wanted: &&str| value.split([',', ' ', '\'', '"']).any(|word| word.eq_ignore_ascii_case(wanted));
        match rule {
            Rule::Fixed(_) | Rule::Ignored(_) if value.eq_ignore_ascii_case(default) => return Ok(None),
            Rule::Fixed(words) if words.iter().any(has) => return Ok(None),
            Rule::Fixed(_) => {
                return Err(Error::unsupported(
                    format!("changing \"{name}\""),
                    format!("It is always {default}."),
                ));
            }
            Rule::Ignored(reason) => return Ok(Some(format!("\"{name}\" has no effect: {reason}"))),
            _ if value.len() > MAX_VALUE_BYTES || value.contains('\0') => return Err(invalid()),
            Rule::Timeout if duration(&value).is_none() => {
                return Err(invalid().with_hint("Give milliseconds, or a number with ms, s, min or h."));
            }
            Rule::Free | Rule::Timeout => {}
        }
        let asked = duration(&value).filter(|_| matches!(rule, Rule::Timeout));
        self.local.remove(name);
        if is_local { &mut self.local } else { &mut self.session }.insert(name, value.into());
        let is_capped = asked > Some(self.timeout(name));
        Ok(is_capped
            .then(|| format!("\"{name}\" stays at the server's limit of {:?}", self.server_timeout(name))))
    }

    pub(super) fn reset_all(&mut self) {
        self.session.clear();
        self.local.clear();
    }

    /// Keeps or undoes what the transaction has set.
    pub(super) fn cross(&mut self, boundary: Boundary) {
        match boundary {
            Boundary::Committed => self.committed.clone_from(&self.session),
            Boundary::RolledBack => self.session.clone_from(&self.committed),
            Boundary::Saved => return self.saved.push((self.session.clone(), self.local.clone())),
            Boundary::Released(left) => return self.saved.truncate(left),
            Boundary::RolledBackTo(left) => {
                self.saved.truncate(left);
                (self.session, self.local) = self.saved.last().cloned().unwrap_or_default();
                return;
            }
        }
        self.local.clear();
        self.saved.clear();
    }

    /// How long the client has asked to be left idle at most, and the code with which it is then closed.
    pub(super) fn idle_limit(&self, is_in_transaction: bool) -> Option<(Duration, SqlState)> {
        let (name, state) = match is_in_transaction {
            true => ("idle_in_transaction_session_timeout", "25P03"),
            false => ("idle_session_timeout", "57P05"),
        };
        Some((self.timeout(name), SqlState(state))).filter(|(limit, _)| !limit.is_zero())
    }

    pub(super) fn show(&self, name: &str) -> Result<String> {
        find(name).map(|setting| self.shown(setting))
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (&'static str, String)> {
        SETTINGS.iter().map(|setting| (setting.name, self.shown(setting)))
    }

    /// Gives a session the time limits that are in force.
    pub(super) fn apply(&self, limits: &mut Limits) {
        limits.statement_timeout = self.timeout("statement_timeout");
        limits.transaction_timeout = self.timeout("transaction_timeout");
    }

    /// The settings that the client has not been told yet.
    pub(super) fn take_reports(&mut self) -> Vec<(&'static str, String)> {
        let application = self.value(REPORTED[0]).unwrap_or_default();
        let due = match &self.reported_application {
            Some(reported) if reported == application => return Vec::new(),
            Some(_) => &REPORTED[..1],
            None => &REPORTED[..],
        };
        self.reported_application = Some(application.to_owned());
        self.all().filter(|(name, _)| due.contains(name)).collect()
    }

    fn value(&self, name: &str) -> Option<&str> {
        [&self.local, &self.session, &self.startup]
            .into_iter()
            .find_map(|values| values.get(name))
            .map(AsRef::as_ref)
    }

    fn shown(&self, setting: &Setting) -> String {
        match setting.rule {
            Rule::Timeout => match self.timeout(setting.name).as_millis() {
                0 => "0".to_owned(),
                millis if millis % 1_000 == 0 => format!("{}s", millis / 1_000),
                millis => format!("{millis}ms"),
            },
            _ if setting.name == "transaction_read_only" && self.is_read_only => "on".to_owned(),
            _ => self.value(setting.name).unwrap_or(setting.default).to_owned(),
        }
    }

    fn server_timeout(&self, name: &str) -> Duration {
        match name {
            "statement_timeout" => self.server.statement_timeout,
            "transaction_timeout" => self.server.transaction_timeout,
            _ => Duration::ZERO,
        }
    }

    /// The lower of the client's limit and the server's. Zero is no limit.
    fn timeout(&self, name: &str) -> Duration {
        let limits = self.value(name).and_then(duration).into_iter().chain([self.server_timeout(name)]);
        limits.filter(|limit| !limit.is_zero()).min().unwrap_or_default()
    }
}

/// The empty text is zero.
fn duration(text: &str) -> Option<Duration> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let millis = match unit.trim() {
        "" if number.is_empty() => return Some(Duration::ZERO),
        "" | "ms" => 1.0,
        "s" => 1e3,
        "min" => 6e4,
        "h" => 3.6e6,
        _ => return None,
    };
    let millis = number.trim().parse::<f64>().ok()? * millis;
    (millis >= 0.0).then(|| Duration::from_millis(millis.round() as u64))
}
