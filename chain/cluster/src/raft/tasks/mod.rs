//! Background loops: heartbeats, checkpoints, checks of health, files and forks, block repair, leadership transfer and
//! the snapshot trigger.

pub(super) mod block_repair;
pub(super) mod checkpoints;
pub(super) mod forks;
pub(super) mod health_monitor;
pub(super) mod heartbeats;
pub(super) mod joint_membership;
pub(super) mod leader_changes;
pub(super) mod leader_transfer;
pub(super) mod retention;
pub(super) mod round_trips;
pub(super) mod snapshot_trigger;
pub(super) mod storage_check;
