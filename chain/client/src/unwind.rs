//! Clients could cross `catch_unwind` in version 0.1.0, and programs may rely on that.
//!
//! The compiler no longer infers it, because the TLS configuration and hyper's connection hold trait objects and cells.

use std::panic::{RefUnwindSafe, UnwindSafe};

use crate::Watch;
use crate::exchange::Exchange;

impl RefUnwindSafe for Exchange {}
impl UnwindSafe for Watch {}
impl RefUnwindSafe for Watch {}
