//! The part of `verify` that checks what opening a directory needs besides its blocks, and lists what was left out.

use std::fmt;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use serde::Serialize;
use tensor_chain::audit::DirAudit;
use tensor_chain::dir::{FORMAT_FILE, IDENTITY_FILE};
use tensor_chain::log::LOG_FILE_NAME;
use tensor_chain::verify_files::{check_format, check_genesis, check_index, check_quarantine};
use tensor_chain::{Identity, StoreError, VerifyDepth};
use tensor_cluster::check_replica;
use tensor_cluster::inventory::{Finding, Item};
use tensor_shards::groups::{shard_dir, unexpected_folders};

use crate::exit::{Exit, Failure};
use crate::node::crdt_files::{self, StoreCopy};
use crate::node::lost_files::has_seen_members;
use crate::node::{advertised, stored_ids};

/// A running node may replace a file while it is read, so only a check that fails this often has found damage.
const ATTEMPTS: usize = 3;
/// The permissions of users other than the owner and the group.
const OTHERS_MODE: u32 = 0o007;

/// The results of the checks.
#[derive(Default, Serialize)]
pub(super) struct Findings {
    /// The files and folders that are intact.
    checked: Vec<String>,
    damaged: Vec<String>,
    warnings: Vec<String>,
    /// What was left out, and why.
    not_checked: Vec<String>,
    /// The code of the first damage.
    #[serde(skip)]
    exit: Option<Exit>,
}

impl Findings {
    pub(super) fn leave_out(&mut self, what: impl Into<String>) {
        let what = what.into();
        if !self.not_checked.contains(&what) {
            self.not_checked.push(what);
        }
    }

    pub(super) const fn has_damage(&self) -> bool {
        self.exit.is_some()
    }

    /// Fails if something is damaged.
    pub(super) fn verdict(&self) -> Result<(), Failure> {
        let Some(exit) = self.exit else { return Ok(()) };
        let damage = self.damaged.join("\n");
        Err(Failure::new(
            exit,
            format!("{damage}\nKeep this directory: it may have blocks that no other copy has"),
        ))
    }
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.checked.is_empty() {
            writeln!(f, "also intact: {}", self.checked.join(", "))?;
        }
        self.not_checked.iter().try_for_each(|what| writeln!(f, "not checked: {what}"))?;
        self.warnings.iter().try_for_each(|warning| writeln!(f, "warning: {warning}"))?;
        self.damaged.iter().try_for_each(|damage| writeln!(f, "DAMAGED: {damage}"))
    }
}

/// Checks the files of a data directory and of its shards. It takes no lock and writes nothing.
pub(super) struct FileChecker {
    /// Intact files are listed relative to this directory.
    root: PathBuf,
    /// Whether this may be an auditor's copy, which should not have the private key.
    is_audit: bool,
    depth: VerifyDepth,
    pub(super) findings: Findings,
}

impl FileChecker {
    pub(super) fn new(root: &Path, is_audit: bool, depth: VerifyDepth) -> Self {
        Self { root: root.to_owned(), is_audit, depth, findings: Findings::default() }
    }

    /// Checks the directory of one chain. `blocks` is the audit of its blocks, if it has any.
    pub(super) fn check_dir(&mut self, dir: &Path, blocks: Option<&DirAudit>) {
        let has = |name: &str| dir.join(name).exists();
        if has(FORMAT_FILE) {
            self.check(dir, &[FORMAT_FILE], || Ok(check_format(dir)?));
        } else if !has("LOCK") {
            self.findings.leave_out("all but the blocks: without FORMAT, this is not a data directory");
            return;
        } else if blocks.is_some() {
            self.missing(&dir.join(FORMAT_FILE));
        }

        if has(LOG_FILE_NAME) {
            self.check(dir, &[], || Ok(check_genesis(dir)?));
        }
        self.check_identity(dir);
        self.check_inventory(dir);
        if has("crdt/store.log") {
            self.check(dir, &["crdt/"], || StoreCopy::of_dir(dir));
        }
        if has("raft") || has("snapshot") {
            self.check_replica(dir, blocks);
        }

        if has("index") && self.depth == VerifyDepth::Full {
            self.check_index(dir);
            self.findings.leave_out("the journal in index/, and vectors/, which opening checks and rebuilds");
        } else if has("index") || has("vectors") {
            self.findings.leave_out("index/ and vectors/, which are rebuilt once damage is found in them");
        }
        if has("index") && has("REPLICATED") {
            self.findings.leave_out("whether the Raft log has lost entries after that of the last block");
        } else if has("index") && !has("CLEAN") {
            self.findings.leave_out(
                "whether the last blocks are lost: the chain was not closed, so only its index knows",
            );
        }
    }

    /// Names the replicas and stores that are not those which the node has used last.
    fn check_inventory(&mut self, dir: &Path) {
        // The check of the identity reports a damaged file.
        let Ok((cluster, _)) = stored_ids(dir) else { return };
        if is_denied(&dir.join("inventory")) {
            return self.findings.leave_out("inventory/, which this user may not read");
        }

        let replicas = || unexpected_folders(dir, cluster).map_err(|error| Failure::new(Exit::Failed, error));
        for (shard, finding) in self.check(dir, &[], replicas).unwrap_or_default() {
            let folder = shard_dir(dir, shard);
            let fault = match finding {
                Finding::Foreign(found) => found.describe(dir, Item::Replica(shard)),
                Finding::Missing => format!("{} is missing", folder.display()),
                _ => format!("{} is not the replica that this node has used last", folder.display()),
            };
            self.report(finding, fault);
        }

        if let Some(finding) = self.check(dir, &[], || crdt_files::examine(dir, cluster))
            && let Some(fault) = crdt_files::describe(dir, finding)
        {
            self.report(finding, fault);
        }
    }

    /// An auditor's copy may lack folders, and have others from different times.
    fn report(&mut self, finding: Finding, fault: String) {
        match finding {
            Finding::Missing if self.is_audit => {
                self.findings.warnings.push(format!("{fault} from this copy"))
            }
            Finding::Earlier if self.is_audit => self.findings.warnings.push(fault),
            _ => self.damaged(Exit::Corruption, fault),
        }
    }

    /// Reads the tables of the index.
    fn check_index(&mut self, dir: &Path) {
        let index = dir.join("index");
        if is_denied(&index) {
            return self.findings.leave_out("index/, which this user may not read");
        }
        self.check(dir, &[], || {
            check_index(dir).map_err(|error| {
                let message =
                    format!("{error}; move {} away while it is closed, and it is rebuilt", index.display());
                Failure::new(Failure::from(error).exit(), message)
            })
        });
    }

    /// Checks the key, and that it is that of the node which the `cluster` file names.
    fn check_identity(&mut self, dir: &Path) {
        let mut owner = None;
        if dir.join("cluster").exists() {
            owner = self.check(dir, &["cluster"], || stored_ids(dir)).map(|(_, node)| node);
        } else if has_seen_members(dir) && !self.is_audit {
            self.missing(&dir.join("cluster"));
        } else if advertised::has_run(dir) {
            self.warn(
                &dir.join("cluster"),
                "is missing: the node would draw a new cluster id, which its peers refuse",
            );
        }

        let key = dir.join(IDENTITY_FILE);
        let Ok(metadata) = key.metadata() else {
            match owner {
                Some(_) if self.is_audit => {
                    self.warn(&key, "is missing, so no node can start from this copy")
                }
                Some(_) => self.missing(&key),
                // Opening creates one.
                None => {}
            }
            return;
        };
        if metadata.mode() & OTHERS_MODE != 0 {
            self.warn(&key, "is open to other users, and is refused until it has mode 600");
        }

        self.check(dir, &[IDENTITY_FILE], || {
            let found = Identity::public_in(&key).map_err(StoreError::from)?.node_id();
            let Some(owner) = owner.filter(|owner| *owner != found) else { return Ok(()) };
            let message = format!("{} belongs to node {found}, and the directory to {owner}", key.display());
            Err(Failure::new(Exit::Corruption, message))
        });
    }

    fn check_replica(&mut self, dir: &Path, blocks: Option<&DirAudit>) {
        if dir.join("QUARANTINE").exists() {
            self.check(dir, &[], || Ok(check_quarantine(dir)?));
        }
        if !dir.join("REPLICATED").exists() {
            self.missing(&dir.join("REPLICATED"));
        }

        let warnings = self.check(dir, &["raft/", "snapshot/"], || Ok(check_replica(dir, blocks)?));
        for warning in warnings.unwrap_or_default() {
            self.findings.warnings.push(format!("{}: {warning}", dir.display()));
        }
        if dir.join("genesis").exists() {
            self.findings.leave_out("the file `genesis`, which the node removes once it has its first block");
        }
    }

    /// Runs the check of some files and folders in `dir`, and records how it ended.
    fn check<T>(&mut self, dir: &Path, names: &[&str], check: impl Fn() -> Result<T, Failure>) -> Option<T> {
        let mut outcome = check();
        for _ in 1..ATTEMPTS {
            outcome = outcome.or_else(|_| check());
        }

        let relative = dir.strip_prefix(&self.root).unwrap_or(dir);
        let listed: Vec<_> = names.iter().map(|name| relative.join(name).display().to_string()).collect();
        match &outcome {
            Ok(_) => self.findings.checked.extend(listed),
            Err(failure)
                if failure.exit() == Exit::Failed && names.iter().any(|name| is_denied(&dir.join(name))) =>
            {
                self.findings.leave_out(format!("{}, which this user may not read", listed.join(" and ")));
            }
            Err(failure) => self.damaged(failure.exit(), failure.message().unwrap_or_default().to_owned()),
        }
        outcome.ok()
    }

    fn missing(&mut self, file: &Path) {
        self.damaged(Exit::Corruption, format!("{} is missing", file.display()));
    }

    fn damaged(&mut self, exit: Exit, message: String) {
        self.findings.exit.get_or_insert(exit);
        self.findings.damaged.push(message);
    }

    fn warn(&mut self, path: &Path, what: &str) {
        self.findings.warnings.push(format!("{} {what}", path.display()));
    }
}

/// Whether this user may not read a file, or a folder or a file in it.
fn is_denied(path: &Path) -> bool {
    let is_refused =
        |path: &Path| File::open(path).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied);
    is_refused(path)
        || fs::read_dir(path).into_iter().flatten().flatten().any(|entry| is_refused(&entry.path()))
}
