//! The messages for an HDF5 file that is damaged, or that uses a feature which is not read here.

use std::fmt::Display;

use hdf5_reader::error::Error;

use crate::files::error::{DAMAGED, Fault};

/// The layout class of a dataset that is a view of others.
const VIRTUAL_LAYOUT: u8 = 3;

pub(super) fn unsupported(cause: impl Display) -> Fault {
    Fault::content(format!(
        "cannot read the HDF5 file ({cause}); convert it in Python: \
         import h5py, numpy; numpy.save(\"rows.npy\", h5py.File(PATH)[NAME])"
    ))
}

pub(super) fn damaged(cause: impl Display) -> Fault {
    Fault::content(format!("cannot read the HDF5 file ({cause}); {DAMAGED}"))
}

pub(super) fn no_numbers() -> Fault {
    Fault::content("it holds no plain numbers; choose another array with --column")
}

/// An error of the library.
pub(super) fn unreadable(error: Error) -> Fault {
    let mut cause = &error;
    while let Error::Context { source, .. } = cause {
        cause = source;
    }

    match cause {
        Error::UnsupportedLayoutClass(VIRTUAL_LAYOUT) => unsupported("it has a virtual dataset"),
        Error::UnexpectedEof { .. }
        | Error::OffsetOutOfBounds(_)
        | Error::ChecksumMismatch { .. }
        | Error::DecompressionError(_) => damaged(error),
        _ => unsupported(error),
    }
}
