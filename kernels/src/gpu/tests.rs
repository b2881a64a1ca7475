//! What the tests on a device share.

use std::io::Write;
use std::time::Duration;

use super::{Gpu, Options};

/// A device, or `None`, loudly, where there is none and none is required.
pub(super) fn open() -> Option<Gpu> {
    // A processor that stands in for a device takes its time.
    let options = Options { timeout: Duration::from_secs(60), ..Options::default() };
    let skipped = |error: &_| {
        assert!(std::env::var_os("REQUIRE_GPU").is_none(), "{error}");
        // Not by a macro, whose words a test runner keeps to itself.
        let _ = writeln!(std::io::stderr(), "SKIPPED: {error}; nothing was tested on a GPU");
    };
    Gpu::open(0, options).inspect_err(skipped).ok()
}
