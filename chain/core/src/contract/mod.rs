//! Contracts: geometric rules that every commit must satisfy.
//!
//! A [`Rule`] has a name, a key prefix, a [`Subject`] and a [`Shape`]. The rules together are the [`Contract`], which
//! is stored under [`CONTRACT_KEY`] like any other value, so the state root, snapshots and replay cover it. It applies
//! to every changeset after the one that writes it. A changeset that breaks a rule is refused with a [`Violation`],
//! which the error of every commit call holds.
//!
//! Rules are decided exactly, on vectors as they are stored: 15-bit codes under one power of two. A vector on a bound
//! is accepted. A number such as 0.1 is rounded when it is stored, and can so come to lie just beyond a bound of 0.1.
//!
//! ```
//! use tensor_chain::contract::{Rule, Shape, Subject};
//! use tensor_chain::{TensorChain, TensorStore, Operation};
//! use tensor_kernels::{DeltaVector, SparseVec};
//!
//! let chain = TensorChain::new(TensorStore::new(), "node1");
//! chain.initialize()?;
//! let mut contract = chain.contract()?;
//! contract.insert(Rule::new("short", "v/", Subject::Vector, Shape::MaxNorm { limit: 5.0 })?)?;
//! chain.auto_commit(contract.to_operation())?;
//!
//! let vector = |dense: &[f32]| DeltaVector::from_sparse(&SparseVec::from_dense(dense)?);
//! assert!(chain.auto_commit(Operation::Embed { key: "v/a".into(), vector: vector(&[3.0, 4.0])? }).is_ok());
//! assert!(chain.auto_commit(Operation::Embed { key: "v/a".into(), vector: vector(&[3.0, 4.1])? }).is_err());
//! assert!(chain.put("v/a", "not a vector").is_err());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub(crate) mod evaluate;
mod record;
mod report;
mod rule;
mod shape;
mod violation;

pub(crate) use record::is_record;
pub use record::{CONTRACT_KEY, Contract, MAX_CONTRACT_BYTES, MAX_RULES, RecordFault};
pub use report::{ContractStats, Finding, HistoryCheck, MAX_FINDINGS, RuleTally};
pub use rule::{ContractError, MAX_NAME_BYTES, Rule, Subject};
pub use shape::Shape;
pub use violation::{Cause, Quantity, Violation};
