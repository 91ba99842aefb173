//! Tests of copying sample and block files between stores.

use rand::Rng;
use unum_proto::model::DataType;
use xxhash_rust::xxh3::xxh3_64;

use unum_proto::model::FeatureLevel;

use super::workload::{Workload, node, snapshot};
use super::{Fixture, flip_bit, install, name, plaintext};
use crate::{Error, Unit};

#[test]
fn history_is_readable_from_sample_files_downloaded_from_different_replicas() {
    let sealed = mixed_samples(FeatureLevel::V4);
    sealed.iter().for_each(Fixture::check_all);

    // In the row layout, the sealed block has the same rows whether its samples were stored in full or as deltas.
    let stored_rows =
        |fixture: Fixture| Vec::from_iter(fixture.store.usage().into_iter().map(|own| (own.table, own.rows)));
    let [first, second, third] = mixed_samples(FeatureLevel::V2).map(stored_rows);
    assert_eq!([&second, &third], [&first; 2]);
}

/// Seals the samples of a replica, of one that restarts, and of one that copies from both in turn.
fn mixed_samples(level: FeatureLevel) -> [Fixture; 3] {
    let (mut first, mut second) = (Fixture::new(true), Fixture::new(false));
    let mut workload = Workload::at(level, 5);
    for id in 1..=10 {
        let state = workload.advance();
        first.write(id, state);
        second.write(id, state);
        if id % 3 == 0 {
            second.restart();
        }
    }
    let mut third = Fixture { states: first.states.clone(), ..Fixture::new(true) };
    let sources = [first.store.pin(), second.store.pin()];
    for at in (0..10).rev() {
        assert!(at < 6 || !third.store.has(third.sample(10)));
        install(&third.store, &plaintext(&sources[(at + 1) % 2][at])).unwrap();
    }
    third.restart();
    third.check_all();

    // A delta does not replace a complete sample.
    let before = third.store.list();
    install(&third.store, &plaintext(&sources[0][6])).unwrap();
    assert_eq!(third.store.list(), before);

    let fixtures = [first, second, third];
    fixtures.iter().for_each(|fixture| fixture.seal(0).unwrap());
    fixtures
}

#[test]
fn corrupt_block_is_repaired_by_downloading_the_block_or_its_sample_files() {
    let source = Fixture::random(false, 6, 1..=3);
    let samples: Vec<_> = source.store.pin().iter().map(plaintext).collect();
    source.seal(0).unwrap();
    let block = vec![plaintext(&source.store.pin()[0])];
    let target = Fixture { states: source.states.clone(), ..Fixture::new(true) };
    install(&target.store, &block[0]).unwrap();
    for units in [block, samples] {
        flip_bit(&target.files()[0], 100);
        assert!(target.store.verify(Unit::Block(0)).is_err());
        assert!(!target.store.is_sealed(0) && !target.store.has(target.sample(3)));
        for unit in units {
            install(&target.store, &unit).unwrap();
        }
        target.check_all();
        target.seal(0).unwrap();
        assert!(target.store.is_sealed(0));
        assert_eq!(target.files().len(), 1);
    }
}

#[test]
fn a_bad_download_changes_nothing() {
    let (source, target) = (Fixture::random(false, 7, [1]), Fixture::new(false));
    let bytes = plaintext(&source.store.pin()[0]);
    let size = bytes.len() as u64;
    for offset in [0, bytes.len() / 2, bytes.len() - 20, bytes.len() - 10, bytes.len() - 1] {
        let mut damaged = bytes.clone();
        damaged[offset] ^= 1;
        assert!(matches!(install(&target.store, &damaged), Err(Error::Corrupt { .. })), "offset {offset}");
        assert!(matches!(install(&target.store, &bytes[..offset]), Err(Error::Corrupt { .. })), "{offset} bytes");
    }
    assert!(matches!(target.store.receive(size - 1).unwrap().write(&bytes), Err(Error::Invalid(_))));
    for (announced, is_accepted) in [(size + 1, true), (size, false)] {
        let mut download = target.store.receive(announced).unwrap();
        download.write(&bytes).unwrap();
        assert!(matches!(download.install(|_| is_accepted), Err(Error::Invalid(_))));
    }
    assert!(target.files().is_empty() && target.store.list().is_empty());
}

#[test]
fn a_transfer_fails_when_its_file_is_replaced() {
    let fixture = Fixture::random(false, 3, [1]);
    let info = fixture.store.list().remove(0);
    assert_eq!(
        fixture.store.read_unit(info.unit, info.digest, info.bytes - 8, 100).unwrap(),
        info.digest.to_le_bytes()
    );
    assert!(fixture.store.read_unit(info.unit, info.digest, u64::MAX, usize::MAX).unwrap().is_empty());
    fixture.store.purge(&name("counters"), 1).unwrap();
    assert!(matches!(fixture.store.read_unit(info.unit, info.digest, 0, 100), Err(Error::Missing { sample: 1 })));
}

/// Damage that passes the checksums reaches the decoders of the manifest, the indexes and Parquet.
#[test]
fn a_malformed_file_with_a_valid_digest_does_not_panic() {
    let (mut source, mut workload) = (Fixture::new(false), Workload::new(8));
    let rows = vec![vec!["a".into(), 1.into()], vec!["b".into(), 2.into()]];
    source.write(1, workload.push(&node("1"), snapshot("t", &[("k", DataType::Text), ("v", DataType::Int64)], rows)));
    let intact = plaintext(&source.store.pin()[0]);
    let target = Fixture::new(false);
    let cases = 100 * std::env::var("UNUM_HISTORY_SEEDS").map_or(3, |seeds| seeds.parse().unwrap());
    let mut errors = 0;
    for _ in 0..cases {
        let mut bytes = intact[..intact.len() - 8].to_vec();
        let offset = workload.rng.random_range(0..bytes.len());
        bytes[offset] = workload.rng.random();
        bytes.extend(xxh3_64(&bytes).to_le_bytes());
        let result = install(&target.store, &bytes).and_then(|info| {
            target.store.records(info.samples[0], &[name("t")], &None, usize::MAX, &mut Default::default())
        });
        errors += usize::from(result.is_err());
        target.store.retain(|_| false);
    }
    assert!(errors > cases / 4, "only {errors} of {cases} files were rejected");
}
