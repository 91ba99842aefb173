//! The headroom of auto-increment columns and of MariaDB's sequences.

use mysql_async::Error;

use super::gaps::{Parts, grant};
use super::session::{identifier, named};
use super::workload::{OBJECTS_MAX, SYSTEM_SCHEMAS};
use crate::readers::rows::{Named, number, text_ref};

/// Selects the auto-increment columns. The query ends with its `WHERE` clause.
pub(super) fn auto_increment_columns() -> String {
    columns("", "EXTRA LIKE '%auto_increment%'")
}

/// Adds the headroom to auto-increment columns that have a `next` value, and puts those closest to exhaustion first.
pub(super) fn with_headroom(mut found: Vec<Named>) -> Vec<Named> {
    for row in &mut found {
        let known = type_range(row).zip(integer(row, "next"));
        row.extend(known.into_iter().flat_map(|((_, max), next)| usage(1, max, 1, next)));
    }
    fullest_first(found)
}

/// Reads at most `most` sequences, because each needs a query.
pub(super) async fn sequences(parts: &mut Parts<'_>, most: usize) -> Result<Vec<Named>, Error> {
    let listed = format!(
        "SELECT TABLE_SCHEMA AS schema_name, TABLE_NAME AS sequence_name FROM information_schema.TABLES \
         WHERE TABLE_TYPE = 'SEQUENCE' LIMIT {most}"
    );
    let listed = parts.optional("sequences", &listed).await?;
    if listed.is_empty() {
        return Ok(listed);
    }
    let users = columns(", COLUMN_DEFAULT AS expression", "COLUMN_DEFAULT LIKE 'nextval(%'");
    let users = parts.optional("the columns of sequences", &format!("{users} LIMIT {OBJECTS_MAX}")).await?;
    let mut found = Vec::new();
    for sequence in listed {
        let name =
            ["schema_name", "sequence_name"].map(|part| identifier(text_ref(&sequence, part).unwrap_or_default()));
        let (name, expression) = (name.join("."), format!("nextval({})", name.join(".")));
        let users = users.iter().filter(|column| text_ref(column, "expression") == Some(&expression));
        let narrowest = users.min_by_key(|column| type_range(column).map_or(i128::MAX, |(_, max)| max));
        let reported = parts.missing.len();
        let state = parts.optional(&format!("the values of {name}"), &format!("SELECT * FROM {name}")).await?.concat();
        if let Some(denied) = parts.missing.get_mut(reported).filter(|gap| gap.needs_grant()) {
            denied.remedy = grant(&format!("SELECT ON {name}"), parts.server);
        }
        let usage = sequence_usage(&state, narrowest.and_then(type_range));
        found.extend(usage.map(|usage| [narrowest.cloned().unwrap_or_default(), sequence, usage].concat()));
    }
    Ok(found)
}

/// `None` for a sequence that cycles within its column's range. Cached values count as used.
fn sequence_usage(state: &Named, column: Option<(i128, i128)>) -> Option<Named> {
    let own = (integer(state, "minimum_value")?, integer(state, "maximum_value")?);
    let (min, max) = column.map_or(own, |(min, max)| (min.max(own.0), max.min(own.1)));
    let next = integer(state, "next_not_cached_value")?;
    match integer(state, "increment")? {
        _ if (min, max) == own && integer(state, "cycle_option")? == 1 => None,
        step if step < 0 => Some(usage(-max, -min, -step, -next)),
        // An increment of 0 follows `auto_increment_increment`.
        step => Some(usage(min, max, step.max(1), next)),
    }
}

fn usage(first: i128, last: i128, step: i128, next: i128) -> Named {
    let all = (last - first + 1).max(1);
    let left = (last - next + 1).clamp(0, all);
    let (remaining, ratio) = ((left + step - 1) / step, (all - left) as f64 / all as f64);
    named([("remaining", remaining.to_string().into()), ("used_ratio", ratio.to_string().into())])
}

fn columns(more: &str, condition: &str) -> String {
    format!(
        "SELECT TABLE_SCHEMA AS schema_name, TABLE_NAME AS table_name, COLUMN_NAME AS column_name, DATA_TYPE AS type, \
         COLUMN_TYPE LIKE '%unsigned%' AS is_unsigned{more} FROM information_schema.COLUMNS \
         WHERE {condition} AND TABLE_SCHEMA NOT IN {SYSTEM_SCHEMAS}"
    )
}

fn type_range(column: &Named) -> Option<(i128, i128)> {
    let sizes = [("tinyint", 8), ("smallint", 16), ("mediumint", 24), ("int", 32), ("bigint", 64)];
    let (_, bits) = sizes.into_iter().find(|(name, _)| text_ref(column, "type") == Some(name))?;
    let min = if text_ref(column, "is_unsigned") == Some("1") { 0 } else { -(1 << (bits - 1)) };
    Some((min, min + (1 << bits) - 1))
}

fn integer(row: &Named, column: &str) -> Option<i128> {
    text_ref(row, column)?.parse().ok()
}

pub(super) fn fullest_first(mut found: Vec<Named>) -> Vec<Named> {
    // The bits of non-negative floats sort like their values.
    found.sort_by_cached_key(|row| std::cmp::Reverse(number(row, "used_ratio").map(f64::to_bits)));
    found
}
