//! Cooperative scheduling of the computation on this thread. A long one runs in time slices, lets the runtime's other
//! tasks move to another thread, and stops when its statement is cancelled or times out.

use std::cell::{Cell, RefCell};
use std::mem::DropGuard;
use std::pin::pin;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::{Alarm, Reservation};
use crate::error::Result;

/// A computation of so few steps needs no turn, so short statements never queue behind long ones.
const SHORT_STEPS: usize = 256 << 10;
/// The steps between two looks at the clock.
const CHECK_STEPS: usize = 32 << 10;
/// So many steps at once may take longer than a turn.
const LONG_STEPS: usize = 2 << 20;
/// The length of a turn.
const TURN: Duration = Duration::from_millis(10);
/// How often a computation that waits for its turn checks for cancellation and timeout.
const WAIT: Duration = Duration::from_millis(25);

/// Long computations use at most half of the processors.
static TURNS: LazyLock<Semaphore> = LazyLock::new(|| {
    Semaphore::new(thread::available_parallelism().map_or(1, |count| count.get().div_ceil(2)))
});

thread_local! {
    static METER: RefCell<Option<Meter>> = const { RefCell::new(None) };
    static STEPS_LEFT: Cell<usize> = const { Cell::new(0) };
}

struct Meter {
    alarm: Option<Alarm>,
    kept: Reservation,
    turn: Option<(SemaphorePermit<'static>, Instant)>,
    /// Whether the runtime has gone on without this thread.
    has_moved: bool,
}

/// Runs `work` under a meter, or under the one that is already there.
pub(super) fn run<T>(alarm: Option<Alarm>, kept: &mut Reservation, work: impl FnOnce() -> T) -> T {
    if METER.with_borrow(Option::is_some) {
        return work();
    }
    METER.set(Some(Meter { alarm, kept: std::mem::take(kept), turn: None, has_moved: false }));
    STEPS_LEFT.set(SHORT_STEPS);
    let _remove =
        DropGuard::new(kept, |kept| *kept = METER.take().map(|meter| meter.kept).unwrap_or_default());
    work()
}

/// Announces work. A step is about that of reading one byte.
pub(crate) fn step(steps: usize) -> Result<()> {
    if let Some(left) = STEPS_LEFT.get().checked_sub(steps) {
        STEPS_LEFT.set(left);
        return Ok(());
    }
    // So that an error comes again if its caller goes on.
    STEPS_LEFT.set(0);
    METER.with_borrow_mut(|meter| meter.as_mut().map_or(Ok(()), |meter| meter.pause(steps >= LONG_STEPS)))?;
    STEPS_LEFT.set(CHECK_STEPS);
    Ok(())
}

/// Counts bytes against the statement until the reservation is dropped.
pub(crate) fn hold(bytes: usize) -> Result<Reservation> {
    let mut held =
        METER.with_borrow(|meter| meter.as_ref().map(|meter| meter.kept.another())).unwrap_or_default();
    held.resize(bytes).map(|()| held)
}

/// An empty reservation for what outlives the statement.
pub(crate) fn hold_for_session() -> Reservation {
    METER.with_borrow(|meter| meter.as_ref().map(|meter| meter.kept.session())).unwrap_or_default()
}

/// Counts bytes against the statement until it ends.
pub(crate) fn keep(bytes: usize) -> Result<()> {
    METER.with_borrow_mut(|meter| meter.as_mut().map_or(Ok(()), |meter| meter.kept.grow(bytes)))
}

impl Meter {
    fn check(&self) -> Result<()> {
        self.alarm.as_ref().map_or(Ok(()), Alarm::check)
    }

    fn pause(&mut self, is_long: bool) -> Result<()> {
        self.check()?;
        if self.turn.is_none() {
            self.turn = TURNS.try_acquire().ok().map(|turn| (turn, Instant::now()));
        }
        if !is_long && self.turn.as_ref().is_some_and(|(_, began)| began.elapsed() < TURN) {
            return Ok(());
        }
        self.turn = None;
        if Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread) {
            // The thread that takes over starts in the runtime that is entered. So no step may be announced within a
            // call to the database, which may have entered another: that one could then never end. Once another thread
            // has taken this one's tasks, it keeps them. A new task shows when that has happened.
            tokio::task::block_in_place(|| {
                let (ran, has_run) = mpsc::channel();
                tokio::spawn(async move { ran.send(()) });
                while !self.has_moved && has_run.recv_timeout(WAIT) == Err(RecvTimeoutError::Timeout) {
                    self.check()?;
                }
                self.has_moved = true;
                self.wait_for_turn()
            })
        } else {
            self.wait_for_turn()
        }
    }

    /// Only running computations have turns, so this waits for no task.
    fn wait_for_turn(&mut self) -> Result<()> {
        let waker = Waker::from(Arc::new(Unpark(thread::current())));
        let mut turn = pin!(tokio::task::coop::unconstrained(TURNS.acquire()));
        loop {
            if let Poll::Ready(turn) = turn.as_mut().poll(&mut Context::from_waker(&waker)) {
                self.turn = turn.ok().map(|turn| (turn, Instant::now()));
                return self.check();
            }
            thread::park_timeout(WAIT);
            self.check()?;
        }
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}
