//! Refreshes and snapshots: the stated recall, the same result everywhere, and no change lost.

use std::assert_matches;
use std::num::NonZeroU32;
use std::sync::RwLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use super::*;
use crate::types::IdFilter;

const METHODS: [TrainMethod; 2] = [TrainMethod::Lists, TrainMethod::Graph];
const TOP: Query<'static> = Query::new(Metric::L2).top(10).with_recall(0.95);

/// Rows like [`rows`], around a point on the first axis.
fn topic(count: usize, seed: u64, position: f32) -> Vec<f32> {
    let mut values = rows(count, seed);
    values.iter_mut().step_by(DIM).for_each(|x| *x += position);
    values
}

fn trained_by(method: TrainMethod, values: &[f32], refresh_every: u32) -> Index {
    let mut index = index_of(values);
    let options =
        TrainOptions { refresh_every: NonZeroU32::new(refresh_every), ..TrainOptions::new(Metric::L2) };
    index.train(best(), &options.by(method)).unwrap();
    index
}

fn add_from(index: &mut Index, first: u64, values: &[f32]) {
    index.upsert(&Vec::from_iter((first..).take(values.len() / DIM)), view(values)).unwrap();
}

fn saved(index: &Index) -> Vec<u8> {
    let dir = tempfile::tempdir().unwrap();
    index.save(dir.path().join("index")).unwrap();
    fs::read(dir.path().join("index")).unwrap()
}

fn reopened(index: &Index) -> Index {
    let dir = tempfile::tempdir().unwrap();
    index.save(dir.path().join("index")).unwrap();
    Index::open(dir.path().join("index")).unwrap()
}

fn changed_rows(index: &Index) -> usize {
    index.training().unwrap().changed_rows()
}

fn assert_recall(index: &Index, queries: &[f32], case: &str) {
    let found = index.query(best(), view(queries), &TOP).unwrap().value;
    let truth = index.query(best(), view(queries), &Query { recall: None, ..TOP }).unwrap().value.nearest;
    let probing = found.probing.unwrap();
    let recall = recall_of(&found.nearest, &truth, 10);
    assert!(!probing.is_exact && recall >= probing.recall - 0.01, "{case}: {recall}, {probing:?}");
}

#[test]
fn a_refresh_links_new_rows_and_erases_removed_ones() {
    let mut index = trained_by(TrainMethod::Graph, &rows(6_000, 1), 0);
    add_from(&mut index, 6_000, &rows(3_000, 2));
    add_from(&mut index, 2_500, &rows(100, 3));
    (0..2_500).for_each(|id| assert!(index.remove(id)));
    index.refresh(best(), None).unwrap();

    let graph = index.training().unwrap().as_graph().unwrap();
    assert_eq!(graph.ids(), Vec::from_iter(2_500..9_000));
    assert_eq!(changed_rows(&index), 0);
    let queries = rows(1_000, 4);
    assert_recall(&index, &queries, "refreshed");

    // No row is left to an exact search, and the graph is as good as a new one.
    let candidates =
        |index: &Index| index.query(best(), view(&queries), &TOP).unwrap().value.stats.candidates;
    let refreshed = candidates(&index);
    index.train(best(), &TrainOptions::new(Metric::L2).by(TrainMethod::Graph)).unwrap();
    assert!(refreshed < candidates(&index) * 5 / 4, "{refreshed} against {}", candidates(&index));
}

#[test]
fn the_recall_holds_for_a_removed_topic_and_after_a_refresh_for_a_new_one() {
    let values = rows(12_000, 1);
    let is_removed = |row: &[f32]| row[0] > 0.085;
    let removed = Vec::from_iter(values.chunks(DIM).filter(|row| is_removed(row)).flatten().copied());
    for method in METHODS {
        let mut index = trained_by(method, &values, 0);
        (0..)
            .zip(values.chunks(DIM))
            .filter(|(_, row)| is_removed(row))
            .for_each(|(id, _)| _ = index.remove(id));
        assert_recall(&reopened(&index), &removed, &format!("{method}, removed topic"));

        add_from(&mut index, 12_000, &topic(2_000, 2, -0.5));
        index.refresh(best(), None).unwrap();
        assert_recall(&index, &topic(1_000, 3, -0.5), &format!("{method}, new topic"));
    }
}

#[test]
fn new_rows_that_are_easier_than_the_old_ones_do_not_narrow_the_beam() {
    // The old rows vary in 24 columns alike, and the new ones mostly in three.
    let hard = |count: usize, seed| {
        let mut draws = Draws::new(seed);
        Vec::from_iter((0..count * DIM).map(|at| if at % DIM < 24 { draws.unit() as f32 / 8.0 } else { 0.0 }))
    };
    let mut index = trained_by(TrainMethod::Graph, &hard(6_000, 1), 0);
    add_from(&mut index, 6_000, &topic(2_000, 2, -0.5));
    index.refresh(best(), None).unwrap();
    assert_recall(&index, &hard(1_000, 3), "old rows");
}

#[test]
fn the_same_calls_give_the_same_file_on_every_level_and_across_a_save() {
    for method in METHODS {
        let start = trained_by(method, &rows(2_000, 1), 0);
        let file_after_changes = |kernels: &Kernels, reopens: bool| {
            let mut index = reopened(&start);
            // The first round is too small for a graph to be measured, and counts towards the second.
            for (round, count) in [(0, 40), (1, 60), (2, 300)] {
                add_from(&mut index, 1_980 + 40 * round, &rows(count, 2 + round));
                (0..count as u64 / 2).for_each(|id| _ = index.remove(3 * id + round));
                index = if reopens { reopened(&index) } else { index };
                index.refresh(kernels, None).unwrap();
                index = if reopens { reopened(&index) } else { index };
            }
            saved(&index)
        };

        let expected = file_after_changes(best(), false);
        assert!(file_after_changes(best(), true) == expected, "{method}");
        for kernels in &*KERNELS {
            assert!(file_after_changes(kernels, false) == expected, "{method} on {}", kernels.level());
        }
    }
}

#[test]
fn the_change_that_reaches_the_count_refreshes_also_after_an_open() {
    let queries = rows(50, 9);
    for method in METHODS {
        let mut index = index_of(&rows(1_000, 1));
        let options =
            TrainOptions { queries: Some(view(&queries)), ..TrainOptions::new(Metric::L2).by(method) };
        index.train(best(), &TrainOptions { refresh_every: NonZeroU32::new(200), ..options }).unwrap();

        add_from(&mut index, 1_000, &rows(199, 2));
        let mut index = reopened(&index);
        assert_eq!(changed_rows(&index), 199);
        assert!(index.remove(0));
        assert_eq!(changed_rows(&index), 0);
        assert_eq!(index.training().unwrap().queries(), 50, "the queries of the training are kept");

        index.set_refreshes_by_itself(false);
        add_from(&mut index, 2_000, &rows(300, 3));
        assert!(index.is_refresh_due());
    }
}

#[test]
fn only_an_index_that_needs_the_parts_of_version_4_gets_them() {
    let version = |index: &Index| saved(index)[43];
    let [mut lists, mut graph] = METHODS.map(|method| trained_by(method, &rows(600, 1), 0));
    add_from(&mut lists, 600, &rows(100, 2));
    add_from(&mut graph, 600, &rows(100, 2));
    assert_eq!([version(&lists), version(&graph)], [2, 3]);

    lists.refresh(best(), None).unwrap();
    graph.refresh(best(), None).unwrap();
    assert_eq!([version(&lists), version(&graph)], [2, 3]);

    // Lists count the rows that they have lost, and a graph those on which it has not been measured.
    assert!(lists.remove(1) && graph.remove(1));
    graph.refresh(best(), None).unwrap();
    assert_eq!([version(&lists), version(&graph)], [4, 4]);
}

#[test]
fn an_index_can_be_refreshed_when_it_is_empty_and_when_it_has_grown_again() {
    for method in METHODS {
        let mut index = trained_by(method, &rows(20, 1), 0);
        (0..20).for_each(|id| assert!(index.remove(id)));
        index.refresh(best(), Some(view(&rows(5, 2)))).unwrap();
        assert_eq!(reopened(&index).query(best(), view(&rows(1, 2)), &TOP).unwrap().value.nearest, [[]]);

        add_from(&mut index, 0, &[rows(3_000, 3), rows(1, 3).repeat(200)].concat());
        index.refresh(best(), None).unwrap();
        assert_eq!(reopened(&index).training().unwrap().max_k(), 100);
        assert_eq!(index.query(best(), view(&rows(1, 3)), &TOP).unwrap().value.nearest[0][9].id, 3_008);
    }
}

#[test]
fn a_cancelled_or_refused_refresh_leaves_the_index_as_it_was() {
    assert_matches!(index_of(&rows(9, 1)).refresh(best(), None), Err(IndexError::NotTrained));
    for method in METHODS {
        let mut index = trained_by(method, &rows(600, 1), 0);
        add_from(&mut index, 600, &rows(100, 2));
        let before = saved(&index);

        let control = Control::new();
        control.cancel();
        let cancelled = index.refresh(&best().with_control(&control), None);
        assert_matches!(cancelled, Err(IndexError::Input(KernelError::Cancelled)));
        assert!(index.refresh(best(), Some(view(&[]))).is_err());
        assert!(index.refresh(best(), Some(DenseView::new(&[1.0], 1, 1).unwrap())).is_err());
        assert!(saved(&index) == before);
    }
}

#[test]
fn changes_after_a_snapshot_are_kept_as_if_they_came_after_its_refresh() {
    for method in METHODS {
        let change = |index: &mut Index| {
            // Enough to merge all segments, with other values for rows that the snapshot links.
            add_from(index, 1_050, &rows(700, 3));
            (0..30).for_each(|id| assert!(index.remove(id)));
        };
        let [mut overlapping, mut serial] = [(); 2].map(|()| trained_by(method, &rows(1_000, 1), 0));
        add_from(&mut overlapping, 1_000, &rows(100, 2));
        add_from(&mut serial, 1_000, &rows(100, 2));

        let snapshot = overlapping.snapshot();
        change(&mut overlapping);
        overlapping.adopt(snapshot.refresh(best(), None).unwrap()).unwrap();
        serial.refresh(best(), None).unwrap();
        change(&mut serial);

        assert_eq!(changed_rows(&overlapping), 730);
        assert!(saved(&overlapping) == saved(&serial), "{method}");
    }
}

#[test]
fn a_merge_keeps_the_lists_and_the_codes_of_its_rows() {
    let mut index = trained(&rows(4_000, 1), Metric::L2);
    index.prepare(best(), Metric::L2).unwrap();
    let projection = |index: &Index| {
        let prepared = index.segments.list[0].rows.prepared(Metric::L2).unwrap();
        prepared.codes.get().map(|codes| std::sync::Arc::clone(&codes.projection))
    };
    let before = projection(&index);

    // Two merges of all rows, with no search between them.
    (0..400).for_each(|id| assert!(index.remove(7 * id)));
    add_from(&mut index, 3_900, &rows(2_100, 2));
    add_from(&mut index, 6_000, &rows(3_000, 3));
    assert_eq!(index.segments.list.len(), 1);

    let queries = rows(100, 4);
    let unprepared = reopened(&index);
    for query in [TOP, TOP.by(SearchMethod::Bands), Query { recall: None, ..TOP.by(SearchMethod::Bands) }] {
        let found =
            |index: &Index| index.query(best(), view(&queries), &query).ok().map(|run| run.value.nearest);
        assert!(found(&index) == found(&unprepared), "{query:?}");
    }
    let address = |projection: Option<_>| projection.as_ref().map(std::sync::Arc::as_ptr);
    assert_eq!(address(projection(&index)), address(before.clone()));
}

#[test]
fn only_the_first_identical_rows_that_pass_are_scored() {
    let mut values = rows(6_000, 1);
    let copy = values[..DIM].to_vec();
    values.chunks_mut(3 * DIM).for_each(|rows| rows[..DIM].copy_from_slice(&copy));
    // This row has the code of the copies, and is nearer to the query.
    values[5_997 * DIM] = copy[0].next_up();
    let query = values[5_997 * DIM..][..DIM].to_vec();

    let mut index = trained_by(TrainMethod::Graph, &values, 0);
    assert!(index.remove(3));
    let found = index.query(best(), view(&query), &TOP.top(3).among(Filter::Except(&[0]))).unwrap().value;
    assert_eq!(ids(&found.nearest[0]), [5_997, 6, 9]);
    assert!(!found.probing.unwrap().is_exact && found.stats.scored < 20, "{}", found.stats);
}

/// Searches with each kind of filter, and checks the answers against the rows of that moment.
fn check_filters(index: &Index, kept: &IdFilter, draws: &mut Draws) {
    let vector = rows(1, (draws.unit() * 1e6) as u64);
    let search =
        |query: &Query<'_>| index.query(best(), view(&vector), query).unwrap().value.nearest.remove(0);
    let nearest = ids(&search(&TOP));
    assert!(nearest.len() == 10 && nearest.iter().all(|&id| index.contains(id)));

    let all = || index.iter().map(|(id, _)| id);
    let unseen = Vec::from_iter(all().filter(|id| !nearest.contains(id)));
    let passing = Vec::from_iter(all().filter(|&id| kept.allows(id)));
    for (filter, listed) in [(Filter::Except(&nearest), &unseen), (Filter::Kept(kept), &passing)] {
        for query in [TOP, Query { recall: None, ..TOP }] {
            let found = search(&query.among(filter));
            assert_eq!(found, search(&query.among(Filter::Ids(listed))));
            assert!(found.len() == 10 && found.iter().all(|hit| listed.contains(&hit.id)));
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn readers_never_see_a_removed_or_excluded_row_while_the_index_changes() {
    for method in METHODS {
        let index = RwLock::new(trained_by(method, &rows(5_000, 1), 0));
        let kept = IdFilter::except((0..20_000).step_by(3));
        let is_done = AtomicBool::new(false);
        let write = || {
            let mut draws = Draws::new(1);
            let mut model = BTreeMap::from_iter((0..).zip(rows(5_000, 1).chunks(DIM).map(Vec::from)));
            for step in 0..20 {
                let first = (draws.unit() * 9_000.0) as u64;
                let count = 1 + (draws.unit().powi(2) * 900.0) as usize;
                let pending = (draws.unit() < 0.3).then(|| index.read().unwrap().snapshot());
                match (draws.unit() * 5.0) as u32 {
                    0 => {
                        let mut index = index.write().unwrap();
                        for id in (first..).take(count) {
                            assert_eq!(index.remove(id), model.remove(&id).is_some());
                        }
                    }
                    1 if pending.is_none() => {
                        let opened = reopened(&index.read().unwrap());
                        *index.write().unwrap() = opened;
                    }
                    _ => {
                        let values = rows(count, 100 + step);
                        add_from(&mut index.write().unwrap(), first, &values);
                        model.extend((first..).zip(values.chunks(DIM).map(Vec::from)));
                    }
                }
                if let Some(snapshot) = pending {
                    let refreshed = snapshot.refresh(best(), None).unwrap();
                    index.write().unwrap().adopt(refreshed).unwrap();
                }
                if step % 10 == 9 {
                    assert_recall(&index.read().unwrap(), &rows(1_000, 2), &format!("{method}, step {step}"));
                }
            }
            model
        };

        let model = std::thread::scope(|scope| {
            scope.spawn(|| {
                let mut draws = Draws::new(2);
                while !is_done.load(Relaxed) {
                    check_filters(&index.read().unwrap(), &kept, &mut draws);
                }
            });
            let written = scope.spawn(write).join();
            is_done.store(true, Relaxed);
            written.unwrap()
        });
        let index = index.into_inner().unwrap();
        assert!(BTreeMap::from_iter(index.iter().map(|(id, row)| (id, row.to_vec()))) == model);
    }
}

#[test]
fn a_batch_in_bands_finds_the_same_rows_from_a_copy_of_those_that_pass() {
    let index = trained(&rows(5_000, 1), Metric::L2);
    let queries = rows(100, 2);
    for kernels in &KERNELS[1..] {
        for step in [2, 3, 100] {
            let only = Vec::from_iter((0..5_000).step_by(step));
            let query = Query::new(Metric::L2).top(10).among(Filter::Ids(&only));
            let found =
                |method| index.query(kernels, view(&queries), &query.by(method)).unwrap().value.nearest;
            assert!(found(SearchMethod::Bands) == found(SearchMethod::Direct), "one row in {step}");
        }
    }
}

#[test]
fn every_kind_of_filter_answers_as_the_list_of_its_ids_while_rows_change() {
    let kept = IdFilter::only((0..9_000).filter(|id| id % 4 > 0));
    let mut draws = Draws::new(1);
    for method in METHODS {
        let mut index = trained_by(method, &rows(4_000, 1), 0);
        for round in 0..4 {
            check_filters(&index, &kept, &mut draws);
            add_from(&mut index, 3_900 + 700 * round, &rows(800, 2 + round));
            (0..300).for_each(|id| _ = index.remove(5 * id + round));
        }
    }
}
