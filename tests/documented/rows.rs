//! The kernels' inputs and their formats: `kernels.md`.

use tensor_kernels::{
    BitView, ByteView, Decimal, DeltaBatch, DeltaVector, DenseRows, DenseView, HalfKind, HalfView, Int8Mode,
    Int8Rows, Kernels, MapError, MappedRows, NarrowRows, Sha256, SparseBatch, SparseVec, Threshold, wire,
};

use crate::Result;

type Dense<'a> = (DenseView<'a>, DenseRows, MappedRows, HalfView<'a>, ByteView<'a>, Int8Rows, NarrowRows);
type Sparse<'a> = (SparseVec, SparseBatch<'a>, DeltaVector, DeltaBatch);
type Errors = (MapError, wire::WireError);

fn constructors() -> Result {
    DenseView::new(&[1.0, 0.0, 0.0, 1.0, 0.6, 0.8], 3, 2)?;
    DenseRows::from_f64(&[0.6, 0.8], 1, 2)?;
    SparseBatch::from_f64(8, vec![0, 2], vec![1, 5], &[0.6, 0.8])?;
    SparseBatch::from_unsorted(8, vec![0, 2], vec![5, 1], vec![0.8, 0.6])?;
    let _: BitView = BitView::new(&[0b1010, 0b0110], 2, 1)?.slice(0..1);
    Ok(())
}

fn thresholds() -> Result<(Decimal, Threshold)> {
    Ok(("0.7".parse()?, "1e-5".parse()?))
}

fn int8(kernels: &Kernels, rows: DenseView, mode: Int8Mode, out: &mut [f32]) -> Result {
    let mut codes: Int8Rows = kernels.int8_quantize(rows, mode).value;
    kernels.int8_quantize_into(rows, &mut codes)?;
    let _ = kernels.int8_dequantize(&codes);
    kernels.int8_dequantize_into(&codes, out)?;
    Ok(())
}

fn half(kernels: &Kernels, rows: DenseView, kind: HalfKind, narrow: HalfView, out: &mut [f32]) -> Result {
    kernels.half_narrow(rows, kind)?;
    let _ = kernels.half_widen(narrow);
    kernels.half_widen_into(narrow, out)?;
    Ok(())
}

fn deltas(kernels: &Kernels, rows: &SparseBatch) -> Result<DeltaBatch> {
    Ok(kernels.delta(rows)?.value)
}

fn digests(kernels: &Kernels, prefix: &[u8], messages: &[&[u8]]) -> [Vec<[u8; 32]>; 2] {
    [kernels.sha256(prefix, messages).value, Sha256::detect().digests(prefix, messages)]
}
