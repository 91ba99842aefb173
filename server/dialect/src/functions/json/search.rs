//! JSON containment and search functions.

use crate::functions::definition::{ANY, Call, Definition, Outcome, Stop, some};
use crate::functions::json::args::{document, parse_one_or_all, path, shown, single_path};
use crate::functions::json::make::json_of;
use crate::functions::json::path::key_text;
use crate::functions::json::value::Json;
use crate::functions::returns;
use crate::functions::text_search::is_like;
use crate::running::is_over;
use crate::value::Value;

pub(super) static FUNCTIONS: &[Definition] = &[
    Definition::new("json_contains", "json_contains(document, candidate[, path])", (2, 3), returns::bool, contains),
    Definition::new(
        "json_contains_path",
        "json_contains_path(document, 'one' or 'all', path, …)",
        (3, ANY),
        returns::bool,
        contains_path,
    ),
    Definition::new("json_overlaps", "json_overlaps(document, document)", (2, 2), returns::bool, |call| {
        Ok(Value::bool(overlap(&document(call, 0)?, &document(call, 1)?)))
    }),
    Definition::new("#member_of", "value MEMBER OF (array)", (2, 2), returns::bool, |call| {
        let (items, wanted) = (document(call, 0)?.into_items(), json_of(call.value(1)?)?);
        Ok(Value::bool(items.iter().any(|item| item.same(&wanted))))
    }),
    Definition::new(
        "json_search",
        "json_search(document, 'one' or 'all', pattern[, escape[, path, …]])",
        (3, ANY),
        returns::json,
        search,
    ),
];

fn contains(call: &Call<'_>) -> Outcome {
    let (target, candidate) = (document(call, 0)?, document(call, 1)?);
    if call.count() < 3 {
        return Ok(Value::bool(has(&target, &candidate)));
    }
    let path = single_path(call, 2)?;
    Ok(Value::bool(has(some(path.select(&target).first().copied())?, &candidate)))
}

/// Whether `target` contains `candidate`, recursively. Array elements can match at any position, and object members
/// must match under the same key.
fn has(target: &Json, candidate: &Json) -> bool {
    match (target, candidate) {
        (Json::Array(items), Json::Array(wanted)) => wanted.iter().all(|one| !is_over() && has_item(items, one)),
        (Json::Array(items), one) => has_item(items, one),
        (Json::Object(members), Json::Object(wanted)) => {
            wanted.iter().all(|(key, one)| members.get(key).is_some_and(|member| has(member, one)))
        }
        _ => target.same(candidate),
    }
}

/// Whether any item contains `one`. An array can only be contained in another array.
fn has_item(items: &[Json], one: &Json) -> bool {
    let array = matches!(one, Json::Array(_));
    items.iter().filter(|item| !array || matches!(item, Json::Array(_))).any(|item| has(item, one))
}

fn contains_path(call: &Call<'_>) -> Outcome {
    let (document, all) = (document(call, 0)?, parse_one_or_all(call, 1)?);
    for at in 2..call.count() {
        let found = !path(call, at)?.select(&document).is_empty();
        if found != all {
            return Ok(Value::bool(found));
        }
    }
    Ok(Value::bool(all))
}

/// Whether two arrays share an element, or two objects share a member. Otherwise, a non-array value counts as a
/// single-element array.
fn overlap(a: &Json, b: &Json) -> bool {
    match (a, b) {
        (Json::Object(a), Json::Object(b)) => {
            a.iter().any(|(key, member)| b.get(key).is_some_and(|other| other.same(member)))
        }
        (Json::Array(a), Json::Array(b)) => a.iter().any(|one| is_over() || b.iter().any(|other| other.same(one))),
        (Json::Array(items), one) | (one, Json::Array(items)) => items.iter().any(|item| item.same(one)),
        _ => a.same(b),
    }
}

/// Returns the paths of the strings that match a LIKE pattern.
fn search(call: &Call<'_>) -> Outcome {
    let (document, all, pattern) = (document(call, 0)?, parse_one_or_all(call, 1)?, call.text(2)?);
    let escape = call.any(3).to_text().and_then(|text| text.chars().next()).unwrap_or('\\');
    let paths: Result<Vec<_>, Stop> = (4..call.count()).map(|at| path(call, at)).collect();
    let paths = paths?;
    let roots: Vec<*const Json> = match paths.is_empty() {
        true => vec![&raw const document],
        false => paths.iter().flat_map(|path| path.select(&document)).map(std::ptr::from_ref).collect(),
    };
    let mut found = Vec::new();
    let matches = |text: &str| is_like(text, &pattern, Some(escape));
    find(&document, "$", false, &roots, &matches, &mut found);
    let paths = || found.iter().map(|path| Json::Text(path.clone()));
    match (found.len(), all) {
        (0, _) => Err(Stop::Null),
        (1, _) | (_, false) => shown(call, &some(paths().next())?),
        _ => shown(call, &Json::Array(paths().collect())),
    }
}

/// Collects the paths of matching strings at or below `roots`.
fn find(
    value: &Json,
    path: &str,
    below: bool,
    roots: &[*const Json],
    matches: &impl Fn(&str) -> bool,
    found: &mut Vec<String>,
) {
    let below = below || roots.contains(&std::ptr::from_ref(value));
    match value {
        Json::Text(text) if below && matches(text) => found.push(path.to_owned()),
        Json::Array(items) => {
            for (at, item) in items.iter().enumerate() {
                find(item, &format!("{path}[{at}]"), below, roots, matches, found);
            }
        }
        Json::Object(members) => {
            for (key, member) in members {
                find(member, &format!("{path}{}", key_text(&key.0)), below, roots, matches, found);
            }
        }
        _ => {}
    }
}
