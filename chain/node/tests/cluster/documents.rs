//! Concurrent writers of documents agree with a plain model through killed leaders, restarts and pruning.
//!
//! Each tenant has a collection that it also drops and creates, and its own ids in a collection that all share, so its
//! model is exact. All tenants also update one document, and race to drop, create and write a third collection.

use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use serde_json::{Value, json};
use tensor_client::wire::{
    DocumentSearch, DocumentSelection, DocumentUpdate, MetricName, NewCollection, NewDocument, Refused,
};
use tensor_client::{Client, ClientConfig, Credentials, Ledger};
use tensor_tests::faults::iterations;

use crate::process::{Cluster, Setup, await_that, await_within, seed};
use crate::shards::{await_placement, leader_of};

const TENANTS: usize = 3;
const ROUNDS: usize = 2;
/// Of each tenant in each round.
const STEPS: usize = 8;
const TIMEOUT: Duration = Duration::from_secs(240);
const KIND: NewCollection = NewCollection::new(1, MetricName::Dot);

/// By id: the only component of the vector, the text, and the field `group`.
type Model = BTreeMap<String, (u32, String, u32)>;

struct Tenant {
    name: String,
    random: ChaCha8Rng,
    /// Of its own collection, and of its part of the shared one.
    models: [Model; 2],
    /// The writes of each key in this round.
    writes: BTreeMap<String, usize>,
    steps: usize,
}

impl Tenant {
    fn below(&mut self, bound: u32) -> u32 {
        self.random.next_u32() % bound
    }

    fn step(&mut self, ledger: &Ledger) {
        self.steps += 1;
        let (which, group, text) = (self.below(2) as usize, self.below(3), format!("step {}", self.steps));
        let collection = [&self.name, "shared"][which].to_owned();
        let before = self.models[which].clone();
        match self.below(8) {
            0..=2 => {
                // Some loads take several transactions, and so does their deletion.
                let (first, count) = (self.below(20), if self.below(6) == 0 { 1_100 } else { 20 });
                let mut documents = Vec::new();
                for number in first..first + count {
                    let (id, component) = (format!("{}-{number}", self.name), self.below(100) + 1);
                    let metadata = json!({ "owner": self.name, "group": group });
                    documents.push((id.clone(), NewDocument::new(&[component as f32], &text, metadata)));
                    self.models[which].insert(id, (component, text.clone(), group));
                }
                ledger.put_documents(&collection, documents).unwrap();
            }
            3 => {
                let number = self.below(30);
                let mut update = DocumentUpdate::new(format!("{}-{number}", self.name));
                update.text = Some(text.clone());
                update.metadata.insert("group".to_owned(), group.into());
                let expected = self.models[which].get_mut(&update.id).map(|old| *old = (old.0, text, group));
                assert_eq!(ledger.update_document(&collection, &update).unwrap().map(drop), expected);
            }
            4 if which == 0 => {
                assert_eq!(ledger.drop_collection(&collection).unwrap(), before.len() as u64);
                ledger.create_collection(&collection, KIND).unwrap();
                self.models[0].clear();
            }
            4 | 5 => {
                let filter = json!({ "owner": self.name, "$or": [{ "group": group }, { "$text": { "$contains": "3" } }] });
                self.models[which].retain(|_, (_, text, own)| *own != group && !text.contains('3'));
                let deleted = ledger.delete_documents(&collection, filter.as_object().unwrap()).unwrap();
                assert_eq!(deleted as usize, before.len() - self.models[which].len());
            }
            _ => self.race(ledger),
        }
        let mut ids: Vec<_> = before.keys().chain(self.models[which].keys()).collect();
        ids.sort();
        ids.dedup();
        for id in ids.into_iter().filter(|id| before.get(*id) != self.models[which].get(*id)) {
            *self.writes.entry(format!("_document:{collection}/{id}")).or_default() += 1;
        }
        let mut update = DocumentUpdate::new("steps");
        update.metadata.insert(format!("{}-{}", self.name, self.steps), true.into());
        ledger.update_document("shared", &update).unwrap().unwrap();
    }

    /// Whatever the others do, a drop deletes all that was written before it.
    fn race(&self, ledger: &Ledger) {
        let prefix = format!("{}-{}-", self.name, self.steps);
        let documents =
            (0..600).map(|number| (format!("{prefix}{number}"), NewDocument::new(&[1.0], "", Value::Null)));
        ledger.create_collection("contested", KIND).unwrap();
        if let Err(error) = ledger.put_documents("contested", documents) {
            assert_matches!(error.refused(), Some(Refused::NoCollection { .. }), "{error}");
        }
        ledger.drop_collection("contested").unwrap();
        assert_eq!(ledger.keys(&format!("_document:contested/{prefix}"), None).unwrap().keys, [""; 0]);
    }

    fn check(&self, ledger: &Ledger) {
        let filter = json!({ "owner": self.name });
        for (collection, model) in [&self.name, "shared"].into_iter().zip(&self.models) {
            let mut search = DocumentSearch::new([[1.0]], 2_000);
            search.filter = filter.clone();
            let found =
                ledger.search_documents(collection, &search).unwrap().results.remove(0).into_iter().map(
                    |found| {
                        let group = found.metadata["group"].as_u64().unwrap() as u32;
                        (found.id, (found.score.unwrap().round() as u32, found.text, group))
                    },
                );
            assert_eq!(found.collect::<Model>(), *model, "{collection}");
            let prefix = format!("_document:{collection}/");
            let keys = ledger.keys(&format!("{prefix}{}", self.name), None).unwrap().keys;
            assert!(keys.iter().map(|key| &key[prefix.len()..]).eq(model.keys()), "{collection}");
        }
    }
}

fn connect(endpoints: Vec<String>) -> Ledger {
    let config = ClientConfig { deadline: TIMEOUT, attempt_timeout: Duration::from_secs(30) };
    Ledger::from_client(Client::with_credentials(endpoints, config, Credentials::default()).unwrap()).unwrap()
}

fn check(ledger: &Ledger, tenants: &[Tenant]) {
    let sizes = ledger
        .collections(None)
        .unwrap()
        .collections
        .into_iter()
        .map(|found| found.documents.unwrap() as usize);
    let shared = 1 + tenants.iter().map(|tenant| tenant.models[1].len()).sum::<usize>();
    let expected = [shared].into_iter().chain(tenants.iter().map(|tenant| tenant.models[0].len()));
    assert_eq!(Vec::from_iter(sizes), Vec::from_iter(expected));
    tenants.iter().for_each(|tenant| tenant.check(ledger));
    let steps = ledger.list_documents("shared", &DocumentSelection::new(json!({ "$id": "steps" }))).unwrap();
    assert_eq!(steps.documents[0].metadata.len(), TENANTS * tenants[0].steps, "an update was lost");
}

fn run(shards: usize, seed: u64) {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut cluster = Cluster::initialized_with(&["--shards", &shards.to_string()], 3, Setup::default());
    if shards > 1 {
        await_placement(&cluster);
    }
    let ledger = connect(cluster.endpoints());
    ledger.create_collection("shared", KIND).unwrap();
    ledger
        .put_documents("shared", [("steps".to_owned(), NewDocument::new(&[1.0], "", Value::Null))])
        .unwrap();
    let mut tenants = Vec::from_iter((0..TENANTS).map(|number| Tenant {
        name: ledger.create_collection(&format!("tenant{number}"), KIND).unwrap().name,
        random: ChaCha8Rng::seed_from_u64(random.next_u64()),
        models: Default::default(),
        writes: BTreeMap::new(),
        steps: 0,
    }));
    for round in 0..ROUNDS {
        // A block in every shard, so that the horizon is above all writes of documents.
        ledger.create_collection("contested", KIND).unwrap();
        ledger.drop_collection("contested").unwrap();
        await_that("every shard is pruned", || cluster.try_run(&["prune", "--before", "2999-01-01"]).is_ok());
        let victim = if shards > 1 { leader_of(&cluster, round % shards) } else { cluster.leader() };
        let (done, kill_after) = (AtomicUsize::new(0), 1 + random.next_u32() as usize % STEPS);
        thread::scope(|scope| {
            for tenant in &mut tenants {
                scope.spawn(|| {
                    for _ in 0..STEPS {
                        tenant.step(&ledger);
                        done.fetch_add(1, Relaxed);
                    }
                });
            }
            await_within(TIMEOUT, "the tenants are at work", || done.load(Relaxed) >= kill_after);
            cluster.kill(victim);
        });
        check(&ledger, &tenants);
        let written = |key: &str| ledger.history(key, 0, None).unwrap().changes.len();
        assert_eq!(written("_document:shared/steps"), TENANTS * STEPS);
        for (key, writes) in
            tenants.iter_mut().flat_map(|tenant| std::mem::take(&mut tenant.writes)).step_by(19)
        {
            assert_eq!(written(&key), writes, "{key} was not written exactly once for each call");
        }
        cluster.start(victim);
        check(&connect(vec![cluster.endpoint(victim)]), &tenants);
    }
}

/// DOCUMENT_SEEDS says how many clusters are tried.
fn run_seeds(shards: usize) {
    let first = seed();
    (0..iterations("DOCUMENT_SEEDS", 1)).for_each(|number| run(shards, first.wrapping_add(number.into())));
}

#[test]
#[ignore = "slow tier"]
fn documents_agree_with_a_model() {
    run_seeds(1);
}

#[test]
#[ignore = "slow tier"]
fn documents_on_shards_agree_with_a_model() {
    run_seeds(2);
}
