//! Searches and joins in any [`Setting`].
//!
//! An answer is the k rows of each query or, with a threshold, a list of (query, row). A join's queries are its rows.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::rc::Rc;

use tensor_kernels::{
    Answers, Corpus, DensePairs, DenseView, Filter, Index, IndexError, Kernels, Metric, Query, RowMask,
    SearchMethod, SearchOptions, Threshold, Wanted,
};

use super::{Forced, Verdict, Workload, position, worse};
use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::record::names::KERNELS;
use crate::record::work::Work;
use crate::suites::peers::contender::{Contender, Resident};
use crate::suites::peers::exchange::{self, integer};
use crate::suites::peers::knn::{metric_code, norm, score};
use crate::suites::peers::oracle::sampled;
use crate::suites::peers::setting::{ONE_ADD, Reach, Setting, Store, Task, Typed, uniform};

/// Queries that are answered by brute force.
const CHECKED: usize = 16;
/// Pairs of an answer that are scored again, besides those of the checked queries.
const RESCORED: usize = 20_000;
/// A k-d tree is no rival above this dimension.
const TREE_DIM: usize = 8;

pub struct ListsWork {
    work: Work,
    setting: Setting,
    rows: Typed,
    queries: Typed,
    /// Whether each row may be found.
    allowed: Vec<bool>,
    k: usize,
    threshold: Option<Threshold>,
    /// Each checked query with its score for every row.
    truth: Vec<(usize, Vec<f64>)>,
}

impl ListsWork {
    /// `input` describes the rows.
    pub fn new(
        id: &str,
        input: &str,
        setting: Setting,
        rows: Typed,
        queries: Typed,
    ) -> Result<Self, BenchError> {
        let count = rows.wide.rows();
        // The first row always passes, so that there is something to find.
        let passes = |row| row == 0 || uniform(row, 5) < setting.filter.unwrap_or(1.0);
        let allowed: Vec<bool> = (0..count).map(|row| passes(row) && !is_removed(&setting, row)).collect();
        let k = setting.k.min(allowed.iter().filter(|&&allowed| allowed).count());
        let work = Work::new(id, String::new(), (1.0, "queries"));
        let mut lists = Self { work, setting, rows, queries, allowed, k, threshold: None, truth: Vec::new() };
        let (rows, asked) = (lists.rows.wide.view()?, lists.asked().view()?);
        let (norms, queries): (Vec<f64>, _) = (rows.iter().map(norm).collect(), asked.rows());
        let scores = |query| {
            let query = (asked.row(query), norm(asked.row(query)));
            rows.iter().zip(&norms).map(|(row, &norm)| score(setting.metric, (row, norm), query)).collect()
        };
        let truth = sampled(queries, CHECKED).map(|query| (query, scores(query))).collect();
        lists.truth = truth;
        lists.threshold = setting.reach.map(|reach| lists.threshold_of(reach).parse()).transpose()?;
        let wanted = lists.threshold.map_or_else(|| format!("top {k}"), |least| format!("threshold {least}"));
        lists.work.variant = match setting.task {
            Task::AllNeighbours => format!("{input}, {wanted} of every row"),
            Task::Join => format!("{input}, pairs at {wanted}"),
            Task::SingleSearches => format!("{input}, {wanted}, {queries} calls of one query"),
            _ => format!("{input}, {wanted}, batch of {queries}"),
        };
        lists.work.units = queries as f64;
        Ok(lists)
    }

    fn is_among_itself(&self) -> bool {
        matches!(self.setting.task, Task::AllNeighbours | Task::Join)
    }

    fn asked(&self) -> &Dense {
        if self.is_among_itself() { &self.rows.wide } else { &self.queries.wide }
    }

    /// Turns a score, of which the greater is nearer, into a threshold, and back.
    fn sign(&self) -> f64 {
        if self.setting.metric == Metric::L2 { -1.0 } else { 1.0 }
    }

    fn threshold_of(&self, reach: Reach) -> String {
        match reach {
            Reach::Score(score) => score.to_string(),
            Reach::Partners(partners) => {
                let mut scores: Vec<f64> =
                    self.truth.iter().flat_map(|(_, scores)| scores).copied().collect();
                let itself = usize::from(self.is_among_itself());
                let rank = ((partners + itself) * self.truth.len()).min(scores.len()) - 1;
                let least = *scores.select_nth_unstable_by(rank, |a, b| b.total_cmp(a)).1;
                ((self.sign() * least) as f32).to_string()
            }
        }
    }

    fn index(&self, kernels: &Kernels, step: usize) -> Result<Index, BenchError> {
        let (rows, dim) = (self.rows.wide.view()?, self.rows.wide.dim());
        let mut index = Index::new(dim).map_err(io::Error::other)?;
        let is_added = |&row: &usize| self.setting.store != ONE_ADD || !is_removed(&self.setting, row);
        for some in (0..rows.rows()).filter(is_added).collect::<Vec<_>>().chunks(step) {
            let values: Vec<f32> = some.iter().flat_map(|&row| rows.row(row)).copied().collect();
            let ids: Vec<u64> = some.iter().map(|&row| row as u64).collect();
            index.add(&ids, DenseView::new(&values, ids.len(), dim)?).map_err(io::Error::other)?;
        }
        for row in (0..rows.rows()).filter(|&row| is_removed(&self.setting, row)) {
            index.remove(row as u64);
        }
        if self.setting.has_bands {
            index.prepare(kernels, self.setting.metric)?;
        }
        Ok(index)
    }

    /// Times `run`, whose lists hold whatever `row` turns into a row's number.
    fn contender<'a, T: 'a>(
        &'a self,
        kernels: &Kernels,
        run: impl FnMut() -> Result<Vec<Vec<T>>, IndexError> + 'a,
        row: fn(&T) -> f64,
    ) -> Box<dyn Contender + 'a> {
        Box::new(Resident::new(kernels.level().name(), run, move |found| {
            let Ok(lists) = found else { return vec![f64::NAN] };
            if self.threshold.is_none() {
                return lists.iter().flatten().map(row).collect();
            }
            let lists = lists.iter().enumerate();
            lists
                .flat_map(|(query, list)| list.iter().flat_map(move |near| [query as f64, row(near)]))
                .collect()
        }))
    }

    /// Compares scores, not row numbers, so that any order of tied rows is right.
    fn check_top(&self, answer: &[f64]) -> Option<Verdict> {
        (answer.len() == self.asked().rows() * self.k).then_some(())?;
        let (mut worst, mut hits) = (0.0, 0);
        for (query, scores) in &self.truth {
            let allowed = scores.iter().zip(&self.allowed).filter(|(_, allowed)| **allowed);
            let mut best: Vec<f64> = allowed.map(|(score, _)| *score).collect();
            best.select_nth_unstable_by(self.k - 1, |a, b| b.total_cmp(a));
            best[..self.k].sort_unstable_by(|a, b| b.total_cmp(a));
            let (last, mut seen) = (best[self.k - 1], BTreeSet::new());
            let size = best[0].abs().max(last.abs());
            for (&row, best) in answer[query * self.k..][..self.k].iter().zip(best) {
                let got = scores[self.row(row).filter(|&row| seen.insert(row))?];
                worst = worse(worst, (best - got) / size.max(1.0));
                hits += usize::from(got >= last - 1e-14 * size);
            }
        }
        Some(Verdict { recall: Some(hits as f64 / (self.truth.len() * self.k) as f64), ..Verdict::of(worst) })
    }

    /// The error of a pair that is missing or surplus is its distance from the threshold.
    fn check_within(&self, answer: &[f64], threshold: Threshold) -> Option<Verdict> {
        let (pairs, []) = answer.as_chunks::<2>() else { return None };
        let (rows, asked) = (self.rows.wide.view().ok()?, self.asked().view().ok()?);
        let first = |query: usize| if self.setting.task == Task::Join { query + 1 } else { 0 };
        let pair = |&[query, row]: &[f64; 2]| {
            let query = position(query).filter(|&query| query < asked.rows())?;
            Some((query, self.row(row).filter(|&row| row >= first(query))?))
        };
        let mut pairs = pairs.iter().map(pair).collect::<Option<Vec<_>>>()?;
        pairs.sort_unstable();
        pairs.windows(2).all(|two| two[0] != two[1]).then_some(())?;
        let (least, mut worst) = (self.sign() * threshold.to_f64(), 0.0);
        for (query, row) in sampled(pairs.len(), RESCORED).map(|at| pairs[at]) {
            let (row, query) = (rows.row(row), asked.row(query));
            worst = worse(worst, least - score(self.setting.metric, (row, norm(row)), (query, norm(query))));
        }
        for (query, scores) in &self.truth {
            let own = &pairs[pairs.partition_point(|pair| pair.0 < *query)
                ..pairs.partition_point(|pair| pair.0 <= *query)];
            for (row, score) in
                scores.iter().enumerate().skip(first(*query)).filter(|(row, _)| self.allowed[*row])
            {
                let is_found = own.binary_search(&(*query, row)).is_ok();
                worst = worse(worst, if is_found { least - score } else { score - least });
            }
        }
        Some(Verdict::of(worst / least.abs().max(1.0)))
    }

    fn row(&self, value: f64) -> Option<usize> {
        position(value).filter(|&row| self.allowed.get(row) == Some(&true))
    }
}

fn is_removed(setting: &Setting, row: usize) -> bool {
    row > 0 && uniform(row, 6) < setting.removed
}

impl Workload for ListsWork {
    fn work(&self) -> Work {
        self.work.clone()
    }

    fn family(&self) -> Option<&'static str> {
        Some(if self.threshold.is_some() { "everyday/within" } else { "everyday/top" })
    }

    /// A peer may not prepare what we may not: the rows of a filter, or an index that we do not have.
    fn admits(&self, peer: &str) -> bool {
        let is_prepared = self.setting.filter.is_none() && self.setting.store != Store::Plain;
        match peer {
            "scipy:cKDTree" => self.rows.wide.dim() <= TREE_DIM && self.setting.metric != Metric::Dot,
            "faiss:knn" => !is_prepared,
            "faiss:IndexFlat" => is_prepared,
            // Its top-k needs k groups of 32 rows.
            "numpy:matmul" => {
                is_prepared
                    && self.asked().rows() < 100
                    && 32 * self.k <= self.allowed.iter().filter(|&&allowed| allowed).count()
            }
            _ => true,
        }
    }

    fn write(&self, folder: &Path) -> io::Result<()> {
        let dim = Some(self.rows.wide.dim());
        let only: Vec<i64> = (0..self.allowed.len()).filter(|&row| self.allowed[row]).map(integer).collect();
        exchange::write(folder, "parameters", &[integer(self.k), metric_code(self.setting.metric)], None)?;
        exchange::write(folder, "threshold", &[self.threshold.map_or(0.0, Threshold::to_f64)], None)?;
        exchange::write(folder, "only", &only, None)?;
        exchange::write(folder, "rows", self.rows.wide.values(), dim)?;
        exchange::write(folder, "queries", self.queries.wide.values(), dim)
    }

    fn ours<'a>(&'a self, kernels: &'a Kernels) -> Result<Option<Box<dyn Contender + 'a>>, BenchError> {
        let Setting { task, metric, store, filter, .. } = self.setting;
        let queries = if self.is_among_itself() { self.rows.view()? } else { self.queries.view()? };
        let top = Wanted::Top(self.k);
        Ok(Some(match (task, store, self.threshold) {
            (Task::Join, _, Some(threshold)) => {
                let join = move || kernels.dense_join(DensePairs::of(queries), metric, threshold);
                Box::new(Resident::new(kernels.level().name(), join, |found| {
                    let Ok(found) = found else { return vec![f64::NAN] };
                    found.value.iter().flat_map(|pair| [pair.left, pair.right]).map(f64::from).collect()
                }))
            }
            (_, Store::Plain, _) => {
                let (shape, k) = ((self.rows.wide.rows(), self.rows.wide.dim()), Some(self.k));
                let search = move || match self.rows.floats() {
                    Some(values) => Ok(kernels.search_slice(values, shape, queries, metric, k, None)?.value),
                    None => Ok(kernels.search(self.rows.view()?, queries, metric, top)?.value),
                };
                self.contender(kernels, search, |near| f64::from(near.row))
            }
            (_, Store::Index(step), _) => {
                let (index, passes) = (self.index(kernels, step)?, move |id: u64| self.allowed[id as usize]);
                let search = move || match filter {
                    Some(_) => Ok(index.search_filtered(kernels, queries, metric, top, passes)?.value),
                    None => Ok(index.search(kernels, queries, metric, top)?.value),
                };
                self.contender(kernels, search, |hit| hit.id as f64)
            }
            (_, Store::Prepared, threshold) => {
                let (corpus, wide) = (kernels.corpus(self.rows.view()?).value, self.queries.wide.view()?);
                let mut calls = vec![queries];
                if task == Task::SingleSearches {
                    let single = |query| DenseView::new(query, 1, wide.dim()).map(Into::into);
                    calls = wide.iter().map(single).collect::<Result<_, _>>()?;
                }
                let search = move || {
                    let mut lists = Vec::new();
                    for &queries in &calls {
                        lists.extend(match threshold {
                            Some(threshold) => {
                                kernels.search_within(&corpus, queries, metric, threshold)?.value
                            }
                            None => {
                                kernels
                                    .search_corpus(&corpus, queries, &SearchOptions::new(metric, top))?
                                    .value
                            }
                        });
                    }
                    Ok(lists)
                };
                self.contender(kernels, search, |near| f64::from(near.row))
            }
        }))
    }

    fn forced<'a>(&'a self, kernels: &'a Kernels) -> Result<Vec<Forced<'a>>, BenchError> {
        let (Setting { task, metric, store, filter, has_bands, .. }, mut forced) = (self.setting, Vec::new());
        // The segments of a grown index each get their own method.
        if task != Task::Search || matches!(store, Store::Index(step) if step < self.rows.wide.rows()) {
            return Ok(forced);
        }
        let (rows, queries) = (self.rows.view()?, self.queries.view()?);
        let index =
            if let Store::Index(step) = store { Some(Rc::new(self.index(kernels, step)?)) } else { None };
        let has_bands = has_bands && index.as_ref().is_some_and(|index| index.prepared_bytes() > 0);
        for &method in SearchMethod::ALL.iter().filter(|&&method| method != SearchMethod::Bands || has_bands)
        {
            let (index, kept) =
                (index.clone(), (store == Store::Prepared).then(|| kernels.corpus(rows).value));
            // It does all that the chosen side does: it checks plain rows, and evaluates a filter.
            let search = move || -> Result<Vec<Vec<u64>>, IndexError> {
                let mask = filter.map(|_| RowMask::from_fn(self.allowed.len(), |row| self.allowed[row]));
                let mut query = Query::new(metric).by(method);
                (query.k, query.threshold) = (self.threshold.is_none().then_some(self.k), self.threshold);
                query.filter = mask.as_ref().map(Filter::Mask);
                Ok(match (&index, &kept) {
                    (Some(index), _) => ids(index.query(kernels, queries, &query)?.value, |hit| hit.id),
                    (_, Some(corpus)) => {
                        ids(kernels.query(corpus, queries, &query)?.value, |near| near.row.into())
                    }
                    _ => ids(
                        kernels.query(&Corpus::unpacked(self.rows.view()?), queries, &query)?.value,
                        |near| near.row.into(),
                    ),
                })
            };
            if search().is_ok() {
                forced.push((
                    format!("{KERNELS} by {method}"),
                    self.contender(kernels, search, |&id| id as f64),
                ));
            }
        }
        Ok(forced)
    }

    fn check(&self, answer: &[f64]) -> Verdict {
        let verdict = match self.threshold {
            Some(threshold) => self.check_within(answer, threshold),
            None => self.check_top(answer),
        };
        verdict.unwrap_or(Verdict::WRONG)
    }
}

fn ids<T>(answers: Answers<T>, id: fn(&T) -> u64) -> Vec<Vec<u64>> {
    answers.nearest.iter().map(|list| list.iter().map(id).collect()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answered(setting: Setting) -> (Box<dyn Workload>, Vec<f64>) {
        let line: Vec<f32> = (0u8..12).map(|at| f32::from(at * at)).collect();
        let setting = Setting { metric: Metric::L2, queries: 1, k: 2, ..setting };
        let work = setting.workload("case", "line", DenseView::new(&line, 12, 1).unwrap()).unwrap();
        let answer = work.ours(&Kernels::detect().unwrap()).unwrap().unwrap().answer().unwrap();
        assert!(work.check(&answer).exact);
        (work, answer)
    }

    #[test]
    fn a_farther_a_repeated_and_a_filtered_row_are_seen() {
        let (work, nearest) = answered(Setting::SEARCH);
        assert_eq!(nearest, [5.0, 6.0], "25 and 49 for the query 36");
        assert_eq!(work.check(&[5.0, 4.0]).recall, Some(0.5));
        assert_eq!(work.check(&[5.0, 5.0]), Verdict::WRONG);
        let (work, answer) = answered(Setting { filter: Some(0.0), store: ONE_ADD, ..Setting::SEARCH });
        assert_eq!((answer, work.check(&[5.0])), (vec![0.0], Verdict::WRONG));
    }

    #[test]
    fn a_missing_a_surplus_and_a_repeated_pair_are_seen() {
        let (work, pairs) =
            answered(Setting { task: Task::Join, reach: Some(Reach::Score(3.5)), ..Setting::SEARCH });
        assert_eq!(pairs, [0.0, 1.0, 1.0, 2.0]);
        assert!(work.check(&pairs[..2]).max_error > 0.1);
        assert!(work.check(&[&pairs[..], &[0.0, 2.0]].concat()).max_error > 0.1);
        assert_eq!(work.check(&[&pairs[..], &pairs[..2]].concat()), Verdict::WRONG);
    }
}
