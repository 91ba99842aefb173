use proptest::collection::vec;
use proptest::prelude::{any, prop_assert_eq, proptest};
use proptest::sample::Index;
use prost::Message;
use unum_proto::model::{Row, Value};

use super::check::{check_heap_profile, compressed, example, heap_profile_examples};
use super::consumers::table;
use super::profile::{ENTRIES_MAX, Line, ProfileError};
use crate::readers::http::PROFILE_BYTES_MAX;

fn row(consumer: &str, bytes: i64, stack: Option<&str>) -> Row {
    vec![consumer.into(), bytes.into(), stack.into()]
}

#[test]
fn memory_belongs_to_the_innermost_function_with_its_heaviest_path() {
    let mut profile = example(&[(vec![1, 2], 30), (vec![1, 2], 30), (vec![1, 3], 50), (vec![4, 2], 7), (vec![2], 0)]);
    // `f1` is inlined into `f3`, and location 4 has no symbol.
    profile.locations[0].lines.push(Line { function_id: 3 });
    profile.locations[3].lines.clear();
    assert_eq!(
        table(&compressed(&profile.encode_to_vec())).unwrap().rows,
        [row("f1", 110, Some("f1\nf3\nf2")), row("(unknown)", 7, Some("(unknown)\nf2")), row("(other)", 0, None)]
    );
}

#[test]
fn oversized_and_invalid_profiles_are_rejected() {
    assert!(matches!(table(&compressed(&vec![0; PROFILE_BYTES_MAX + 1])), Err(ProfileError::TooLarge)));
    assert!(matches!(table(&[0x12_u8, 0].repeat(ENTRIES_MAX + 1)), Err(ProfileError::TooLarge)));
    assert!(matches!(table(&heap_profile_examples()[0][..20]), Err(ProfileError::Gzip(_))));
    assert!(matches!(table(b"<html>"), Err(ProfileError::Protobuf(_))));
    assert!(matches!(table(b""), Err(ProfileError::NotHeap)));
}

proptest! {
    #[test]
    fn rows_add_up_to_the_heap(samples in vec((vec(0..90_u64, 0..4), 0..1_000_000_i64), 0..200)) {
        let body = example(&samples).encode_to_vec();
        check_heap_profile(&body);
        let rows = table(&body).unwrap().rows;
        let sum: i64 = rows.iter().map(|row| if let Value::Int64(bytes) = row[1] { bytes } else { 0 }).sum();
        prop_assert_eq!(sum, samples.iter().map(|sample| sample.1).sum::<i64>());
    }

    #[test]
    fn damaged_profile_is_rejected_or_gives_a_valid_table(edits in vec(any::<(Index, u8)>(), 1..6)) {
        for mut body in heap_profile_examples() {
            for (index, byte) in &edits {
                let at = index.index(body.len());
                body[at] = *byte;
            }
            check_heap_profile(&body);
        }
    }
}
