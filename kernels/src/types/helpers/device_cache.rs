//! A slot in which a batch or a corpus caches its copy in device memory.

use std::any::Any;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

type Slot = Option<Arc<dyn Any + Send + Sync>>;

/// The rows that a device has cached. Not part of its owner's value: a clone is empty, and all slots are equal.
///
/// The type of the rows is erased. Otherwise the compiler would have to walk all types of the graphics library to
/// prove that the owner is `Send` and `Sync`, which exceeds its recursion limit.
#[derive(Debug, Default)]
pub(crate) struct Residence(Mutex<Slot>);

impl Residence {
    /// An empty slot.
    pub(crate) const fn new() -> Self {
        Self(Mutex::new(None))
    }

    /// Locks the slot.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Slot> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a device has kept something, as far as is known without asking it.
    pub(crate) fn is_taken(&self) -> bool {
        self.lock().is_some()
    }
}

impl Clone for Residence {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl PartialEq for Residence {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Residence {}
