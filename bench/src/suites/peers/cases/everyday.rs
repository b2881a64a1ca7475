//! The everyday cases, each with its baseline, floor and target.

use tensor_datasets::Terms;
use tensor_kernels::{HalfKind, Metric};

use crate::suites::peers::setting::{Element, ONE_ADD, Order, Reach, Setting, Store, Task};

/// Where the rows of a case come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Data {
    /// A file in the user's directory.
    File(&'static str),
    /// Standard normal points of this dimension, where no real set is large or wide enough.
    Gaussian(usize),
}

pub const SENTENCES: Data = Data::File("sentences.npy");
pub const TOKENS: Data = Data::File("tokens.npy");
const PLACES: Data = Data::File("places.npy");
pub const TEXTS: &str = "short-texts.txt";

#[derive(Debug, Clone, Copy)]
pub enum Input {
    Dense(Data, Setting),
    /// The top 10 of each line of [`TEXTS`].
    Texts(Terms),
    /// The generated workload of conflict classes at 128 columns.
    Classes,
}

#[derive(Debug, Clone, Copy)]
pub enum Against {
    /// The fastest accurate peer whose name contains this.
    Peer(&'static str),
    /// Our kernels on the same data in another setting.
    Own(&'static str, Setting),
}

#[derive(Debug)]
pub struct Everyday {
    pub id: String,
    pub input: Input,
    pub against: Against,
    pub floor: f64,
    pub target: f64,
}

/// Every case. `vnni` says whether the processor has an int8 dot product.
pub fn all(vnni: bool) -> Vec<Everyday> {
    let mut cases = Vec::new();
    let mut add = |id: &str, input, against, (floor, target)| {
        cases.push(Everyday { id: id.to_owned(), input, against, floor, target });
    };
    let (base, faiss) = (Setting::SEARCH, Against::Peer("faiss"));
    let sentences = |setting| Input::Dense(SENTENCES, setting);

    for (name, share, goals) in
        [("0.1", 0.001, (0.55, 1.0)), ("1", 0.01, (1.1, 1.8)), ("10", 0.1, (1.8, 2.7))]
    {
        let setting = Setting { filter: Some(share), store: ONE_ADD, ..base };
        add(&format!("filter/{name}-percent"), sentences(setting), faiss, goals);
    }
    for (name, k, removed) in [("top100", 100, 0.0), ("top1000", 1_000, 0.0), ("removals", 100, 0.1)] {
        let setting = Setting { k, removed, store: Store::Index(100), ..base };
        let own = Against::Own("ours after one add", Setting { store: ONE_ADD, ..setting });
        add(&format!("grown-index/{name}"), sentences(setting), own, (0.8, 1.0));
    }
    for (name, data, setting) in [
        ("alike-first", SENTENCES, Setting { alike: 900, ..base }),
        ("by-score", SENTENCES, Setting { order: Order::ByScore, ..base }),
        ("by-score-one-query", SENTENCES, Setting { order: Order::ByScore, queries: 1, ..base }),
        ("by-norm", TOKENS, Setting { order: Order::ByNorm, metric: Metric::Dot, ..base }),
        ("by-cluster", SENTENCES, Setting { order: Order::ByCluster, ..base }),
        ("token-table", TOKENS, base),
    ] {
        let own = Against::Own("ours, shuffled", Setting { order: Order::Shuffled, ..setting });
        add(&format!("order/{name}"), Input::Dense(data, setting), own, (0.7, 1.0));
    }
    for (name, element) in [("f32", Element::F32), ("f16", Element::Half(HalfKind::F16))] {
        let setting = Setting { element, queries: 1, store: Store::Plain, ..base };
        add(&format!("no-index/{name}"), sentences(setting), faiss, (0.9, 1.3));
    }
    add("many-results/top100", sentences(Setting { k: 100, ..base }), faiss, (1.8, 2.7));
    add("many-results/top1000", sentences(Setting { k: 1_000, ..base }), faiss, (1.5, 2.7));
    for (name, data, rows) in [
        ("places-30k", PLACES, 30_000),
        ("places-200k", PLACES, 200_000),
        ("3d-100k", Data::Gaussian(3), 100_000),
        ("4d-100k", Data::Gaussian(4), 100_000),
        ("2d-million", Data::Gaussian(2), 1_000_000),
    ] {
        let neighbours =
            Setting { task: Task::AllNeighbours, rows, metric: Metric::L2, store: Store::Plain, ..base };
        let pairs = Setting { task: Task::Join, reach: Some(Reach::Partners(10)), ..neighbours };
        for (kind, setting) in [("neighbours", neighbours), ("radius", pairs)] {
            add(&format!("{kind}/{name}"), Input::Dense(data, setting), Against::Peer("cKDTree"), (1.0, 3.0));
        }
    }
    for (name, terms, floor) in [("3-grams", Terms::Trigrams, 1.5), ("words", Terms::Words, 2.0)] {
        add(&format!("short-texts/{name}"), Input::Texts(terms), Against::Peer("sp_matmul_rs"), (floor, 4.0));
    }
    // The floors are 1.2 times the ratios of commit 861618f.
    for (k, ratio) in [(256, if vnni { 0.74 } else { 0.53 }), (2_048, if vnni { 1.5 } else { 0.75 })] {
        let setting = Setting { task: Task::KMeans, k, metric: Metric::L2, ..base };
        add(&format!("seeded-kmeans/k{k}"), sentences(setting), faiss, (1.2 * ratio, 2.0));
    }
    add("narrow-classes/128", Input::Classes, Against::Peer(""), (1.2, 1.8));
    let distances = Setting { task: Task::Distances, metric: Metric::L2, ..base };
    add("distances/l2", sentences(distances), Against::Peer("scikit-learn"), (0.7, 1.0));
    let rounded = Setting { task: Task::DistancesF32, ..distances };
    add("distances/l2-f32", sentences(rounded), Against::Peer("scikit-learn"), (1.1, 1.5));
    let singles = Setting { task: Task::SingleSearches, queries: 40, ..base };
    let within = |score| Setting { reach: Some(Reach::Score(score)), ..singles };
    add(
        "step/threshold-digits",
        sentences(within(0.80001)),
        Against::Own("ours at 0.8", within(0.8)),
        (0.8, 1.0),
    );
    for (name, data) in [("sentences", SENTENCES), ("tokens", TOKENS)] {
        let top = |k| Setting { k, rows: 120_000, ..singles };
        let own = Against::Own("ours at k = 255", top(255));
        add(&format!("step/k256-{name}"), Input::Dense(data, top(256)), own, (0.8, 1.0));
    }
    cases
}
