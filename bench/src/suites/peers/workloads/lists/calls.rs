//! Our side of a search or a join: the kernel calls that are timed.

use std::io;
use std::rc::Rc;

use tensor_kernels::{
    Answers, Corpus, DensePairs, DenseView, Filter, Index, IndexError, Kernels, Query, RowMask, SearchMethod,
    SearchOptions, SearchRows, Threshold, Wanted,
};

use super::ListsWork;
use crate::error::BenchError;
use crate::record::names::KERNELS;
use crate::suites::peers::contender::{Contender, Resident};
use crate::suites::peers::setting::{ONE_ADD, Setting, Store, Task};
use crate::suites::peers::workloads::Forced;

type Call<'a> = Result<Box<dyn Contender + 'a>, BenchError>;

impl ListsWork {
    /// The call that a user makes, which leaves the method to the planner.
    pub(super) fn planned<'a>(&'a self, kernels: &'a Kernels) -> Call<'a> {
        if let (Task::Join, Some(threshold)) = (self.setting.task, self.threshold) {
            return self.join(kernels, threshold);
        }
        match self.setting.store {
            Store::Plain => self.search_array(kernels),
            Store::Prepared => self.search_corpus(kernels),
            Store::Index(step) => self.search_index(kernels, step),
        }
    }

    fn join<'a>(&'a self, kernels: &'a Kernels, threshold: Threshold) -> Call<'a> {
        let rows = self.rows.view()?;
        let join = move || kernels.dense_join(DensePairs::of(rows), self.setting.metric, threshold);
        Ok(Box::new(Resident::new(kernels.level().name(), join, |found| {
            let Ok(found) = found else { return vec![f64::NAN] };
            found.value.iter().flat_map(|pair| [pair.left, pair.right]).map(f64::from).collect()
        })))
    }

    fn search_array<'a>(&'a self, kernels: &'a Kernels) -> Call<'a> {
        let metric = self.setting.metric;
        let queries = self.queries().view()?;
        let shape = (self.rows.wide.rows(), self.rows.wide.dim());
        let search = move || match self.rows.floats() {
            Some(values) => {
                Ok(kernels.search_slice(values, shape, queries, metric, Some(self.k), None)?.value)
            }
            None => Ok(kernels.search(self.rows.view()?, queries, metric, Wanted::Top(self.k))?.value),
        };
        Ok(self.contender(kernels, search, |near| f64::from(near.row)))
    }

    /// The corpus is packed once, as peers may build their index.
    fn search_corpus<'a>(&'a self, kernels: &'a Kernels) -> Call<'a> {
        let metric = self.setting.metric;
        let options = SearchOptions::new(metric, Wanted::Top(self.k));
        let corpus = kernels.corpus(self.rows.view()?).value;

        let mut batches: Vec<SearchRows<'_>> = Vec::new();
        if self.setting.one_at_a_time {
            for query in self.queries().wide.iter() {
                batches.push(DenseView::new(query, 1, query.len())?.into());
            }
        } else {
            batches.push(self.queries().view()?);
        }

        let search = move || {
            let mut lists = Vec::new();
            for &queries in &batches {
                lists.extend(match self.threshold {
                    Some(threshold) => kernels.search_within(&corpus, queries, metric, threshold)?.value,
                    None => kernels.search_corpus(&corpus, queries, &options)?.value,
                });
            }
            Ok(lists)
        };
        Ok(self.contender(kernels, search, |near| f64::from(near.row)))
    }

    fn search_index<'a>(&'a self, kernels: &'a Kernels, step: usize) -> Call<'a> {
        let Setting { metric, filter, .. } = self.setting;
        let queries = self.queries().view()?;
        let top = Wanted::Top(self.k);
        let index = self.index(kernels, step)?;
        let passes = move |id: u64| self.allowed[id as usize];
        let search = move || match filter {
            Some(_) => Ok(index.search_filtered(kernels, queries, metric, top, passes)?.value),
            None => Ok(index.search(kernels, queries, metric, top)?.value),
        };
        Ok(self.contender(kernels, search, |hit| hit.id as f64))
    }

    /// The same search by each method that can run it.
    pub(super) fn by_each_method<'a>(&'a self, kernels: &'a Kernels) -> Result<Vec<Forced<'a>>, BenchError> {
        let Setting { task, metric, store, filter, has_bands, one_at_a_time, .. } = self.setting;
        // The segments of a grown index each get their own method.
        let is_grown = matches!(store, Store::Index(step) if step < self.rows.wide.rows());
        if task != Task::Search || one_at_a_time || is_grown {
            return Ok(Vec::new());
        }

        let rows = self.rows.view()?;
        let queries = self.queries().view()?;
        let index = match store {
            Store::Index(step) => Some(Rc::new(self.index(kernels, step)?)),
            Store::Plain | Store::Prepared => None,
        };
        let has_bands = has_bands && index.as_ref().is_some_and(|index| index.prepared_bytes() > 0);

        let mut forced = Vec::new();
        for &method in SearchMethod::ALL.iter() {
            if method == SearchMethod::Bands && !has_bands {
                continue;
            }
            let index = index.clone();
            let corpus = (store == Store::Prepared).then(|| kernels.corpus(rows).value);
            // It does all that the planned call does: it checks plain rows, and evaluates a filter.
            let search = move || -> Result<Vec<Vec<u64>>, IndexError> {
                let mask = filter.map(|_| RowMask::from_fn(self.allowed.len(), |row| self.allowed[row]));
                let mut query = Query::new(metric).by(method);
                query.k = self.threshold.is_none().then_some(self.k);
                query.threshold = self.threshold;
                query.filter = mask.as_ref().map(Filter::Mask);

                if let Some(index) = &index {
                    return Ok(ids(index.query(kernels, queries, &query)?.value, |hit| hit.id));
                }
                let found = match &corpus {
                    Some(corpus) => kernels.query(corpus, queries, &query)?,
                    None => kernels.query(&Corpus::unpacked(self.rows.view()?), queries, &query)?,
                };
                Ok(ids(found.value, |near| near.row.into()))
            };
            if search().is_ok() {
                let contender = self.contender(kernels, search, |&id| id as f64);
                forced.push((format!("{KERNELS} by {method}"), contender));
            }
        }
        Ok(forced)
    }

    /// An index that gets its rows `step` at a time.
    fn index(&self, kernels: &Kernels, step: usize) -> Result<Index, BenchError> {
        let rows = &self.rows.wide;
        let is_added = |&row: &usize| self.setting.store != ONE_ADD || !self.setting.removes(row);
        let added: Vec<usize> = (0..rows.rows()).filter(is_added).collect();

        let mut index = Index::new(rows.dim()).map_err(io::Error::other)?;
        for batch in added.chunks(step) {
            let values: Vec<f32> = batch.iter().flat_map(|&row| rows.row(row)).copied().collect();
            let ids: Vec<u64> = batch.iter().map(|&row| row as u64).collect();
            index.add(&ids, DenseView::new(&values, ids.len(), rows.dim())?).map_err(io::Error::other)?;
        }
        for row in (0..rows.rows()).filter(|&row| self.setting.removes(row)) {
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
}

fn ids<T>(answers: Answers<T>, id: fn(&T) -> u64) -> Vec<Vec<u64>> {
    answers.nearest.iter().map(|list| list.iter().map(id).collect()).collect()
}
