//! Candidate pairs from the device, all verified before any is used.

use std::cell::OnceCell;
use std::sync::Arc;

use rayon::prelude::*;
use tensor_shaders::conflict_matrix::{LIST, Row, SHADER};

use super::device::Gpu;
use super::device::fault::Fault;
use super::device::memory::Lease;
use super::pair_blocks::{self, FilterRegion, Proposal};
use super::rows::checksum::{Mix, draw_mix, of_rectangle, of_triangle};
use super::rows::coded_rows::{CodedRows, Layout};
use super::rows::orthogonal::root;
use super::rows::resident_rows::{ResidentRows, Strip};
use crate::accelerator::host::Phase;
use crate::types::Decimal;

/// The rows and thresholds of one comparison.
pub(super) struct PairQuery<'a> {
    pub(super) left: CodedRows<'a>,
    /// The left rows again in a triangle, where only pairs i < j count.
    pub(super) right: CodedRows<'a>,
    pub(super) triangle: bool,
    /// Pairs of which |cos| is below this …
    pub(super) orthogonal: Decimal,
    /// … and whose index of shared positions is below this, if it matters, are left out.
    pub(super) structural: Option<Decimal>,
}

impl PairQuery<'_> {
    /// The structural threshold in ten-thousandths, or 0 if there is none.
    pub(super) fn structural_threshold(&self) -> u32 {
        self.structural.map_or(0, |s| s.ten_thousandths().unsigned_abs())
    }
}

/// For each query the pairs that may be other than orthogonal, ascending: all that are, and few others. Pairs
/// with a zero row are left out. As long as it is not too much for one, all of it is one submission.
///
/// With a and b the norms of two rows of codes, a pair that is not orthogonal has |dot| ≥ t·a·b. The kernel leaves a
/// pair out only if |dot| · 2¹³ < ⌊t·a·2⁷⌋ · ⌊b·2⁶⌋ ≤ t·a·b · 2¹³, so it never leaves out one that is not. The index
/// of shared positions is compared exactly: shared / union < s ⟺ shared · (10⁴ + s) < s · (left + right), s in 10⁻⁴.
pub(super) fn candidates(gpu: &Gpu, queries: &[PairQuery<'_>]) -> Result<Vec<Vec<(u32, u32)>>, Fault> {
    let uploads = queries.iter().map(|query| Upload::new(gpu, query)).collect::<Result<Vec<_>, _>>()?;
    let mut answers: Vec<_> = uploads.iter().map(Proposals::new).collect();
    let mut regions: Vec<_> =
        (0..).zip(&uploads).flat_map(|(number, upload)| FilterRegion::all(number, upload)).collect();

    // The CPU computes its checksums during the first submission.
    let checksums = OnceCell::new();
    let compute_checksums = || uploads.iter().map(Upload::expected).collect::<Vec<_>>();
    let expected = || checksums.get_or_init(|| Phase::Checksums.run(compute_checksums));

    while !regions.is_empty() {
        let count = pair_blocks::batch_len(gpu, &uploads, &regions);
        let batch = regions.split_off(regions.len() - count);
        let proposals = pair_blocks::submit(gpu, &uploads, &batch, || _ = expected())?;
        for (region, proposal) in batch.into_iter().zip(proposals) {
            match proposal {
                Some(proposal) => answers[region.query].add(&region, proposal),
                None => regions.extend(region.halves()),
            }
        }
    }

    answers.into_iter().zip(expected()).map(|(answer, expected)| answer.checked(expected)).collect()
}

/// What the device has returned for one query so far.
struct Proposals {
    pairs: Vec<(u32, u32)>,
    checksums: Vec<[u32; 2]>,
}

impl Proposals {
    fn new(upload: &Upload<'_>) -> Self {
        Self { pairs: Vec::new(), checksums: vec![[0; 2]; upload.query.left.rows()] }
    }

    fn add(&mut self, region: &FilterRegion, proposal: Proposal) {
        self.pairs.extend(proposal.pairs);
        for (sums, &[a, b, _]) in self.checksums[region.left.clone()].iter_mut().zip(&proposal.tallies) {
            *sums = [sums[0].wrapping_add(a), sums[1].wrapping_add(b)];
        }
    }

    /// The pairs, once every row has met each of its columns in just one region.
    fn checked(mut self, expected: &[[u32; 2]]) -> Result<Vec<(u32, u32)>, Fault> {
        if self.checksums != expected {
            return Err(Fault::Mismatch("a row's checksum"));
        }
        self.pairs.par_sort_unstable();
        if self.pairs.is_sorted_by(|a, b| a < b) {
            Ok(self.pairs)
        } else {
            Err(Fault::Mismatch("a pair listed twice"))
        }
    }
}

/// The terms of a row in the kernel's test, without its checksum weights.
pub(super) fn filter_terms(rows: CodedRows<'_>, row: usize, query: &PairQuery<'_>) -> Row {
    let squared = rows.squared_norm(row);
    if squared == 0 {
        // A zero row is orthogonal to all: 0 < 2³²−1 times anything but 0, and 0 < 1.
        return Row { reach: u32::MAX, root: root(0), positions: 1, weights: [0; 2] };
    }

    let t = u128::from(query.orthogonal.ten_thousandths().unsigned_abs());
    let squared_reach = ((u128::from(squared) * t * t) << 14) / (10_000 * 10_000);
    // The squared norm is below 2^43, so reach and root are below 2^29 and 2^28.
    #[expect(clippy::cast_possible_truncation, reason = "below 2^29")]
    let reach = squared_reach.isqrt() as u32;

    // At most 10⁴ · 2¹³. Without a threshold no pair reaches 0 shared positions out of 2.
    #[expect(clippy::cast_possible_truncation, reason = "at most 2¹³ positions")]
    let positions = match query.structural {
        Some(s) => s.ten_thousandths().unsigned_abs() * rows.positions(row) as u32,
        None => 1,
    };
    Row { reach, root: root(squared), positions, weights: [0; 2] }
}

/// What the kernel multiplies shared positions by.
pub(super) fn structural_factor(query: &PairQuery<'_>) -> u32 {
    10_000 + query.structural_threshold()
}

/// What is on the device for one query.
pub(super) struct Upload<'a> {
    pub(super) gpu: &'a Gpu,
    pub(super) query: &'a PairQuery<'a>,
    pub(super) mix: Mix,
    pub(super) pipeline: wgpu::ComputePipeline,
    pub(super) left: UploadedSide,
    /// `None` in a triangle.
    right: Option<UploadedSide>,
}

/// Rows on the device, and for each strip the table of their [`filter_terms`].
pub(super) struct UploadedSide {
    pub(super) rows: Arc<ResidentRows>,
    pub(super) tables: Vec<Lease>,
}

impl<'a> Upload<'a> {
    fn new(gpu: &'a Gpu, query: &'a PairQuery<'a>) -> Result<Self, Fault> {
        let mut mix = draw_mix();
        if query.structural.is_none() {
            mix.shared = 0;
        }

        let right = if query.triangle { None } else { Some(UploadedSide::new(gpu, query.right, query)?) };
        let pipeline = gpu.pipelines().get(gpu, &SHADER, LIST)?;
        let left = UploadedSide::new(gpu, query.left, query)?;
        Ok(Self { gpu, query, mix, pipeline, left, right })
    }

    pub(super) fn right(&self) -> &UploadedSide {
        self.right.as_ref().unwrap_or(&self.left)
    }

    /// The layout of the rows, without the presence bits if this query does not read them.
    pub(super) fn layout(&self) -> Layout {
        let layout = Layout::of(self.query.left);
        Layout { bit_chunks: if self.query.structural.is_some() { layout.bit_chunks } else { 0 }, ..layout }
    }

    /// The checksums of all left rows.
    fn expected(&self) -> Vec<[u32; 2]> {
        let PairQuery { left, right, triangle, .. } = *self.query;
        if triangle {
            of_triangle(left, &self.left.rows.weights, self.mix)
        } else {
            of_rectangle(left, self.right().rows.sums(right), self.mix)
        }
    }
}

impl UploadedSide {
    fn new(gpu: &Gpu, rows: CodedRows<'_>, query: &PairQuery<'_>) -> Result<Self, Fault> {
        let resident = ResidentRows::of(gpu, rows)?;
        let table = |strip: &Strip| {
            let row = |row: usize| Row { weights: resident.weights[row], ..filter_terms(rows, row, query) };
            let table: Vec<_> = strip.rows.clone().map(row).collect();
            gpu.memory().upload(gpu, bytemuck::cast_slice(&table), wgpu::BufferUsages::STORAGE)
        };
        let tables = resident.strips.iter().map(table).collect::<Result<_, _>>()?;
        Ok(Self { rows: resident, tables })
    }
}
