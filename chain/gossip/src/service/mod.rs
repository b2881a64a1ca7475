//! The tasks that run membership and replication over a peer link.
