//! Decides which state of an object is expected, and which servers differ from it.

use std::collections::{BTreeMap, BTreeSet};

use unum_proto::model::NodeKey;
use unum_proto::schemas::definition::{COLUMN_ORDER, HASHED_DETAILS, is_verbatim, may_be_reworded, objects};

use super::groups::Server;

/// Stands for a server's details while another's are hashed.
const UNHASHED_DETAILS: &str = "details: listed in table_definitions";

#[derive(Clone, Copy)]
pub(super) struct Definition<'a> {
    pub fingerprint: &'a str,
    /// `None` if they are truncated.
    pub lines: Option<&'a str>,
    /// `None` from an agent before 0.5.0.
    pub details: Option<&'a str>,
}

pub(super) struct Drift<'a> {
    pub node: &'a NodeKey,
    pub object: &'a str,
    pub reason: &'static str,
    pub expected: Option<&'a str>,
    pub actual: Option<&'a str>,
    pub reference: Option<&'a NodeKey>,
}

impl Drift<'_> {
    /// The expected state. One that must not be run as it is becomes a comment.
    pub(super) fn expected_text(&self) -> Option<String> {
        let is_statement = self.object.starts_with("index ") || self.object.starts_with("trigger ");
        self.expected
            .map(|text| if is_statement && !is_verbatim(text) { format!("-- {text}") } else { text.to_owned() })
    }
}

/// Compares the servers' definitions of one table, and the details of those that have any.
pub(super) fn of_table<'a>(servers: Vec<(Server<'a>, Definition<'a>)>) -> impl Iterator<Item = Drift<'a>> + Send + 'a {
    let is_hashed = |details: &str| details.strip_prefix(HASHED_DETAILS).is_some_and(|rest| rest.starts_with(':'));
    // A hash cannot be compared with lines.
    let has_hash = servers.iter().any(|(_, own)| own.details.is_some_and(is_hashed));
    let as_definition = |(server, own): &(Server<'a>, Definition<'a>)| {
        let details = if has_hash && !is_hashed(own.details?) { UNHASHED_DETAILS } else { own.details? };
        Some((*server, Definition { fingerprint: details, lines: Some(details), ..*own }))
    };
    let mut detailed: Vec<_> = servers.iter().filter_map(as_definition).collect();
    // Without the reference, the others would be compared with each other.
    if detailed.iter().map(|(server, _)| server.rank).max() != servers.iter().map(|(server, _)| server.rank).max() {
        detailed.clear();
    }
    // Other columns are another order, which would be reported twice.
    let columns = |own: &Definition<'a>| -> Vec<&'a str> {
        objects(own.lines.unwrap_or_default()).into_keys().filter(|object| object.starts_with("column ")).collect()
    };
    let have_same_columns = servers
        .windows(2)
        .all(|pair| pair[0].1.fingerprint == pair[1].1.fingerprint || columns(&pair[0].1) == columns(&pair[1].1));
    of_lines(servers).chain(of_lines(detailed).filter(move |drift| have_same_columns || drift.object != COLUMN_ORDER))
}

/// Parses each variant once, and none if all are equal.
fn of_lines<'a>(servers: Vec<(Server<'a>, Definition<'a>)>) -> impl Iterator<Item = Drift<'a>> + Send + 'a {
    let is_upgrading = servers.windows(2).any(|pair| pair[0].1.details.is_some() != pair[1].1.details.is_some());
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
        let mut drift = of_object(object, &states);
        let mut texts = states.iter().filter_map(|(_, text)| *text);
        if is_upgrading && texts.any(may_be_reworded) && states.iter().all(|(_, text)| text.is_some()) {
            drift.clear();
        }
        drift
    })
}

/// Compares the servers' states of one object. The most common state among the servers of the highest rank is expected.
pub(super) fn of_object<'a>(object: &'a str, states: &[(Server<'a>, Option<&'a str>)]) -> Vec<Drift<'a>> {
    let highest = states.iter().map(|(server, _)| server.rank).max();
    let mut votes: BTreeMap<Option<&'a str>, (usize, &'a NodeKey)> = BTreeMap::new();
    for (server, state) in states.iter().filter(|(server, _)| Some(server.rank) == highest) {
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
