//! The everyday cases, each with its baseline, floor and target.

use tensor_datasets::Terms;
use tensor_kernels::{HalfKind, Metric};

use super::Data::Gaussian;
use super::{Case, Input, PLACES, SENTENCES, TOKENS, case, dense};
use crate::suites::peers::setting::{
    Element, KMEANS, NEIGHBOURS, ONE_ADD, Order, RADIUS, Reach, SEARCH, Setting, Store, Task,
};

/// A case, and the ratios to its baseline that it must and that it should reach.
#[derive(Debug)]
pub struct Everyday {
    pub case: Case,
    /// Takes the place of the peers.
    pub own: Option<OwnBaseline>,
    pub floor: f64,
    pub target: f64,
}

/// Our kernels on the same data in another setting.
#[derive(Debug, Clone, Copy)]
pub struct OwnBaseline {
    pub name: &'static str,
    pub input: Input,
}

impl Case {
    fn goals(self, floor: f64, target: f64) -> Everyday {
        Everyday { case: self, own: None, floor, target }
    }

    /// The case should be as fast as we are on `input`.
    fn against_own(self, name: &'static str, input: Input, floor: f64) -> Everyday {
        Everyday { own: Some(OwnBaseline { name, input }), ..self.goals(floor, 1.0) }
    }
}

/// Every case. `vnni` says whether the processor has an int8 dot product.
pub fn all(vnni: bool) -> Vec<Everyday> {
    let groups = [filters(), grown_indexes(), orders(), searches(), points(), other_tasks(vnni), steps()];
    groups.into_iter().flatten().collect()
}

fn filters() -> Vec<Everyday> {
    vec![
        dense("filter/0.1-percent", SENTENCES, SEARCH.filter(0.001)).against("faiss").goals(0.55, 1.0),
        dense("filter/1-percent", SENTENCES, SEARCH.filter(0.01)).against("faiss").goals(1.1, 1.8),
        dense("filter/10-percent", SENTENCES, SEARCH.filter(0.1)).against("faiss").goals(1.8, 2.7),
    ]
}

fn grown_indexes() -> Vec<Everyday> {
    let row = |id, setting: Setting| {
        let one_add = Input::Dense(SENTENCES, setting.store(ONE_ADD));
        dense(id, SENTENCES, setting.store(Store::Index(100))).against_own("ours after one add", one_add, 0.8)
    };
    vec![
        row("grown-index/top100", SEARCH.k(100)),
        row("grown-index/top1000", SEARCH.k(1_000)),
        row("grown-index/removals", Setting { removed: 0.1, ..SEARCH.k(100) }),
    ]
}

fn orders() -> Vec<Everyday> {
    let row = |id, data, setting: Setting| {
        let shuffled = Input::Dense(data, setting.order(Order::Shuffled));
        dense(id, data, setting).against_own("ours, shuffled", shuffled, 0.7)
    };
    vec![
        row("order/alike-first", SENTENCES, Setting { alike: 900, ..SEARCH }),
        row("order/by-score", SENTENCES, SEARCH.order(Order::ByScore)),
        row("order/by-score-one-query", SENTENCES, SEARCH.order(Order::ByScore).queries(1)),
        row("order/by-norm", TOKENS, SEARCH.order(Order::ByNorm).metric(Metric::Dot)),
        row("order/by-cluster", SENTENCES, SEARCH.order(Order::ByCluster)),
        row("order/token-table", TOKENS, SEARCH),
    ]
}

fn searches() -> Vec<Everyday> {
    let no_index = SEARCH.queries(1).store(Store::Plain);
    let no_index_f16 = no_index.element(Element::Half(HalfKind::F16));
    vec![
        dense("no-index/f32", SENTENCES, no_index).against("faiss").goals(0.9, 1.3),
        dense("no-index/f16", SENTENCES, no_index_f16).against("faiss").goals(0.9, 1.3),
        dense("many-results/top100", SENTENCES, SEARCH.k(100)).against("faiss").goals(1.8, 2.7),
        dense("many-results/top1000", SENTENCES, SEARCH.k(1_000)).against("faiss").goals(1.5, 2.7),
    ]
}

fn points() -> Vec<Everyday> {
    let row = |id, data, setting| dense(id, data, setting).against("cKDTree").goals(1.0, 3.0);
    vec![
        row("neighbours/places-30k", PLACES, NEIGHBOURS.rows(30_000)),
        row("radius/places-30k", PLACES, RADIUS.rows(30_000)),
        row("neighbours/places-200k", PLACES, NEIGHBOURS.rows(200_000)),
        row("radius/places-200k", PLACES, RADIUS.rows(200_000)),
        row("neighbours/3d-100k", Gaussian(3), NEIGHBOURS.rows(100_000)),
        row("radius/3d-100k", Gaussian(3), RADIUS.rows(100_000)),
        row("neighbours/4d-100k", Gaussian(4), NEIGHBOURS.rows(100_000)),
        row("radius/4d-100k", Gaussian(4), RADIUS.rows(100_000)),
        row("neighbours/2d-million", Gaussian(2), NEIGHBOURS.rows(1_000_000)),
        row("radius/2d-million", Gaussian(2), RADIUS.rows(1_000_000)),
    ]
}

fn other_tasks(vnni: bool) -> Vec<Everyday> {
    // The floors of k-means are 1.2 times the ratios of commit 861618f.
    let floor_256 = 1.2 * if vnni { 0.74 } else { 0.53 };
    let floor_2048 = 1.2 * if vnni { 1.5 } else { 0.75 };
    let distances = Setting::of(Task::Distances).metric(Metric::L2);
    let distances_f32 = Setting::of(Task::DistancesF32).metric(Metric::L2);
    vec![
        case("short-texts/3-grams", Input::Texts(Terms::Trigrams)).against("sp_matmul_rs").goals(1.5, 4.0),
        case("short-texts/words", Input::Texts(Terms::Words)).against("sp_matmul_rs").goals(2.0, 4.0),
        dense("seeded-kmeans/k256", SENTENCES, KMEANS.k(256)).against("faiss").goals(floor_256, 2.0),
        dense("seeded-kmeans/k2048", SENTENCES, KMEANS.k(2_048)).against("faiss").goals(floor_2048, 2.0),
        case("narrow-classes/128", Input::Classes(128)).goals(1.2, 1.8),
        dense("distances/l2", SENTENCES, distances).against("scikit-learn").goals(0.7, 1.0),
        dense("distances/l2-f32", SENTENCES, distances_f32).against("scikit-learn").goals(1.1, 1.5),
    ]
}

/// A small change of a parameter should change the time little.
fn steps() -> Vec<Everyday> {
    let singles = SEARCH.queries(40).one_at_a_time();
    let within = |score| Input::Dense(SENTENCES, singles.reach(Reach::Score(score)));
    let sentences = |k| Input::Dense(SENTENCES, singles.rows(120_000).k(k));
    let tokens = |k| Input::Dense(TOKENS, singles.rows(120_000).k(k));
    vec![
        case("step/threshold-digits", within(0.80001)).against_own("ours at 0.8", within(0.8), 0.8),
        case("step/k256-sentences", sentences(256)).against_own("ours at k = 255", sentences(255), 0.8),
        case("step/k256-tokens", tokens(256)).against_own("ours at k = 255", tokens(255), 0.8),
    ]
}
