//! "Did you mean" suggestions: the known name closest to an unknown one.

use crate::Error;
use crate::error::Named;

/// Minimum Jaro-Winkler similarity for a name to count as a typo.
const SIMILARITY_MIN: f64 = 0.8;

/// The maximum length of a name for which a correction is suggested. It bounds the cost of comparing names.
const NAME_BYTES_MAX: usize = 256;

/// The most similar candidate, if one is similar.
pub fn nearest<'a>(name: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    if name.len() > NAME_BYTES_MAX {
        return None;
    }
    let scored = candidates.into_iter().map(|candidate| (strsim::jaro_winkler(name, candidate), candidate));
    let (similarity, candidate) = scored.max_by(|a, b| a.0.total_cmp(&b.0))?;
    (similarity >= SIMILARITY_MIN).then_some(candidate)
}

/// Whether `name` is a part of `known`, or differs from it in at most a third of its length.
pub fn is_misspelling(name: &str, known: &str) -> bool {
    known.contains(name) || strsim::osa_distance(known, name) <= known.len().div_ceil(3)
}

/// Builds an unknown-name error that suggests `near`, or otherwise refers to `list`.
pub fn unknown(what: Named, name: &str, near: Option<&str>, list: &str) -> Error {
    let remedy = near.map_or_else(|| format!("see {list}"), |near| format!("did you mean {near}?"));
    Error::Unknown(what, format!("unknown {what} {name}; {remedy}"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn typos_suggest_the_nearest_name() {
        let names = ["nodes", "replicas", "cluster_node_infos", "cluster_slow_query"];
        for (typed, expected) in [
            ("node", Some("nodes")),
            ("cluster_node_info", Some("cluster_node_infos")),
            ("cluster_slowquery", Some("cluster_slow_query")),
            ("xyz", None),
        ] {
            assert_eq!(super::nearest(typed, names), expected, "{typed}");
        }
    }
}
