//! What an inventory finds in folders that were replaced, exchanged or left by a crash.

use tempfile::TempDir;

use super::*;

const CLUSTER: ChainId = ChainId([1; 32]);
const SHARD: Item = Item::Replica(1);
const VERSION_1: &str = include_str!("../../../../tests/fixtures/label-v1");

fn recorded(item: Item, cluster: ChainId) -> (TempDir, Inventory) {
    let dir = tempfile::tempdir().unwrap();
    let inventory = Inventory::of(dir.path());
    inventory.record(item, cluster);
    (dir, inventory)
}

fn examine(inventory: &Inventory) -> Finding {
    inventory.examine(SHARD, CLUSTER, true).unwrap()
}

#[test]
fn a_label_of_version_1_is_read_and_any_flipped_bit_is_found() {
    let label = Label::parse(VERSION_1).unwrap();
    assert_eq!((label.item, label.cluster), (Item::Replica(2), CLUSTER));

    for bit in 0..8 * VERSION_1.len() {
        let mut flipped = VERSION_1.as_bytes().to_vec();
        flipped[bit / 8] ^= 1 << (bit % 8);
        assert_eq!(str::from_utf8(&flipped).ok().and_then(Label::parse), None, "bit {bit}");
    }
}

#[test]
fn an_image_from_before_the_last_start_is_earlier() {
    let (_dir, inventory) = recorded(SHARD, CLUSTER);
    let image = fs::read(inventory.label_path(SHARD)).unwrap();
    inventory.record(SHARD, CLUSTER);
    assert_eq!(examine(&inventory), Finding::Expected);

    fs::write(inventory.label_path(SHARD), image).unwrap();
    assert_eq!(examine(&inventory), Finding::Earlier);
}

#[test]
fn a_volume_that_comes_back_is_earlier_than_the_replica_that_replaced_it() {
    let (dir, inventory) = recorded(SHARD, CLUSTER);
    (0..3).for_each(|_| inventory.record(SHARD, CLUSTER));
    let volume = fs::read(inventory.label_path(SHARD)).unwrap();

    fs::remove_dir_all(SHARD.folder(dir.path())).unwrap();
    assert_eq!(inventory.examine(SHARD, CLUSTER, false).unwrap(), Finding::Missing);
    inventory.record(SHARD, CLUSTER);
    let replacement = fs::read(inventory.label_path(SHARD)).unwrap();

    // Whichever of the two is used next, the other is earlier.
    for label in [volume, replacement] {
        fs::write(inventory.label_path(SHARD), label).unwrap();
        assert_eq!(examine(&inventory), Finding::Earlier);
        inventory.record(SHARD, CLUSTER);
        assert_eq!(examine(&inventory), Finding::Expected);
    }
}

#[test]
fn a_crash_between_the_label_and_the_record_changes_nothing() {
    let (_dir, inventory) = recorded(SHARD, CLUSTER);
    let record = fs::read(inventory.path(SHARD)).unwrap();
    inventory.record(SHARD, CLUSTER);

    fs::write(inventory.path(SHARD), record).unwrap();
    assert_eq!(examine(&inventory), Finding::Expected);
    inventory.remove(SHARD).unwrap();
    assert_eq!(examine(&inventory), Finding::Expected);
}

#[test]
fn the_label_of_another_item_or_cluster_is_foreign() {
    let (_dir, inventory) = recorded(SHARD, CLUSTER);
    for (item, cluster, foreign) in [
        (Item::Replica(2), CLUSTER, Foreign::Item(Item::Replica(2))),
        (Item::CrdtStore, CLUSTER, Foreign::Item(Item::CrdtStore)),
        (SHARD, ChainId([2; 32]), Foreign::Cluster),
    ] {
        let (_other_dir, other) = recorded(item, cluster);
        fs::copy(other.label_path(item), inventory.label_path(SHARD)).unwrap();
        assert_eq!(examine(&inventory), Finding::Foreign(foreign));
    }
}
