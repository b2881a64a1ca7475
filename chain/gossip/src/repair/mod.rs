//! Replication: pushing writes, and finding and repairing differences.
