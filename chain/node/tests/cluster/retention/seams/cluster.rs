//! The steps on a cluster of one voter and, once it has joined, one learner.

use std::path::Path;

use tensor_chain::{VerifyDepth, verify_dir};
use tensor_client::{Client, Ledger};
use tensor_shards::groups::shard_dir;

use super::STEPS;
use super::model::{Model, Values, answer, says, values_in};
use crate::clocks::Clocks;
use crate::process::{Cluster, Setup, await_that, client};
use crate::retention::setup;

const LEARNER: usize = 1;

struct Run<'m> {
    model: &'m mut Model,
    cluster: Cluster,
    setup: Setup,
    clocks: Clocks,
    /// One for each shard.
    horizons: Vec<u64>,
    /// That of the backups, and the archive.
    folders: [Folder; 2],
}

#[derive(Default)]
struct Folder {
    path: String,
    was_damaged: bool,
    /// After a restore it may have blocks that the cluster does not have.
    may_differ: bool,
}

impl Folder {
    fn new(model: &mut Model) -> Self {
        Self { path: model.new_path("folder") + "/", ..Self::default() }
    }
}

pub fn sequence(model: &mut Model, shards: u16) {
    let clocks = Clocks::new();
    let mut setup = setup();
    setup.env.extend(clocks.env().into_iter().chain([("TENSORCHAIN_TIMING", "default")]));
    let cluster = Cluster::initialized_with(&["--shards", &shards.to_string()], 1, setup.clone());
    let folders = [(); 2].map(|()| Folder::new(model));
    let mut run = Run { model, cluster, setup, clocks, horizons: vec![0; shards.into()], folders };
    for _ in 0..STEPS {
        run.step();
    }
    run.settle();
    run.check_nodes();
    drop(run);
    for (backup, values) in model.sound_backups() {
        let dir = model.new_path("restored");
        let addresses = ["--listen-peer", "127.0.0.1:1", "--listen-http", "127.0.0.1:2"];
        let restore = ["snapshot", "restore", backup.to_str().unwrap(), "--data-dir", &dir];
        // Into a volume, the files are moved one by one.
        if model.below(2) == 0 {
            std::fs::create_dir(&dir).unwrap();
        }
        let output = model.run(&[&restore[..], &addresses].concat());
        // Only an attempt that was complete may make its repetition fail.
        assert!(
            output.status.success()
                || says(&output, "is not empty") && Path::new(&dir).join("FORMAT").exists(),
            "{output:?}"
        );
        let restored = (0..shards).flat_map(|shard| values_in(&shard_dir(dir.as_ref(), shard)));
        assert_eq!(restored.collect::<Values>(), values, "{}", backup.display());
    }
}

impl Run<'_> {
    fn step(&mut self) {
        // Some steps follow each other without a block between them.
        let writes = self.model.below(4);
        self.write(writes);
        match self.model.below(24) {
            0..3 => self.prune(false),
            3 => self.prune(true),
            4 => self.prune_with_a_fault_in_a_node(),
            5..11 => {
                let saved = self.add_to_folder(0, &["snapshot", "save"]);
                self.model.saved(saved["file"].as_str().unwrap());
            }
            11 => {
                let file = self.model.new_path("file");
                answer(&self.command(&["snapshot", "save", &file]));
                self.model.saved(&file);
            }
            12..15 => self.expire(),
            15..17 => {
                let folder = &mut self.folders[self.model.pick(&[0, 0, 1])];
                self.model.damage(folder.path.as_ref());
                folder.was_damaged = true;
            }
            17..21 if self.cluster.nodes.len() == 1 => {
                self.model.steps.push("join".to_owned());
                self.cluster.join();
                self.cluster.await_same_state();
            }
            17..21 => self.damage_learner(),
            21 => {
                let node = self.draw_node("kill");
                self.cluster.kill(node);
                self.cluster.start(node);
            }
            22 => {
                self.model.shift_clock();
                let node = self.draw_node("set the clock of");
                self.clocks.shift(self.cluster.nodes[node].pid(), self.model.clock_error());
            }
            _ => self.restore(),
        }
    }

    fn draw_node(&mut self, action: &str) -> usize {
        let node = self.model.pick(&self.cluster.running());
        self.model.steps.push(format!("{action} node {node}"));
        node
    }

    fn write(&mut self, count: u64) {
        let node = client(&[self.cluster.endpoint(0)]);
        let session = node.wait(node.client().session()).unwrap();
        for _ in 0..count {
            match self.model.write() {
                (key, Some(value)) => node.wait(session.put(&key, value)).unwrap(),
                (key, None) => node.wait(session.delete(&key)).unwrap(),
            };
        }
    }

    fn shard(&self, shard: usize) -> Ledger {
        self.shard_at(0, shard)
    }

    fn shard_at(&self, node: usize, shard: usize) -> Ledger {
        Ledger::from_client(Client::new([self.cluster.endpoint(node)]).unwrap().on_shard(shard as u16))
            .unwrap()
    }

    /// The learner is asked first.
    fn command(&mut self, args: &[&str]) -> std::process::Output {
        let endpoints = Vec::from_iter(self.cluster.endpoints().into_iter().rev()).join(",");
        self.model.run(&[args, &["--endpoint", &endpoints]].concat())
    }

    /// Runs a command whose last argument is a folder.
    fn add_to_folder(&mut self, folder: usize, args: &[&str]) -> serde_json::Value {
        let path = self.folders[folder].path.clone();
        let output = self.command(&[args, &[&path]].concat());
        if self.folders[folder].may_differ && says(&output, "use a new folder") {
            self.folders[folder] = Folder::new(self.model);
            return self.add_to_folder(folder, args);
        }
        answer(&output)
    }

    fn raise_horizon(&mut self, archives: bool) {
        let shard = self.model.below(self.horizons.len() as u64) as usize;
        self.horizons[shard] = self.model.horizon(self.horizons[shard], self.shard(shard).height().unwrap());
        let prune = [
            "prune",
            "--before",
            &self.horizons[shard].to_string(),
            "--shard",
            &shard.to_string(),
            "--archive",
        ];
        if archives {
            self.add_to_folder(1, &prune);
            self.model.saved(&self.folders[1].path);
        } else {
            answer(&self.command(&prune[..5]));
        }
    }

    fn prune(&mut self, archives: bool) {
        self.raise_horizon(archives);
        // Otherwise the next steps meet the nodes while they change their files.
        if self.model.below(4) > 0 {
            self.settle();
        }
    }

    fn prune_with_a_fault_in_a_node(&mut self) {
        self.raise_horizon(false);
        let node = self.draw_node("restart with a fault");
        self.cluster.kill(node);
        if self.cluster.try_start(node, &self.model.fault()).is_ok() {
            await_that("the node has pruned, failed to or ended", || {
                let said = self.cluster.nodes[node].said();
                self.cluster.has_ended(node) || said.contains("No space") || self.has_pruned(node)
            });
            if !self.cluster.has_ended(node) {
                self.cluster.signal(node, "KILL");
            }
            self.cluster.await_end(node);
        }
        self.cluster.start(node);
    }

    /// Asks the files, since the node may end at any time.
    fn has_pruned(&self, node: usize) -> bool {
        (0..).zip(&self.horizons).all(|(shard, horizon)| {
            let dir = shard_dir(&self.cluster.nodes[node].dir, shard);
            *horizon == 0 || !dir.exists() || dir.join(format!("base-{horizon}")).exists()
        })
    }

    fn settle(&self) {
        for (shard, horizon) in self.horizons.iter().enumerate() {
            let is_there = |now: tensor_client::wire::Usage| now.first_height == *horizon && !now.pruning;
            for node in self.cluster.running() {
                let ledger = self.shard_at(node, shard);
                await_that("the node has pruned", || ledger.usage().is_ok_and(is_there));
            }
        }
        self.cluster.await_same_state();
    }

    fn expire(&mut self) {
        let folder = self.folders[0].path.clone();
        let keep = self.model.pick(&["1", "2", "3"]);
        let is_inside = |path: &Path| path.starts_with(&folder);
        let Some(newest) = self.model.backups.keys().rfind(|path| is_inside(path)).cloned() else { return };
        let output = self.command(&["snapshot", "expire", &folder, "--keep", keep]);
        if self.folders[0].was_damaged && says(&output, "nothing was removed") {
            assert!(self.model.backups.keys().all(|path| path.exists()));
            return;
        }
        answer(&output);
        assert!(newest.exists());
        self.model.backups.retain(|path, _| !is_inside(path) || path.exists());
        // Those that remain have replaced the others, so they must be sound.
        self.model.backups.iter_mut().for_each(|(path, backup)| backup.is_damaged &= !is_inside(path));
    }

    /// While it is stopped, while it runs, or just before the voter removes its copies.
    fn damage_learner(&mut self) {
        self.settle();
        let dir = self.cluster.nodes[LEARNER].dir.clone();
        let moment = self.model.below(3);
        if moment == 0 {
            self.model.steps.push("stop the learner".to_owned());
            self.cluster.terminate(LEARNER);
        }
        self.model.damage(&dir);
        match moment {
            0 => self.cluster.start(LEARNER),
            1 => self.raise_horizon(false),
            _ => {}
        }
        self.settle();

        // To a reader of the files, damage to a block that is not synced yet looks like a torn tail.
        let is_sound =
            |dir: &Path| verify_dir(dir, VerifyDepth::Links).is_ok_and(|report| report.torn_tail.is_none());
        await_that("the learner is repaired", || is_sound(&dir));
        self.check_nodes();
    }

    fn restore(&mut self) {
        let Some(backup) = self.model.go_back() else { return };
        self.cluster = Cluster::restored(&backup, self.setup.clone());
        self.folders.iter_mut().for_each(|folder| folder.may_differ = true);
        self.check_nodes();
        self.horizons =
            (0..self.horizons.len()).map(|shard| self.shard(shard).usage().unwrap().horizon).collect();
    }

    fn check_nodes(&self) {
        for endpoint in self.cluster.endpoints() {
            let ledger = Ledger::connect([endpoint]).unwrap();
            let entry =
                |key: String| (key.clone(), String::from_utf8(ledger.get(&key).unwrap().unwrap()).unwrap());
            let values: Values = ledger.keys("key-", None).unwrap().keys.into_iter().map(entry).collect();
            assert_eq!(values, self.model.values);
        }
    }
}
