//! Runs a cluster node in this process: its storage, peer connections and HTTP API, from start-up to
//! shutdown.

pub(crate) mod advertised;
pub(crate) mod backup_folder;
mod changes;
mod cluster_id;
pub(crate) mod crdt_files;
mod exposure;
mod gossip;
mod join_hosts;
pub(crate) mod lost_files;
mod membership;
mod open_files;
pub(crate) mod relocation;
pub mod restore;
pub mod service_manager;
pub(crate) mod shard_count;
mod shards;
mod snapshot_check;
mod standing;
mod supervisor;
mod tickets;
mod upstream;

use std::fmt::Display;
use std::io;
use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tensor_chain::dir::{DataDir, holds_chain};
use tensor_chain::{ChainConfig, ChainId, Identity, StoreError};
use tensor_client::Client;
use tensor_cluster::api::Peer;
use tensor_cluster::audit::Auditor;
use tensor_cluster::forward::Forwarder;
use tensor_cluster::inventory::{Inventory, Item};
use tensor_cluster::ticket::Ticket;
use tensor_cluster::transport::{KnownNodes, Transport};
use tensor_cluster::{Replica, ReplicaConfig, Timing};
use tensor_gossip::members;
use tensor_gossip::service::Gossip;
use tensor_kernels::Kernels;
use tensor_shards::driver::DriverConfig;
use tensor_shards::groups::Shards;
use tensor_shards::map::ROOT;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::config::Limits;
use crate::exit::{Exit, Failure};
use crate::logging;
use advertised::Advertised;
use changes::SeenMembers;
pub(crate) use cluster_id::stored_ids;
use exposure::Exposure;
use gossip::ReplicaHost;
use join_hosts::JoinHosts;
pub(crate) use shards::in_shard;
use supervisor::Supervisor;
use tensor_server::http::server::{BindError, Server};
use tensor_server::http::{HealthLimits, HttpConfig, Security, SqlConfig, Token};
use upstream::ReplicaUpstream;

/// Pause between two looks at whether an index is damaged.
const DAMAGE_POLL: Duration = Duration::from_millis(500);

/// Settings of a node.
#[derive(Debug)]
pub struct NodeOptions {
    /// The data directory. Created if it does not exist.
    pub data_dir: PathBuf,
    /// Listen address for other nodes.
    pub listen_peer: SocketAddr,
    /// Listen address for clients. Any but a loopback address needs [`Node::start_with`].
    pub listen_http: SocketAddr,
    /// Address advertised to other nodes, if it differs from the listen address.
    pub advertise_peer: Option<String>,
    /// Address advertised to clients, if it differs from the listen address.
    pub advertise_http: Option<String>,
    /// Thresholds of the health checks.
    pub health: HealthLimits,
    /// Ticket of the cluster to join.
    pub join: Option<Ticket>,
    /// A token with the admin role that this node accepts beside the cluster's replicated tokens.
    pub admin_token: Option<Token>,
    /// Election timeout and heartbeat interval.
    pub timing: Timing,
    /// Checkpoint interval in blocks.
    pub checkpoint_every: NonZeroU64,
    /// Disk usage, in percent, at which writes are refused.
    pub disk_limit_percent: u8,
    /// The kernels to compute with.
    pub kernels: Kernels,
}

/// A running node.
#[derive(Debug)]
pub struct Node {
    me: Peer,
    cluster: ChainId,
    postgres: Option<SocketAddr>,
    replica: Replica,
    shards: Shards,
    transport: Transport,
    known: KnownNodes,
    advertised: Advertised,
    gossip: Gossip,
    stop_http: watch::Sender<bool>,
    tasks: Supervisor,
}

impl Node {
    /// Opens the data directory and starts listening, with the API as plain HTTP on loopback.
    pub async fn start(options: NodeOptions) -> Result<Self, Failure> {
        Self::start_with(options, Security::default()).await
    }

    /// Opens the data directory and starts listening.
    ///
    /// # Errors
    /// As [`start`](Self::start), or other machines could reach the API and it lacks TLS or a token.
    pub async fn start_with(options: NodeOptions, security: Security) -> Result<Self, Failure> {
        let (detector, transactions) = (members::Config::default(), DriverConfig::default());
        Self::start_joining(
            options,
            security,
            None,
            detector,
            transactions,
            SqlConfig::default(),
            Limits::default(),
        )
        .await
    }

    /// `join_client` presents the ticket. Without one, its members are asked over plain HTTP.
    pub(crate) async fn start_joining(
        options: NodeOptions,
        security: Security,
        join_client: Option<Client>,
        detector: members::Config,
        transactions: DriverConfig,
        mut sql: SqlConfig,
        limits: Limits,
    ) -> Result<Self, Failure> {
        let exposure = Exposure::check(&options, &security, &sql)?;
        let NodeOptions { data_dir, listen_peer, advertise_peer, advertise_http, join, kernels, .. } =
            options;
        let (cluster, identity) = prepare(&data_dir, join.as_ref())?;
        let defaults = limits.http();
        let mut http_config = HttpConfig {
            listen: options.listen_http,
            admin_token: options.admin_token,
            kernels: Some(kernels.clone()),
            health: options.health,
            advertised: advertise_http.clone(),
            max_connections: open_files::connections(defaults.max_connections),
            ..defaults
        };
        let http = Server::bind_with_sql(http_config.clone(), security.clone(), sql.clone()).await;
        let http = http.map_err(|error| Failure::new(Exit::Failed, error))?;
        let mut starting = http.answer_while_starting();

        let stored_hosts = JoinHosts::in_dir(&data_dir);
        let hosts = join.as_ref().map_or_else(|| stored_hosts.load(cluster), |ticket| ticket.peers.clone());
        let known = KnownNodes::new(hosts.iter().map(|peer| peer.node));
        let transport = Transport::new(Arc::clone(&identity), cluster, known.clone(), limits.transport());
        // Before this node listens, since its last address may be another name of its new one.
        let peer_address = advertise_peer.clone().unwrap_or_else(|| listen_peer.to_string());
        let last = advertised::read_last(&data_dir);
        advertised::refuse_copy(&data_dir, last.as_deref(), &peer_address, &transport).await?;
        let listener =
            TcpListener::bind(listen_peer).await.map_err(|error| cannot_listen(listen_peer, &error))?;
        let bound = listener.local_addr().map_err(|error| cannot_listen(listen_peer, &error))?;
        let me = Peer {
            node: identity.node_id(),
            peer_address: advertise_peer.unwrap_or_else(|| bound.to_string()),
            http_address: advertise_http.unwrap_or_else(|| http.address().to_string()),
        };
        if !me.has_sound_addresses() {
            let Peer { peer_address, http_address, .. } = &me;
            let message = format!(
                "cannot advertise {peer_address} and {http_address}: set a reachable HOST:PORT with \
                 --advertise-peer or --advertise-http"
            );
            return Err(Failure::new(Exit::BadConfig, message));
        }
        let postgres = http.postgres_address();
        (http_config.listen, sql.listen) = (http.address(), postgres);
        logging::of_node(me.node);
        if !security.behind_proxy && security.tls.as_ref().is_some_and(|tls| !tls.advertise(&me.http_address))
        {
            let address = &me.http_address;
            tracing::warn!(address, "the TLS certificate does not name the advertised address");
        }

        let chain = ChainConfig {
            chain_id: Some(cluster),
            kernels: Some(kernels.clone()),
            ..ChainConfig::new("tensorchain")
        };
        let mut config = ReplicaConfig {
            timing: options.timing,
            checkpoint_every: options.checkpoint_every,
            disk_limit_percent: options.disk_limit_percent,
            ..ReplicaConfig::new(data_dir.clone(), chain)
        };
        limits.set_replica(&mut config);
        let replica = Replica::start(config.clone(), Arc::new(transport.clone())).await?;
        if let Some(ticket) = &join {
            stored_hosts.save_unless_member(ticket, &replica).await;
        }
        let has_hosts = !hosts.is_empty();
        let has_peers = replica.has_peers().await || has_hosts;
        let starting_gossip = async {
            exposure.check_tokens(&replica)?;
            let store = crdt_files::open(&data_dir, cluster, has_peers)?;
            let advertised = Advertised::load(&data_dir, last.as_deref(), &me, &replica).await;
            let host = Arc::new(ReplicaHost::new(&replica, &known, &advertised));
            let gossip = host.start(identity, store, detector, &limits, kernels)?;
            Ok((advertised, host, gossip))
        };
        let (advertised, host, gossip) = match starting_gossip.await {
            Ok(started) => started,
            Err(refused) => {
                replica.shutdown().await?;
                transport.shutdown().await;
                return Err(refused);
            }
        };
        crdt_files::await_filling(&data_dir, &gossip);
        // Before peers connect, so that none of their requests is refused.
        let forwarder = Forwarder::new(replica.clone());
        let sharding = match shards::start(forwarder.clone(), config, transactions).await {
            Ok(sharding) => sharding,
            Err(failure) => {
                gossip.shutdown().await;
                replica.shutdown().await?;
                transport.shutdown().await;
                return Err(failure);
            }
        };
        let shards = sharding.shards.clone();
        let mut tasks = Supervisor::new();
        shards::run(&sharding, &mut tasks);
        tasks.follow("codebook", host, ReplicaHost::follow_codebook);
        relocation::serve(&replica, &known);
        let state = (replica.clone(), known.clone(), hosts);
        tasks
            .follow("membership", state, |(replica, known, hosts)| membership::follow(replica, known, hosts));
        let state = (stored_hosts, replica.clone());
        tasks.follow("join_hosts", state, |(stored, replica)| stored.remove_when_member(replica));
        let seen = SeenMembers::in_dir(&data_dir);
        tasks.follow("seen_members", (seen.clone(), replica.clone()), |(seen, replica)| seen.follow(replica));
        tasks.follow("silence", replica.clone(), membership::report_silence);
        transport.listen(listener, replica.service()).map_err(|error| Failure::new(Exit::Failed, error))?;

        let (stop_http, stop) = watch::channel(false);
        let upstream =
            ReplicaUpstream::new(forwarder, sharding, gossip.clone(), me.clone(), cluster, seen, has_hosts);
        let upstream = Arc::new(upstream);
        tasks.follow("block_tree", upstream.auditor.clone(), Auditor::follow);
        tasks.follow("heights", Arc::clone(&upstream), upstream::show_heights);
        let state = (Arc::clone(&upstream), known.clone(), data_dir.clone());
        tasks.follow("standing", state, |(upstream, known, dir)| standing::follow(upstream, known, dir));
        let state = (replica.clone(), data_dir.clone());
        tasks.follow("shard_count", state, |(replica, dir)| shard_count::record(replica, dir));
        starting.shutdown().await;
        let mut bound = Some(http);
        tasks.run("http", move || {
            let (bound, config, security) = (bound.take(), http_config.clone(), security.clone());
            let (upstream, sql, stop) = (Arc::clone(&upstream), sql.clone(), stop.clone());
            async move {
                let server = match bound {
                    Some(server) => server,
                    None => Server::bind_with_sql(config, security, sql).await?,
                };
                server.serve(upstream, stop).await;
                Ok::<_, BindError>(())
            }
        });
        if let Some(ticket) = join {
            let (asking, me) = (replica.clone(), me.clone());
            tasks.run("join", move || {
                membership::join(asking.watch(), me.clone(), ticket.clone(), join_client.clone())
            });
        }
        let mut node = Self {
            me,
            cluster,
            postgres,
            replica,
            shards,
            transport,
            known,
            advertised,
            gossip,
            stop_http,
            tasks,
        };
        if node.advertised.has_moved() {
            node.register_addresses();
        }
        Ok(node)
    }

    /// Prunes what is older than a period from now on, whenever this node leads.
    pub(crate) fn keep_history(&mut self, period: Duration) {
        self.tasks.follow("keep_history", (self.shards.clone(), period), shards::keep_history);
    }

    /// Returns this node's id and advertised addresses.
    #[must_use]
    pub const fn me(&self) -> &Peer {
        &self.me
    }

    /// Returns the address at which it serves the Postgres protocol, if it does.
    pub(crate) const fn postgres_address(&self) -> Option<SocketAddr> {
        self.postgres
    }

    /// Returns the id of the cluster that this node belongs to or is joining.
    #[must_use]
    pub const fn cluster(&self) -> ChainId {
        self.cluster
    }

    /// Waits until the node stops because of a fatal error, and returns that error.
    pub async fn failed(&self) -> Failure {
        tokio::select! {
            () = self.replica.stopped() => failure_of(&self.replica),
            (shard, replica) = self.shards.failed() => in_shard(shard, &failure_of(&replica)),
            failure = index_damage(&self.shards) => failure,
            error = self.gossip.failed() => gossip::failure(error),
            why = self.tasks.given_up() => Failure::new(Exit::Failed, why),
        }
    }

    /// Shuts down gracefully: transfers leadership, drains requests in flight, stops the replica and closes
    /// its storage.
    ///
    /// # Errors
    /// Storage cannot be written, though acknowledged writes are still durable. Or the node has a storage fault, so
    /// its directory may lack them.
    pub async fn shutdown(self) -> Result<(), Failure> {
        shards::transfer_leadership(&self.shards).await;
        self.stop_http.send_replace(true);
        // Until the API has ended: writes that it has taken still get their outcomes.
        self.stop_http.closed().await;
        let intact = self.check_storage().await;
        self.gossip.shutdown().await;
        Inventory::of(&self.shards.config().replica.dir).record_close(Item::CrdtStore);
        let others = self.shards.shutdown().await;
        let closed = self.replica.shutdown().await.and(others);
        self.transport.shutdown().await;
        // They watch a replica that has stopped.
        self.tasks.ended().await;
        intact?;
        Ok(closed?)
    }

    /// Fails if any replica has a storage fault.
    async fn check_storage(&self) -> Result<(), Failure> {
        let hosted = self.shards.hosted();
        for local in hosted.values() {
            if let Some(fault) = local.replica().check_storage().await {
                let message = format!(
                    "the node stopped with a storage fault: {fault}. Its directory may lack acknowledged writes; \
                     keep what is left of it"
                );
                return Err(Failure::new(Exit::Corruption, message));
            }
        }
        Ok(())
    }
}

/// Waits until a read has met damage in the index of any replica.
async fn index_damage(shards: &Shards) -> Failure {
    loop {
        sleep(DAMAGE_POLL).await;
        for (shard, local) in shards.hosted() {
            if let Some(damage) = local.replica().chain().store().index_damage() {
                return if shard == ROOT {
                    damaged_index(damage)
                } else {
                    in_shard(shard, &damaged_index(damage))
                };
            }
        }
    }
}

/// Its exit code is one after which a service manager starts the node again.
fn damaged_index(damage: impl Display) -> Failure {
    Failure::new(Exit::Failed, format!("{damage}; start the node again, which rebuilds its index"))
}

/// Why a replica has stopped by itself.
fn failure_of(replica: &Replica) -> Failure {
    if let Some(divergence) = replica.chain().store().divergence() {
        return Failure::new(
            Exit::Divergence,
            format!("this node has diverged from the cluster: {divergence}"),
        );
    }
    if let Some(error) = replica.failure().filter(|error| error.is_damaged_index()) {
        return damaged_index(error);
    }
    let unknown = || Failure::new(Exit::Failed, "the node stopped; see its last log lines for the cause");
    replica.failure().map_or_else(unknown, Failure::of_replica)
}

/// The cluster and the identity of the node whose data are in a directory.
fn prepare(dir: &Path, ticket: Option<&Ticket>) -> Result<(ChainId, Arc<Identity>), Failure> {
    lost_files::check(dir, ticket.is_some())?;
    let data_dir = DataDir::open(dir).map_err(StoreError::from)?;
    // Refused before anything of the cluster is put beside it.
    if holds_chain(dir) && !data_dir.replicated_path().exists() {
        return Err(StoreError::NotReplicated { dir: dir.to_owned() }.into());
    }
    let (cluster, identity) = cluster_id::of(&data_dir, ticket.map(|ticket| ticket.cluster))?;
    Ok((cluster, Arc::new(identity)))
}

fn cannot_listen(address: SocketAddr, error: &io::Error) -> Failure {
    Failure::new(Exit::Failed, format!("cannot listen on {address}: {error}"))
}
