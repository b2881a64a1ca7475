//! Three voters on unequal disks go through random incidents: a damaged file, full disks, or the loss of the quorum.
//!
//! * Every acknowledged write is readable, or the cluster refuses and says why. It never answers wrongly.
//! * Once a majority is sound and has room, writes succeed without an operator.
//! * The cluster is not called healthy while a voter is down, full or known to be damaged.
//!
//! Each incident ends with three healthy voters that agree, so at most one disk is damaged at a time.

mod damage;
mod files;
mod full_disks;
mod oracle;
mod rescue;
mod run;

use self::run::Run;
use super::model::Model;

const INCIDENTS: usize = 4;

pub fn sequence(model: &mut Model) {
    let Some(mut run) = Run::start(model) else { return };
    for _ in 0..INCIDENTS {
        run.work();
        match run.model.below(8) {
            0..4 => damage::to_a_stopped_voter(&mut run),
            4 => damage::to_a_running_voter(&mut run),
            5..7 => full_disks::fill_and_cure(&mut run),
            _ => rescue::from_a_damaged_survivor(&mut run),
        }
        run.check_recovery();
    }
    run.stop_and_verify();
}
