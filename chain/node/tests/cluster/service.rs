//! A node as a service: what it tells systemd, how it stops, and what it logs.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixDatagram;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use serde_json::Value;

use super::http::try_send;
use super::process::{Cluster, Setup, await_that, client, tensorchain};

/// What a node tells a real socket, in order, and every line that it logs.
#[test]
fn systemd_is_told_when_the_node_listens_lives_and_stops_and_every_line_is_json() {
    let dir = tempfile::tempdir().unwrap();
    let socket = UnixDatagram::bind(dir.path().join("notify")).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let told = || {
        let mut bytes = [0; 4096];
        let len = socket.recv(&mut bytes).unwrap();
        String::from_utf8(bytes[..len].to_vec()).unwrap()
    };
    let mut command = tensorchain(&["node", "-v", "--log-format", "json", "--output", "json"]);
    command.args(["--listen-peer", "127.0.0.1:0", "--listen-http", "127.0.0.1:0"]);
    command.arg("--data-dir").arg(dir.path().join("node"));
    command.env("NOTIFY_SOCKET", dir.path().join("notify")).env("WATCHDOG_USEC", "200000");
    // Mesa's drivers then print a plain line.
    command.env_remove("XDG_RUNTIME_DIR");
    let mut node = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // Read as it comes: a full pipe would hold the node up.
    let stderr = BufReader::new(node.stderr.take().unwrap());
    let logged = thread::spawn(move || stderr.lines().map(Result::unwrap).collect::<Vec<_>>());
    let ready = told();
    assert!(ready.starts_with("READY=1\n"), "{ready}");
    assert_eq!([told(), told()], ["WATCHDOG=1\n", "WATCHDOG=1\n"]);

    let listening: Value = serde_json::Deserializer::from_reader(node.stdout.take().unwrap())
        .into_iter()
        .next()
        .unwrap()
        .unwrap();
    let http = listening["http_address"].as_str().unwrap();
    assert!(ready.contains(&format!("STATUS=clients at http://{http}")), "{ready}");
    let endpoint = format!("http://{http}");
    for args in [&["cluster", "init"][..], &["ready", "--wait"]] {
        let output = tensorchain(args).args(["--endpoint", &endpoint]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    assert!(Command::new("kill").arg(node.id().to_string()).status().unwrap().success());
    let stopping = std::iter::repeat_with(told).find(|line| line != "WATCHDOG=1\n");
    assert_eq!(stopping.as_deref(), Some("STOPPING=1\n"));
    assert_eq!(node.wait().unwrap().code(), Some(0));
    let logged = logged.join().unwrap();
    let lines: Vec<Value> = logged.iter().map(|line| serde_json::from_str(line).unwrap()).collect();
    let leader = lines.iter().find(|line| line["message"] == "the cluster has a leader").unwrap();
    assert_eq!((&leader["node"], &leader["leader"]), (&listening["node"], &listening["node"]));
    assert_eq!((&leader["level"], &leader["term"]), (&"INFO".into(), &1.into()));
    let last = lines.iter().rev().find(|line| line["target"] == "tensor_node::commands::node").unwrap();
    assert_eq!((&last["message"], &last["term"]), (&"stopping".into(), &1.into()));
}

#[test]
fn a_node_is_alive_but_not_ready_while_it_starts() {
    let mut cluster = Cluster::of(1, Setup::default());
    cluster.terminate(0);
    // The start stops at this file until someone writes to it.
    let (file, http) = (cluster.nodes[0].dir.join("ADDRESSES"), cluster.nodes[0].http.clone());
    let addresses = std::fs::read(&file).unwrap();
    std::fs::remove_file(&file).unwrap();
    assert!(Command::new("mkfifo").arg(&file).status().unwrap().success());
    let probes = thread::spawn(move || {
        let mut pipe = std::fs::OpenOptions::new().write(true).open(file).unwrap();
        let patience = Some(Duration::from_secs(10));
        let probe = |path| try_send(&http, ("GET", path), &[], "", patience).map(|answer| answer.0);
        let statuses = ["/livez", "/readyz", "/v1/kv/key"].map(probe);
        pipe.write_all(&addresses).unwrap();
        statuses
    });
    cluster.start(0);
    assert_eq!(probes.join().unwrap(), [Some(200), Some(503), Some(503)]);
    cluster.run(&["put", "key", "value"]);
}

/// What the most talkative log says is in which span, and how long each took.
#[test]
fn every_request_and_every_kernel_is_a_span() {
    let setup = Setup { env: vec![("TENSORCHAIN_LOG_FORMAT", "json")], flags: &["-vvv"], ..Setup::default() };
    let mut cluster = Cluster::of(2, setup);
    cluster.run(&["put", "key", "value"]);
    cluster.run(&["similar", "--block", "1"]);
    // A follower asks the leader how far it has to be.
    let follower = client(&[cluster.endpoint(1 - cluster.leader())]);
    follower.wait(follower.client().get("key")).unwrap();
    // Ended, so that no line is half there.
    for node in 0..2 {
        cluster.terminate(node);
    }
    let said: String = cluster.nodes.iter().map(|node| node.said()).collect();
    let lines: Vec<Value> = said.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    for beginning in
        ["http{method=PUT path=\"/v1/kv/{key}\"}", "ask{to=", "answer{from=", "kernel{operation=\"search\""]
    {
        let is_it = |span: &Value| span.as_str().is_some_and(|span| span.starts_with(beginning));
        let ends = |line: &&Value| line["message"] == "close" && line["time.busy"].is_string();
        let mut ended = lines.iter().filter(ends).filter_map(|line| line["spans"].as_array()?.last());
        assert!(ended.any(is_it), "{beginning} in {} lines", lines.len());
    }
    // Also where another thread does the work.
    let last = |line: &Value| line["spans"].as_array().and_then(|spans| spans.last().cloned());
    let is_search =
        |span: Value| span.as_str().is_some_and(|span| span.starts_with("kernel{operation=\"search\""));
    let searched = lines.iter().find(|line| last(line).is_some_and(is_search)).unwrap();
    assert!(searched["spans"][0].as_str().unwrap().starts_with("http{"), "{searched}");
}

/// A single Ctrl-C has the same effect as SIGTERM.
#[test]
fn an_interrupted_node_stops_in_good_order() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = tensorchain(&["node", "--listen-peer", "127.0.0.1:0", "--listen-http", "127.0.0.1:0"]);
    let mut node = command.arg("--data-dir").arg(dir.path()).stdout(Stdio::piped()).spawn().unwrap();
    let mut said = String::new();
    BufReader::new(node.stdout.take().unwrap()).read_line(&mut said).unwrap();
    assert!(said.starts_with("node "), "{said}");
    assert!(Command::new("kill").args(["-INT", &node.id().to_string()]).status().unwrap().success());
    assert_eq!(node.wait().unwrap().code(), Some(0));
}

/// A demo of nodes leaves none running, and nothing on disk. As a terminal does, all in its process group are told.
#[test]
#[ignore = "slow tier"]
fn a_demo_that_is_told_to_end_takes_its_nodes_along() {
    for (signal, running) in [("INT", 1), ("INT", 2), ("TERM", 2), ("HUP", 2)] {
        let folder = tempfile::tempdir().unwrap();
        // Their data directories are in the folder.
        let nodes = || {
            let processes = std::fs::read_dir("/proc").unwrap().flatten();
            let lines = processes.filter_map(|process| std::fs::read(process.path().join("cmdline")).ok());
            let folder = folder.path().to_str().unwrap();
            lines.filter(|line| String::from_utf8_lossy(line).contains(folder)).count()
        };
        let mut command = tensorchain(&["demo", "--nodes", "2"]);
        command.env("TMPDIR", folder.path()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
        let mut demo = command.spawn().unwrap();
        await_that("nodes run", || nodes() >= running);
        let group = format!("-{}", demo.id());
        assert!(Command::new("kill").args(["-s", signal, "--", &group]).status().unwrap().success());
        assert_eq!(demo.wait().unwrap().code(), Some(130), "{signal}");
        assert_eq!((nodes(), std::fs::read_dir(folder.path()).unwrap().count()), (0, 0), "{signal}");
    }
}

#[test]
fn a_node_that_nobody_could_reach_or_everybody_is_a_wrong_configuration() {
    let dir = tempfile::tempdir().unwrap();
    let here = "127.0.0.1:0";
    for (peer, http, more) in [
        ("0.0.0.0:0", here, [].as_slice()),
        (here, "0.0.0.0:0", &[]),
        (here, here, &["--advertise-peer", "nowhere"]),
    ] {
        let mut command = tensorchain(&["node", "--listen-peer", peer, "--listen-http", http, "--data-dir"]);
        let ended = command.arg(dir.path()).args(more).output().unwrap();
        assert_eq!(ended.status.code(), Some(10), "{}", String::from_utf8_lossy(&ended.stderr));
    }
}
