//! The base cases of the sweep, and the values that each of their properties takes.

use tensor_kernels::{HalfKind, Metric};

use crate::suites::peers::setting::{Element, ONE_ADD, Order, Reach, Setting, Store, Task};

/// One property of one base case, with the values that it takes.
pub struct Axis {
    /// Such as `search/rows`.
    pub name: String,
    pub points: Vec<Point>,
}

pub struct Point {
    pub label: String,
    /// `None` for one of several choices, of which the first is the base case.
    pub value: Option<f64>,
    pub setting: Setting,
}

const DIMS: [usize; 13] = [2, 3, 4, 8, 16, 32, 64, 100, 128, 384, 768, 1_536, 3_072];

/// The base cases by name. `quick` makes them small.
pub fn bases(quick: bool) -> [(&'static str, Setting); 3] {
    let base = Setting::SEARCH;
    let size = |full: usize| if quick { full / 20 } else { full };
    [
        ("search", Setting { rows: size(20_000), queries: size(200), ..base }),
        ("join", Setting { task: Task::Join, rows: size(5_000), reach: Some(Reach::Partners(10)), ..base }),
        (
            "kmeans",
            Setting { task: Task::KMeans, rows: size(10_000), k: size(100), metric: Metric::L2, ..base },
        ),
    ]
}

/// Every axis of a base case but that of the threads, for data of `available` rows.
pub fn of(task: &str, base: Setting, available: usize, quick: bool) -> Vec<Axis> {
    let mut axes = Vec::new();
    let mut add = |name: &str, points| axes.push(Axis { name: format!("{task}/{name}"), points });
    let used = base.rows.min(available);
    let up_to = |most: usize, values: &[usize], set: &dyn Fn(usize) -> Setting| -> Vec<Point> {
        let point = |&value: &usize| Point {
            label: value.to_string(),
            value: Some(value as f64),
            setting: set(value),
        };
        values.iter().filter(|&&value| value <= most).map(point).collect()
    };
    let choices = |choices: &[(&str, Setting)]| -> Vec<Point> {
        choices
            .iter()
            .map(|&(label, setting)| Point { label: label.to_owned(), value: None, setting })
            .collect()
    };

    let rows = [base.rows / 64, base.rows / 16, base.rows / 4, base.rows, base.rows * 5 / 2];
    add("rows", up_to(available, &rows, &|rows| Setting { rows, ..base }));
    add(
        "dimension",
        up_to(if quick { 32 } else { usize::MAX }, &DIMS, &|dim| Setting { dim: Some(dim), ..base }),
    );
    let metric = |metric: Metric| Point {
        label: metric.to_string(),
        value: None,
        setting: Setting { metric, ..base },
    };
    let metrics: &[Metric] = match base.task {
        Task::KMeans => &[Metric::L2, Metric::Cosine],
        _ => &[Metric::Cosine, Metric::Dot, Metric::L2],
    };
    add("metric", metrics.iter().copied().map(metric).collect());
    let element = |element| Setting { element, ..base };
    let (f16, bf16) = (element(Element::Half(HalfKind::F16)), element(Element::Half(HalfKind::Bf16)));
    add("element", choices(&[("f32", base), ("f16", f16), ("bf16", bf16), ("int8", element(Element::Int8))]));
    let order = |order| Setting { order, ..base };
    let mut orders = vec![
        ("shuffled", order(Order::Shuffled)),
        ("as given", base),
        ("by score", order(Order::ByScore)),
        ("by norm", order(Order::ByNorm)),
        ("by cluster", order(Order::ByCluster)),
    ];
    // In a join they would be pairs, and so another amount of work.
    orders.extend((base.task != Task::Join).then_some(("alike first", Setting { alike: used / 20, ..base })));
    add("order", choices(&orders));
    let repeated = |duplicates| Setting { duplicates, ..base };
    add("duplicates", choices(&[("none", base), ("10 %", repeated(0.1)), ("50 %", repeated(0.5))]));
    let partners = |partners| Setting { reach: Some(Reach::Partners(partners)), ..base };
    if base.task == Task::KMeans {
        add("k", up_to(used / 16, &[2, 4, 8, 16, 32, 64, 128, 256, 512], &|k| Setting { k, ..base }));
    } else {
        add("threshold-partners", up_to(used / 4, &[1, 10, 100, 1_000], &partners));
    }
    if base.task != Task::Search {
        return axes;
    }

    add("k", up_to(used / 4, &[1, 3, 10, 30, 100, 255, 256, 1_000, 4_000], &|k| Setting { k, ..base }));
    let batches = [1, 2, 4, 8, 16, 64, 200, 1_000];
    add("batch", up_to(used / 4, &batches, &|queries| Setting { queries, ..base }));
    add(
        "batch-without-index",
        up_to(used / 4, &batches, &|queries| Setting { queries, store: Store::Plain, ..base }),
    );
    let filtered = |share: usize| Setting { filter: Some(share as f64 / 1e3), store: ONE_ADD, ..base };
    add("filter-per-mille", up_to(1_000, &[1, 10, 100, 300, 500, 900], &filtered));
    let prepared = Setting { store: ONE_ADD, has_bands: true, ..base };
    add("prepared-batch", up_to(used / 4, &batches, &|queries| Setting { queries, ..prepared }));
    add("prepared-k", up_to(used / 4, &[1, 10, 100, 1_000], &|k| Setting { k, queries: 2, ..prepared }));
    let points = Setting { dim: Some(3), metric: Metric::L2, store: Store::Plain, ..base };
    add("batch-of-points", up_to(used / 4, &batches, &|queries| Setting { queries, ..points }));
    let index = |step, removed| Setting { store: Store::Index(step), removed, ..base };
    let histories = [
        ("one add", Setting { store: ONE_ADD, ..base }),
        ("1,000 at a time", index(1_000, 0.0)),
        ("100 at a time", index(100, 0.0)),
        ("one at a time", index(1, 0.0)),
        ("10 % removed", index(base.rows, 0.1)),
        ("45 % removed", index(base.rows, 0.45)),
        ("90 % removed", index(base.rows, 0.9)),
    ];
    add("history", choices(&histories));
    axes
}
