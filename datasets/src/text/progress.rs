//! Progress and cancellation while texts become rows.

use std::io;

use tensor_kernels::Control;

/// The usual share of reading the texts. Assembling their rows takes the rest.
const READING_SHARE: f64 = 0.8;

/// Starts to count so many texts.
pub(super) fn begin(control: &Control, texts: usize) {
    control.part(READING_SHARE).begin(texts as u64);
}

pub(super) fn check_cancelled(control: &Control) -> io::Result<()> {
    if control.is_cancelled() { Err(io::ErrorKind::Interrupted.into()) } else { Ok(()) }
}
