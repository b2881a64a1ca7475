//! A graph that is searched in its files.

use std::assert_matches;
use std::path::PathBuf;

use tempfile::TempDir;

use super::graph::{TOP, with_graph};
use super::*;

const ROWS: usize = 3_000;

/// An index with removed, replaced and added rows, and its saved files.
fn saved(seed: u64) -> (Index, PathBuf, TempDir) {
    let mut index = with_graph(&rows(ROWS, seed));
    (0..100).for_each(|id| assert!(index.remove(7 * id)));
    index.refresh(best(), None).unwrap();
    index.add(&Vec::from_iter(3_000..3_040), view(&rows(40, 3))).unwrap();

    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.index");
    index.save_prepared(best(), &path).unwrap();
    (index, path, dir)
}

fn answers(index: &Index, queries: &[f32]) -> Result<Vec<Vec<Hit>>, IndexError> {
    Ok(index.query(best(), view(queries), &TOP)?.value.nearest)
}

#[test]
fn damage_in_either_file_is_noticed_when_it_is_reached_and_never_a_wrong_answer() {
    let (index, path, _dir) = saved(1);
    let queries = rows(2, 2);
    let expected = answers(&index, &queries).unwrap();

    for file in [path.clone(), MappedIndex::nodes_path(&path)] {
        let sound = fs::read(&file).unwrap();
        let is_named =
            |error: IndexError| error.to_string().contains(&format!("{} is damaged", file.display()));
        let mut unreached = 0;
        for at in (8..200).step_by(13).chain((200..sound.len()).step_by(sound.len() / 100)) {
            let mut bytes = sound.clone();
            bytes[at] ^= 0x40;
            fs::write(&file, bytes).unwrap();

            match Index::open_lazily(&path).and_then(|mapped| answers(&mapped, &queries)) {
                Ok(found) => {
                    assert_eq!(found, expected, "byte {at}");
                    unreached += 1;
                }
                Err(error) => assert!(is_named(error), "byte {at}"),
            }
            if file == path {
                assert!(is_named(Index::open(&path).unwrap_err()), "byte {at}");
            } else {
                let mapped = MappedIndex::open(&path).unwrap();
                assert_eq!(mapped.query(best(), view(&queries), &TOP).unwrap().value.nearest, expected);
                assert!(mapped.lacks_codes() || mapped.verify().is_err_and(is_named), "byte {at}");
            }
        }
        assert!(unreached > 5, "{unreached}");

        fs::write(&file, &sound[..sound.len() - 1]).unwrap();
        assert_eq!(MappedIndex::open(&path).is_err(), file == path);
        fs::write(&file, sound).unwrap();
    }
}

#[test]
fn nodes_of_another_index_are_ignored_until_they_are_written_again() {
    let (index, path, _dir) = saved(1);
    let (_, other, _other_dir) = saved(2);
    let queries = rows(50, 2);
    let expected = answers(&index, &queries).unwrap();
    let check = |lacks_codes: bool| {
        let mapped = Index::open_lazily(&path).unwrap();
        assert_eq!(mapped.lacks_codes(), lacks_codes);
        assert!(answers(&mapped, &queries).unwrap() == expected);
    };

    let nodes = MappedIndex::nodes_path(&path);
    let own = fs::read(&nodes).unwrap();
    check(false);
    fs::copy(MappedIndex::nodes_path(&other), &nodes).unwrap();
    check(true);
    MappedIndex::rewrite_codes(&KERNELS[0], &path).unwrap();
    check(false);
    assert!(fs::read(&nodes).unwrap() == own);
}

#[test]
fn a_mapped_graph_changes_as_a_loaded_one_and_saving_does_not_harm_its_readers() {
    let (mut index, path, _dir) = saved(1);
    let queries = rows(50, 2);
    let before = answers(&index, &queries).unwrap();
    let reader = Index::open_lazily(&path).unwrap();
    let mut mapped = Index::open_lazily(&path).unwrap();

    for index in [&mut index, &mut mapped] {
        before.iter().for_each(|hits| _ = index.remove(hits[0].id));
        index.add(&Vec::from_iter(5_000..5_200), view(&rows(200, 4))).unwrap();
        index.refresh(best(), None).unwrap();
    }
    mapped.save_prepared(best(), &path).unwrap();

    let after = answers(&index, &queries).unwrap();
    assert!(answers(&Index::open_lazily(&path).unwrap(), &queries).unwrap() == after);
    assert!(answers(&reader, &queries).unwrap() == before && before != after);
}

#[test]
fn damage_that_no_search_has_reached_is_not_saved_under_new_checksums() {
    let (_, path, dir) = saved(1);
    let sound = fs::read(&path).unwrap();
    let copy = dir.path().join("copy.index");

    // In the rows, the codes and the edges.
    for percent in [30, 75, 90] {
        let mut bytes = sound.clone();
        bytes[sound.len() * percent / 100] ^= 1;
        fs::write(&path, bytes).unwrap();

        let open = || Index::open_lazily(&path).unwrap();
        let results =
            [open().save(&copy), open().refresh(best(), None), open().add(&[9_000], view(&rows(1, 2)))];
        for result in results {
            assert_matches!(result, Err(IndexError::Damaged { .. }), "at {percent} %: {result:?}");
        }
        assert!(!copy.exists());
    }
}

#[test]
fn the_nodes_survive_a_touch_and_an_overwritten_file_is_an_error() {
    let (index, path, _dir) = saved(1);
    let queries = rows(5, 2);
    let mapped = Index::open_lazily(&path).unwrap();
    let nodes = MappedIndex::nodes_path(&path);
    let set_time = |file: &Path, seconds| {
        let time = std::time::UNIX_EPOCH + std::time::Duration::from_secs(seconds);
        fs::File::options().write(true).open(file).unwrap().set_modified(time).unwrap();
    };

    set_time(&path, 1);
    set_time(&nodes, 1);
    assert!(answers(&mapped, &queries).unwrap() == answers(&index, &queries).unwrap());

    let mut bytes = fs::read(&nodes).unwrap();
    bytes[1_000] ^= 1;
    fs::write(&nodes, bytes).unwrap();
    let error = answers(&mapped, &queries).unwrap_err();
    assert_matches!(&error, IndexError::Input(KernelError::FileChanged { path }) if *path == nodes);
}
