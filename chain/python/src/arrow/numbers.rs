//! Lends the values of an Arrow array to NumPy.

use arrow_array::ArrayRef;
use arrow_array::cast::AsArray;
use arrow_buffer::Buffer;
use arrow_schema::DataType;
use numpy::PyArray1;
use pyo3::prelude::*;
use pyo3::types::PyDict;

use crate::error::{Error, Result};

/// Keeps Arrow's memory alive under the NumPy arrays that are made of it.
#[pyclass(frozen, module = "tensorchain._native")]
struct LentValues {
    bytes: Buffer,
    len: usize,
    /// As NumPy spells it, in the machine's byte order.
    dtype: &'static str,
}

#[pymethods]
impl LentValues {
    #[getter]
    fn __array_interface__<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyDict>> {
        const IS_READ_ONLY: bool = true;

        let interface = PyDict::new(py);
        interface.set_item("version", 3)?;
        interface.set_item("shape", (self.len,))?;
        interface.set_item("typestr", self.dtype)?;
        interface.set_item("data", (self.bytes.as_ptr().expose_provenance(), IS_READ_ONLY))?;
        Ok(interface)
    }
}

/// An object of which `numpy.asarray` makes a vector. Only Booleans are copied, since Arrow packs them into bits.
pub(super) fn for_numpy<'py>(py: Python<'py>, array: &ArrayRef) -> Result<Bound<'py, PyAny>> {
    if let Some(booleans) = array.as_boolean_opt() {
        return Ok(PyArray1::from_iter(py, booleans.values()).into_any());
    }

    let data_type = array.data_type();
    let Some((dtype, width)) = dtype_of(data_type).zip(data_type.primitive_width()) else {
        return Err(Error::value(format!("got the Arrow type {data_type}, expected numbers")));
    };
    let data = array.to_data();
    let bytes = data.buffers()[0].slice_with_length(data.offset() * width, data.len() * width);
    Ok(Bound::new(py, LentValues { bytes, len: data.len(), dtype })?.into_any())
}

const fn dtype_of(data_type: &DataType) -> Option<&'static str> {
    Some(match data_type {
        DataType::Float16 => "f2",
        DataType::Float32 => "f4",
        DataType::Float64 => "f8",
        DataType::Int8 => "i1",
        DataType::Int16 => "i2",
        DataType::Int32 => "i4",
        DataType::Int64 => "i8",
        DataType::UInt8 => "u1",
        DataType::UInt16 => "u2",
        DataType::UInt32 => "u4",
        DataType::UInt64 => "u8",
        _ => return None,
    })
}
