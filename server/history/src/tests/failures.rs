//! Missing and corrupt files, crashes, deletion and encryption.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};

use rand::Rng;
use unum_proto::model::{DataType, Value};

use super::workload::{Workload, node, snapshot};
use super::{Fixture, flip_bit, name, plaintext};
use crate::frames::FRAME_BYTES;
use crate::{Error, Result, SampleRef, ScanRequest, Store, StoreKey, Unit};

/// Writes samples with a table `noise` that fills several frames, and a small table `secret`.
fn write_noise(fixture: &mut Fixture, workload: &mut Workload, ids: impl IntoIterator<Item = u64>) {
    for id in ids {
        let mut noise = |_| vec![Value::Bytes((0..FRAME_BYTES / 2).map(|_| workload.rng.random()).collect())];
        let rows = (0..5).map(&mut noise).collect();
        workload.push(&node("canary"), snapshot("noise", &[("bytes", DataType::Bytes)], rows));
        let secret = snapshot("secret", &[("text", DataType::Text)], vec![vec!["password".into()]]);
        fixture.write(id, workload.push(&node("canary"), secret));
    }
}

fn noise(is_encrypted: bool, ids: impl IntoIterator<Item = u64>) -> (Fixture, Workload) {
    let (mut fixture, mut workload) = (Fixture::new(is_encrypted), Workload::new(0));
    write_noise(&mut fixture, &mut workload, ids);
    (fixture, workload)
}

#[test]
fn sample_is_missing_if_its_file_or_base_is_absent_or_its_state_hash_differs() {
    let mut fixture = Fixture::random(false, 1, 1..=4);
    let other_state = SampleRef { state_hash: 0, ..fixture.sample(1) };
    assert!(!fixture.store.has(other_state));
    assert!(matches!(
        fixture.store.records(other_state, &[], &None, 0, &mut Default::default()),
        Err(Error::Missing { sample: 1 })
    ));

    fs::remove_file(&fixture.files()[1]).unwrap();
    assert!(matches!(fixture.restore_all(3), Err(Error::Corrupt { .. })));
    for _ in 0..2 {
        assert_eq!([1, 2, 3, 4].map(|id| fixture.store.has(fixture.sample(id))), [true, false, false, false]);
        fixture.restart();
    }
    assert!(matches!(fixture.restore_all(4), Err(Error::Missing { sample: 2 })));
    assert!(matches!(fixture.seal(0), Err(Error::Missing { sample: 2 })));
    assert_eq!(fixture.files().len(), 3);
    fixture.check_sample(1);
}

#[test]
fn a_flipped_bit_is_an_error_and_makes_the_sample_absent() {
    for (is_encrypted, is_sealed) in [(false, false), (true, true)] {
        let (mut fixture, _) = noise(is_encrypted, [1]);
        if is_sealed {
            fixture.seal(0).unwrap();
        }
        let path = fixture.files().remove(0);
        let intact = fs::read(&path).unwrap();
        for offset in (0..intact.len()).step_by(9973).chain([9, 20, intact.len() - 1]) {
            fs::write(&path, &intact).unwrap();
            flip_bit(&path, offset);
            fixture.restart();
            let error = fixture.restore_all(1).unwrap_err();
            assert!(error.is_retryable(), "offset {offset}: {error}");
            assert!(!fixture.store.has(fixture.sample(1)), "offset {offset}");
        }
    }
}

#[test]
fn sample_after_a_corrupt_sample_is_written_in_full() {
    let (mut fixture, mut workload) = noise(false, 1..=2);
    flip_bit(&fixture.files()[0], FRAME_BYTES + 1000);
    assert!(matches!(fixture.store.verify(Unit::Sample(1)), Err(Error::Corrupt { .. })));
    assert!(!fixture.store.has(fixture.sample(2)));
    assert!(fixture.restore(2, &[name("secret")]).is_ok(), "intact frames remain readable");
    write_noise(&mut fixture, &mut workload, [3]);
    assert!(fixture.store.has(fixture.sample(3)));
    fixture.check_sample(3);
}

#[test]
fn opening_finishes_an_interrupted_seal_or_purge() {
    let (mut fixture, _) = noise(true, 59..=60);
    let contents = |fixture: &Fixture| -> Vec<_> {
        fixture.files().into_iter().map(|path| (fs::read(&path).unwrap(), path)).collect()
    };
    let mut leftovers = contents(&fixture);
    fixture.seal(0).unwrap();
    leftovers.extend(contents(&fixture));
    fixture.store.purge(&name("secret"), 60).unwrap();
    let expected = (fixture.files(), fixture.store.list());

    leftovers.push((b"partial".to_vec(), fixture.directory.path().join("99.tmp")));
    leftovers.iter().for_each(|(bytes, path)| fs::write(path, bytes).unwrap());
    fixture.restart();
    assert_eq!((fixture.files(), fixture.store.list()), expected);

    // The log is replayed after a restart.
    let state = fixture.states[&60].clone();
    fixture.write(60, &state);
    assert_eq!(fixture.files(), expected.0);
}

#[test]
fn a_failed_write_leaves_no_file_and_the_next_sample_is_readable() {
    let (mut fixture, mut workload) = (Fixture::new(false), Workload::new(2));
    fixture.write(1, workload.advance());
    let failed = SampleRef { id: 2, ..fixture.sample(1) };
    assert!(matches!(fixture.writer.write(failed, workload.advance(), &[(name("absent"), 1)]), Err(Error::Invalid(_))));
    assert_eq!(fixture.files().len(), 1);
    fixture.write(2, workload.advance());
    fixture.check_all();
}

#[test]
fn files_are_not_deleted_while_they_are_being_read() {
    let fixture = Fixture::random(false, 3, 58..=62);
    let request = fixture.request(&name("counters"), 58..=62);
    let scan = fixture.store.scan(request.clone()).unwrap();
    fixture.seal(0).unwrap();
    assert_eq!(fixture.store.retain(|_| false), 3);
    assert!(matches!(fixture.store.scan(request.clone()), Err(Error::Missing { .. })));
    assert_eq!(fixture.files().len(), 5);
    fixture.check_scan(&request, &scan.collect::<Result<Vec<_>>>().unwrap());
    assert!(fixture.files().is_empty());
}

#[test]
fn reads_are_correct_during_sealing_and_purging() {
    let fixture = Fixture::random(false, 3, (57..=64).chain(121..=123));
    let request = fixture.request(&name("counters"), fixture.states.keys().copied());
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                fixture.check_scan(&request, &fixture.scan(&request));
            }
        });
        let purge = scope.spawn(|| fixture.store.purge(&name("events"), u64::MAX));
        // Sealing can find the table in only some samples, but never a delta without its base.
        let sealed = (0..3).try_for_each(|block| fixture.seal(block));
        let purged = purge.join();
        is_done.store(true, Ordering::Relaxed);
        sealed.unwrap();
        purged.unwrap().unwrap();
    });
    assert_eq!(fixture.files().len(), 3);
    fixture.check_scan(&request, &fixture.scan(&request));
}

#[test]
fn purge_removes_only_earlier_samples_of_the_purged_table() {
    let (mut fixture, mut workload) = noise(false, 60..=62);
    fixture.seal(0).unwrap();
    fixture.versions.insert(name("secret"), 63);
    write_noise(&mut fixture, &mut workload, [63]);
    fixture.store.purge(&name("secret"), 62).unwrap();

    let contains_secret = |path| memchr::memmem::find(&fs::read(path).unwrap(), b"password").is_some();
    assert_eq!(fixture.files().into_iter().map(contains_secret).collect::<Vec<_>>(), [false, false, false, true]);
    let files = fixture.files();
    fixture.store.purge(&name("secret"), 62).unwrap();
    assert_eq!(fixture.files(), files, "a repeated purge rewrites nothing");

    for _ in 0..2 {
        for sample in 60..=62 {
            let result = fixture.store.scan(ScanRequest::new(name("secret"), vec![fixture.sample(sample)]));
            assert!(matches!(result, Err(Error::NotStored { .. })), "{result:?}");
            let restored = fixture.restore(sample, &[name("noise")]).unwrap();
            assert!(
                restored.tables[&name("noise")]
                    .row_refs()
                    .eq(fixture.states[&sample].tables[&name("noise")].row_refs())
            );
        }
        fixture.check_sample(63);
        fixture.seal(1).unwrap();
    }
}

#[test]
fn a_purge_deletes_a_file_that_it_cannot_rewrite() {
    let (fixture, _) = noise(false, [1]);
    flip_bit(&fixture.files()[0], FRAME_BYTES + 1000);
    fixture.store.purge(&name("secret"), 1).unwrap();
    assert!(fixture.files().is_empty());
}

#[test]
fn encrypted_files_contain_no_plaintext() {
    for is_encrypted in [false, true] {
        let (fixture, _) = noise(is_encrypted, 60..=61);
        fixture.seal(0).unwrap();
        for unit in fixture.store.pin() {
            assert!(memchr::memmem::find(&plaintext(&unit), b"password").is_some());
        }
        for path in fixture.files() {
            let bytes = fs::read(&path).unwrap();
            for word in ["password", "secret", "PAR1"] {
                assert_eq!(memchr::memmem::find(&bytes, word.as_bytes()).is_none(), is_encrypted, "{word}");
            }
        }
        let opposite = (!is_encrypted).then(StoreKey::drawn);
        assert!(matches!(Store::open(fixture.directory.path(), opposite.as_ref()), Err(Error::Unsupported { .. })));
        assert_eq!(fixture.files().len(), 2);
    }
}
