//! A node whose output nobody reads keeps serving and can be stopped. A reader that keeps up gets every line.

use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;
use tensor_tests::ports::reserve_address;

use crate::http::try_send;
use crate::process::{await_that, await_within, client, tensorchain};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// A debug build on a busy machine is slow to log megabytes.
const OVERFLOW_DEADLINE: Duration = Duration::from_secs(240);
const GAP: &str = "dropped log lines that were not read in time";
/// Flags with which a node exits with 10, and its last line then.
const BAD_FLAGS: [&str; 2] = ["--tls-cert", "missing.pem"];
const BAD_FLAGS_ERROR: &str = "tensorchain: TLS needs both --tls-cert and --tls-key\n";

/// A node whose stdout and stderr go to one socket, as under systemd. The socket is full from the start.
struct StalledNode {
    process: Child,
    http: String,
    output: Option<BufReader<UnixStream>>,
    _dir: TempDir,
}

impl StalledNode {
    fn spawn(flags: &[&str]) -> Self {
        let (output, socket) = UnixStream::pair().unwrap();
        fill(&socket);

        let dir = tempfile::tempdir().unwrap();
        let http = reserve_address();
        let mut command = tensorchain(&["node", "--listen-peer", "127.0.0.1:0", "--listen-http", &http]);
        command.args(flags).arg("--data-dir").arg(dir.path());
        // Mesa's drivers then print a line of their own.
        command.env_remove("XDG_RUNTIME_DIR");
        command.stdout(OwnedFd::from(socket.try_clone().unwrap())).stderr(OwnedFd::from(socket));
        Self { process: command.spawn().unwrap(), http, output: Some(BufReader::new(output)), _dir: dir }
    }

    fn endpoint(&self) -> String {
        format!("http://{}", self.http)
    }

    fn get(&self, path: &str) -> Option<Value> {
        let (status, body) = try_send(&self.http, ("GET", path), &[], "", Some(RESPONSE_TIMEOUT))?;
        (status == 200).then_some(body)
    }

    fn initialize(&self) {
        await_that("the node serves", || self.get("/status").is_some());
        self.run(&["cluster", "init"]);
    }

    fn run(&self, args: &[&str]) {
        let output = tensorchain(args).args(["--endpoint", &self.endpoint()]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }

    fn dropped_lines(&self) -> u64 {
        let metrics = self.get("/metrics").unwrap();
        let mut lines = metrics.as_str().unwrap().lines();
        let count = lines.find_map(|line| line.strip_prefix("tensorchain_log_lines_dropped_total "));
        count.unwrap().parse().unwrap()
    }

    /// Ends the stall. The thread returns the rest of the output once the node has exited.
    fn start_reading(&mut self) -> JoinHandle<String> {
        let mut output = self.output.take().unwrap();
        thread::spawn(move || {
            let mut text = String::new();
            output.read_to_string(&mut text).unwrap();
            text
        })
    }

    fn terminate(&mut self) {
        assert!(Command::new("kill").arg(self.process.id().to_string()).status().unwrap().success());
        assert_eq!(self.exit_code(), Some(0));
    }

    fn exit_code(&mut self) -> Option<i32> {
        await_that("the node exits", || self.process.try_wait().unwrap().is_some());
        self.process.wait().unwrap().code()
    }
}

impl Drop for StalledNode {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Writes empty lines until the next write would block.
fn fill(mut socket: &UnixStream) {
    socket.set_nonblocking(true).unwrap();
    let refusal = std::iter::repeat_with(|| socket.write(b"\n")).find_map(Result::err).unwrap();
    assert_eq!(refusal.kind(), ErrorKind::WouldBlock);
    socket.set_nonblocking(false).unwrap();
}

#[test]
#[ignore = "slow tier"]
fn a_node_starts_commits_and_stops_while_nobody_reads_its_output() {
    let mut node = StalledNode::spawn(&["-v"]);
    node.initialize();
    node.run(&["put", "key", "value"]);
    node.terminate();
}

#[test]
#[ignore = "slow tier"]
fn a_node_that_fails_exits_while_nobody_reads_its_output() {
    assert_eq!(StalledNode::spawn(&BAD_FLAGS).exit_code(), Some(10));
}

#[test]
fn a_reader_gets_the_last_line_before_an_exit() {
    let mut node = StalledNode::spawn(&BAD_FLAGS);
    let reader = node.start_reading();

    assert_eq!(node.exit_code(), Some(10));
    assert_eq!(reader.join().unwrap().trim_start(), BAD_FLAGS_ERROR);
}

#[test]
fn a_short_stall_loses_no_line_and_keeps_their_order() {
    let mut node = StalledNode::spawn(&["-v"]);
    node.initialize();
    node.run(&["put", "key", "value"]);
    assert_eq!(node.dropped_lines(), 0);

    let reader = node.start_reading();
    node.terminate();
    let output = reader.join().unwrap();
    assert!(output.contains(&format!("clients   {}\n", node.endpoint())), "{output}");
    assert!(output.find("the cluster has a leader").unwrap() < output.find("INFO stopping\n").unwrap());
    assert!(!output.contains(GAP), "{output}");
}

#[test]
#[ignore = "slow tier"]
fn after_a_long_stall_the_log_reports_as_many_dropped_lines_as_the_metric() {
    let mut node = StalledNode::spawn(&["-vvv", "--log-format", "json"]);
    node.initialize();
    let writer = client(&[node.endpoint()]);
    let write_some = || {
        for _ in 0..20 {
            writer.wait(writer.client().put("key", "value")).unwrap();
        }
    };
    await_within(OVERFLOW_DEADLINE, "the queue overflows", || {
        write_some();
        node.dropped_lines() > 0
    });

    // Once this much has been read, the queue has room again.
    let mut output = String::new();
    while output.len() < 1 << 22 {
        assert!(node.output.as_mut().unwrap().read_line(&mut output).unwrap() > 0);
    }
    let reader = node.start_reading();
    let dropped = node.dropped_lines();
    write_some();
    node.terminate();
    output += &reader.join().unwrap();

    let events = output.lines().filter(|line| line.starts_with('{'));
    let events: Vec<Value> = events.map(|line| serde_json::from_str(line).unwrap()).collect();
    let gaps = events.iter().filter(|event| event["message"] == GAP);
    assert_eq!(gaps.map(|gap| gap["lines"].as_u64().unwrap()).sum::<u64>(), dropped);
    assert!(events.iter().any(|event| event["message"] == "stopping"));
}
