//! Reads the `.npz` of `quantize` as the rows that its codes stand for.

use tensor_kernels::{Int8Mode, Int8Scale, NarrowType, SearchRows};

use super::npz::Archive;
use crate::files::error::Fault;
use crate::files::rows::elements::{Class, Element};
use crate::files::rows::matrix::{Labels, Matrix};
use crate::files::write::{CENTRE, CENTRED_CODES, CODES};
use crate::files::{Context, Rows, memory};

const SCALES: &str = "scales";
const OFFSETS: &str = "offsets";
/// Saved with the other fields of Python's `Int8Rows`.
const MODE: &str = "mode";

/// The rows, or `None` if the array of this name and those beside it are not those of quantised rows.
pub(crate) fn read(
    archive: &mut Archive,
    name: &str,
    context: &mut Context<'_>,
) -> Result<Option<Rows>, Fault> {
    if ![CODES, CENTRED_CODES].contains(&name) {
        return Ok(None);
    }
    let Some(stored) = stored_type(archive, name)? else { return Ok(None) };
    let rows = archive.narrow_rows(name, stored, context)?;
    let mut centre = None;
    if name == CENTRED_CODES {
        let Some(values) = finite_floats(archive, CENTRE, rows.view().dim() as u64)? else { return Ok(None) };
        centre = Some(values);
    }

    context.source = Some(format!("arrays `{name}` and `{SCALES}`"));
    context.arrays.others.retain(|name| ![SCALES, OFFSETS, MODE, CENTRE].contains(&name.as_str()));
    if context.keeps_narrow() && centre.is_none() {
        return Ok(Some(Rows::Narrow(rows)));
    }
    dequantize(rows.view(), centre.as_deref(), context).map(Some)
}

fn stored_type(archive: &mut Archive, name: &str) -> Result<Option<NarrowType>, Fault> {
    let Some(header) = archive.header(name) else { return Ok(None) };
    let (&[rows @ 1..=u64::MAX, 1..=u64::MAX], Ok(Element::I8)) =
        (&*header.shape, Element::of(&header.descr))
    else {
        return Ok(None);
    };

    let Some(scales) = finite_floats(archive, SCALES, rows)? else { return Ok(None) };
    let offsets = if archive.has(OFFSETS) {
        finite_floats(archive, OFFSETS, rows)?
    } else {
        Some(vec![0.0; scales.len()])
    };
    let Some(offsets) = offsets else { return Ok(None) };
    if scales.iter().any(|&scale| scale < 0.0) {
        return Ok(None);
    }

    let mode = mode(archive, &offsets)?;
    // Mapping takes a second copy.
    memory::check(2 * (scales.len() * size_of::<Int8Scale>()) as u64)?;
    let scales = scales.into_iter().zip(offsets).map(|(scale, offset)| Int8Scale { scale, offset });
    Ok(Some(NarrowType::Quantized(mode, scales.collect())))
}

/// Python gives symmetric rows offsets of 0, which rows without negative values have in the other mode too. But only
/// that mode uses the code −128, and it does so in every row.
fn mode(archive: &mut Archive, offsets: &[f32]) -> Result<Int8Mode, Fault> {
    let has_offsets = offsets.iter().any(|&offset| offset != 0.0);
    let is_min_max = has_offsets || (archive.has(OFFSETS) && uses_least_code(archive)?);
    Ok(if is_min_max { Int8Mode::MinMax } else { Int8Mode::Symmetric })
}

fn uses_least_code(archive: &mut Archive) -> Result<bool, Fault> {
    archive.array(CODES, |header, reader| {
        let mut is_used = false;
        Element::I8.pieces(reader, header.shape.iter().product::<u64>() as usize, |_, codes| {
            is_used = is_used || codes.contains(&i8::MIN.cast_unsigned());
            Ok(())
        })?;
        Ok(is_used)
    })
}

/// An array of so many finite floats; `None` for any other.
fn finite_floats(archive: &mut Archive, name: &str, len: u64) -> Result<Option<Vec<f32>>, Fault> {
    let Some(header) = archive.header(name) else { return Ok(None) };
    let Ok(element) = Element::of(&header.descr) else { return Ok(None) };
    if element.class != Class::Float || header.shape != [len] {
        return Ok(None);
    }

    let mut values = Vec::new();
    archive.array(name, |_, reader| {
        element.stream(reader, len as usize, |number| memory::push(&mut values, number.to_f64() as f32))
    })?;
    Ok(values.iter().all(|value| value.is_finite()).then_some(values))
}

fn dequantize(
    rows: SearchRows<'_>,
    centre: Option<&[f32]>,
    context: &mut Context<'_>,
) -> Result<Rows, Fault> {
    memory::check((rows.dim() * size_of::<f32>()) as u64)?;
    let mut values = vec![0.0; rows.dim()];
    let mut matrix = Matrix::new(Labels::Positions, context);
    for row in 0..rows.rows() {
        rows.write_row(row, &mut values);
        for (value, centre) in values.iter_mut().zip(centre.unwrap_or_default()) {
            *value += centre;
        }
        matrix.push_singles(&values)?;
        matrix.end_row()?;
    }
    matrix.finish(context)
}
