//! Valid inputs for each target, from which the fuzzer starts.

use std::collections::BTreeSet;
use std::error::Error;
use std::fs;
use std::path::Path;

use tensor_chain::addition::Addition;
use tensor_chain::contract::{Contract, Rule, Shape, Subject};
use tensor_chain::document::Document;
use tensor_chain::encoding::Decode;
use tensor_chain::encoding::Encode;
use tensor_chain::log::{FileLog, Frame, LOG_FILE_NAME};
use tensor_chain::replicated::{
    LogPosition, MembershipChange, ReplicatedChain, ReplicatedEntry, VoterSet, Write,
};
use tensor_chain::{ChainConfig, ChainId, Changeset, Height, Identity, TensorChain, TensorStore};
use tensor_cluster::api::Peer;
use tensor_cluster::ticket::Ticket;
use tensor_gossip::clock::Stamp;
use tensor_gossip::crdt::{CrdtError, Dot, Entry, Operation, ReplicaId, Vector};
use tensor_gossip::repair::{Config, Replicator};
use tensor_gossip::store::Store;
use tensor_kernels::{DeltaVector, SparseVec, wire};

/// The name of a target, its check, and inputs that the check accepts.
pub type Seeds = (&'static str, fn(&[u8]) -> bool, Vec<Vec<u8>>);

/// The seeds of all targets. `fixtures` is the folder of data files that `tensor-datasets` is tested with.
pub fn all(fixtures: &Path) -> Result<Vec<Seeds>, Box<dyn Error>> {
    let arrays = ["f4.npy", "fortran.npy", "labelled.npz", "csr_i8.npz", "coo.npz", "csc.npz", "six.fbin"];
    let mut arrays =
        arrays.iter().map(|name| fs::read(fixtures.join(name))).collect::<Result<Vec<_>, _>>()?;
    let header = br#"{"w":{"dtype":"U8","shape":[1,2],"data_offsets":[0,2]}}"#;
    arrays.push([&(header.len() as u64).to_le_bytes()[..], header, &[1, 2]].concat());
    arrays.push(vec![2, 0, 0, 0, 7, 9]);
    let tables = [
        "Title\nnames;a;b\nx;1.234,5;2\ny;3;-4e2\n",
        ",0,1\r\n0,1.5,2.5\r\n",
        "names,v\nx,\"[1, 2]\"\ny,[3. 4.]\n",
        "{\"names\":\"x\",\"v\":[1,2.5]}\n",
        "[1,2]\n[3,4]\n",
    ];

    let vector = SparseVec::from_dense(&[0.5, 0.0, -1.0, 0.3])?;
    let delta = DeltaVector::from_sparse(&vector)?;
    let vectors = vec![
        wire::encode(&vector).into_bytes(),
        wire::encode_within(&vector, 0.1).into_bytes(),
        delta.to_bytes(),
    ];

    let put = tensor_chain::Operation::Put { key: "key".to_owned(), data: vec![1, 2, 3] };
    let chain = TensorChain::with_config(TensorStore::new(), ChainConfig::default());
    chain.initialize()?;
    let workspace = chain.begin()?;
    workspace.add_operation(put.clone())?;
    workspace
        .add_operation(tensor_chain::Operation::Embed { key: "vector".to_owned(), vector: delta.clone() })?;
    workspace.add_vector(Addition::new("vector", delta))?;
    chain.commit(workspace)?;
    let block = chain.get_tip()?.ok_or("no block")?;
    let params = chain.params()?.to_bytes();
    let folder = tempfile::tempdir()?;
    let frame = Frame { offset: 0, end: 0, height: Height(0), payload: vec![7; 20] };
    FileLog::create_with(folder.path(), &params, [Ok(frame)])?;
    let log = fs::read(folder.path().join(LOG_FILE_NAME))?;
    let blocks = vec![block.to_bytes(), block.header.to_bytes(), chain.prove("key")?.to_bytes(), params];

    let identity = Identity::from_bytes(&[1; 32]);
    let node = identity.node_id();
    let replica = ReplicatedChain::open(TensorStore::replicated(identity), ChainConfig::default())?;
    let at = |index| LogPosition { term: 1, index };
    let electorate = VoterSet::new(vec![BTreeSet::from([node])]);
    replica.advance(at(1), Some(MembershipChange { record: vec![7], electorate }))?;
    let genesis = replica.genesis_entry()?;
    replica.apply(at(2), &genesis)?;
    let changeset = Changeset::single(put)?;
    let write = Write { changeset: changeset.clone(), session: None };
    let batch = ReplicatedEntry::Batch(replica.propose(vec![write], 0)?.ok_or("no batch")?);
    replica.apply(at(3), &batch)?;
    let (draft, mut snapshot) = (replica.snapshot()?, Vec::new());
    let header = draft.header().to_bytes();
    draft.write(&mut snapshot)?;

    let mut contract = Contract::default();
    contract.insert(Rule::new("rule", "key", Subject::Step, Shape::half_space(&[1.0, -1.0], 0.5)?)?)?;
    let document = Document::new(&[1.0, -1.0], "text", r#"{"a": [1, 0.5, null], "b": {"c": "d"}}"#.parse()?)?;
    let changesets = vec![changeset.to_bytes(), genesis.to_bytes(), batch.to_bytes(), contract.to_bytes(), document.to_bytes()];

    let peer = Peer { node, peer_address: "a.example:1".to_owned(), http_address: "a.example:2".to_owned() };
    let ticket = Ticket::issue(<ChainId as Decode>::from_bytes(&[2; 32])?, vec![peer], 1)?;

    let dense_index = include_bytes!("../../agreement/fixtures/v1.index");
    let sparse_index = include_bytes!("../../../kernels/src/index/sparse/v1.index");

    Ok(vec![
        ("arrays", super::arrays, arrays),
        ("indexes", super::indexes, vec![dense_index.to_vec(), sparse_index.to_vec()]),
        ("tables", super::tables, tables.map(Vec::from).into()),
        ("blocks", super::blocks, blocks),
        ("changesets", super::changesets, changesets),
        ("two_phase", super::two_phase, super::two_phase::seeds()),
        ("vectors", super::vectors, vectors),
        ("snapshots", super::snapshots, vec![snapshot, header]),
        ("tickets", super::tickets, vec![ticket.encode()?.into_bytes(), ticket.to_bytes()]),
        ("frames", super::frames, vec![log]),
        ("peers", super::peers, super::peer_seeds::all(&batch.to_bytes())),
        ("members", super::members, super::members::seeds()),
        ("crdt", super::crdt, crdt_entries()?),
    ])
}

/// An entry of each type, its tombstone, and a push of it.
fn crdt_entries() -> Result<Vec<Vec<u8>>, CrdtError> {
    let vector = Vector::round(&[0.3, -1.0, 0.0], None, None)?;
    let pattern = Operation::Pattern { vector, confidence: 0.5, citations: vec!["source".to_owned()] };
    let dot = |sequence| Dot { replica: ReplicaId(1), sequence };
    let replicator = Replicator::new(Config::default(), 0);
    replicator.set_peers(&[tensor_chain::NodeId([0; 32])]);
    let mut seeds = Vec::new();
    for operation in [Operation::Add(-3), Operation::Set(vec![1]), Operation::Append(vec![2]), pattern] {
        let entry = Entry::default().write(&operation, dot(1), Stamp(1))?;
        seeds.extend([entry.to_bytes(), entry.write(&Operation::Delete, dot(2), Stamp(2))?.to_bytes()]);
        replicator.enqueue(0, "key", &entry);
        seeds.extend(replicator.pushes(&Store::in_memory(0)).into_iter().map(|call| call.request));
    }
    Ok(seeds)
}
