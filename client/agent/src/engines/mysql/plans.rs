//! Execution plans of the application's queries.
//!
//! `EXPLAIN` evaluates constant expressions, including stored functions that write. It therefore runs in a read-only
//! transaction, with a time limit, on a connection that is closed afterwards. The examples that it needs contain
//! literals; they stay in the agent's memory.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error};

use super::connection::connect;
use super::flavor::Flavor;
use super::gaps::{self, Parts};
use super::session::{Server, Session, error_text, identifier, is_forbidden, is_refusal, rows};
use crate::readers::context::Context;
use crate::readers::digest::Digests;
use crate::readers::evidence::Plan;
use crate::readers::redact::{self, Dialect};
use crate::readers::rows::{Named, text, text_ref};
use crate::source::{Missing, SourceSpec};

/// Plans are collected once every this many polls. The next two constants limit the number of queries explained each
/// time, and the time spent.
const ROUND_POLLS: u32 = 6;
const ROUND_QUERIES_MAX: usize = 20;
const ROUND_TIME_MAX: Duration = Duration::from_secs(1);
const EXPLAIN_TIMEOUT: Duration = Duration::from_millis(500);

const EXAMPLES_MAX: usize = 200;

/// An example is kept for this long, so that different arguments do not look like a plan change.
const EXAMPLE_AGE_MAX: Duration = Duration::from_secs(3600);

/// The maximum length of an example statement. The Performance Schema truncates statements at about 1,024 bytes.
const EXAMPLE_BYTES_MAX: usize = 1_000;

/// Words of queries that lock, wait, write or override the time limit.
const UNSAFE_WORDS: [&str; 12] = [
    "update",
    "delete",
    "share",
    "into",
    "get_lock",
    "sleep",
    "benchmark",
    "nextval",
    "setval",
    "load_file",
    "set_var",
    "max_execution_time",
];

const EXAMPLES_MYSQL: &str = "SELECT SCHEMA_NAME, DIGEST, QUERY_SAMPLE_TEXT AS query \
    FROM performance_schema.events_statements_summary_by_digest WHERE LAST_SEEN > NOW() - INTERVAL 5 MINUTE \
    AND (DIGEST_TEXT LIKE 'SELECT %' OR DIGEST_TEXT LIKE 'WITH %') AND NOT SCHEMA_NAME <=> 'performance_schema' \
    AND SUM_ERRORS < COUNT_STAR ORDER BY SUM_TIMER_WAIT DESC LIMIT 100";

/// Has several rows for a statement, because grouping them would need a temporary table on disk.
const EXAMPLES_MARIADB: &str = "SELECT CURRENT_SCHEMA AS schema_name, DIGEST, SQL_TEXT AS query \
    FROM performance_schema.events_statements_history WHERE EVENT_NAME = 'statement/sql/select' AND ERRORS = 0 \
    AND NOT CURRENT_SCHEMA <=> 'performance_schema' ORDER BY TIMER_WAIT DESC LIMIT 1000";

#[derive(Debug)]
struct Example {
    sql: String,
    added_at: Instant,
    seen_at: Instant,
    explained_at: Option<Instant>,
    /// Whether a session sample has shown the statement running since it was last explained.
    was_running: bool,
    /// Why the statement has no plan. It is not explained again until the example expires or `RETRY` has passed.
    refusal: Option<Missing>,
}

/// The pause after the server refused an `EXPLAIN`. Each refusal increments the server's error counters.
const RETRY: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
pub(super) struct Plans {
    /// Example statements, keyed by schema and digest.
    examples: BTreeMap<(Option<String>, String), Example>,
    next_round: Option<Instant>,
    /// Why the last collection of plans failed.
    failure: Option<Missing>,
}

impl Plans {
    /// Takes examples from a session sample. They are explained first.
    pub(super) fn offer_running(&mut self, sessions: &[Named], digests: &mut Digests) {
        for session in sessions.iter().take(ROUND_QUERIES_MAX) {
            let schema = text_ref(session, "schema_name").unwrap_or_default();
            self.offer(session, true, |sql| digests.find(schema, sql));
        }
    }

    fn offer(&mut self, row: &Named, is_running: bool, digest_of: impl FnOnce(&str) -> Option<String>) {
        let Some(sql) = text_ref(row, "query").and_then(explainable) else { return };
        let digest =
            text(row, "digest").or_else(|| digest_of(sql)).unwrap_or_else(|| redact::digest(sql, Dialect::MySql));
        let now = Instant::now();
        let new = || Example {
            sql: sql.into(),
            added_at: now,
            seen_at: now,
            explained_at: None,
            was_running: false,
            refusal: None,
        };
        let example = self.examples.entry((text(row, "schema_name"), digest)).or_insert_with(new);
        (example.seen_at, example.was_running) = (now, example.was_running || is_running);
        if self.examples.len() > EXAMPLES_MAX
            && let Some(oldest) =
                self.examples.iter().min_by_key(|(_, example)| example.seen_at).map(|(key, _)| key.clone())
        {
            self.examples.remove(&oldest);
        }
    }

    pub(super) async fn read(
        &mut self,
        parts: &mut Parts<'_>,
        spec: &SourceSpec,
        context: &Context,
    ) -> Result<(), Error> {
        if context.spec().plans && self.next_round.is_none_or(|next| Instant::now() >= next) {
            self.examples.retain(|_, example| example.added_at.elapsed() < EXAMPLE_AGE_MAX);
            let recent = if parts.server.flavor == Flavor::Mysql { EXAMPLES_MYSQL } else { EXAMPLES_MARIADB };
            let mut seen = BTreeSet::new();
            for row in parts.optional("completed queries", recent).await? {
                if seen.len() < EXAMPLES_MAX / 2 && seen.insert((text(&row, "schema_name"), text(&row, "digest"))) {
                    self.offer(&row, false, |_| None);
                }
            }
            self.next_round = Some(Instant::now() + spec.interval * ROUND_POLLS);
            self.failure =
                self.round(parts.table, spec, context).await.err().map(|why| Missing::new(parts.table, why, ""));
        }
        parts.missing.extend(self.failure.clone());
        let refusals = self.examples.values().filter_map(|example| example.refusal.clone());
        refusals.take(gaps::NAMES_MAX).for_each(|refusal| context.unavailable(refusal));
        Ok(())
    }

    async fn round(&mut self, table: &'static str, spec: &SourceSpec, context: &Context) -> Result<(), String> {
        let mut due: Vec<_> = self.examples.iter_mut().collect();
        due.retain(|(_, example)| {
            example
                .explained_at
                .is_none_or(|at| at < example.seen_at && (example.refusal.is_none() || at.elapsed() > RETRY))
        });
        if due.is_empty() {
            return Ok(());
        }
        due.sort_by_key(|(_, example)| (!example.was_running, example.explained_at));
        let Session { mut conn, server, .. } = Session::open(connect(spec).await?, EXPLAIN_TIMEOUT).await?;
        let began = Instant::now();
        for ((schema, digest), example) in due.into_iter().take(ROUND_QUERIES_MAX) {
            if began.elapsed() > ROUND_TIME_MAX {
                break;
            }
            (example.explained_at, example.was_running, example.refusal) = (Some(Instant::now()), false, None);
            match explain(&mut conn, schema.as_deref(), &example.sql).await {
                Ok(Some(plan)) => context.plan(Plan {
                    schema: schema.clone(),
                    digest: Some(digest.clone()),
                    statement: Some(example.sql.clone()),
                    plan,
                    ..Plan::default()
                }),
                Ok(None) => {}
                Err(error) if is_refusal(&error) => {
                    example.refusal = Some(refusal(table, &error, schema.as_deref(), &server))
                }
                Err(error) => return Err(error_text(&error)),
            }
        }
        conn.disconnect().await.map_err(|e| error_text(&e))
    }
}

/// Omits the server's message, which can quote the query's literals.
fn refusal(table: &'static str, error: &Error, schema: Option<&str>, server: &Server) -> Missing {
    const ER_VIEW_NO_EXPLAIN: u16 = 1345;
    const ER_PROCACCESS_DENIED_ERROR: u16 = 1370;
    let code = if let Error::Server(error) = error { error.code } else { 0 };
    let privilege = match code {
        ER_VIEW_NO_EXPLAIN => Some("SHOW VIEW"),
        // Do not suggest a grant: EXECUTE would allow the agent's user to write.
        ER_PROCACCESS_DENIED_ERROR => None,
        _ => is_forbidden(error).then_some("SELECT"),
    };
    let grant = privilege
        .zip(schema)
        .map(|(privilege, schema)| gaps::grant(&format!("{privilege} ON {}.*", identifier(schema)), server));
    let why = format!("EXPLAIN failed for some queries with error {code}");
    grant.map_or_else(|| Missing::new(table, &why, ""), |grant| Missing::denied(table, &why, grant))
}

/// The text, if it is certainly one complete query without locks or side effects on the session.
fn explainable(sql: &str) -> Option<&str> {
    let query = sql.trim().trim_end_matches(';');
    // These are rejected even in literals, because the quoting rules of the sending session are unknown.
    let is_ambiguous = [";", "\\", "/*!", "/*M!"].iter().any(|part| query.contains(part));
    if is_ambiguous || sql.len() > EXAMPLE_BYTES_MAX || query.ends_with("...") {
        return None;
    }
    // Placeholders and variables have no value to explain.
    let code = redact::without_literals(&query.replace('?', "@"), Dialect::MySql).to_ascii_lowercase();
    let words: Vec<&str> =
        code.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty()).collect();
    let is_query = matches!(words.first(), Some(&"select" | &"with")) && words.contains(&"from");
    let is_excluded =
        |word: &&str| UNSAFE_WORDS.contains(word) || matches!(*word, "information_schema" | "performance_schema");
    (is_query && !code.contains('@') && !words.iter().any(is_excluded)).then_some(query)
}

/// `None` if the optimizer found that these arguments match no row, which says nothing about other arguments.
async fn explain(conn: &mut Conn, schema: Option<&str>, sql: &str) -> Result<Option<String>, Error> {
    // The default database marks the statement as the agent's.
    conn.query_drop("USE performance_schema").await?;
    // With autocommit, no lock outlives the `EXPLAIN`. Set the transaction mode every time, because a stored function
    // can change it.
    conn.query_drop("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED, READ ONLY").await?;
    if let Some(schema) = schema {
        conn.query_drop(format!("USE {}", identifier(schema))).await?;
    }
    let steps = rows(conn, &format!("EXPLAIN FORMAT=TRADITIONAL {sql}")).await?;
    let has_no_rows = |step: &Named| {
        let extra = text_ref(step, "extra").unwrap_or_default().to_ascii_lowercase();
        ["impossible", "no matching", "not found", "zero limit"].iter().any(|part| extra.contains(part))
    };
    Ok((!steps.iter().any(has_no_rows)).then(|| steps.iter().map(describe).collect::<Vec<_>>().join("\n")))
}

/// One step, from the fields that contain neither literals nor estimates.
fn describe(step: &Named) -> String {
    let fields = [("id", ""), ("select_type", " "), ("table", " table="), ("type", " access="), ("key", " key=")];
    let fields = fields.iter().filter_map(|(column, label)| Some(format!("{label}{}", text_ref(step, column)?)));
    // The details of a note, such as a pushed condition, follow its first words.
    let notes = text_ref(step, "extra").filter(|extra| !extra.is_empty()).into_iter();
    let notes = notes.filter_map(|extra| extra.split(['\'', '"']).next()).flat_map(|extra| extra.split("; "));
    let notes = notes.filter_map(|note| note.split(['(', ':']).next()).map(|note| format!("; {}", note.trim()));
    fields.chain(notes).collect::<String>().trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::explainable;

    #[test]
    fn only_single_plain_queries_are_explained() {
        for sql in ["SELECT a FROM t WHERE b = 'a@b, update?';", "/* app */ WITH c AS (SELECT 1) SELECT * FROM c"] {
            assert!(explainable(sql).is_some(), "{sql}");
        }
        for sql in [
            "SELECT a FROM t; DROP TABLE t",
            "ANALYZE SELECT a FROM t",
            "/*!80000 ANALYZE */ SELECT a FROM t",
            "WITH c AS (SELECT 1) DELETE FROM t",
            "SELECT a FROM t WHERE id = 1 FOR UPDATE",
            "SELECT a FROM t WHERE id = 1 LOCK IN SHARE MODE",
            "SELECT a FROM t WHERE id = GET_LOCK('a', 9)",
            "SELECT /*+ MAX_EXECUTION_TIME(99999) */ a FROM t",
            "SELECT a FROM t INTO OUTFILE 'a'",
            "SELECT a FROM t WHERE id = ?",
            "SELECT a FROM t WHERE id IN (1, ...",
        ] {
            assert_eq!(explainable(sql), None, "{sql}");
        }
    }
}
