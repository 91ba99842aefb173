//! What changed shortly before a symptom, without evidence that it is the cause.

use super::case::{Case, Outcome};
use super::symptoms::Symptom;
use super::text::{is_transaction_control, shape, starts_with};
use crate::context::limited;
use crate::model::{Change, Finding};
use crate::scope::Scope;
use crate::sql::quote;
use crate::{database_events, events};

/// How long before a symptom a change is listed with it.
const LOOKBACK_S: f64 = 15.0 * 60.0;

/// The maximum number of changes per finding, and of new statements among them.
const CHANGES_MAX: usize = 5;
const NEW_STATEMENTS_MAX: usize = 2;

/// The latest changes on the node or its cluster up to the end of the case's range. Returns two lists: the changes that
/// merely coincide with `finding`, and those that it already cites as evidence.
pub(super) fn changes(case: Case<'_>, symptom: &Symptom, finding: &Finding) -> Outcome<(Vec<Change>, Vec<Change>)> {
    let chain = &finding.chain;
    let (nodes, window) = (case.with_cluster()?, case.since(LOOKBACK_S));
    // Agents read settings less often than counters, so a change can show one sample after its effect.
    let (window, extended) = (window.range, window.widened(0, 1).range);
    let (mut changes, mut named) = (Vec::new(), Vec::new());
    let digest = quote(symptom.digest.as_deref().unwrap_or_default());
    for (layout, sql) in [
        (events::SETTINGS, events::settings_sql(&extended, &nodes)),
        (events::SCHEMA, events::schema_sql(&window, &nodes, &Scope::all(&window, &nodes))),
        (events::RESTARTS, events::restarts_sql(&window, &nodes)),
        (database_events::EVENTS, database_events::sql(&extended, &nodes)),
        // New statements are common, so only those of the first interval and the one before it are listed.
        (events::NEW_STATEMENTS, events::new_statements_sql(&case.widened(1, 0).range, &nodes, &digest)),
    ] {
        let evidence = case.query(layout.title, limited(&sql))?;
        let table = layout.with(evidence.source.clone(), evidence.rows.clone());
        let is_news = |change: &Change| match change.statement.as_deref() {
            Some(text) => {
                let mut known = chain
                    .iter()
                    .chain([&symptom.claim])
                    .filter_map(|link| link.statement.as_deref())
                    .chain(finding.details.iter().filter_map(|detail| detail.statement.as_deref()));
                known.all(|known| shape(known) != shape(text))
            }
            None => chain.iter().all(|link| link.text != change.text && link.time != Some(change.time)),
        };
        let earlier = events::changes(&table).filter(|change| !change.is_time_exact || change.time <= window.to);
        let is_routine = |text: &str| is_transaction_control(text) || starts_with(text, &["set global"]);
        let (news, known): (Vec<_>, Vec<_>) =
            earlier.filter(|change| !change.statement.as_deref().is_some_and(is_routine)).partition(is_news);
        named.extend(known.into_iter().filter(|change| change.kind != "new_statement"));
        changes.extend(news.into_iter().take(if layout.id == events::NEW_STATEMENTS.id {
            NEW_STATEMENTS_MAX
        } else {
            CHANGES_MAX
        }));
    }
    // After a reset of the statistics, every statement looks new.
    if changes.iter().any(|change| change.kind == "new_statement") {
        let usual: Vec<_> =
            case.usual().statement_totals()?.rows.iter().map(|row| shape(row.string("digest_text"))).collect();
        changes.retain(|change| {
            change.kind != "new_statement" || !usual.contains(&shape(change.statement.as_deref().unwrap_or_default()))
        });
    }
    Ok((events::latest(changes, CHANGES_MAX), events::latest(named, CHANGES_MAX)))
}
