//! Decides which state of an object is expected, and which servers differ from it.

use std::collections::{BTreeMap, BTreeSet};

use unum_proto::model::NodeKey;
use unum_proto::schemas::definition::objects;

use super::groups::Server;

#[derive(Clone, Copy)]
pub(super) struct Definition<'a> {
    pub fingerprint: &'a str,
    /// `None` if they are truncated.
    pub lines: Option<&'a str>,
}

pub(super) struct Drift<'a> {
    pub node: &'a NodeKey,
    pub object: &'a str,
    pub reason: &'static str,
    pub expected: Option<&'a str>,
    pub actual: Option<&'a str>,
    pub reference: Option<&'a NodeKey>,
}

/// Compares the servers' definitions of one table. Parses each variant once, and none if all are equal.
pub(super) fn of_table<'a>(servers: Vec<(Server<'a>, Definition<'a>)>) -> impl Iterator<Item = Drift<'a>> + Send + 'a {
    let mut variants: BTreeMap<&'a str, BTreeMap<&'a str, &'a str>> = BTreeMap::new();
    if servers.windows(2).any(|pair| pair[0].1.fingerprint != pair[1].1.fingerprint) {
        let are_whole = servers.iter().all(|(_, own)| own.lines.is_some());
        for (_, own) in &servers {
            variants.entry(own.fingerprint).or_insert_with(|| match own.lines {
                Some(lines) if are_whole => objects(lines),
                _ => BTreeMap::from([("fingerprint", own.fingerprint)]),
            });
        }
    }
    let all: BTreeSet<&'a str> = variants.values().flat_map(|variant| variant.keys().copied()).collect();
    all.into_iter().flat_map(move |object| {
        let states: Vec<_> =
            servers.iter().map(|(server, own)| (*server, variants[own.fingerprint].get(object).copied())).collect();
        of_object(object, &states)
    })
}

/// Compares the servers' states of one object. The most common state among the primaries is expected, or among all
/// servers if there is no primary.
pub(super) fn of_object<'a>(object: &'a str, states: &[(Server<'a>, Option<&'a str>)]) -> Vec<Drift<'a>> {
    let has_primary = states.iter().any(|(server, _)| server.is_primary);
    let mut votes: BTreeMap<Option<&'a str>, (usize, &'a NodeKey)> = BTreeMap::new();
    for (server, state) in states.iter().filter(|(server, _)| server.is_primary || !has_primary) {
        votes.entry(*state).or_insert((0, server.key)).0 += 1;
    }
    let most = votes.values().map(|(count, _)| *count).max();
    votes.retain(|_, (count, _)| Some(*count) == most);
    let (expected, reference) = match votes.first_key_value() {
        Some((state, (_, node))) if votes.len() == 1 => (*state, Some(*node)),
        _ => (None, None),
    };
    let mut drift = Vec::new();
    for &(server, actual) in states {
        let reason = match (expected, actual) {
            _ if reference.is_none() => "tie",
            _ if expected == actual => continue,
            (None, _) => "extra",
            (_, None) => "missing",
            _ => "different",
        };
        drift.push(Drift { node: server.key, object, reason, expected, actual, reference });
    }
    drift
}
