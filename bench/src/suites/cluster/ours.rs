//! Runs three of our nodes as release processes on loopback, with TLS between them and every write on the disks of a
//! majority before it is acknowledged.

use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use serde::Deserialize;
use tempfile::TempDir;
use tensor_client::text::Data;
use tensor_client::wire::{Kind, Status, WriteBatch, WriteOperation};
use tensor_client::{Admin, Client, ClientConfig, Credentials};

use super::load::Connection;
use super::process::Process;
use super::system::System;
use crate::error::ClusterError;
use crate::harness::disk_folder::disk_folder;
use crate::record::names::CLUSTER;

/// Timeout for the nodes to reach an expected state.
const PATIENCE: Duration = Duration::from_secs(60);
/// A request of 64 writes among those of a thousand clients may wait for long, and no write may be of unknown outcome.
const PATIENT: ClientConfig = ClientConfig { attempt_timeout: PATIENCE, deadline: PATIENCE };
/// Pause between two looks at a node.
const PAUSE: Duration = Duration::from_millis(5);
/// Keys whose history is looked at.
const LOOKED_AT: usize = 50;
/// Known to this process and its nodes alone.
const TOKEN: &str = "of this measurement alone";

/// Three nodes that vote.
#[derive(Debug)]
pub(super) struct Nodes {
    program: PathBuf,
    // Declared before the folder, so that the nodes stop before it is removed.
    nodes: Vec<Node>,
    folder: TempDir,
    /// Set if the API uses TLS. Loads present these credentials.
    secure: Option<Credentials>,
    /// The client of the loads, if they are to use one node only.
    entry: Option<Client>,
    setup: Setup,
}

/// Settings that differ from the defaults.
#[derive(Debug, Default)]
pub(super) struct Setup {
    /// The nodes' `--device`.
    pub(super) device: Option<String>,
    /// Initializes the cluster with this dimension and the dense preset.
    pub(super) dense_dim: Option<u32>,
    /// Initializes the cluster with this many shards.
    pub(super) shards: Option<u16>,
    /// Starts only the first node.
    pub(super) is_alone: bool,
}

#[derive(Debug)]
struct Node {
    /// Nothing while it is down.
    process: Option<Process>,
    said: Said,
}

/// What a node says when it listens.
#[derive(Debug, Clone, Deserialize)]
struct Said {
    node: String,
    peer_address: String,
    http_address: String,
}

impl Nodes {
    /// Starts them and waits until all three vote.
    pub(super) async fn start(program: &Path) -> Result<Self, ClusterError> {
        Self::start_with(program, Setup::default()).await
    }

    /// As [`start`](Self::start), with other settings.
    pub(super) async fn start_with(program: &Path, setup: Setup) -> Result<Self, ClusterError> {
        Self::start_in(program, disk_folder()?, None, setup).await
    }

    /// As [`start`](Self::start), with TLS on the API and a token with the write role.
    pub(super) async fn start_secure(program: &Path) -> Result<Self, ClusterError> {
        let folder = disk_folder()?;
        output(command(program).args(["cert", "127.0.0.1", "--dir"]).arg(folder.path()))?;
        let ca_file = folder.path().join("ca.pem");
        let trust = Credentials::default().with_ca_file(&ca_file);
        let trust = trust.map_err(|error| ClusterError::Peer(error.to_string()))?;
        let mut nodes = Self::start_in(
            program,
            folder,
            Some(trust.clone().with_token(TOKEN.to_owned())),
            Setup::default(),
        )
        .await?;
        let mut create = command(program);
        create.args([
            "token",
            "create",
            "bench",
            "--role",
            "write",
            "--endpoint",
            &nodes.endpoints().join(","),
        ]);
        let secret = output(create.arg("--ca-file").arg(ca_file))?;
        nodes.secure = Some(trust.with_token(secret.trim().to_owned()));
        Ok(nodes)
    }

    async fn start_in(
        program: &Path,
        folder: TempDir,
        secure: Option<Credentials>,
        setup: Setup,
    ) -> Result<Self, ClusterError> {
        let mut nodes =
            Self { program: program.to_owned(), folder, nodes: Vec::new(), secure, entry: None, setup };
        nodes.nodes.push(nodes.launch(0, "127.0.0.1:0", "127.0.0.1:0", None)?);
        let mut init = command(program);
        init.args(["cluster", "init", "--endpoint", &nodes.endpoints().join(",")]);
        if let Some(dim) = nodes.setup.dense_dim {
            output(init.args(["--preset", "dense", "--dim", &dim.to_string()]))?;
        } else if let Some(shards) = nodes.setup.shards {
            output(init.args(["--shards", &shards.to_string()]))?;
        } else {
            nodes.admin()?.initialize().await?;
        }
        if nodes.setup.is_alone {
            return Ok(nodes);
        }
        for _ in 1..3 {
            let (id, began) = (nodes.join().await?, Instant::now());
            // It has a vote once it has been let in.
            while nodes.admin()?.promote(&id).await.is_err() {
                pause(began, "a node to join").await?;
            }
        }
        nodes.leader().await?;
        Ok(nodes)
    }

    /// Starts one more node with a join ticket, and returns its id.
    pub(super) async fn join(&mut self) -> Result<String, ClusterError> {
        let ticket = self.admin()?.issue_ticket(PATIENCE.as_secs()).await?;
        let node = self.launch(self.nodes.len(), "127.0.0.1:0", "127.0.0.1:0", Some(&ticket))?;
        let id = node.said.node.clone();
        self.nodes.push(node);
        Ok(id)
    }

    /// The nodes' ids, in order.
    pub(super) fn ids(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.said.node.clone()).collect()
    }

    /// Starts a process and waits until it listens.
    fn launch(
        &self,
        number: usize,
        peer: &str,
        http: &str,
        ticket: Option<&str>,
    ) -> Result<Node, ClusterError> {
        let mut command = command(&self.program);
        command.args(["node", "-q", "--output", "json", "--listen-peer", peer, "--listen-http", http]);
        command.arg("--data-dir").arg(self.data_dir(number));
        command.args(ticket.iter().flat_map(|ticket| ["--join", ticket]));
        command.args(self.setup.device.iter().flat_map(|device| ["--device", device]));
        if self.secure.is_some() {
            // A joining node checks the members' certificates.
            command.arg("--ca-file").arg(self.folder.path().join("ca.pem"));
            command.arg("--tls-cert").arg(self.folder.path().join("127.0.0.1.pem"));
            command.arg("--tls-key").arg(self.folder.path().join("127.0.0.1.key"));
        }
        command.stdout(Stdio::piped());
        let mut process = Process::start(&mut command)?;
        let mut lines = BufReader::new(process.child().stdout.take().ok_or(ClusterError::Nobody)?);
        let mut text = String::new();
        while !text.ends_with("}\n") {
            if lines.read_line(&mut text)? == 0 {
                return Err(ClusterError::NotListening(text));
            }
        }
        // It says no more; the pipe stays open until it ends.
        std::thread::spawn(move || lines.read_to_end(&mut Vec::new()));
        let said = serde_json::from_str(&text).map_err(|_| ClusterError::NotListening(text))?;
        Ok(Node { process: Some(process), said })
    }

    /// Ends a node at once.
    pub(super) fn kill(&mut self, node: usize) -> Result<(), ClusterError> {
        let process = self.nodes.get_mut(node).and_then(|node| node.process.take());
        process.ok_or(ClusterError::Nobody)?.kill()
    }

    /// Has a node shut down, and waits for that.
    pub(super) fn stop(&mut self, node: usize) -> Result<(), ClusterError> {
        let process = self.nodes.get_mut(node).and_then(|node| node.process.take());
        process.ok_or(ClusterError::Nobody)?.stop()
    }

    /// Starts a node again that was ended.
    pub(super) fn restart(&mut self, node: usize) -> Result<(), ClusterError> {
        let Said { peer_address, http_address, .. } =
            self.nodes.get(node).ok_or(ClusterError::Nobody)?.said.clone();
        let again = self.launch(node, &peer_address, &http_address, None)?;
        *self.nodes.get_mut(node).ok_or(ClusterError::Nobody)? = again;
        Ok(())
    }

    pub(super) fn data_dir(&self, node: usize) -> PathBuf {
        self.folder.path().join(node.to_string())
    }

    fn endpoints(&self) -> Vec<String> {
        let scheme = if self.secure.is_some() { "https" } else { "http" };
        self.nodes.iter().map(|node| format!("{scheme}://{}", node.said.http_address)).collect()
    }

    fn client_of(&self, node: usize, config: ClientConfig) -> Result<Client, ClusterError> {
        let endpoint = self.endpoints().into_iter().nth(node).ok_or(ClusterError::Nobody)?;
        Ok(Client::with_credentials([endpoint], config, self.secure.clone().unwrap_or_default())?)
    }

    /// A client of one node.
    pub(super) fn client_at(&self, node: usize) -> Result<Client, ClusterError> {
        self.client_of(node, PATIENT)
    }

    /// Sends all later loads to this node. Returns their client.
    pub(super) fn enter_through(&mut self, node: usize) -> Result<Client, ClusterError> {
        let client = self.client_at(node)?;
        Ok(self.entry.insert(client).clone())
    }

    /// A client of all nodes that have ever been started.
    pub(super) fn client(&self) -> Result<Client, ClusterError> {
        Ok(Client::with_credentials(self.endpoints(), PATIENT, self.secure.clone().unwrap_or_default())?)
    }

    pub(super) fn admin(&self) -> Result<Admin, ClusterError> {
        Ok(self.client()?.admin(TOKEN))
    }

    /// What a node says of itself; nothing where it does not answer.
    pub(super) async fn status(&self, node: usize) -> Option<Status> {
        let config = ClientConfig { attempt_timeout: PAUSE * 100, deadline: PAUSE * 100 };
        self.client_of(node, config).ok()?.status().await.ok()
    }

    /// The node that leads, once all that answer agree on it.
    pub(super) async fn leader(&self) -> Result<usize, ClusterError> {
        let began = Instant::now();
        loop {
            let mut named = Vec::new();
            for node in 0..self.nodes.len() {
                if let Some(status) = self.status(node).await {
                    named.push(status.leader.map(|leader| leader.node));
                }
            }
            if let Some(Some(leader)) = named.first()
                && named.len() >= 2
                && named.iter().all(|name| name.as_ref() == Some(leader))
                && let Some(position) = self.nodes.iter().position(|node| node.said.node == *leader)
            {
                return Ok(position);
            }
            pause(began, "the nodes to agree on a leader").await?;
        }
    }

    /// The last entry of the log that a node has applied.
    pub(super) async fn applied(&self, node: usize) -> Result<u64, ClusterError> {
        let began = Instant::now();
        loop {
            if let Some(applied) = self.status(node).await.and_then(|status| status.applied) {
                return Ok(applied);
            }
            pause(began, "the applied index of a node").await?;
        }
    }

    /// Has a node make a snapshot, and waits until it is there.
    pub(super) async fn make_snapshot(&self, node: usize) -> Result<(), ClusterError> {
        let folder = self.data_dir(node).join("snapshot");
        self.client_of(node, ClientConfig::default())?.admin(TOKEN).snapshot().await?;
        let began = Instant::now();
        let is_snapshot = |path: PathBuf| path.extension().is_some_and(|extension| extension == "state");
        while !std::fs::read_dir(&folder)?.flatten().any(|entry| is_snapshot(entry.path())) {
            pause(began, "a snapshot").await?;
        }
        Ok(())
    }

    /// Waits until a node has applied an entry.
    pub(super) async fn catches_up(&self, node: usize, index: u64) -> Result<(), ClusterError> {
        let began = Instant::now();
        while self.applied(node).await? < index {
            pause(began, "a node to catch up").await?;
        }
        Ok(())
    }
}

/// The program with the admin token and none of the user's settings: the defaults are what is measured.
fn command(program: &Path) -> Command {
    let mut command = Command::new(program);
    for (name, _) in
        std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("TENSORCHAIN_"))
    {
        command.env_remove(name);
    }
    command.env("TENSORCHAIN_ADMIN_TOKEN", TOKEN);
    command
}

/// Runs a command to its end and returns its stdout.
fn output(command: &mut Command) -> Result<String, ClusterError> {
    let program = command.get_program().to_owned();
    let output = command.output().map_err(|source| ClusterError::Start { program, source })?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => Err(ClusterError::Peer(String::from_utf8_lossy(&output.stderr).trim().to_owned())),
    }
}

/// Waits a little; fails where that has been going on for too long.
pub(super) async fn pause(began: Instant, until: &'static str) -> Result<(), ClusterError> {
    if began.elapsed() > PATIENCE {
        return Err(ClusterError::Waited(until));
    }
    tokio::time::sleep(PAUSE).await;
    Ok(())
}

impl System for Nodes {
    fn name(&self) -> String {
        CLUSTER.to_owned()
    }

    fn processes(&self) -> Vec<u32> {
        self.nodes.iter().filter_map(|node| Some(node.process.as_ref()?.id())).collect()
    }

    /// One client, which keeps a connection for each request in flight. By default it is the leader's.
    fn connections(&self, _clients: usize) -> BoxFuture<'_, Result<Vec<Arc<dyn Connection>>, ClusterError>> {
        async {
            let client = match &self.entry {
                Some(client) => client.clone(),
                None => self.client_of(self.leader().await?, PATIENT)?,
            };
            Ok(vec![Arc::new(client) as Arc<dyn Connection>])
        }
        .boxed()
    }

    fn keys_written_once(&self, prefix: String) -> BoxFuture<'_, Result<Vec<String>, ClusterError>> {
        async move {
            let (client, mut keys) = (self.client()?, Vec::<String>::new());
            loop {
                let page = client.list(&prefix, keys.last().map(String::as_str)).await?;
                keys.extend(page.keys);
                if !page.more {
                    break;
                }
            }
            let step = (keys.len() / LOOKED_AT).max(1);
            for key in keys.iter().step_by(step) {
                if client.history(key, 0, None).await?.changes.len() != 1 {
                    return Err(ClusterError::OtherValue { key: key.clone() });
                }
            }
            Ok(keys)
        }
        .boxed()
    }
}

impl Connection for Client {
    fn write(&self, mut puts: Vec<(String, String)>) -> BoxFuture<'_, Result<(), ClusterError>> {
        async move {
            if puts.len() == 1
                && let Some((key, value)) = puts.pop()
            {
                self.put(&key, value).await?;
                return Ok(());
            }
            let batch =
                |(key, value)| WriteBatch::new(vec![WriteOperation::Put { key, value: Data::Text(value) }]);
            let mut batches: Vec<WriteBatch> = puts.into_iter().map(batch).collect();
            while !batches.is_empty() {
                let outcomes = self.commit_batches(batches.clone()).await?;
                let mut again = Vec::new();
                for (batch, outcome) in batches.into_iter().zip(outcomes) {
                    match outcome {
                        Ok(_) => {}
                        Err(error) if error.problem.kind() == Kind::NothingDone => again.push(batch),
                        Err(error) => return Err(ClusterError::Peer(error.to_string())),
                    }
                }
                batches = again;
            }
            Ok(())
        }
        .boxed()
    }

    fn read<'c>(&'c self, key: &'c str) -> BoxFuture<'c, Result<Option<Vec<u8>>, ClusterError>> {
        async move { Ok(self.get(key).await?.value) }.boxed()
    }
}
