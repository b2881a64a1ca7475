//! Tests that prepared and trained indexes match their definitions at every level, and that damaged files are detected.

mod dot;
mod graph;
mod mapped_graph;
mod narrow;
mod recall;
mod refresh;

use std::assert_matches;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use super::{Approximate, Hit, Index, IndexError, MappedIndex, TrainMethod, TrainOptions};
use crate::api::Kernels;
use crate::kmeans::draws::Draws;
use crate::planner::corpus::Corpus;
use crate::platform::cpu_level::CpuLevel;
use crate::run::Threads;
use crate::types::{Control, DenseView, Filter, KernelError, Metric, Query, SearchMethod, Wanted};

const DIM: usize = 128;

/// The portable level with one thread first, and the best one with two last.
static KERNELS: LazyLock<Vec<Kernels>> = LazyLock::new(|| {
    let levels = CpuLevel::available().into_iter().filter(|&level| level != CpuLevel::Scalar);
    let threads = |level| Threads::from_count(if level == CpuLevel::best() { 2 } else { 1 });
    levels.map(|level| Kernels::at_level(level, threads(level)).unwrap()).collect()
});

fn best() -> &'static Kernels {
    KERNELS.last().unwrap()
}

/// Whether preparing pays depends on the level, so the tests of that decision take one level on every machine.
#[expect(clippy::print_stderr, reason = "a skipped test says so")]
fn avx2() -> Option<Kernels> {
    let kernels = Kernels::at_level(CpuLevel::Avx2, Threads::from_count(2));
    kernels.inspect_err(|_| eprintln!("SKIPPED: this machine has no AVX2")).ok()
}

fn view(values: &[f32]) -> DenseView<'_> {
    DenseView::new(values, values.len() / DIM, DIM).unwrap()
}

/// Rows that vary mostly in a few directions, and ever less in the others.
fn rows(count: usize, seed: u64) -> Vec<f32> {
    let mut draws = Draws::new(seed);
    (0..count * DIM).map(|at| (draws.unit() - 0.5) as f32 / (4 + (at % DIM).pow(2)) as f32).collect()
}

fn index_of(values: &[f32]) -> Index {
    let mut index = Index::new(DIM).unwrap();
    index.add(&Vec::from_iter(0..(values.len() / DIM) as u64), view(values)).unwrap();
    index
}

fn trained(values: &[f32], metric: Metric) -> Index {
    let mut index = index_of(values);
    index.train(best(), &TrainOptions { max_k: 30, ..TrainOptions::new(metric) }).unwrap();
    index
}

fn ids(hits: &[Hit]) -> Vec<u64> {
    hits.iter().map(|hit| hit.id).collect()
}

/// The share of the first `k` true neighbours that were found.
fn recall_of(found: &[Vec<Hit>], truth: &[Vec<Hit>], k: usize) -> f64 {
    let common = |(found, truth): (&Vec<Hit>, &Vec<Hit>)| {
        found.iter().filter(|hit| ids(&truth[..k]).contains(&hit.id)).count()
    };
    found.iter().zip(truth).map(common).sum::<usize>() as f64 / (found.len() * k) as f64
}

/// Checks an approximate search against its definition, by exact searches.
fn check_definition(index: &Index, queries: DenseView<'_>, k: usize, only: Option<&[u64]>) -> Approximate {
    let training = index.training().unwrap();
    let content = BTreeMap::from_iter(index.iter());
    let metric = training.metric();
    let values = content.values().copied().collect::<Vec<_>>().concat();
    let nearest =
        |rows, count| best().search(training.centroids(), rows, metric, Wanted::Top(count)).unwrap().value;
    let mut members = vec![Vec::new(); training.lists()];
    content
        .keys()
        .zip(nearest(view(&values), 1))
        .for_each(|(&id, list)| members[list[0].row as usize].push(id));
    let found = index.search_approximate(&KERNELS[0], queries, metric, k, 0.8, only).unwrap().value;
    assert_eq!(found.probing.is_exact, only.is_some_and(|only| only.len() <= 100));
    let probed = found.probing.lists;
    let is_depleted = training.upkeep.removed_rows as usize > index.len() / 100;
    let full = index.len().div_ceil(training.lists());
    for ((query, order), found) in queries.iter().zip(nearest(queries, usize::MAX)).zip(&found.hits) {
        let lists = || order.iter().map(|near| &members[near.row as usize]);
        let exact_within = |probed: usize| {
            let mut weight = 0;
            let is_wanted = |list: &&Vec<u64>| {
                let is_wanted = weight < probed * full;
                weight += if is_depleted { list.len().min(full) } else { full };
                is_wanted
            };
            let least = lists().take_while(is_wanted).count();
            let read: usize = lists().take(least).map(Vec::len).sum();
            let need = if only.is_some() { read.max(k) } else { k };
            let mut among = Vec::new();
            for (probed, list) in lists().enumerate() {
                if probed < least || among.len() < need {
                    among.extend(list.iter().filter(|id| only.is_none_or(|only| only.contains(id))));
                }
            }
            let run = index.search_among(&KERNELS[0], view(query), metric, Some(k), None, Some(&among));
            run.unwrap().value.remove(0)
        };
        // A query that is remote, or seems to lie in a hole, probes more lists.
        let efforts = [probed, 2 * probed, 4 * probed, training.lists()];
        let is_expected = efforts.into_iter().any(|probed| *found == exact_within(probed));
        assert!(is_expected, "{metric}, top {k}");
    }
    for kernels in &KERNELS[1..] {
        assert_eq!(index.search_approximate(kernels, queries, metric, k, 0.8, only).unwrap().value, found);
        let query = Query { filter: only.map(Filter::Ids), ..Query::new(metric).top(k).with_recall(0.8) };
        for (&method, len) in
            SearchMethod::ALL[..4].iter().flat_map(|method| [(method, 1), (method, queries.rows())])
        {
            let forced = index.query(kernels, queries.slice(0, len), &query.by(method)).unwrap().value;
            assert_eq!(
                (&forced.nearest[..], forced.probing),
                (&found.hits[..len], Some(found.probing)),
                "{method}"
            );
        }
    }
    found
}

#[test]
fn preparing_changes_no_answer() {
    let values = rows(9_000, 1);
    let queries = [rows(40, 2), vec![0.0; DIM]].concat();
    for metric in [Metric::Cosine, Metric::L2] {
        let search = |index: &Index, kernels, queries| {
            let within = Some(if metric == Metric::L2 { "0.04" } else { "0.97" }.parse().unwrap());
            [(Some(10), None), (None, within)].map(|(k, within)| {
                index.search_among(kernels, queries, metric, k, within, None).unwrap().value
            })
        };
        for kernels in &KERNELS[1..] {
            let mut index = index_of(&values);
            index.prepare(kernels, metric).unwrap();
            let bytes = index.prepared_bytes() as f64 / values.len() as f64;
            assert!((0.6..0.8).contains(&bytes), "{bytes} bytes a component");
            (0..4_500).step_by(9).for_each(|id| assert!(index.remove(id)));
            index.upsert(&[1, 9_000], view(&queries[..2 * DIM])).unwrap();
            for queries in [view(&queries), view(&queries[..DIM])] {
                assert_eq!(
                    search(&index, kernels, queries),
                    search(&index, &KERNELS[0], queries),
                    "{kernels:?}"
                );
            }
        }
    }
}

#[test]
fn enough_searches_prepare_an_index_unless_that_is_turned_off() {
    let Some(kernels) = avx2() else { return };
    let values = rows(20_000, 1);
    let query = Query::new(Metric::L2).top(1);
    let mut index = index_of(&values);
    let vector = view(&values[..DIM]);
    let searches = |index: &Index, most| {
        (0..most).position(|_| {
            index.query(&kernels, vector, &query).unwrap().value.stats.method == Some(SearchMethod::Bands)
        })
    };
    let needed = searches(&index, 10_000).unwrap();
    assert!(needed > 100 && index.expected_time(&kernels, 1, &query).as_micros() < 300, "{needed}");
    index = index_of(&values);
    assert!(index.expected_time(&kernels, 1, &query).as_micros() > 1_000, "it has to pack the rows");
    index.set_prepares_by_itself(false);
    assert_eq!(searches(&index, needed + 10), None);
}

#[test]
fn a_search_for_all_rows_prepares_them_and_keeps_its_answers() {
    let Some(kernels) = avx2() else { return };
    let mut values = rows(30_000, 4);
    values[..DIM].fill(0.0);
    (1..50).for_each(|copy| values.copy_within(DIM..2 * DIM, copy * 200 * DIM));
    let corpus = Corpus::unpacked(view(&values));
    // In the table's own order, the planner would rather multiply each pair once.
    let mut queries = values.clone();
    queries.rotate_right(DIM);
    let all = view(&queries);
    let query = Query::new(Metric::Cosine).top(2);
    let found = kernels.query(&corpus, all, &query).unwrap().value;
    assert!(
        found.nearest[..2_000]
            == kernels
                .query(&corpus, all.slice(0, 2_000), &query.by(SearchMethod::Int8))
                .unwrap()
                .value
                .nearest
    );
    assert_eq!((found.stats.prepared_queries, corpus.packed_bytes()), (30_000, 0));
}

/// The only thread of the pool is busy until the searches have ended.
#[test]
fn short_searches_need_no_other_thread() {
    let Some(_) = avx2() else { return };
    let kernels = Kernels::at_level(CpuLevel::best(), Threads::from_count(1)).unwrap();
    let values = rows(3_000, 1);
    let mut index = trained(&values, Metric::L2);
    let top = Query::new(Metric::L2).top(3);
    index.add(&[5_000], view(&values[..DIM])).unwrap();
    index.prepare(&kernels, Metric::L2).unwrap();
    let (done, has_ended) = std::sync::mpsc::channel::<()>();
    let index = &index;
    let kernels = &kernels;
    let vector = view(&values[..DIM]);
    std::thread::scope(|scope| {
        let search = move || {
            let _running = done;
            for query in [
                top,
                top.with_recall(0.9),
                top.among(Filter::Ids(&[0, 7, 5_000])),
                top.by(SearchMethod::Int8),
            ] {
                assert_eq!(
                    ids(&index.query(kernels, vector, &query).unwrap().value.nearest[0])[..2],
                    [0, 5_000]
                );
            }
        };
        let waited = kernels.install(move || {
            scope.spawn(search);
            has_ended.recv_timeout(std::time::Duration::from_secs(60))
        });
        assert_eq!(waited, Err(std::sync::mpsc::RecvTimeoutError::Disconnected));
    });
}

#[test]
fn a_small_index_of_wide_rows_gets_lists_but_no_pca() {
    let values = rows(12 * 1_100, 1);
    let mut index = Index::new(12 * DIM).unwrap();
    index.add(&Vec::from_iter(0..1_100), DenseView::new(&values, 1_100, 12 * DIM).unwrap()).unwrap();
    index.train(best(), &TrainOptions { max_k: 1, ..TrainOptions::new(Metric::L2) }).unwrap();
    index.prepare(best(), Metric::L2).unwrap();
    assert!((4_400..5_000).contains(&index.prepared_bytes()), "{}", index.prepared_bytes());
}

/// The index is as release 0.1.2 trained it. Its rows repeat, so training would give other lists today.
#[test]
fn codes_of_every_version_give_the_same_answers_and_old_ones_can_be_rewritten() {
    let dir = tempfile::tempdir().unwrap();
    let query = Query::new(Metric::Cosine).top(5).with_recall(0.8);
    let path = dir.path().join("a.index");
    fs::write(&path, include_bytes!("repeated.index")).unwrap();
    let index = Index::open(&path).unwrap();
    let rows = index.segments.list[0].rows.view();
    let probing = index.training().unwrap().probing(5, 0.8).unwrap();
    assert_eq!((probing.lists, probing.recall), (1, 0.9548));
    let expected = index.query(&KERNELS[0], rows, &query).unwrap().value.nearest;
    let check = |is_outdated: bool| {
        let mapped = MappedIndex::open(&path).unwrap();
        let method = (!is_outdated && KERNELS.len() > 1).then_some(SearchMethod::Bands);
        assert_eq!(
            (MappedIndex::has_outdated_codes(&path), mapped.prepared_bytes() == 0),
            (is_outdated, is_outdated)
        );
        assert!(mapped.query(best(), rows, &Query { method, ..query }).unwrap().value.nearest == expected);
    };
    for (codes, is_outdated) in [(&include_bytes!("v2.codes")[..], false), (include_bytes!("v1.codes"), true)]
    {
        fs::write(MappedIndex::codes_path(&path), codes).unwrap();
        check(is_outdated);
    }
    MappedIndex::rewrite_codes(best(), &path).unwrap();
    check(false);
}

#[test]
fn an_approximate_search_is_the_exact_one_within_the_nearest_lists() {
    let mut values = rows(3_000, 1);
    let queries = [rows(18, 2), vec![0.0; DIM]].concat();
    values[..3 * DIM].fill(0.0);
    for metric in [Metric::Cosine, Metric::L2] {
        let mut index = trained(&values, metric);
        check_definition(&index, view(&queries), 10, None);
        (0..3_000).step_by(4).for_each(|id| assert!(index.remove(id)));
        index.upsert(&Vec::from_iter(2_900..4_000), view(&rows(1_100, 3))).unwrap();
        index.upsert(&[5, 8_000], view(&queries[..2 * DIM])).unwrap();
        assert_eq!(index.segments.list.len(), 3);
        for every in [1, 3, 5, 40, 900] {
            let only: Vec<u64> = (1..4_000).step_by(every).collect();
            let found = check_definition(&index, view(&queries), 10, (every > 1).then_some(&only[..]));
            let passing = only.iter().filter(|&&id| index.contains(id)).count();
            assert!(found.hits.iter().all(|hits| hits.len() == passing.min(10)));
        }
        // Lists that have lost their rows are made up for.
        (0..4_000).filter(|id| id % 50 != 1).for_each(|id| _ = index.remove(id));
        assert!(check_definition(&index, view(&queries), 30, None).hits.iter().all(|hits| hits.len() == 30));
    }
}

#[test]
fn training_gives_the_same_file_and_answers_on_every_machine() {
    let values = rows(2_000, 1);
    let queries = rows(50, 2);
    let dir = tempfile::tempdir().unwrap();
    for (at, kernels) in KERNELS.iter().enumerate() {
        let mut index = Index::new(DIM).unwrap();
        // Another order of insertion on each level.
        for part in (0..8).map(|part| (part * (2 * at + 1)) % 8 * 250) {
            index
                .add(
                    &Vec::from_iter(part as u64..part as u64 + 250),
                    view(&values[part * DIM..][..250 * DIM]),
                )
                .unwrap();
        }
        index.train(kernels, &TrainOptions { max_k: 10, ..TrainOptions::new(Metric::Cosine) }).unwrap();
        index.save(dir.path().join("index")).unwrap();
        let found =
            index.search_approximate(kernels, view(&queries), Metric::Cosine, 10, 0.9, None).unwrap().value;
        let answers: Vec<u64> =
            found.hits.iter().flatten().flat_map(|hit| [hit.id, hit.score.to_bits()]).collect();
        let digests = [&fs::read(dir.path().join("index")).unwrap()[..60], bytemuck::cast_slice(&answers)]
            .map(crc32c::crc32c);
        assert_eq!(digests, [2_630_451_838, 4_289_258_203], "{kernels:?}");
    }
}

#[test]
fn other_queries_get_the_recall_that_was_measured() {
    let index = trained(&rows(6_000, 1), Metric::L2);
    let queries = rows(1_000, 2);
    for (k, target) in [(1, 0.9), (10, 0.8), (10, 0.95), (30, 0.99)] {
        let exact = index.search(best(), view(&queries), Metric::L2, Wanted::Top(k)).unwrap().value;
        let found =
            index.search_approximate(best(), view(&queries), Metric::L2, k, target, None).unwrap().value;
        let recall = recall_of(&found.hits, &exact, k);
        assert!(
            recall >= target - 0.01 && (recall - found.probing.recall).abs() < 0.03,
            "{recall}, {:?}",
            found.probing
        );
        assert!(found.probing.lists < 20 && recall < 1.0, "{:?}", found.probing);
    }
}

#[test]
fn where_lists_do_not_help_the_search_is_exact_and_says_so() {
    let mut draws = Draws::new(1);
    let noise: Vec<f32> = (0..2_000 * DIM).map(|_| draws.unit() as f32 - 0.5).collect();
    let zeros = vec![0.0; 50 * DIM];
    let equal = vec![1.0; 1_500 * DIM];
    let cases = [
        (&noise[..], 10, 0.95),
        (&noise, 31, 0.1),
        (&noise, 10, 1.0),
        (&noise[..DIM], 1, 0.5),
        (&zeros, 3, 0.5),
        (&equal, 3, 0.5),
    ];
    for (values, k, recall) in cases {
        let index = trained(values, Metric::Cosine);
        let queries = view(&noise[..5 * DIM]);
        let found = index.search_approximate(best(), queries, Metric::Cosine, k, recall, None).unwrap().value;
        assert!(found.probing.is_exact && found.probing.recall == 1.0, "top {k} at {recall}");
        assert_eq!(found.hits, index.search(best(), queries, Metric::Cosine, Wanted::Top(k)).unwrap().value);
    }
}

#[test]
fn wrong_requests_are_refused_with_their_cause() {
    let values = rows(200, 1);
    let options = TrainOptions::new(Metric::L2);
    let mut index = index_of(&values);
    let short = DenseView::new(&[1.0], 1, 1).unwrap();
    let search = |index: &Index, query, metric, recall| {
        index.search_approximate(best(), query, metric, 1, recall, None).unwrap_err().to_string()
    };
    let control = Control::new();
    control.cancel();
    let cancelled = index.train(&best().with_control(&control), &options);
    assert_matches!(cancelled, Err(IndexError::Input(KernelError::Cancelled)));
    for (options, cause) in [
        (TrainOptions::new(Metric::Dot), "cosine or l2"),
        (TrainOptions { lists: Some(0), ..options }, "at least one list"),
        (TrainOptions { max_k: 0, ..options }, "max_k"),
        (TrainOptions { queries: Some(view(&[])), ..options }, "no calibration queries"),
        (TrainOptions { queries: Some(short), ..options }, "dimension"),
    ] {
        assert!(index.train(best(), &options).unwrap_err().to_string().contains(cause), "{cause}");
    }
    assert!(index_of(&[]).train(best(), &options).unwrap_err().to_string().contains("no rows"));
    let query = view(&values[..DIM]);
    assert!(search(&index, query, Metric::L2, 0.9).contains("needs a trained index"));
    index.train(best(), &options).unwrap();
    assert!(search(&index, query, Metric::Cosine, 0.9).contains("trained for the metric l2, not for cosine"));
    assert!(search(&index, short, Metric::L2, 0.5).contains("dimension"));
    for recall in [0.0, -1.0, 95.0, f64::NAN] {
        assert!(search(&index, query, Metric::L2, recall).contains("above 0 and at most 1"));
    }
}

/// The results of an exact and an approximate search in the memory-mapped files.
fn search_mapped(
    path: &Path,
    kernels: &Kernels,
    queries: DenseView<'_>,
) -> Result<[Vec<Vec<Hit>>; 2], IndexError> {
    let index = MappedIndex::open(path)?;
    let approximate = index.search_approximate(kernels, queries, Metric::Cosine, 5, 0.9, None)?.value.hits;
    Ok([index.search_among(kernels, queries, Metric::Cosine, Some(5), None, None)?.value, approximate])
}

#[test]
fn files_answer_as_the_index_did_with_or_without_their_codes() {
    let mut index = trained(&rows(4_500, 1), Metric::Cosine);
    let queries = rows(20, 2);
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.index");
    let queries = view(&queries);
    let answers = |index: &Index| {
        let approximate =
            index.search_approximate(best(), queries, Metric::Cosine, 5, 0.9, None).unwrap().value.hits;
        [index.search(best(), queries, Metric::Cosine, Wanted::Top(5)).unwrap().value, approximate]
    };
    index.attach(b"names");
    // The codes are made while saving, left out, copied from memory, made from the saved rows, and left from before.
    for (round, least_bytes) in [400_000, 18_000, 400_000, 400_000, 0].into_iter().enumerate() {
        match round {
            1 => trained(&rows(4_500, 1), Metric::Cosine).save_prepared(&KERNELS[0], &path),
            4 => index.save(&path),
            _ => index.save_prepared(best(), &path),
        }
        .unwrap();
        let bytes = MappedIndex::open(&path).unwrap().prepared_bytes();
        assert!((least_bytes..=least_bytes * 3 / 2).contains(&bytes), "round {round}: {bytes}");
        let opened = Index::open(&path).unwrap();
        let expected = answers(&index);
        assert_eq!(
            (answers(&opened), opened.attachment().len()),
            (expected.clone(), if round == 1 { 0 } else { 5 })
        );
        KERNELS
            .iter()
            .for_each(|kernels| assert_eq!(search_mapped(&path, kernels, queries).unwrap(), expected));
        if round >= 2 {
            assert!(index.remove(expected[0][0][0].id));
            index.add(&[5_000 + round as u64], view(queries.row(round))).unwrap();
        }
    }
}

#[test]
fn damage_is_never_a_wrong_answer_and_an_error_only_in_the_index_file() {
    let values = rows(4_100, 1);
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.index");
    let queries = view(&values[..2 * DIM]);
    trained(&values, Metric::Cosine).save_prepared(best(), &path).unwrap();
    let expected = search_mapped(&path, best(), queries).unwrap();
    for file in [path.clone(), MappedIndex::codes_path(&path)] {
        let sound = fs::read(&file).unwrap();
        let mut answered = 0;
        for at in
            (8..400).step_by(13).chain((400..sound.len()).step_by(sound.len() / 50)).chain([sound.len() - 1])
        {
            let mut bytes = sound.clone();
            bytes[at] ^= 0x40;
            fs::write(&file, bytes).unwrap();
            let is_named =
                |error: IndexError| error.to_string().contains(&format!("{} is damaged", file.display()));
            assert_eq!(Index::open(&path).err().map(is_named), (file == path).then_some(true), "byte {at}");
            match search_mapped(&path, best(), queries) {
                Ok(found) => {
                    assert_eq!(found, expected, "byte {at}");
                    answered += 1;
                }
                Err(error) => assert!(file == path && is_named(error), "byte {at}"),
            }
        }
        assert!(answered > 30, "{answered}");
        fs::write(&file, &sound[..sound.len() - 1]).unwrap();
        assert_eq!(MappedIndex::open(&path).is_err(), file == path);
        fs::write(&file, sound).unwrap();
    }
}

#[test]
fn a_save_that_fails_leaves_the_old_files() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.index");
    let index = trained(&rows(100, 1), Metric::Cosine);

    fs::write(&path, "x,y").unwrap();
    assert!(index.save(&path).unwrap_err().to_string().contains("is no index"));
    assert_eq!(fs::read(&path).unwrap(), b"x,y");

    fs::remove_file(&path).unwrap();
    Index::new(DIM).unwrap().save(&path).unwrap();
    fs::create_dir(MappedIndex::codes_path(&path)).unwrap();
    assert!(index.save_prepared(best(), &path).is_err());
    assert!(Index::open(&path).unwrap().is_empty());
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2);
}
