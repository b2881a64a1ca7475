//! The cases of the scoreboard. The name of each begins with its kernel.

use tensor_datasets::Terms;
use tensor_kernels::Metric;

use super::everyday::{self as everyday, Against, Data, SENTENCES, TEXTS, TOKENS};
use crate::error::BenchError;
use crate::suites::peers::setting::{ONE_ADD, Reach, Setting, Store, Task};
use crate::suites::peers::sparse_inputs::SparseData;

const COLOURS: Data = Data::File("colours.npy");
const IMAGES: Data = Data::File("images.npy");
const TABLE: Data = Data::File("table.npy");

#[derive(Debug)]
pub struct Case {
    pub id: String,
    pub input: Input,
    /// Only peers whose name contains this run. The others are known to be far slower.
    pub peer: &'static str,
}

#[derive(Debug, Clone, Copy)]
pub enum Input {
    /// The setting says which rows and columns of the data are used.
    Dense(Data, Setting, Call),
    /// The top 10 by cosine of every short text.
    Texts(Terms),
    /// The pairs that reach a Jaccard index or, without one, the top 10 of some queries.
    Sparse(SparseData, Option<&'static str>),
}

/// What is done with dense rows.
#[derive(Debug, Clone, Copy)]
pub enum Call {
    /// The task of the setting.
    Task,
    /// The same search in a trained index: at this recall, or exactly.
    Indexed(Option<f64>),
    /// The same search by Hamming distance, in hashes of this many bits.
    Hamming(usize),
    NearestCentroid,
    ConflictClasses,
    /// Lists the pairs whose |cosine| reaches this.
    ConflictList(&'static str),
    Quantize,
}

impl Case {
    fn new(id: impl Into<String>, input: Input) -> Self {
        Self { id: id.into(), input, peer: "" }
    }

    fn dense(id: impl Into<String>, data: Data, setting: Setting, call: Call) -> Self {
        Self::new(id, Input::Dense(data, setting, call))
    }

    /// The file that it reads, unless its input is generated.
    pub fn file(&self) -> Option<&'static str> {
        match self.input {
            Input::Dense(Data::File(name), ..) => Some(name),
            Input::Dense(Data::Gaussian(_), ..) => None,
            Input::Texts(_) => Some(TEXTS),
            Input::Sparse(data, _) => data.file(),
        }
    }
}

/// The cases that a comma-separated filter selects. A whole name selects that case alone, even if others contain it.
pub fn selected(filter: Option<&str>) -> Result<Vec<Case>, BenchError> {
    let cases = all();
    let mut is_chosen = vec![false; cases.len()];
    for part in filter.unwrap_or_default().split(',').filter(|part| !part.is_empty()) {
        let is_name = cases.iter().any(|case| case.id == part);
        let matches = |case: &Case| if is_name { case.id == part } else { case.id.contains(part) };
        if !cases.iter().any(matches) {
            return Err(BenchError::NothingMatches { filter: part.to_owned() });
        }
        is_chosen.iter_mut().zip(&cases).for_each(|(is_chosen, case)| *is_chosen |= matches(case));
    }
    let takes_all = !is_chosen.contains(&true);
    Ok(cases
        .into_iter()
        .zip(is_chosen)
        .filter(|(_, is_chosen)| takes_all || *is_chosen)
        .map(|(case, _)| case)
        .collect())
}

pub fn all() -> Vec<Case> {
    [search(), sparse(), hamming(), conflicts(), kmeans(), int8()].into_iter().flatten().collect()
}

/// So many rows from the start of the data, cut to `dim` columns, and no queries.
const fn first(rows: usize, dim: Option<usize>) -> Setting {
    Setting { rows, dim, queries: 0, metric: Metric::L2, ..Setting::SEARCH }
}

fn search() -> Vec<Case> {
    let base = Setting::SEARCH;
    let filtered = Setting { filter: Some(0.01), store: ONE_ADD, ..base };
    let mut cases = Vec::from(
        [
            ("batch/sentences", SENTENCES, base),
            ("batch/1000-rows", SENTENCES, Setting { rows: 1_000, ..base }),
            ("filter/1-percent-tokens", TOKENS, Setting { rows: 100_000, ..filtered }),
            ("filter/1-percent-images", IMAGES, filtered),
            ("many-results/top1000-tokens", TOKENS, Setting { rows: 100_000, k: 1_000, ..base }),
            ("many-results/top1000-images", IMAGES, Setting { k: 1_000, ..base }),
        ]
        .map(|(name, data, setting)| Case::dense(format!("search/{name}"), data, setting, Call::Task)),
    );
    let pairs = Setting {
        task: Task::Join,
        reach: Some(Reach::Partners(10)),
        store: Store::Plain,
        ..first(68_000, Some(2))
    };
    cases.push(Case { peer: "cKDTree", ..Case::dense("search/radius/table-2d", TABLE, pairs, Call::Task) });
    for case in everyday::all(false) {
        if let (everyday::Input::Dense(data, setting), Against::Peer(peer)) = (case.input, case.against)
            && setting.task != Task::KMeans
        {
            cases
                .push(Case { peer, ..Case::dense(format!("search/{}", case.id), data, setting, Call::Task) });
        }
    }
    for (name, data, rows) in [("sentences", SENTENCES, 48_000), ("tokens", TOKENS, 100_000)] {
        for (goal, recall) in [("exact", None), ("0.99", Some(0.99)), ("0.95", Some(0.95))] {
            for (calls, task) in [("one", Task::SingleSearches), ("batch", Task::Search)] {
                let setting = Setting { task, rows, queries: 500, ..base };
                cases.push(Case::dense(
                    format!("search/index/{name}-{goal}-{calls}"),
                    data,
                    setting,
                    Call::Indexed(recall),
                ));
            }
        }
    }
    cases.sort_by(|a, b| a.id.cmp(&b.id));
    cases
}

fn sparse() -> Vec<Case> {
    let cases = [
        ("jaccard-top/molecules", Input::Sparse(SparseData::Molecules, None)),
        ("jaccard-top/sign-bits", Input::Sparse(SparseData::SignBits, None)),
        ("jaccard-top/3-grams", Input::Sparse(SparseData::Trigrams, None)),
        ("jaccard-pairs/molecules", Input::Sparse(SparseData::Molecules, Some("0.7"))),
        ("jaccard-pairs/sign-bits", Input::Sparse(SparseData::SignBits, Some("0.7"))),
        ("jaccard-pairs/shingles", Input::Sparse(SparseData::Shingles, Some("0.8"))),
        ("dot/bm25", Input::Sparse(SparseData::Bm25, None)),
        ("dot/learned", Input::Sparse(SparseData::Learned, None)),
        ("cosine/words", Input::Texts(Terms::Words)),
        ("cosine/3-grams", Input::Texts(Terms::Trigrams)),
    ];
    cases.map(|(name, input)| Case::new(format!("sparse/{name}"), input)).into()
}

fn hamming() -> Vec<Case> {
    let of_width = |bits| {
        [("one", Task::SingleSearches, 100), ("batch", Task::Search, 2_000)].map(|(calls, task, queries)| {
            let setting = Setting { task, rows: 48_000, queries, ..Setting::SEARCH };
            Case::dense(format!("sparse/hamming/{bits}-{calls}"), SENTENCES, setting, Call::Hamming(bits))
        })
    };
    [256, 1_024, 2_048].into_iter().flat_map(of_width).collect()
}

fn conflicts() -> Vec<Case> {
    let cases = [
        ("classes/gaussian-128", Data::Gaussian(128), Call::ConflictClasses),
        ("classes/sentences", SENTENCES, Call::ConflictClasses),
        ("classes/gaussian-768", Data::Gaussian(768), Call::ConflictClasses),
        ("list/sentences-0.1", SENTENCES, Call::ConflictList("0.1")),
        ("list/sentences-0.5", SENTENCES, Call::ConflictList("0.5")),
    ];
    cases
        .map(|(name, data, call)| Case::dense(format!("conflicts/{name}"), data, first(4_096, None), call))
        .into()
}

fn kmeans() -> Vec<Case> {
    let (colours, sentences, fewer) = (first(273_280, None), first(50_000, None), first(20_000, None));
    let (narrow, table) = (|dim| first(50_000, Some(dim)), |dim| first(68_000, Some(dim)));
    let trainings = [
        ("colours", COLOURS, colours, 256, Some(25)),
        ("colours", COLOURS, colours, 64, Some(25)),
        ("sentences8", SENTENCES, narrow(8), 256, Some(25)),
        ("table16", TABLE, table(16), 256, Some(25)),
        ("table32", TABLE, table(32), 256, Some(25)),
        ("sentences", SENTENCES, sentences, 256, Some(10)),
        ("sentences", SENTENCES, fewer, 2_048, Some(10)),
        ("colours", COLOURS, colours, 16, None),
        ("table16", TABLE, table(16), 8, None),
        ("sentences", SENTENCES, fewer, 256, None),
        ("tokens", TOKENS, fewer, 64, None),
        ("images", IMAGES, fewer, 10, None),
    ]
    .map(|(name, data, rows, k, rounds)| {
        let group = if rounds.is_some() { "rounds" } else { "converged" };
        let setting = Setting { task: Task::KMeans, k, rounds, ..rows };
        Case::dense(format!("kmeans/{group}/{name}-k{k}"), data, setting, Call::Task)
    });
    let predictions = [
        ("colours", COLOURS, colours, 16),
        ("sentences8", SENTENCES, narrow(8), 256),
        ("sentences128", SENTENCES, narrow(128), 256),
        ("sentences", SENTENCES, sentences, 256),
    ]
    .map(|(name, data, rows, k)| {
        Case::dense(format!("kmeans/predict/{name}-k{k}"), data, Setting { k, ..rows }, Call::NearestCentroid)
    });
    trainings.into_iter().chain(predictions).collect()
}

fn int8() -> Vec<Case> {
    vec![
        Case::dense("int8/quantize/sentences", SENTENCES, first(50_000, None), Call::Quantize),
        Case::dense("int8/quantize/table16", TABLE, first(68_000, Some(16)), Call::Quantize),
    ]
}
