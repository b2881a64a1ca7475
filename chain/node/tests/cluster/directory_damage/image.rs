//! A stopped cluster whose directories can be put back as they were.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::contents::{Contents, DIMENSION};
use crate::disk::files_below;
use crate::http::send;
use crate::process::{Cluster, Setup, await_that};
use crate::shards::await_placement;

/// The node whose directory is damaged.
pub const VICTIM: usize = 0;
/// Of three nodes, the one that has missed the last transaction.
pub const LAGGING: usize = 1;
/// Of three nodes, the only other one that has it.
pub const COMPLETE: usize = 2;

/// How the victim has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    Killed,
    Stopped,
}

pub struct Images {
    pub cluster: Cluster,
    pub contents: Contents,
}

impl Images {
    /// Takes a cluster through everything that leaves a file, and copies its directories once for each [`End`].
    pub fn take(nodes: usize, shards: u16) -> Self {
        // Short elections, since every case starts with one. Nothing here fails because of a further one.
        let env = vec![("TENSORCHAIN_TIMING", "default"), ("TENSOR_CHAIN_TEST_SMALL_STORAGE", "1")];
        let flags = ["--dim", DIMENSION, "--shards", &shards.to_string()];
        let cluster = Cluster::initialized_with(&flags, nodes, Setup { env, ..Setup::default() });
        if nodes > 1 && shards > 1 {
            await_placement(&cluster);
        }
        let mut images = Self { cluster, contents: Contents { shards } };

        images.contents.write_first(&images.cluster);
        images.prune();
        images.contents.write_filler(&images.cluster);
        // The first search of a process saves the vector index.
        images.stop_all(End::Stopped);
        copy(&images.cluster.nodes[VICTIM].dir, &images.earlier());
        (0..nodes).for_each(|node| images.cluster.start(node));
        for node in &images.cluster.nodes {
            await_that("the node has everything", || images.contents.check_first(&node.http).is_ok());
        }

        if nodes > 1 {
            images.cluster.terminate(LAGGING);
        }
        images.contents.write_last(&images.cluster);
        images.save(End::Killed);
        (0..nodes).filter(|&node| node != LAGGING).for_each(|node| images.cluster.start(node));
        images.save(End::Stopped);
        images
    }

    /// The copy of a node's directory.
    pub fn path(&self, node: usize, end: End) -> PathBuf {
        self.cluster.nodes[node].dir.with_extension(format!("{end:?}"))
    }

    /// The copy of the victim's directory from before the last transaction.
    pub fn earlier(&self) -> PathBuf {
        self.cluster.nodes[VICTIM].dir.with_extension("earlier")
    }

    /// Ends all nodes, and puts their directories back.
    pub fn restore(&mut self, end: End) {
        for node in self.cluster.running() {
            self.cluster.discard(node);
        }
        for (number, node) in self.cluster.nodes.iter().enumerate() {
            fs::remove_dir_all(&node.dir).unwrap();
            copy(&self.path(number, end), &node.dir);
        }
    }

    /// Leaves a base, a snapshot and a second generation of the index in every replica.
    fn prune(&self) {
        await_that("the history is pruned", || {
            self.cluster.try_run(&["prune", "--before", "2999-01-01"]).is_ok()
        });
        for node in &self.cluster.nodes {
            for shard in 0..self.contents.shards {
                await_that("the files are pruned", || {
                    let (_, usage) = send(&node.http, "GET", &format!("/v1/usage?shard={shard}"), &[], "");
                    usage["horizon"].as_u64() > Some(0) && usage["pruning"] != true
                });
            }
        }
    }

    fn save(&mut self, end: End) {
        let victim = &self.cluster.nodes[VICTIM];
        await_that("the victim has everything", || self.contents.check(&victim.http).is_ok());
        self.stop_all(end);

        let has_rows = |file: &PathBuf| file.extension().is_some_and(|extension| extension == "rows");
        assert!(
            files_below(&self.cluster.nodes[VICTIM].dir).iter().any(has_rows),
            "no vector index was saved"
        );
        for (number, node) in self.cluster.nodes.iter().enumerate() {
            copy(&node.dir, &self.path(number, end));
        }
    }

    fn stop_all(&mut self, end: End) {
        for node in self.cluster.running() {
            match end {
                End::Killed => self.cluster.kill(node),
                End::Stopped => self.cluster.terminate(node),
            }
        }
    }
}

pub fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}
