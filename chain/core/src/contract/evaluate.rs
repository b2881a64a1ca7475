//! Evaluates rules on the writes of some changesets, with one kernel call for all of them.

use std::borrow::Cow;

use tensor_kernels::{
    ConsensusCodebook, DeltaVector, KernelError, Kernels, Metric, Outside, Point, RecentEntries, Region,
};

use super::{Cause, Quantity, Rule, Shape, Subject, Violation};
use crate::primitives::kernels::kernel_span;

/// The integer form of the global codebook, and its metric.
pub(crate) type Entries<'a> = (&'a ConsensusCodebook, Metric);

/// What rules see of a changeset.
#[derive(Debug)]
pub(crate) struct Change<'a> {
    pub(crate) delta: Option<&'a DeltaVector>,
    pub(crate) writes: Vec<Write<'a>>,
}

/// What rules see of an operation.
#[derive(Debug)]
pub(crate) struct Write<'a> {
    pub(crate) key: &'a str,
    /// The vector that the key held before. Only looked up if a rule on steps covers the key.
    pub(crate) old: Option<Cow<'a, DeltaVector>>,
    pub(crate) new: Written<'a>,
}

/// What an operation leaves under its key.
#[derive(Debug)]
pub(crate) enum Written<'a> {
    Vector(Cow<'a, DeltaVector>),
    Bytes,
    Nothing,
}

/// The result of [`evaluate`].
#[derive(Debug)]
pub(crate) struct Evaluation {
    /// The first violation of each rule by each change, with the positions of the change and the rule, in that order.
    pub(crate) violations: Vec<(usize, usize, Violation)>,
    /// Number of vectors compared with a shape.
    pub(crate) checks: usize,
}

/// Evaluates every rule on every change. The violations depend neither on the kernels nor on `recent`.
pub(crate) fn evaluate(
    kernels: &Kernels,
    rules: &[Rule],
    codebook: Option<Entries<'_>>,
    changes: &[Change<'_>],
    recent: &mut RecentEntries,
) -> Result<Evaluation, KernelError> {
    // Each case has either a cause or the next of the checks.
    let (mut cases, mut checks) = (Vec::new(), Vec::new());
    for (row, change) in changes.iter().enumerate() {
        for (number, rule) in rules.iter().enumerate() {
            let writes = change.writes.iter().filter(|write| rule.covers(write.key));
            for write in writes.take(if rule.subject() == Subject::Delta { 1 } else { usize::MAX }) {
                let Some(point) = subject(rule, change, write).transpose() else { continue };
                let check = point.and_then(|point| Ok((point, region(rule.shape(), codebook, point.dim())?)));
                cases.push((row, number, write.key, check.err()));
                checks.extend(check.ok());
            }
        }
    }
    let _span = kernel_span("check_regions", checks.len());
    let mut found = kernels.check_regions(&checks, recent)?.value.into_iter();
    let mut violations: Vec<(usize, usize, Violation)> = Vec::new();
    for (row, number, key, cause) in cases {
        let rule = &rules[number];
        let cause = cause.or_else(|| found.next().flatten().map(|outside| measured(rule.shape(), outside)));
        let is_first = violations.last().is_none_or(|last| (last.0, last.1) != (row, number));
        if let Some(cause) = cause.filter(|_| is_first) {
            let (name, key) = (rule.name().to_owned(), key.to_owned());
            violations.push((row, number, Violation { rule: name, key, subject: rule.subject(), cause }));
        }
    }
    Ok(Evaluation { violations, checks: checks.len() })
}

/// The point that a rule constrains in a write; `None` if the write is allowed without one.
fn subject<'a>(rule: &Rule, change: &Change<'a>, write: &'a Write<'a>) -> Result<Option<Point<'a>>, Cause> {
    match (rule.subject(), &write.new, write.old.as_deref()) {
        (Subject::Delta, ..) => Ok(Some(Point::at(change.delta.ok_or(Cause::MissingDelta)?))),
        (_, Written::Bytes, _) => Err(Cause::NotAVector),
        (Subject::Vector, Written::Vector(new), _) => Ok(Some(Point::at(new))),
        (Subject::Step, Written::Vector(new), Some(old)) => Point::step(old, new)
            .map(Some)
            .map_err(|_| Cause::Dimension { got: new.dim(), expected: old.dim() }),
        (Subject::Step, Written::Nothing, Some(_)) => Err(Cause::Deleted),
        (Subject::Vector, Written::Nothing, _) | (Subject::Step, _, None) => Ok(None),
    }
}

/// The region of a shape, for a point of dimension `got`.
fn region<'a>(shape: &'a Shape, codebook: Option<Entries<'a>>, got: u32) -> Result<Region<'a>, Cause> {
    let check_dim = |expected| if got == expected { Ok(()) } else { Err(Cause::Dimension { got, expected }) };
    let entries = || {
        let (book, metric) = codebook.filter(|(book, _)| !book.is_empty()).ok_or(Cause::NoCodebook)?;
        check_dim(book.dim()).map(|()| (book, metric))
    };
    shape.dim().map_or(Ok(()), check_dim)?;
    Ok(match *shape {
        Shape::MaxNorm { limit } | Shape::MaxStep { limit } => Region::Ball { radius: limit },
        Shape::Cone { ref axis, min_cosine } => Region::Cone { axis, min_cosine },
        Shape::Box { ref lower, ref upper } => Region::Box { lower, upper },
        Shape::HalfSpace { ref normal, offset } => Region::HalfSpace { normal, offset },
        Shape::CodebookBall { radius } => {
            entries().map(|(book, metric)| Region::NearEntry { book, metric, radius })?
        }
        Shape::Reconstruction { max_error } => {
            entries().map(|(book, metric)| Region::Reconstructed { book, metric, max_error })?
        }
    })
}

fn measured(shape: &Shape, Outside { value, bound, index, .. }: Outside) -> Cause {
    let quantity = match shape {
        Shape::MaxNorm { .. } | Shape::MaxStep { .. } => Quantity::Norm,
        Shape::Cone { .. } => Quantity::Cosine,
        Shape::Box { .. } => Quantity::Component(index.unwrap_or_default()),
        Shape::HalfSpace { .. } => Quantity::DotProduct,
        Shape::CodebookBall { .. } => Quantity::Distance,
        Shape::Reconstruction { .. } => Quantity::ReconstructionError,
    };
    Cause::Outside { quantity, value, bound }
}
