//! Logs to stderr, one line per event, as text or as JSON with the node id and Raft term.
//!
//! Client requests, peer RPCs, replication streams and kernel calls are spans. Debug lines name their span, and the
//! trace level logs the duration of each.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::fmt::{self, Debug};
use std::io;
use std::panic::{self, PanicHookInfo};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock};

use serde_json::{Map, Value};
use tensor_chain::NodeId;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::format::{FmtSpan, Writer};
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields, FormattedFields};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt;

use crate::config::{Config, LogFormat, LogTargets};
use crate::platform;
use crate::stderr::{self, QueueOr};

/// How the targets of [`LogTargets::Server`] begin, and how those of [`LogTargets::Node`] do. The first match counts.
const NODE_TARGETS: [(&str, &str); 9] = [
    ("tensor_server::http::router", "tensor_node::http::routes"),
    ("tensor_server::http::routes::shards", "tensor_node::http::shards::status"),
    ("tensor_server::http::routes", "tensor_node::http"),
    ("tensor_server::http", "tensor_node::http"),
    ("tensor_server::service::commit", "tensor_node::http::auth::writes"),
    ("tensor_server::service::status", "tensor_node::http::cluster"),
    ("tensor_server::service", "tensor_node::http"),
    ("tensor_server::upstream", "tensor_node"),
    ("tensor_server", "tensor_node::http"),
];

/// The node that this process runs, and its term: a line of another library would not name them.
static NODE: OnceLock<NodeId> = OnceLock::new();
static TERM: AtomicU64 = AtomicU64::new(0);
/// Whether the JSON log has been started.
static IS_JSON: AtomicBool = AtomicBool::new(false);

/// Starts logging at the level that `-v` and `-q` ask for: warnings by default. `quieter` lowers it for some targets.
pub fn start(config: &Config, quieter: Vec<(&'static str, LevelFilter)>) {
    let level = match config.verbosity {
        ..=-1 => LevelFilter::ERROR,
        0 => LevelFilter::WARN,
        1 => LevelFilter::INFO,
        2 => LevelFilter::DEBUG,
        3.. => LevelFilter::TRACE,
    };
    let targets = Targets::new().with_default(level).with_targets(quieter);
    let spans = if level == LevelFilter::TRACE { FmtSpan::CLOSE } else { FmtSpan::NONE };

    let builder = tracing_subscriber::fmt()
        .with_max_level(level)
        .with_span_events(spans)
        .with_writer(|| QueueOr(io::stderr()))
        // It would say on stderr that stderr takes nothing, and panic.
        .log_internal_errors(false)
        .with_target(false);
    match config.log_format {
        LogFormat::Text => builder.with_ansi(false).finish().with(targets).init(),
        LogFormat::Json => {
            // A descriptor of its own, so that a node can redirect what libraries print.
            let Ok(stderr) = platform::duplicate(io::stderr()) else { return };
            let builder = builder.with_writer(Mutex::new(QueueOr(stderr)));
            builder.event_format(JsonLines(config.log_targets)).finish().with(targets).init();
            IS_JSON.store(true, Ordering::Relaxed);
            // Else a panic would be text among the lines.
            panic::set_hook(Box::new(log_panic));
        }
    }
}

/// Keeps a stalled reader of stderr from blocking the threads that log or panic. See [`stderr`].
pub fn start_queue() -> io::Result<()> {
    stderr::start_queue(describe_gap)?;
    if stderr::is_queued() {
        panic::set_hook(Box::new(log_panic));
    }
    Ok(())
}

fn log_panic(panic: &PanicHookInfo<'_>) {
    if is_json() {
        tracing::error!(%panic, "a thread panicked");
    } else {
        let thread = std::thread::current();
        stderr::print_line(format_args!("thread '{}' {panic}", thread.name().unwrap_or("<unnamed>")));
        let backtrace = Backtrace::capture();
        if backtrace.status() == BacktraceStatus::Captured {
            stderr::print_line(format_args!("stack backtrace:\n{backtrace}"));
        }
    }

    // An abort may follow.
    stderr::flush_briefly();
}

/// The line that stands for dropped ones. An event would be filtered by `-q`, and would join the end of the queue.
fn describe_gap(lines: u64) -> String {
    const MESSAGE: &str = "dropped log lines that were not read in time";

    if !is_json() {
        return format!("{}  WARN {MESSAGE} lines={lines}\n", timestamp());
    }

    let mut line = Map::new();
    line.insert("message".to_owned(), MESSAGE.into());
    line.insert("lines".to_owned(), lines.into());
    add_origin(&mut line, Level::WARN, "tensor_node::logging".to_owned());
    add_node(&mut line);
    format!("{}\n", Value::Object(line))
}

fn timestamp() -> String {
    let mut time = String::new();
    // Writing to a string cannot fail.
    let _ = SystemTime.format_time(&mut Writer::new(&mut time));
    time
}

/// Whether the JSON log has been started.
pub fn is_json() -> bool {
    IS_JSON.load(Ordering::Relaxed)
}

/// Says in every line from now on that this process runs a node.
pub fn of_node(node: NodeId) {
    // A process runs one.
    let _ = NODE.set(node);
}

/// Says in every line from now on that the node is in a term.
pub fn in_term(term: u64) {
    TERM.store(term, Ordering::Relaxed);
}

/// An object a line, the fields of the event beside time, level, source, spans from the outermost, node and term.
struct JsonLines(LogTargets);

impl JsonLines {
    /// Operators filter by the target, so it must not follow code that moves to another crate.
    fn target(&self, module: &str) -> String {
        let of_server = if self.0 == LogTargets::Node { &NODE_TARGETS[..] } else { &[] };
        let mut renamed = of_server.iter().chain(&[("tensor_tools", "tensor_node")]);
        renamed
            .find_map(|(from, to)| Some(format!("{to}{}", module.strip_prefix(from)?)))
            .unwrap_or_else(|| module.to_owned())
    }
}

impl<S, N> FormatEvent<S, N> for JsonLines
where
    S: Subscriber + for<'l> LookupSpan<'l>,
    N: for<'w> FormatFields<'w> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut fields = Fields(Map::new());
        event.record(&mut fields);
        let Fields(mut line) = fields;
        let metadata = event.metadata();
        add_origin(&mut line, *metadata.level(), self.target(metadata.target()));

        let spans = context.event_scope().into_iter().flat_map(|scope| scope.from_root());
        let spans: Vec<_> = spans
            .map(|span| {
                let extensions = span.extensions();
                let fields =
                    extensions.get::<FormattedFields<N>>().map_or("", |fields| fields.fields.as_str());
                format!("{}{{{fields}}}", span.name())
            })
            .collect();
        if !spans.is_empty() {
            line.insert("spans".to_owned(), spans.into());
        }

        add_node(&mut line);
        writeln!(writer, "{}", Value::Object(line))
    }
}

fn add_origin(line: &mut Map<String, Value>, level: Level, target: String) {
    line.insert("timestamp".to_owned(), timestamp().into());
    line.insert("level".to_owned(), level.as_str().into());
    line.insert("target".to_owned(), target.into());
}

fn add_node(line: &mut Map<String, Value>) {
    if let Some(node) = NODE.get() {
        line.insert("node".to_owned(), node.to_string().into());
        line.entry("term").or_insert_with(|| TERM.load(Ordering::Relaxed).into());
    }
}

/// The fields of an event.
struct Fields(Map<String, Value>);

impl Fields {
    fn put(&mut self, field: &Field, value: impl Into<Value>) {
        self.0.insert(field.name().to_owned(), value.into());
    }
}

impl Visit for Fields {
    fn record_f64(&mut self, field: &Field, value: f64) {
        self.put(field, value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.put(field, value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.put(field, value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.put(field, value);
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.put(field, value);
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.put(field, format!("{value:?}"));
    }
}
