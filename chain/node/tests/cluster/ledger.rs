//! `Ledger` gives the same answers and the same errors for a directory, a cluster and a sharded cluster.

use std::assert_matches;
use std::num::NonZeroUsize;

use serde_json::json;
use tensor_chain::audit::{Statement, TrustedKeys};
use tensor_client::at::At;
use tensor_client::text::Data;
use tensor_client::wire::{
    Add, ContractQuery, DeltaQuery, NearestQuery, Refused, Rule, Scope, TrainQuery, Vector, VectorKind,
    WriteBatch, WriteOperation,
};
use tensor_client::{Client, ClientConfig, Credentials, Ledger, LedgerErrorKind as Kind, State};

use crate::process::{Cluster, Setup, TOKEN, await_that, tensorchain};

#[test]
fn in_a_directory() {
    let dir = tempfile::tempdir().unwrap();
    let init = tensorchain(&["init", "--dim", "2", "--preset", "dense", "--data-dir"])
        .arg(dir.path())
        .output()
        .unwrap();
    assert!(init.status.success(), "{init:?}");
    let ledger = Ledger::open(&dir).unwrap();
    assert_eq!(Ledger::open(&dir).unwrap_err().kind(), Kind::Storage);
    suite(&ledger, false);
    ledger.close().unwrap();
    assert_eq!(Ledger::open(&dir).unwrap().get("t/7").unwrap(), Some(b"t/7".to_vec()));
}

#[test]
fn in_a_cluster() {
    on_cluster("1");
}

#[test]
fn in_a_sharded_cluster() {
    let mut cluster = on_cluster("2");
    cluster.terminate(0);
    assert_eq!(Ledger::open(&cluster.nodes[0].dir).unwrap_err().kind(), Kind::Invalid);
}

fn on_cluster(shards: &str) -> Cluster {
    let flags = ["--dim", "2", "--preset", "dense", "--shards", shards];
    let cluster = Cluster::initialized_with(&flags, 1, Setup::default());
    let credentials = Credentials::default().with_token(TOKEN.to_owned());
    let client = Client::with_credentials(cluster.endpoints(), ClientConfig::default(), credentials).unwrap();
    suite(&Ledger::from_client(client).unwrap(), shards != "1");
    let anonymous = Ledger::connect(cluster.endpoints()).unwrap();
    assert_eq!(anonymous.remove_rule("short").unwrap_err().kind(), Kind::Denied);
    cluster
}

fn suite(ledger: &Ledger, is_sharded: bool) {
    assert_eq!(ledger.parameters().unwrap().dim, 2);
    assert_eq!(matches!(ledger.begin().unwrap(), State::Token(_)), is_sharded);
    values(ledger);
    transactions(ledger);
    // The tag keeps these keys in one shard, which heights then refer to.
    let shard = ledger.put_vector("{v}/east", &[3.0, 0.0]).unwrap().shard;
    assert_eq!(shard.is_some(), is_sharded);
    let ledger = &ledger.on_shard(shard);
    vectors(ledger);
    contract(ledger);
    codebook(ledger);
    retention(ledger, shard);
}

fn retention(ledger: &Ledger, shard: Option<u16>) {
    let (all, tip) = (ledger.on_shard(None), ledger.height().unwrap());
    let (number, plan) = ledger.plan_pruning(At::Height(2)).unwrap().pop_first().unwrap();
    assert_eq!((number, plan.refusal), (shard.unwrap_or(0), None));
    assert_eq!((plan.pruning.horizon, ledger.usage().unwrap().horizon), (2, 0));
    assert_eq!(ledger.prune(At::Height(2)).unwrap(), [(number, plan.pruning)].into());
    assert_eq!(ledger.keys("", Some(1)).unwrap_err().refused(), Some(Refused::Pruned { horizon: 2 }));
    assert_eq!(all.prune(At::Height(tip + 1)).unwrap_err().kind(), Kind::Invalid);
    assert_eq!(all.prune("2999-01-01".parse().unwrap()).unwrap().len(), 1 + usize::from(shard.is_some()));
    assert_eq!(ledger.usage().unwrap().horizon, tip);
}

fn values(ledger: &Ledger) {
    let first = ledger.put("k", "1").unwrap();
    assert_eq!(ledger.cas("k", Some(b"0"), b"2").unwrap_err().kind(), Kind::Condition);
    let second = ledger.cas("k", Some(b"1"), b"2").unwrap();
    assert_eq!(ledger.get("k").unwrap(), Some(b"2".to_vec()));
    assert_eq!(ledger.get_vector("k", None).unwrap_err().refused(), Some(Refused::NotAVector));

    let own = ledger.on_shard(first.shard);
    let trusted: TrustedKeys = own.public_keys().unwrap().key_file().unwrap().parse().unwrap();
    let proven = own.prove("k").unwrap().verify(&trusted).unwrap();
    assert_matches!(proven, Statement::Value { value: Some((_, value)), .. } if value == b"2");

    let third = ledger.delete("k").unwrap();
    assert_eq!((ledger.get("k").unwrap(), own.height().unwrap()), (None, third.height()));
    assert_eq!(own.keys("k", Some(first.height())).unwrap().keys, ["k"]);
    assert_eq!(own.get_at("k", &State::Height(u64::MAX)).unwrap_err().kind(), Kind::Invalid);
    let heights = |limit| -> Vec<u64> {
        ledger.history("k", 0, limit).unwrap().changes.iter().map(|change| change.height).collect()
    };
    assert_eq!(heights(None), [first.height(), second.height(), third.height()]);
    assert_eq!(heights(NonZeroUsize::new(2)), [first.height(), second.height()]);
}

fn puts(keys: &[String]) -> WriteBatch {
    let put = |key: &String| WriteOperation::Put { key: key.clone(), value: Data::of(key.as_bytes()) };
    WriteBatch::new(keys.iter().map(put).collect())
}

fn transactions(ledger: &Ledger) {
    let keys: Vec<String> = (0..8).map(|n| format!("t/{n}")).collect();
    let mut batch = puts(&keys);
    batch.reads.push("read".to_owned());
    let began = ledger.begin().unwrap();
    ledger.put("read", "later").unwrap();
    assert_eq!(ledger.get_at("read", &began).unwrap(), None);
    assert_eq!(ledger.commit(batch.clone(), Some(&began)).unwrap_err().kind(), Kind::Conflict);
    assert!(ledger.keys("t/", None).unwrap().keys.is_empty());

    let receipt = ledger.commit(batch, Some(&ledger.begin().unwrap())).unwrap();
    assert_eq!(receipt.participants.is_empty(), receipt.shard.is_none());
    assert_eq!(ledger.keys("t/", None).unwrap().keys, keys);
}

fn vectors(ledger: &Ledger) {
    assert_eq!(ledger.put_vector("{v}/long", &[1.0; 3]).unwrap_err().kind(), Kind::Invalid);
    let then = ledger.height().unwrap();
    let add = |vector: [f32; 2]| {
        let mut addition = Add::new(Vector::base64(&vector));
        addition.begin_height = Some(then);
        ledger.add("{v}/sum", &addition)
    };
    add([0.0, 2.0]).unwrap();
    let conflict = add([0.5, 2.0]).unwrap_err();
    assert_eq!(conflict.kind(), Kind::Conflict);
    assert_matches!(conflict.refused(), Some(Refused::AdditionConflict { with, .. }) if with == then + 1);
    assert_eq!(add([1.0, 0.0]).unwrap().merges[0].outcome, "orthogonal");
    assert_eq!(ledger.get_vector("{v}/sum", None).unwrap(), Some(vec![1.0, 2.0]));
    assert_eq!(ledger.get_vector("{v}/sum", Some(then)).unwrap(), None);

    let nearest = |query: NearestQuery| ledger.nearest(&query).unwrap().results.remove(0).key;
    assert_eq!(nearest(NearestQuery::new(&[0.0, 1.0], 1)), "{v}/sum");
    assert_eq!(nearest(NearestQuery::new(&[0.0, 1.0], 1).at(then)), "{v}/east");

    let mut batch = puts(&["{v}text".to_owned()]);
    batch.embedding = Some(Vector::base64(&[0.0, -1.0]));
    let height = ledger.commit(batch, None).unwrap().height();
    let similar = ledger.similar_transactions(&DeltaQuery::new(&[0.0, -5.0], 1)).unwrap().transactions;
    assert_eq!((similar[0].height, similar[0].score), (height, 1.0));
}

fn contract(ledger: &Ledger) {
    let shape = json!({"type": "max_norm", "limit": 2.5});
    let rule = json!({"name": "short", "prefix": "{v}/", "subject": "vector", "shape": shape});
    let rule: Rule = serde_json::from_value(rule).unwrap();
    ledger.put_rule(&rule).unwrap();
    assert_eq!(ledger.contract().unwrap().rules, [rule]);
    let broken = ledger.put_vector("{v}/far", &[3.0, 4.0]).unwrap_err();
    assert_eq!(broken.kind(), Kind::Invalid);
    let Some(Refused::ContractViolated { rule, margin, .. }) = broken.refused() else { panic!("{broken:?}") };
    assert_eq!((rule.as_str(), margin), ("short", Some(2.5)));
    let findings = ledger.check_contract(&ContractQuery::default()).unwrap().findings;
    assert_eq!(findings.iter().map(|finding| &finding.key).collect::<Vec<_>>(), ["{v}/east"]);
    ledger.remove_rule("short").unwrap();
    assert_eq!(ledger.remove_rule("short").unwrap_err().refused(), Some(Refused::NoSuchRule));
}

fn codebook(ledger: &Ledger) {
    let scope = Scope::new(None, None, "{v}/", Some(VectorKind::Keys));
    assert_eq!(ledger.codebook(&scope).unwrap_err().refused(), Some(Refused::NoCodebook));
    let mut query = TrainQuery::new(2, scope.clone());
    query.install = true;
    let trained = ledger.train_codebook(&query).unwrap();
    assert_eq!(trained.installed.unwrap().epoch, 1);
    assert_eq!(ledger.install_codebook(&trained.codebook).unwrap().epoch, 2);
    await_that("the shard has the codebook", || ledger.codebook(&scope).is_ok_and(|book| book.epoch == 2));
    assert_eq!(ledger.codebook(&scope).unwrap().entries.len(), 2);
}
