//! Verifies that this build encodes and applies commands exactly as the releases did.
//!
//! A failure here means that replicas of two versions would diverge. Gate the change by a feature level; never
//! regenerate the fixture. See `docs/design/compatibility.md`.

mod access;
mod config;
mod pushes;
mod recorder;

use std::path::Path;

use regex::Regex;
use serde::de::DeserializeOwned;
use unum_common::fixtures::{released, unhex};
use unum_proto::model;

use self::recorder::record;
use crate::{Command, Outcome, State, compression};

/// A command's version and body. The compressed bytes depend on the zstd version and are not part of the format.
fn uncompressed(entry: &[u8]) -> (u8, Vec<u8>) {
    let body = &entry[2..];
    (entry[0], if entry[1] == 0 { body.to_vec() } else { compression::decompress(body, usize::MAX).unwrap() })
}

fn replay(path: &Path, log: &str) {
    // Messages that are only returned may be reworded. Stored ones are in the state hash.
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
    }
}

#[test]
fn released_logs_replay_to_the_same_hashes() {
    let workloads = [pushes::WORKLOADS, config::WORKLOADS, access::WORKLOADS].concat();
    for (path, log) in released("log", || record(&workloads)) {
        replay(&path, &log);
    }
}

#[test]
fn released_logs_reach_the_same_size_limits() {
    for (path, log) in released("log-limits", || record(pushes::LARGE_WORKLOADS)) {
        replay(&path, &log);
    }
}

/// How many variants of an enum postcard decodes.
fn variants<T: DeserializeOwned>() -> usize {
    let error = serde_json::from_str::<T>("\"?\"").err().unwrap().to_string();
    assert!(error.starts_with("unknown variant"), "{error}");
    error.matches('`').count() / 2 - 1
}

/// A release skips an entry with a variant that it does not know, and diverges. New commands belong in the storage `.proto`.
#[test]
fn enums_in_postcard_commands_have_no_new_variants() {
    use crate::{NodeStatus, change, config, rbac};
    let counts = [
        ("Command", variants::<Command>()),
        ("Outcome", variants::<Outcome>()),
        ("NodeStatus", variants::<NodeStatus>()),
        ("CatalogChange", variants::<change::CatalogChange>()),
        ("Changed", variants::<change::Changed>()),
        ("Nodes", variants::<change::Nodes>()),
        ("AccountChange", variants::<rbac::AccountChange>()),
        ("AccountKind", variants::<rbac::Kind>()),
        ("ActiveRoles", variants::<rbac::ActiveRoles>()),
        ("Privilege", variants::<rbac::Privilege>()),
        ("Scope", variants::<rbac::Scope>()),
        ("Tables", variants::<rbac::Tables>()),
        ("Verifier", variants::<rbac::password::Verifier>()),
        ("ConfigRefusal", variants::<config::ConfigRefusal>()),
        ("ConfigStep", variants::<config::ConfigStep>()),
        ("ConfigWish", variants::<config::ConfigWish>()),
        ("ConfigOutcome", variants::<model::ConfigOutcome>()),
        ("DataType", variants::<model::DataType>()),
        ("NotRegistered", variants::<model::NotRegistered>()),
        ("PushOutcome", variants::<model::PushOutcome>()),
        ("Value", variants::<model::Value>()),
        ("Who", variants::<model::Who>()),
        ("Newcomers", variants::<unum_proto::pki::enrollment::Newcomers>()),
    ];
    let current: String = counts.iter().map(|(name, count)| format!("{name}\t{count}\n")).collect();
    for (path, recorded) in released("variants", || current.clone()) {
        assert_eq!(current, recorded, "{}", path.display());
    }
}
