//! How the definitions of a statement's tables changed as its symptom began.

use unum_proto::schemas::definition::{
    Difference, IGNORED, INVALID, INVISIBLE, differences, is_verbatim, may_be_reworded,
};

use crate::Record;
use crate::diagnosis::case::{Case, DEFINITIONS, Outcome};
use crate::diagnosis::symptoms::Symptom;
use crate::diagnosis::text::tables;
use crate::model::Link;
use crate::sql::quote_all;

/// How long after the start of a symptom its change can appear. Agents check definitions once a minute.
const DELAY_S: f64 = 90.0;

/// The maximum number of definitions that are compared.
const VERSIONS_MAX: usize = 50;

pub(super) struct Change<'a> {
    /// Names the object, as its `ddl` event does. A finding stores this, so it must not quote the definition.
    pub link: Link,
    table: &'a Record,
    difference: Difference<'a>,
}

/// Empty also if the node has no definitions, or if its agent has not seen the change yet.
pub(super) fn changes<'a>(case: Case<'a>, symptom: &Symptom) -> Outcome<Vec<Change<'a>>> {
    let (tables, onset) = (tables(symptom.statement()), case.onset().range);
    if tables.is_empty() {
        return Ok(Vec::new());
    }
    let sql = format!(
        "SELECT schema_name, table_name, `definition`, MIN(sample_id) AS first_sample FROM history.table_definitions
WHERE {} AND sampled_at <= {} AND {} AND LOWER(table_name) IN ({}) AND `definition` IS NOT NULL AND NOT cut
GROUP BY 1, 2, 3 ORDER BY 1, 2, 4 LIMIT {VERSIONS_MAX}",
        case.widened(2, 2).range.condition(),
        onset.to.max(case.range.from.plus(DELAY_S)).literal(),
        case.own(),
        quote_all(tables.iter().map(String::as_str))
    );
    let versions = case.query(DEFINITIONS, sql)?;
    let mut changes = Vec::new();
    for (old, new) in versions.rows.iter().zip(versions.rows.iter().skip(1)) {
        let (schema, table) = (new.string("schema_name"), new.string("table_name"));
        if (old.string("schema_name"), old.string("table_name")) == (schema, table) {
            for difference in differences(old.string("definition"), new.string("definition")) {
                let link = versions.claim(format!("{}.", difference.describe(schema, table)));
                let change = Change { link, table: new, difference };
                // An upgrade of the agent is no change of the table.
                let is_reworded = difference
                    .old
                    .zip(difference.new)
                    .is_some_and(|(old, new)| may_be_reworded(old) || may_be_reworded(new));
                changes.extend((!is_reworded || change.removes_index()).then_some(change));
            }
        }
    }
    Ok(changes)
}

impl Change<'_> {
    pub(super) fn schema(&self) -> &str {
        self.table.string("schema_name")
    }

    /// Whether the planner lost an index.
    pub(super) fn removes_index(&self) -> bool {
        let is_usable = |text: &str| ![INVISIBLE, IGNORED, INVALID].into_iter().any(|suffix| text.ends_with(suffix));
        let Difference { object, old, new, .. } = self.difference;
        object.starts_with("index ") && old.is_some_and(is_usable) && !new.is_some_and(is_usable)
    }

    /// Whether a statement can read more because of it. That excludes an added or dropped column.
    pub(super) fn can_add_work(&self) -> bool {
        let Difference { object, old, new, .. } = self.difference;
        !object.starts_with("column ") || (old.is_some() && new.is_some())
    }

    /// The statement that restores a dropped or hidden index.
    pub(super) fn restoring_statement(&self) -> Option<String> {
        let Difference { object, old, new, .. } = self.difference;
        let (index, old) = (object.strip_prefix("index ")?, old?);
        let [schema, table, index] = [self.schema(), self.table.string("table_name"), index]
            .map(|name| format!("`{}`", name.replace('`', "``")));
        let sql = match new.map(|new| new.strip_prefix(old)) {
            None => old.to_owned(),
            Some(Some(INVISIBLE)) => format!("ALTER TABLE {schema}.{table} ALTER INDEX {index} VISIBLE"),
            Some(Some(IGNORED)) => format!("ALTER TABLE {schema}.{table} ALTER INDEX {index} NOT IGNORED"),
            Some(_) => return None,
        };
        is_verbatim(&sql).then_some(sql)
    }
}
