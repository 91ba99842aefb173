//! Files that disappear and return.

use std::fs;
use std::path::PathBuf;

use super::workload::Workload;
use super::{Fixture, flip_bit};
use crate::Unit;

type Copies = Vec<(PathBuf, Vec<u8>)>;

impl Fixture {
    fn copy_out(&self) -> Copies {
        self.files().iter().map(|path| (path.file_name().unwrap().into(), fs::read(path).unwrap())).collect()
    }

    fn copy_in(&self, copies: &[(PathBuf, Vec<u8>)]) {
        copies.iter().for_each(|(name, bytes)| fs::write(self.directory.path().join(name), bytes).unwrap());
    }

    fn rescan(&self) -> usize {
        self.store.rescan(|sample| self.samples().contains(&sample)).unwrap()
    }

    fn readable(&self) -> Vec<u64> {
        self.samples().into_iter().filter(|sample| self.store.has(*sample)).map(|sample| sample.id).collect()
    }
}

#[test]
fn rescan_recreates_a_deleted_directory_and_indexes_restored_files() {
    let (mut fixture, mut workload) = (Fixture::new(true), Workload::new(1));
    (60..=62).for_each(|id| fixture.write(id, workload.advance()));
    fixture.seal(0).unwrap();
    let copies = fixture.copy_out();
    fs::remove_dir_all(fixture.directory.path()).unwrap();
    fixture.write(63, workload.advance());
    assert_eq!(fixture.readable(), [63]);
    fixture.copy_in(&copies);
    assert_eq!([fixture.rescan(), fixture.rescan()], [3, 0]);
    fixture.check_all();
}

#[test]
fn partly_copied_file_is_kept_and_indexed_once_it_is_complete() {
    let mut fixture = Fixture::random(false, 2, [1]);
    let copies = fixture.copy_out();
    fs::write(&fixture.files()[0], &copies[0].1[..100]).unwrap();
    fixture.restart();
    assert_eq!((fixture.rescan(), fixture.rescan(), fixture.files().len()), (0, 0, 1));
    fixture.copy_in(&copies);
    assert_eq!(fixture.rescan(), 1);
    fixture.check_all();
}

#[test]
fn corrupt_file_is_readable_after_it_is_overwritten_with_a_good_copy() {
    let fixture = Fixture::random(false, 3, 1..=2);
    let copies = fixture.copy_out();
    flip_bit(&fixture.files()[0], 100);
    assert!(fixture.store.verify(Unit::Sample(1)).is_err());
    fixture.copy_in(&copies);
    assert_eq!((fixture.rescan(), fixture.readable()), (1, vec![1, 2]));
    fixture.check_all();
}

#[test]
fn rescan_neither_indexes_nor_deletes_a_removed_file_that_is_still_being_read() {
    let fixture = Fixture::random(false, 4, [1]);
    let pinned = fixture.store.pin();
    fixture.store.retain(|_| false);
    assert_eq!(fixture.rescan(), 0);
    assert_eq!(fixture.store.retired_bytes(), fixture.files()[0].metadata().unwrap().len());
    drop(pinned);
    assert_eq!((fixture.store.retired_bytes(), fixture.files().len()), (0, 0));
}

#[test]
fn restored_delta_files_supply_the_samples_missing_from_a_sealed_block() {
    let mut fixture = Fixture::random(false, 5, 57..=60);
    let copies = fixture.copy_out();
    fixture.store.seal(&[57, 60].map(|id| fixture.sample(id))).unwrap();
    fixture.store.retain(|info| info.unit == Unit::Block(0));
    let partial = fixture.copy_out();
    fixture.copy_in(&copies);
    fixture.restart();
    fixture.check_all();
    fixture.seal(0).unwrap();
    // The block with fewer samples loses, even with a higher generation.
    fixture.copy_in(&[(format!("0-{}.block", u64::MAX).into(), partial[0].1.clone())]);
    fixture.restart();
    assert_eq!(fixture.files().len(), 1);
    fixture.check_all();
}

#[test]
fn files_of_another_cluster_replace_nothing() {
    let (mut fixture, foreign) = (Fixture::random(false, 6, 59..=61), Fixture::random(false, 7, 59..=61));
    foreign.seal(0).unwrap();
    let own = fixture.files();
    fixture.copy_in(&foreign.copy_out());
    assert_eq!((fixture.rescan(), fixture.files()), (0, own));
    fixture.copy_in(&foreign.copy_out());
    fixture.restart();
    fixture.rescan();
    fixture.check_all();
}

/// After a restore, the old cluster's block also has samples that were taken after the backup.
#[test]
fn block_is_resealed_without_the_samples_of_another_cluster() {
    let (mut fixture, mut workload) = (Fixture::random(false, 8, 57..=60), Workload::new(9));
    fixture.seal(0).unwrap();
    (59..=60).for_each(|id| fixture.write(id, workload.advance()));
    fixture.store.seal(&fixture.samples()[..2]).unwrap();
    assert!(fixture.store.list().iter().flat_map(|info| &info.samples).all(|own| *own == fixture.sample(own.id)));
    fixture.seal(0).unwrap();
    fixture.check_all();
}
