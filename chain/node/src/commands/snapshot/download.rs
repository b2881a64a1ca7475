//! Downloads a snapshot from the first node that can give a sound and complete one.

use std::collections::VecDeque;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tensor_chain::atomic_io::AtomicWriter;
use tensor_chain::log::HeldLog;
use tensor_client::wire::{Problem, Status};
use tensor_client::{ClientConfig, ExportError, Ledger};
use tensor_server::monitor::{CRDT_STORE_LOST_CHECK, ENTRIES_LOST_CHECK};
use tensor_tools::interrupt::InTheMaking;
use tensor_tools::notice;

use crate::commands::cluster_status::fails;
use crate::commands::{cluster, source};
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// How long a node may take until it begins to send: it writes a snapshot first.
const TIMEOUT: Duration = Duration::from_secs(90);

/// Which snapshots will do.
#[derive(Clone, Copy)]
pub(super) struct Wanted {
    /// One that no quorum has confirmed.
    pub(super) stale: bool,
    /// One with less history or without the CRDT keys, if no node gives the whole.
    pub(super) allow_partial: bool,
}

/// The cluster, with one of its nodes to ask first.
pub(super) struct Source {
    ledger: Ledger,
    wanted: Wanted,
    /// Whether that node has lost its CRDT store and has not copied it from a peer yet.
    pub(super) lacks_crdt_keys: bool,
}

/// A snapshot in a temporary file, which is removed unless it is committed.
pub(super) struct Download {
    pub(super) path: PathBuf,
    pub(super) writer: AtomicWriter,
    _in_the_making: InTheMaking,
}

/// Why an attempt failed.
pub(super) enum Failed {
    /// The node gave no snapshot, or one that was incomplete or damaged.
    AtNode(Failure),
    /// No other node would do better.
    Final(Failure),
}

impl From<Failure> for Failed {
    fn from(failure: Failure) -> Self {
        match failure.exit() {
            Exit::Mismatch | Exit::Corruption => Self::AtNode(failure),
            _ => Self::Final(failure),
        }
    }
}

/// Runs `save` with each endpoint in turn until it succeeds. If none does, the first failure is returned.
pub(super) fn from_any_node<T>(
    config: &Config,
    wanted: Wanted,
    save: impl Fn(&Source) -> Result<T, Failed>,
) -> Result<T, Failure> {
    let (endpoints, token) = (cluster::endpoints(config), config.admin_token()?);
    // Fail quickly if the node is unreachable.
    cluster::seen(config)?;
    let mut attempts: VecDeque<_> = (1..endpoints.len()).map(|first| (first, false)).collect();
    let ((mut first, mut allow_partial), mut first_failure) = ((0, false), None);
    loop {
        let (in_order, timeouts) = (
            [&endpoints[first..], &endpoints[..first]].concat(),
            ClientConfig { attempt_timeout: TIMEOUT, deadline: TIMEOUT },
        );
        let ledger = source::connect(config, &in_order, timeouts)?.with_admin_token(token);
        let status = ledger.ask(|client| client.status()).ok();
        let lacks_crdt_keys = status.as_ref().is_some_and(|status| fails(status, CRDT_STORE_LOST_CHECK));
        let outcome = if lacks_crdt_keys && wanted.allow_partial && !allow_partial {
            Err(Failed::AtNode(Failure::new(Exit::Failed, "this node has lost its CRDT store")))
        } else {
            status.iter().for_each(|status| warn_of_losses(config, status, wanted));
            save(&Source { ledger, wanted: Wanted { allow_partial, ..wanted }, lacks_crdt_keys })
        };
        let failure = match outcome {
            Ok(saved) => return Ok(saved),
            Err(Failed::Final(failure)) => return Err(failure),
            Err(Failed::AtNode(failure)) => {
                attempts.extend((wanted.allow_partial && !allow_partial).then_some((first, true)));
                failure
            }
        };
        let Some(next) = attempts.pop_front() else { return Err(first_failure.unwrap_or(failure)) };
        (first, allow_partial) = next;
        if !allow_partial {
            notice::warning(
                &config.local(),
                format_args!("asking the next node: {}", failure.message().unwrap_or_default()),
            );
        }
        first_failure.get_or_insert(failure);
    }
}

fn warn_of_losses(config: &Config, status: &Status, wanted: Wanted) {
    if fails(status, CRDT_STORE_LOST_CHECK) {
        notice::warning(
            &config.local(),
            format_args!(
                "node {:.12} has lost its CRDT store and has not copied it from a peer yet, so this snapshot may lack \
                 CRDT keys",
                status.node
            ),
        );
    }
    // A stale snapshot ends at the applied index, and such a node can have later blocks.
    if wanted.stale && fails(status, ENTRIES_LOST_CHECK) {
        notice::warning(
            &config.local(),
            format_args!(
                "node {:.12} has lost log entries, so this snapshot may lack acknowledged writes that its blocks or \
                 other nodes have. Keep every data directory, and compare them with `tensorchain verify`",
                status.node
            ),
        );
    }
}

impl Source {
    /// Downloads a snapshot without what is `held`, into the temporary file of `file`.
    pub(super) fn download(&self, file: &Path, held: &[HeldLog]) -> Result<Download, Failed> {
        let (Wanted { stale, allow_partial }, failed) = (self.wanted, |error| Failure::of_file(file, &error));
        let mut writer = AtomicWriter::private(file).map_err(failed)?;
        let path = writer.settle().map_err(failed)?.to_owned();
        let in_the_making = InTheMaking::new(&path);
        let downloaded = self.ledger.administer(|admin| async {
            match admin.snapshot_omitting(stale, held, allow_partial, |part| writer.write_all(part)).await {
                Err(ExportError::Client(error)) => Err(error),
                begun => Ok(begun),
            }
        });
        let downloaded = downloaded.map_err(|error| match error.problem() {
            Some(Problem::AdminRefused { .. }) => Failed::AtNode(error.into()),
            _ => Failed::Final(error.into()),
        });
        downloaded?.map_err(|error| match error {
            ExportError::Broken(_) | ExportError::Silent => {
                let hint = "the node may have stopped or met a damaged block, so see its log, then retry";
                Failed::AtNode(Failure::new(
                    Exit::Failed,
                    format!("{error}; {} was not written: {hint}", file.display()),
                ))
            }
            error => Failed::Final(error.into()),
        })?;
        writer.settle().map_err(failed)?;
        Ok(Download { path, writer, _in_the_making: in_the_making })
    }
}
