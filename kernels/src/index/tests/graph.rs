//! An index with a graph: changes, filters and files. `tests/agreement` has its digests.

use std::assert_matches;

use super::*;

const ROWS: usize = 8_000;
pub(super) const TOP: Query<'static> = Query::new(Metric::Cosine).top(10).with_recall(0.9);

pub(super) fn with_graph(values: &[f32]) -> Index {
    let mut index = index_of(values);
    let options = TrainOptions::new(Metric::Cosine).by(TrainMethod::Graph);
    index.train(best(), &TrainOptions { max_k: 30, ..options }).unwrap();
    index
}

/// The answers of a search that walks the graph, which have the recall, exact scores, and one value on every level.
fn checked(index: &Index, queries: &[f32], query: &Query<'_>) -> Vec<Vec<Hit>> {
    let found = index.query(best(), view(queries), query).unwrap().value;
    let truth = index.query(best(), view(queries), &Query { recall: None, ..*query }).unwrap().value.nearest;
    assert!(
        found.probing.is_some_and(|probing| !probing.is_exact && probing.beam >= 10 && probing.lists == 0)
    );
    assert!(recall_of(&found.nearest, &truth, 10) >= 0.89, "{}", recall_of(&found.nearest, &truth, 10));
    for (vector, hits) in queries.chunks(DIM).zip(&found.nearest).take(20) {
        let exact = index.search_among(best(), view(vector), query.metric, None, None, Some(&ids(hits)));
        assert_eq!((hits.len(), hits), (10, &exact.unwrap().value[0]));
        assert_eq!(index.query(&KERNELS[0], view(vector), query).unwrap().value.nearest[0], *hits);
    }
    found.nearest
}

#[test]
fn later_rows_are_found_and_removed_ones_are_walked_through() {
    let mut index = with_graph(&rows(ROWS, 1));
    let queries = [vec![0.0; DIM], rows(299, 2)].concat();
    let before = checked(&index, &queries, &TOP);
    assert!(index.prepared_bytes() > ROWS * DIM * 3 / 2);
    // First a few rows, which are simply scored, and then enough for a search of their own.
    for count in [3, 200] {
        let added = Vec::from_iter((0..count).map(|at| if at % 2 == 0 { at } else { 10_000 + at }));
        index.upsert(&added, view(&queries[DIM..][..count as usize * DIM])).unwrap();
        let found = checked(&index, &queries, &TOP);
        assert!(added.iter().zip(&found[1..]).all(|(&id, hits)| hits[0].id == id));
    }
    // A row that has moved a little is met twice: by its old node, and among the later rows.
    let moved = Vec::from_iter(
        index.get(5_000).unwrap().iter().enumerate().map(|(at, x)| x + 1e-3 * (at % 2) as f32),
    );
    index.replace(&[5_000], view(&moved)).unwrap();
    let found = ids(&index.query(best(), view(&moved), &TOP).unwrap().value.nearest[0]);
    assert!(found[0] == 5_000 && !found[1..].contains(&5_000));
    before.iter().for_each(|hits| _ = index.remove(hits[0].id));
    (0..ROWS as u64).step_by(3).for_each(|id| _ = index.remove(id));
    assert!(checked(&index, &queries, &TOP).iter().flatten().all(|hit| index.contains(hit.id)));
    (50..ROWS as u64).for_each(|id| _ = index.remove(id));
    assert!(index.query(best(), view(&queries), &TOP).unwrap().value.probing.unwrap().is_exact);
}

#[test]
fn a_graph_by_insertion_has_its_recall_before_and_after_a_refresh() {
    let mut values = rows(ROWS, 1);
    values.copy_within(..500 * DIM, 500 * DIM);
    values[..DIM].fill(0.0);
    let queries = rows(300, 2);
    let mut index = index_of(&values);
    let options = TrainOptions::new(Metric::Cosine).by(TrainMethod::Graph);
    index.train(best(), &TrainOptions { max_k: 30, fast_build: false, ..options }).unwrap();
    assert!(checked(&index, &queries, &TOP) != checked(&with_graph(&values), &queries, &TOP));

    (0..ROWS as u64).step_by(10).for_each(|id| assert!(index.remove(id)));
    index.add(&Vec::from_iter(10_000..11_000), view(&rows(1_000, 3))).unwrap();
    index.refresh(best(), None).unwrap();
    checked(&index, &queries, &TOP);
}

#[test]
fn answers_depend_on_the_rows_and_not_on_how_they_came() {
    let values = rows(ROWS, 1);
    let queries = rows(300, 2);
    let mut index = with_graph(&values);
    let expected = checked(&index, &queries, &TOP);
    (0..5_000).for_each(|id| assert!(index.remove(id)));
    index.add(&Vec::from_iter(0..1_000), view(&values[..1_000 * DIM])).unwrap();
    index.upsert(&Vec::from_iter(1_000..5_000), view(&rows(4_000, 3))).unwrap();
    index.upsert(&Vec::from_iter(1_000..5_000), view(&values[1_000 * DIM..5_000 * DIM])).unwrap();
    assert!(checked(&index, &queries, &TOP) == expected);
}

#[test]
fn a_filter_gets_its_rows_at_the_recall_even_far_from_the_query() {
    let values = rows(ROWS, 1);
    let queries = rows(300, 2);
    let index = with_graph(&values);
    let half = Vec::from_iter((0..ROWS as u64).step_by(2));
    let one_side = Vec::from_iter((0..ROWS as u64).filter(|&id| values[id as usize * DIM] > 0.0));
    for only in [&half, &one_side] {
        let found = checked(&index, &queries, &TOP.among(Filter::Ids(only)));
        assert!(found.iter().flatten().all(|hit| only.binary_search(&hit.id).is_ok()));
    }
    for few in [&half[..400], &half[..3], &[]] {
        let query = TOP.among(Filter::Ids(few));
        let found = index.query(best(), view(&queries), &query).unwrap().value;
        let exact = index.query(best(), view(&queries), &Query { recall: None, ..query }).unwrap().value;
        assert!(found.probing.unwrap().is_exact && found.nearest == exact.nearest);
    }
}

#[test]
fn a_beam_is_widened_until_it_has_enough_rows_that_count() {
    let index = with_graph(&rows(3_000, 1));
    let query = rows(1, 2);
    let graph = index.training().unwrap().as_graph().unwrap();
    let nearest =
        ids(&index.search(best(), view(&query), Metric::Cosine, Wanted::Top(101)).unwrap().value[0]);
    let id_of = |node| graph.ids()[graph.members_of(node)[0] as usize];
    let counted = |node| usize::from(!nearest[..100].contains(&id_of(node)));
    let found = |widest_beam| {
        let wanted = crate::graph::BeamOptions {
            k: 10,
            beam: 20,
            first_beam: 20,
            widest_beam,
            continues: false,
            counted: Some(&counted),
        };
        graph.searcher(None).nodes(&query, &wanted).map(|nodes| Vec::from_iter(nodes.map(id_of)))
    };
    assert_eq!(found(80), None);
    assert!(found(160).unwrap().contains(&nearest[100]));
}

#[test]
fn a_file_answers_as_the_index_did_and_damage_is_an_error() {
    let mut index = with_graph(&rows(3_000, 1));
    let queries = rows(200, 2);
    let dir = tempfile::tempdir().unwrap();
    (0..300).for_each(|id| assert!(index.remove(7 * id)));
    index.refresh(best(), None).unwrap();
    index.add(&Vec::from_iter(3_000..3_040), view(&queries[..40 * DIM])).unwrap();
    index.attach(b"names");
    let path = dir.path().join("a.index");
    let expected = checked(&index, &queries, &TOP);
    index.save_prepared(best(), &path).unwrap();
    let sound = fs::read(&path).unwrap();
    let opened = Index::open(&path).unwrap();
    assert!(checked(&opened, &queries, &TOP) == expected && opened.attachment() == b"names");
    opened.save(&path).unwrap();
    assert!(fs::read(&path).unwrap() == sound && !MappedIndex::codes_path(&path).exists());
    let search =
        || MappedIndex::open(&path)?.query(best(), view(&queries), &TOP).map(|run| run.value.nearest);
    assert!(search().unwrap() == expected);

    // Without its nodes, the whole graph is loaded and verified.
    fs::remove_file(MappedIndex::nodes_path(&path)).unwrap();
    assert!(search().unwrap() == expected);
    for at in (8..sound.len()).step_by(sound.len() / 40) {
        let mut bytes = sound.clone();
        bytes[at] ^= 0x40;
        fs::write(&path, bytes).unwrap();
        assert!(search().unwrap_err().to_string().contains("a.index is damaged"), "byte {at}");
    }
}

#[test]
fn where_a_graph_does_not_help_the_search_is_exact_and_says_so() {
    let mut draws = Draws::new(1);
    let noise: Vec<f32> = (0..1_000 * DIM).map(|_| draws.unit() as f32 - 0.5).collect();
    for values in
        [&noise[..], &noise[..DIM], &noise[..300 * DIM], &vec![0.0; 600 * DIM], &vec![1.0; 600 * DIM]]
    {
        let index = with_graph(values);
        let queries = view(&noise[..5 * DIM]);
        let found = index.query(best(), queries, &TOP.with_recall(0.99)).unwrap().value;
        assert!(found.probing.is_some_and(|probing| probing.is_exact && probing.recall == 1.0));
        assert_eq!(
            found.nearest,
            index.search(best(), queries, Metric::Cosine, Wanted::Top(10)).unwrap().value
        );
    }
}

#[test]
fn a_cancelled_or_refused_graph_leaves_the_index_as_it_was() {
    let mut index = trained(&rows(ROWS, 1), Metric::L2);
    let control = Control::new();
    let kernels = best().with_control(&control);
    let options = TrainOptions { fast_build: false, ..TrainOptions::new(Metric::L2).by(TrainMethod::Graph) };
    let result = std::thread::scope(|scope| {
        let building = scope.spawn(|| index.train(&kernels, &options));
        while control.progress().total != ROWS as u64 && !building.is_finished() {
            std::thread::yield_now();
        }
        control.cancel();
        building.join().unwrap()
    });
    assert_matches!(result, Err(IndexError::Input(KernelError::Cancelled)));
    let refusal = index.train(best(), &TrainOptions { lists: Some(4), ..options }).unwrap_err();
    assert!(refusal.to_string().contains("a graph has no lists"));
    assert_eq!(index.training().unwrap().method(), TrainMethod::Lists);
}
