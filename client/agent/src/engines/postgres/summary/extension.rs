//! The queries of `pg_stat_statements`.

use std::collections::BTreeSet;

use tokio_postgres::Error;
use unum_sdk::DiagnosticCode;

use super::TABLE;
use crate::engines::postgres::session::{Session, bytes_of};
use crate::readers::rows::{Named, TEXT_BYTES_MAX, text, text_ref};
use crate::readers::statements::TOTALS_MAX;
use crate::source::Missing;

/// Looks up beforehand whether the extension can be read, because the server logs each failure. A configuration file
/// can define a setting of a library that is not loaded, but hardly all three.
const EXTENSION: &str = "SELECT extnamespace::regnamespace::text AS schema, split_part(extversion, '.', 2) AS minor, \
    has_schema_privilege(extnamespace, 'USAGE') AS may_use, (current_setting('pg_stat_statements.max', true), \
    current_setting('pg_stat_statements.save', true), current_setting('pg_stat_statements.track_utility', true)) IS NOT NULL AS is_loaded \
    FROM pg_extension WHERE extname = 'pg_stat_statements'";

/// The number of bytes that are read of each text. It exceeds the published size, because redaction shortens a text.
pub(super) const TEXT_READ_BYTES: usize = 2 * TEXT_BYTES_MAX;

/// The fields of an entry in the column `totals`.
pub(super) const TOTALS_FIELDS: [&str; 6] =
    ["entry", "digest", "is_top_level", "exec_count", "sum_latency", "first_seen"];

/// The fields of an entry in the column `texts`.
pub(super) const TEXT_FIELDS: [&str; 4] = ["entry", "digest", "is_top_level", "hex"];

/// The installed `pg_stat_statements`, whose columns depend on the extension's version rather than the server's.
#[derive(Debug)]
pub(in crate::engines::postgres) struct Extension {
    /// The quoted schema name.
    schema: String,
    /// 11 for version 1.11.
    minor: u32,
}

impl Extension {
    /// Returns the extension, or why it cannot be read.
    pub(in crate::engines::postgres) async fn find(session: &Session) -> Result<Result<Self, Missing>, Error> {
        let row = session.rows(EXTENSION).await?.concat();
        let minor = text_ref(&row, "minor").and_then(|minor| minor.parse().ok());
        let Some((schema, minor)) = text(&row, "schema").zip(minor) else {
            let why = "the extension pg_stat_statements is not installed in this database";
            let place = if session.server.is_standby { "on the primary, run " } else { "" };
            let missing = Missing::new(TABLE, why, format!("{place}CREATE EXTENSION pg_stat_statements;"));
            return Ok(Err(missing.with_code(DiagnosticCode::MissingExtension)));
        };
        Ok(if text_ref(&row, "may_use") != Some("t") {
            let grant = format!("GRANT USAGE ON SCHEMA {schema} TO {};", session.server.user);
            Err(Missing::denied(TABLE, format!("permission denied for schema {schema}"), grant))
        } else if text_ref(&row, "is_loaded") != Some("t") {
            let remedy = "add pg_stat_statements to shared_preload_libraries, and restart the server";
            Err(Missing::new(TABLE, "the library pg_stat_statements is not loaded", remedy))
        } else {
            Ok(Self { schema, minor })
        })
    }

    fn time(&self) -> &'static str {
        if self.minor >= 8 { "exec_time" } else { "time" }
    }

    /// The expressions for [`TOTALS_FIELDS`]. Times are in nanoseconds.
    fn totals(&self) -> [String; 6] {
        [
            "s.dbid || '/' || s.userid".to_owned(),
            "s.queryid".to_owned(),
            if self.minor >= 9 { "s.toplevel" } else { "NULL" }.to_owned(),
            "s.calls".to_owned(),
            format!("(s.total_{} * 1e6)::bigint", self.time()),
            if self.minor >= 11 { "date_part('epoch', s.stats_since)" } else { "NULL" }.to_owned(),
        ]
    }

    /// Selects the counters of the statements with these digests, and one more row whose column `totals` lists all
    /// statements. The server copies every entry for each call of the function, so both share one.
    pub(super) fn counters_and_totals(&self, digests: &BTreeSet<&str>) -> String {
        let (schema, fields) = (&self.schema, self.totals().join(", ' ', "));
        let counters = self.counters_from("entries", digests);
        format!(
            "WITH entries AS MATERIALIZED (SELECT * FROM {schema}.pg_stat_statements(false) LIMIT {TOTALS_MAX}) \
             SELECT * FROM (SELECT string_agg(concat({fields}), ',') AS totals FROM entries s) t FULL JOIN ({counters}) c ON false"
        )
    }

    /// Selects the counters of the statements with these digests.
    pub(super) fn counters(&self, digests: &BTreeSet<&str>) -> String {
        self.counters_from(&format!("{}.pg_stat_statements(false)", self.schema), digests)
    }

    fn counters_from(&self, entries: &str, digests: &BTreeSet<&str>) -> String {
        let named = self.totals().into_iter().zip(TOTALS_FIELDS).map(|(value, name)| format!("{value} AS {name}"));
        let (totals, time, filter) = (named.collect::<Vec<_>>().join(", "), self.time(), filter(digests));
        let io_time = match self.minor {
            ..=9 => "s.blk_read_time + s.blk_write_time",
            10 => "s.blk_read_time + s.blk_write_time + s.temp_blk_read_time + s.temp_blk_write_time",
            _ => {
                "s.shared_blk_read_time + s.shared_blk_write_time + s.local_blk_read_time + s.local_blk_write_time \
                 + s.temp_blk_read_time + s.temp_blk_write_time"
            }
        };
        let more = match self.minor {
            ..=7 => "",
            _ => ", s.wal_bytes AS sum_wal_bytes, (s.total_plan_time * 1e6)::bigint AS sum_compile_latency",
        };
        // If the agent logs in as a superuser, other clients may share its role, so `is_monitoring` is NULL and the
        // text decides.
        format!(
            "SELECT {totals}, d.datname AS schema_name, r.rolname AS sample_user, \
             (s.mean_{time} * 1e6)::bigint AS avg_latency, (s.min_{time} * 1e6)::bigint AS min_latency, \
             (s.max_{time} * 1e6)::bigint AS max_latency, s.rows::float8 / greatest(s.calls, 1) AS avg_result_rows, \
             s.rows AS sum_result_rows, s.shared_blks_hit AS sum_blocks_hit, s.shared_blks_read AS sum_blocks_read, \
             s.temp_blks_written * current_setting('block_size')::bigint AS sum_temp_bytes, \
             (({io_time}) * 1e6)::bigint AS sum_io_time, \
             r.rolname = current_user AND nullif(NOT r.rolsuper, false) AS is_monitoring{more} \
             FROM {entries} s LEFT JOIN pg_database d ON d.oid = s.dbid LEFT JOIN pg_roles r ON r.oid = s.userid WHERE {filter}"
        )
    }

    /// Selects one row with the `texts` of the statements with these digests, and the `bytes` of all texts. The server
    /// loads them all, whatever the digests.
    pub(super) fn texts(&self, digests: &BTreeSet<&str>) -> String {
        let (schema, key, filter) = (&self.schema, self.totals()[..3].join(", ' ', "), filter(digests));
        let bytes = bytes_of("s.query");
        format!(
            "SELECT string_agg(concat({key}, ' ', encode(substr({bytes}, 1, {TEXT_READ_BYTES}), 'hex')), ',') \
             FILTER (WHERE {filter}) AS texts, sum(octet_length(s.query)) AS bytes FROM {schema}.pg_stat_statements(true) s"
        )
    }

    /// The eviction count and the reset time, as status variables.
    pub(in crate::engines::postgres) fn info(&self) -> Option<String> {
        let from = format!("{}.pg_stat_statements_info s, jsonb_each_text(to_jsonb(s))", self.schema);
        (self.minor >= 9)
            .then(|| format!("SELECT NULL::text AS schema, 'statements.' || key AS name, value FROM {from}"))
    }
}

/// The digests are one constant. With a list, each length would add an entry to `pg_stat_statements`.
fn filter(digests: &BTreeSet<&str>) -> String {
    let digests = digests.iter().copied().collect::<Vec<_>>().join(",");
    format!("s.queryid IN (SELECT unnest('{{{digests}}}'::bigint[]))")
}

/// Splits a list of entries into rows. An empty field is NULL.
pub(super) fn entries<'a>(list: &'a str, fields: &'static [&'static str]) -> impl Iterator<Item = Named> + 'a {
    list.split_terminator(',').map(move |entry| {
        let cells = fields.iter().zip(entry.split(' ')).filter(|(_, value)| !value.is_empty());
        cells.map(|(name, value)| ((*name).to_owned(), value.into())).collect()
    })
}
