//! The base cases of the sweep, and the values that each of their properties takes.

use tensor_kernels::{HalfKind, Metric};

use crate::suites::peers::setting::{Element, KMEANS, ONE_ADD, Order, Reach, SEARCH, Setting, Store, Task};
use crate::suites::peers::values::Values;

/// One property of one base case, with the values that it takes.
pub struct Axis {
    pub property: &'static str,
    /// What tells this curve from others of its property.
    pub condition: Option<&'static str>,
    pub points: Vec<Point>,
}

pub struct Point {
    pub label: String,
    /// `None` for one of several choices, of which the first is the base case.
    pub value: Option<f64>,
    pub setting: Setting,
}

const DIMS: [usize; 13] = [2, 3, 4, 8, 16, 32, 64, 100, 128, 384, 768, 1_536, 3_072];
const BATCHES: [usize; 8] = [1, 2, 4, 8, 16, 64, 200, 1_000];
const PARTNERS: [usize; 4] = [1, 10, 100, 1_000];

/// The base cases by name. `quick` makes them small.
pub fn bases(quick: bool) -> [(&'static str, Setting); 3] {
    let size = |full: usize| if quick { full / 20 } else { full };
    [
        ("search", SEARCH.rows(size(20_000)).queries(size(200))),
        ("join", Setting::of(Task::Join).rows(size(5_000)).reach(Reach::Partners(10))),
        ("kmeans", KMEANS.rows(size(10_000)).k(size(100))),
    ]
}

/// Every axis of a base case but that of the threads, for data of `available` rows.
pub fn axes(base: Setting, available: usize, quick: bool) -> Vec<Axis> {
    let used = base.rows.min(available);
    let row_counts = [base.rows / 64, base.rows / 16, base.rows / 4, base.rows, base.rows * 5 / 2];
    let most_dim = if quick { 32 } else { usize::MAX };
    let repeated = |duplicates| Setting { duplicates, ..base };
    let mut axes = vec![
        numbers("rows", &row_counts, available, |rows| base.rows(rows)),
        numbers("dimension", &DIMS, most_dim, |dim| base.dim(dim)),
        metrics(base),
        elements(base),
        orders(base, used),
        choices("duplicates", &[("none", base), ("10 %", repeated(0.1)), ("50 %", repeated(0.5))]),
    ];

    axes.push(match base.task {
        Task::KMeans => numbers("k", &[2, 4, 8, 16, 32, 64, 128, 256, 512], used / 16, |k| base.k(k)),
        _ => numbers("threshold-partners", &PARTNERS, used / 4, |count| base.reach(Reach::Partners(count))),
    });
    if base.task == Task::Search {
        axes.extend(search_axes(base, used / 4));
        let plain = base.store(Store::Plain).queries(base.queries / 2);
        axes.push(values("cosine", base));
        axes.push(values("l2-without-index", plain.metric(Metric::L2)));
        axes.push(values("cosine-without-index", plain));
    }
    axes.push(values("l2", base.metric(Metric::L2)));
    axes
}

/// `most` limits k and the number of queries.
fn search_axes(base: Setting, most: usize) -> Vec<Axis> {
    let plain = base.store(Store::Plain);
    let points = plain.dim(3).metric(Metric::L2);
    let prepared = Setting { has_bands: true, ..base.store(ONE_ADD) };
    let filtered = |per_mille| base.filter(per_mille as f64 / 1e3);
    vec![
        numbers("k", &[1, 3, 10, 30, 100, 255, 256, 1_000, 4_000], most, |k| base.k(k)),
        numbers("batch", &BATCHES, most, |queries| base.queries(queries)),
        numbers("batch-without-index", &BATCHES, most, |queries| plain.queries(queries)),
        numbers("filter-per-mille", &[1, 10, 100, 300, 500, 900], 1_000, filtered),
        numbers("prepared-batch", &BATCHES, most, |queries| prepared.queries(queries)),
        numbers("prepared-k", &[1, 10, 100, 1_000], most, |k| prepared.queries(2).k(k)),
        numbers("batch-of-points", &BATCHES, most, |queries| points.queries(queries)),
        histories(base),
    ]
}

fn metrics(base: Setting) -> Axis {
    let cosine = ("cosine", base.metric(Metric::Cosine));
    let dot = ("dot", base.metric(Metric::Dot));
    let l2 = ("l2", base.metric(Metric::L2));
    match base.task {
        Task::KMeans => choices("metric", &[l2, cosine]),
        _ => choices("metric", &[cosine, dot, l2]),
    }
}

fn elements(base: Setting) -> Axis {
    let elements = [
        ("f32", base),
        ("f16", base.element(Element::Half(HalfKind::F16))),
        ("bf16", base.element(Element::Half(HalfKind::Bf16))),
        ("int8", base.element(Element::Int8)),
    ];
    choices("element", &elements)
}

/// The elements are f32, with the values of ordinary tables.
fn values(condition: &'static str, base: Setting) -> Axis {
    let settings = Values::ALL.map(|(label, values)| (label, Setting { values, ..base }));
    Axis { condition: Some(condition), ..choices("element", &settings) }
}

fn orders(base: Setting, rows: usize) -> Axis {
    let mut orders = vec![
        ("shuffled", base.order(Order::Shuffled)),
        ("as given", base),
        ("by score", base.order(Order::ByScore)),
        ("by norm", base.order(Order::ByNorm)),
        ("by cluster", base.order(Order::ByCluster)),
    ];
    // In a join, nearly equal rows would be pairs, and so another amount of work.
    if base.task != Task::Join {
        orders.push(("alike first", Setting { alike: rows / 20, ..base }));
    }
    choices("order", &orders)
}

fn histories(base: Setting) -> Axis {
    let after_removing = |removed| Setting { removed, ..base.store(Store::Index(base.rows)) };
    let histories = [
        ("one add", base.store(ONE_ADD)),
        ("1,000 at a time", base.store(Store::Index(1_000))),
        ("100 at a time", base.store(Store::Index(100))),
        ("one at a time", base.store(Store::Index(1))),
        ("10 % removed", after_removing(0.1)),
        ("45 % removed", after_removing(0.45)),
        ("90 % removed", after_removing(0.9)),
    ];
    choices("history", &histories)
}

/// A numeric property, with those of its values that do not exceed `most`.
fn numbers(property: &'static str, values: &[usize], most: usize, set: impl Fn(usize) -> Setting) -> Axis {
    let point =
        |value: usize| Point { label: value.to_string(), value: Some(value as f64), setting: set(value) };
    Axis {
        property,
        condition: None,
        points: values.iter().copied().filter(|&value| value <= most).map(point).collect(),
    }
}

/// A categorical property, with the label and the setting of each choice.
fn choices(property: &'static str, choices: &[(&str, Setting)]) -> Axis {
    let points = choices.iter().map(|&(label, setting)| Point { label: label.into(), value: None, setting });
    Axis { property, condition: None, points: points.collect() }
}
