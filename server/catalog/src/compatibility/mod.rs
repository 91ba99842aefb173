//! Verifies that this build encodes and applies commands exactly as the releases did.
//!
//! A failure here means that replicas of two versions would diverge. Gate the change by a feature level; never
//! regenerate the fixture. See `docs/design/compatibility.md`.

mod access;
mod collectors;
mod config;
mod confirmations;
mod deltas;
mod deploys;
mod fleet;
mod history;
mod holds;
mod in_memory;
mod milestones;
mod operator_tables;
mod pace;
mod presence;
mod pushes;
mod recorder;
mod rollouts;
mod rules;
mod service_model;
mod services;
mod statements;
mod table_options;
mod transactions;

use std::path::Path;

use prost::Message;
use regex::Regex;
use serde::de::DeserializeOwned;
use unum_common::fixtures::{released, unhex};
use unum_proto::{model, stored};
use xxhash_rust::xxh3::xxh3_64;

use self::recorder::{SMALL_BYTES_MAX, Workload, check_if_small, record};
use crate::encoding::compression;
use crate::{Command, Outcome, State};

/// For each release's log, the sum of the hashes of the small states' records.
/// An older replica must be able to read the records in a Raft snapshot.
const RECORD_CHECKSUMS: [(&str, u64); 5] = [
    ("99fde63", 0xe113_f672_33d0_b9ea),
    ("6fbfcfe", 0x85f5_3df3_c0ed_2539),
    ("0ba06a1", 0x54e9_2951_73ff_58dc),
    ("c9d87a92", 0x00de_c008_5f4c_7265),
    ("26150cc7", 0xf68e_b2b6_f57f_f6f0),
];

/// A command's version and body. The compressed bytes depend on the zstd version and are not part of the format.
fn uncompressed(entry: &[u8]) -> (u8, Vec<u8>) {
    let body = &entry[2..];
    (entry[0], if entry[1] == 0 { body.to_vec() } else { compression::decompress(body, usize::MAX).unwrap() })
}

fn replay(path: &Path, log: &str, mut after_entry: impl FnMut(&State)) {
    // Ignore the strings in outcomes, because returned messages may be reworded. The state hash still covers stored
    // messages.
    let strings = Regex::new(r#""(\\.|[^"\\])*""#).unwrap();
    let shape = |outcome: &Outcome| strings.replace_all(&format!("{outcome:?}"), "_").into_owned();
    let mut state = State::default();
    for (number, line) in (1..).zip(log.lines()) {
        let [revision, entry, hash, outcome] = line.split('\t').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let (revision, entry, outcome) = (revision.parse().unwrap(), unhex(entry), unhex(outcome));
        if revision == 1 {
            state = State::default();
        }
        let at = format!("{}:{number}", path.display());
        let applied = match Command::decode(&entry) {
            Ok(command) => {
                assert!(uncompressed(&command.encode().unwrap()) == uncompressed(&entry), "{at}: the encoding changed");
                state.apply(revision, command)
            }
            Err(_) => state.apply_entry(revision, &entry).unwrap(),
        };
        let expected = Outcome::decode(&outcome).unwrap();
        assert_eq!(expected.encode(), outcome, "{at}");
        if applied.outcome != expected {
            assert_eq!(shape(&applied.outcome), shape(&expected), "{at}");
        }
        assert_eq!(format!("{:016x}", state.hash()), hash, "{at}: the state differs after {expected:?}");
        check_if_small(&state);
        after_entry(&state);
    }
}

/// The workloads for commands of feature level 2 and later.
fn protobuf_workloads() -> Vec<Workload> {
    [
        config::PROTOBUF_WORKLOADS,
        rollouts::WORKLOADS,
        deltas::WORKLOADS,
        history::WORKLOADS,
        rules::WORKLOADS,
        statements::WORKLOADS,
        pushes::PROTOBUF_WORKLOADS,
        in_memory::WORKLOADS,
        transactions::WORKLOADS,
        confirmations::WORKLOADS,
        collectors::WORKLOADS,
        deploys::WORKLOADS,
        services::WORKLOADS,
        service_model::WORKLOADS,
        table_options::WORKLOADS,
        pace::WORKLOADS,
        presence::WORKLOADS,
        operator_tables::WORKLOADS,
        milestones::WORKLOADS,
    ]
    .concat()
}

/// The next release's compatibility log is recorded from the workloads, so it covers only the commands that they apply.
#[test]
fn every_protobuf_command_changes_the_state_in_a_workload() {
    let (mut effective, mut previous_hash) = (String::new(), "");
    let log = record(&protobuf_workloads());
    for line in log.lines() {
        let [_, entry, hash, _] = line.split('\t').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let entry = unhex(entry);
        if hash != previous_hash && Command::level_of(&entry) > model::FeatureLevel::V1 {
            effective += &format!("{:?}", stored::Command::decode(&uncompressed(&entry).1[..]).unwrap());
        }
        previous_hash = hash;
    }
    let (oneof, field) = (Regex::new(r"oneof kind \{[^}]*").unwrap(), Regex::new(r"(\w+) = \d+;").unwrap());
    let effective = effective.to_lowercase();
    let mut kinds = 0;
    for file in Path::new("../../proto/proto/unum/storage").read_dir().unwrap() {
        let text = std::fs::read_to_string(file.unwrap().path()).unwrap();
        for kind in oneof.find_iter(&text).flat_map(|oneof| field.captures_iter(oneof.as_str())) {
            let variant = format!("kind: some({}(", kind[1].replace('_', ""));
            assert!(effective.contains(&variant), "add a workload for the command {}", &kind[1]);
            kinds += 1;
        }
    }
    assert!(kinds >= 29, "found only {kinds} kinds of commands");
}

#[test]
fn logs_of_earlier_releases_replay_to_their_recorded_state_hashes() {
    let workloads = [pushes::WORKLOADS, config::WORKLOADS, access::WORKLOADS, &protobuf_workloads()].concat();
    for (path, log) in released("log", || record(&workloads)) {
        let mut checksum = 0;
        replay(&path, &log, |state| {
            if state.bytes() <= SMALL_BYTES_MAX {
                let hashes = state.encoded_records().map(|(key, value)| xxh3_64(&[key, value].concat()));
                checksum = hashes.fold(checksum, u64::wrapping_add);
            }
        });
        let expected = RECORD_CHECKSUMS.iter().find(|(release, _)| path.iter().any(|part| part == *release));
        assert_eq!(Some(checksum), expected.map(|(_, sum)| *sum), "{}: a record's encoding changed", path.display());
    }
}

#[test]
#[ignore = "area tier"]
fn logs_of_earlier_releases_that_hit_size_limits_replay_to_their_recorded_state_hashes() {
    let workloads = [
        pushes::LARGE_WORKLOADS,
        history::LARGE_WORKLOADS,
        rules::LARGE_WORKLOADS,
        statements::LARGE_WORKLOADS,
        collectors::LARGE_WORKLOADS,
        deploys::LARGE_WORKLOADS,
        table_options::LARGE_WORKLOADS,
    ];
    for (path, log) in released("log-limits", || record(&workloads.concat())) {
        replay(&path, &log, |_| {});
    }
}

/// How many variants of an enum postcard decodes.
fn variants<T: DeserializeOwned>() -> usize {
    variants_in::<T>(r#""?""#)
}

/// The same for the enum whose place in `json` has an unknown variant.
fn variants_in<T: DeserializeOwned>(json: &str) -> usize {
    let error = serde_json::from_str::<T>(json).err().unwrap().to_string();
    assert!(error.starts_with("unknown variant"), "{error}");
    error.matches('`').count() / 2 - 1
}

/// An older release would skip a log entry with an unknown variant, and its state would diverge. Add new commands to
/// the storage `.proto` instead.
#[test]
fn enums_in_postcard_commands_have_no_new_variants() {
    use crate::change;
    use crate::{LivenessChange, access, settings};
    let counts = [
        ("Command", variants::<Command>()),
        ("Outcome", variants::<Outcome>()),
        ("NodeStatus", variants_in::<LivenessChange>(r#"{"status": "?"}"#)),
        ("CatalogChange", variants::<change::CatalogChange>()),
        ("Changed", variants::<change::Changed>()),
        ("Nodes", variants::<change::Nodes>()),
        ("AccountChange", variants::<access::AccountChange>()),
        ("AccountKind", variants::<access::Kind>()),
        ("ActiveRoles", variants::<access::ActiveRoles>()),
        // A command with `Write` needs feature level 6.
        ("Privilege", variants::<access::Privilege>() - 1),
        ("Scope", variants::<access::Scope>()),
        ("Tables", variants::<access::Tables>()),
        ("Verifier", variants::<access::password::Verifier>()),
        ("ConfigRefusal", variants::<settings::ConfigRefusal>()),
        ("ConfigStep", variants::<settings::ConfigStep>()),
        ("ConfigWish", variants::<settings::ConfigIntent>()),
        ("ConfigOutcome", variants::<model::ConfigOutcome>()),
        ("DataType", variants::<model::DataType>()),
        ("NotRegistered", variants::<model::NotRegistered>()),
        ("PushOutcome", variants::<model::PushOutcome>()),
        ("Value", variants::<model::Value>()),
        ("Who", variants::<model::Who>()),
        ("Newcomers", variants::<unum_proto::pki::enrollment::EnrollmentScope>()),
    ];
    let current: String = counts.iter().map(|(name, count)| format!("{name}\t{count}\n")).collect();
    for (path, recorded) in released("variants", || current.clone()) {
        assert_eq!(current, recorded, "{}", path.display());
    }
}
