//! Reads `statements_summary` and the statements' plans.

use std::collections::HashMap;
use std::time::Instant;

use mysql_async::{Conn, Error};
use unum_proto::model::TableSnapshot;
use unum_proto::schemas::current::STATEMENTS_SUMMARY;

use super::plan;
use super::views::{Views, is_published};
use super::windows::{Windows, is_needed, window};
use crate::engines::mysql::session::rows;
use crate::readers::context::Context;
use crate::readers::evidence::Plan;
use crate::readers::redact::Dialect;
use crate::readers::rows::{Named, text, text_ref};
use crate::readers::statements::{Statements, TOTALS_MAX};
use crate::source::SourceSpec;

const CURRENT: &str = "STATEMENTS_SUMMARY";

/// The table with the final counts of past summary windows. TiDB materializes all windows for any query, so it is read
/// only after a window has ended.
const HISTORY: &str = "STATEMENTS_SUMMARY_HISTORY";

#[derive(Debug, Default)]
pub(super) struct Summary {
    windows: Windows,
    statements: Statements,
    /// The start of the oldest ended window whose details have not been read.
    unread_since: Option<i64>,
    /// Whether the totals have been read since the load was published. Outdated totals would pass for an idle server.
    has_load: bool,
}

fn since(start: i64) -> String {
    format!("SUMMARY_BEGIN_TIME >= FROM_UNIXTIME({start})")
}

impl Summary {
    /// `account` is the agent's quoted `user@host`.
    pub(super) async fn read(
        &mut self,
        conn: &mut Conn,
        views: &mut Views,
        account: &str,
        spec: &SourceSpec,
        context: &Context,
    ) -> Result<TableSnapshot, Error> {
        self.read_totals(conn, views).await?;
        let poll = self.statements.poll(&self.windows.totals(), spec.rows_max(), Instant::now());
        let mut details = Vec::new();
        let (view, windows) = match self.unread_since {
            Some(start) => (HISTORY, format!(" AND {}", since(start))),
            None => (CURRENT, String::new()),
        };
        if let Some(filter) = poll.filter("DIGEST") {
            let select = views.select(conn, view, &STATEMENTS_SUMMARY, |column| is_published(column, spec)).await?;
            details = self.windows.continued(rows(conn, &format!("{select} WHERE {filter}{windows}")).await?);
        }
        let mut plans = Vec::new();
        for row in &mut details {
            // The schema distinguishes the agent from an application that shares its account.
            let user = text_ref(row, "sample_user").unwrap_or_default().replace('`', "``");
            let is_monitoring = account.starts_with(&format!("`{user}`@"))
                && text_ref(row, "schema_name").unwrap_or_default() == conn.opts().db_name().unwrap_or_default();
            if context.spec().plans && !is_monitoring && self.windows.has_run(row) {
                plans.extend(plan_of(row));
            }
            row.extend([("is_monitoring".into(), is_monitoring.into()), ("is_top_level".into(), true.into())]);
        }
        add_plans(conn, (view, &windows), plans, context).await?;
        self.unread_since = None;
        let table;
        (table, self.statements) = poll.finish(details, Dialect::MySql, spec.redact);
        Ok(table)
    }

    async fn read_totals(&mut self, conn: &mut Conn, views: &mut Views) -> Result<(), Error> {
        let select = views.select(conn, CURRENT, &STATEMENTS_SUMMARY, is_needed).await?;
        let mut totals = rows(conn, &format!("{select} LIMIT {TOTALS_MAX}")).await?;
        // The row of evicted statements can be from an earlier window.
        let current = totals.iter().filter(|row| text_ref(row, "digest").is_some()).map(window).min();
        if let Some(ended) = self.windows.ended(current) {
            // After a change of the window length, the new window can start before the old one.
            let start = current.map_or(ended, |current| current.min(ended));
            let select = views.select(conn, HISTORY, &STATEMENTS_SUMMARY, is_needed).await?;
            let history = rows(conn, &format!("{select} WHERE {} LIMIT {TOTALS_MAX}", since(start))).await?;
            // The history table is empty with tidb_stmt_summary_history_size = 0.
            if !history.is_empty() {
                totals = history;
                self.unread_since.get_or_insert(start);
            }
        }
        self.has_load = !totals.is_empty();
        self.windows.add(&totals, current, Instant::now());
        Ok(())
    }

    pub(super) fn open_window(&self) -> Option<i64> {
        self.windows.open()
    }

    /// Status variables with the totals of all statements, if they were read since the last call.
    pub(super) fn take_load(&mut self) -> Vec<(String, String)> {
        let variables = self.windows.load().filter(|_| std::mem::take(&mut self.has_load)).into_iter().flat_map(
            |(count, time_ns)| {
                [
                    ("Questions", count as f64),
                    ("statements.count", count as f64),
                    ("statements.time_s", time_ns as f64 / 1e9),
                ]
            },
        );
        variables.map(|(name, value)| (name.to_owned(), value.to_string())).collect()
    }
}

/// Reports the plans that ran. TiDB decodes a plan each time that it is selected, so only new ones are read.
async fn add_plans(
    conn: &mut Conn,
    (view, windows): (&str, &str),
    plans: Vec<Plan>,
    context: &Context,
) -> Result<(), Error> {
    let (new, others): (Vec<_>, Vec<_>) = plans.into_iter().partition(|plan| context.would_store(plan));
    others.into_iter().for_each(|plan| context.plan(plan));
    if new.is_empty() {
        return Ok(());
    }
    let digests: Vec<_> =
        new.iter().map(|plan| mysql_async::Value::from(plan.digest.as_deref()).as_sql(false)).collect();
    let sql = format!(
        "SELECT PLAN_DIGEST, PLAN FROM information_schema.{view} WHERE DIGEST IN ({}){windows}",
        digests.join(", ")
    );
    let found = rows(conn, &sql).await?;
    let texts: HashMap<_, _> =
        found.iter().filter_map(|row| Some((text_ref(row, "plan_digest"), text_ref(row, "plan")?))).collect();
    for new in new {
        if let Some(plan) = texts.get(&new.plan_digest.as_deref()).and_then(|text| plan::without_literals(text)) {
            context.plan(Plan { plan, ..new });
        }
    }
    Ok(())
}

/// A row's plan, without its text.
fn plan_of(row: &Named) -> Option<Plan> {
    Some(Plan {
        plan: String::new(),
        schema: text(row, "schema_name"),
        digest: text(row, "digest"),
        statement: text(row, "digest_text"),
        plan_digest: Some(text(row, "plan_digest").filter(|digest| !digest.is_empty())?),
    })
}
