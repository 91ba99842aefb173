//! Why statements fail. Codes are MySQL's and TiDB's numbers, PostgreSQL's SQLSTATEs and Redis's prefixes.

use super::settings::Trigger::{Changed, Lowered, SetTo};
use super::{Cause, DEFAULTS, Depth, Explanation, SQL_ENGINES, settings};
use crate::Record;
use crate::diagnosis::case::{Case, Outcome, found, heaviest, optional, require};
use crate::diagnosis::evidence::Engine;
use crate::diagnosis::symptoms::Class::{Crash, Down, Errors};
use crate::diagnosis::symptoms::Symptom;
use crate::diagnosis::text::{
    from_to, is_ddl, is_write, mentions, names, quoted, removed, shares_table, starts_with, tables,
};
use crate::events::is_account_change;
use crate::model::Link;
use crate::units::{counted, number};

/// The minimum share of the new errors that a cause must account for.
const SHARE_MIN: f64 = 0.3;

const ERRORS: Cause = Cause { symptoms: &[Errors], engines: SQL_ENGINES, needs: &["database_errors"], ..DEFAULTS };

/// Describes the most frequent matching error, if the matching errors are at least `SHARE_MIN` of the new errors.
pub(super) fn matching(case: Case<'_>, test: impl Fn(&Record) -> bool) -> Outcome<Option<Link>> {
    let mut errors = case.new_errors()?;
    // Ignore errors without a code, and `25P02` and `EXECABORT`, which only follow another error in the same
    // transaction.
    errors.retain(|(row, _)| !["", "25P02", "EXECABORT"].contains(&row.string("code")));
    let all: f64 = errors.iter().map(|(_, count)| count).sum();
    errors.retain(|(row, _)| test(row));
    let own: f64 = errors.iter().map(|(_, count)| count).sum();
    let Some((row, _)) = heaviest(&errors, |(_, count)| *count).filter(|_| own >= (SHARE_MIN * all).max(2.0)) else {
        return Ok(None);
    };
    let (evidence, code) = (case.errors()?, row.string("code"));
    let part =
        |column, before, after| row.text(column).map(|text| format!("{before}{text}{after}")).unwrap_or_default();
    let count =
        evidence.sum("error_count", |other| other.string("code") == code && other.text("user") == row.text("user"));
    let (name, user, message) =
        (part("error_name", " (", ")"), part("user", " for user ", ""), part("message", ": \"", "\""));
    let text = format!("Error {code}{name} occurred {}{user}{message}.", counted(count as u64, "time"));
    let extra: f64 = errors.iter().filter(|(other, _)| other.string("code") == code).map(|(_, count)| count).sum();
    Ok(Some(evidence.claim(text).about(row.text("digest_text")).observed().sharing(extra / all)))
}

pub(super) fn with_code(case: Case<'_>, codes: &[&str]) -> Outcome<Option<Link>> {
    matching(case, |row| codes.contains(&row.string("code")))
}

/// Describes the new error that has one of `codes`. If history has no error codes at all, other evidence must decide.
fn code_unless_unknown(case: Case<'_>, codes: &[&str]) -> Outcome<Option<Link>> {
    let error = with_code(case, codes)?;
    require(error.is_some() || matching(case, |_| true)?.is_none())?;
    Ok(error)
}

/// Describes the rise of some status counters, if they at least tripled and grew by at least three.
pub(super) fn counter_rise(case: Case<'_>, names: &[&str], what: &str) -> Outcome<Option<Link>> {
    let (counters, (usual, now)) = (case.counters()?, case.rates(names)?);
    let total = counters.named(names, "total");
    Ok((total >= 3.0 && now >= 3.0 * usual)
        .then(|| counters.claim(format!("The server counted {} {what}.", number(total)))))
}

/// Builds an explanation from an effect, its reason, or both.
pub(super) fn either(effect: Option<Link>, reason: Option<Link>) -> Outcome<Explanation> {
    Ok(match effect {
        Some(effect) => Explanation::new(effect).because(reason),
        None => Explanation::new(found(reason)?),
    })
}

/// Finds a schema change of an object that the failing statement uses. It is measured if it removes what the statement
/// names, or is about a column, constraint or index that the error names.
fn related_ddl(case: Case<'_>, symptom: &Symptom, error: Option<&Link>) -> Outcome<Option<Link>> {
    let statement = error.and_then(|error| error.statement.as_deref()).unwrap_or(symptom.statement());
    let removes = |ddl: &str| removed(ddl).iter().any(|name| names(statement, name));
    let mut subjects = quoted(error.map_or("", |error| &error.text));
    subjects.retain(|name| !tables(statement).contains(name));
    case.onset().ran_connected(
        "The schema of an object that the statement uses changed.",
        |ddl| is_ddl(ddl) && (shares_table(statement, ddl) || starts_with(ddl, &["drop"]) && removes(ddl)),
        |ddl| removes(ddl) || subjects.iter().any(|name| names(ddl, name)),
    )
}

/// Errors, checksum failures or log messages report damaged pages, tables or indexes.
pub(super) const CORRUPTION: Cause = Cause {
    id: "corruption",
    title: "Damaged data",
    symptoms: &[Crash, Down, Errors],
    test: |case, _| {
        let error =
            with_code(case, &["XX001", "XX002", "58P01", "1034", "1194", "1195", "1712", "1877", "145", "8133"])?;
        let logged = case.logged(&[
            "corrupt page",
            "page corruption",
            "is corrupt",
            "invalid page",
            "marked as crashed",
            "input/output error",
        ])?;
        let sign = found(error.or(logged).or(counter_rise(case, &["checksum_failures"], "checksum failures")?))?;
        Ok(Explanation::new(sign)
            .advise("Copy the data directory, check the storage, and fail over or restore from a backup."))
    },
    ..ERRORS
};

/// A sequence or auto-increment column of the failing statement's table has no values left, or the error says so.
pub(super) const KEY_EXHAUSTED: Cause = Cause {
    id: "key_exhausted",
    title: "Exhausted key range",
    needs: &["sequence_usage"],
    test: |case, symptom| {
        let error = code_unless_unknown(case, &["22003", "2200H", "1062", "1264", "1467", "1690", "167", "4084"])?;
        // Agents read the table every five minutes, so the last value can be short of the limit.
        let from = format!("history.sequence_usage WHERE {} AND used_ratio >= 0.98", case.widened(0, 5).sampled());
        let sequences =
            case.query("Sequences", format!("SELECT * FROM {from} ORDER BY remaining, table_name LIMIT 100"))?;
        let Some(row) =
            sequences.find(|row| is_write(symptom.statement()) && names(symptom.statement(), row.string("table_name")))
        else {
            let error = found(with_code(case, &["2200H", "1467", "167", "4084"])?)?;
            return Ok(Explanation::new(error).advise("Widen the key column and its sequence to bigint."));
        };
        let (table, column, left) =
            (row.string("table_name"), row.string("column_name"), counted(row.count("remaining"), "value"));
        let text = format!(
            "Key column {table}.{column} is at the limit of its type, beyond which values are out of range: {left} remained at the last reading."
        );
        let advice = format!(
            "Widen {table}.{column} to bigint. That rewrites the table, so use an online method for a large one."
        );
        Ok(Explanation::new(sequences.claim(text)).through(error).advise(advice))
    },
    ..ERRORS
};

/// Writes fail on a server that is read-only or a replica.
pub(super) const READ_ONLY: Cause = Cause {
    id: "read_only",
    title: "Writes to a read-only server",
    engines: &[],
    settings: &[SetTo("*read_only", "on"), Changed("replicaof")],
    test: |case, symptom| {
        let error = code_unless_unknown(case, &["25006", "1290", "1792", "1836", "READONLY"])?;
        let names = ["read_only", "default_transaction_read_only", "in_hot_standby"];
        let is_on = |row: &crate::Record| row.string("value").eq_ignore_ascii_case("on");
        let mut settings = case.onset().settings(&names)?;
        // Agents read settings less often than counters, so the change can show after the first failures.
        if settings.find(is_on).is_none() {
            settings = case.widened(0, 1).settings(&names)?;
        }
        let setting = settings.find(is_on);
        let state = setting
            .map(|row| settings.claim(format!("The server is read-only: {} is on.", row.string("name"))).observed());
        let is_new_client = symptom.statement().is_empty()
            && case.rates(&["conflicts"])?.1 == 0.0
            && case.rates(&["xact_rollback"])?.1 > 0.0;
        require(error.is_some() || is_write(symptom.statement()) || is_new_client)?;
        Ok(either(error, state)?
            .advise("Send writes to the primary. If this server is meant to be it, make it writable."))
    },
    ..ERRORS
};

/// A standby canceled queries because they conflicted with the changes that it had to replay.
pub(super) const RECOVERY_CONFLICT: Cause = Cause {
    id: "recovery_conflict",
    title: "Conflict with recovery",
    engines: &[Engine::Postgres],
    needs: &[],
    settings: &[SetTo("hot_standby_feedback", "off"), Lowered("max_standby*")],
    test: |case, _| {
        let count = counter_rise(case, &["conflicts"], "queries that were canceled by a conflict with recovery")?;
        let error = matching(case, |row| mentions(row.string("message"), &["conflict with recovery"]))?;
        let settings = case.settings(&["hot_standby_feedback", "max_standby_streaming_delay"])?;
        let mut explanation = either(error, count)?;
        explanation.details.extend(
            settings
                .rows
                .iter()
                .map(|row| settings.claim(format!("{} is {}.", row.string("name"), row.string("value")))),
        );
        Ok(explanation.advise("Turn hot_standby_feedback on, at the cost of bloat, or raise max_standby_streaming_delay, at the cost of lag."))
    },
    ..ERRORS
};

/// Statements fail for lack of a privilege. A `REVOKE` at that time is named.
pub(super) const PRIVILEGES: Cause = Cause {
    id: "missing_privilege",
    title: "Missing privilege",
    engines: &[],
    test: |case, symptom| {
        let error = code_unless_unknown(case, &["42501", "1044", "1142", "1143", "1227", "1370", "1449", "NOPERM"])?;
        let statement = error.as_ref().and_then(|error| error.statement.as_deref()).unwrap_or(symptom.statement());
        let change = case.onset().ran_connected(
            "Privileges were changed.",
            |text| starts_with(text, &["revoke"]) || error.is_some() && is_account_change(text),
            |text| shares_table(statement, text) || error.is_some() && mentions(text, &["*", "all tables", "acl "]),
        )?;
        Ok(either(error, change)?.advise("Grant the privilege to the application's user."))
    },
    ..ERRORS
};

/// Statements refer to a column, table or function that does not exist, or began to fail when their table was altered.
pub(super) const SCHEMA_MISMATCH: Cause = Cause {
    id: "schema_mismatch",
    title: "Statement and schema do not match",
    settings: &[Changed("sql_mode search_path")],
    test: |case, symptom| {
        const CODES: &str = "42703 42P01 42883 42804 42702 42601 42P10 0A000 1049 1052 1054 1055 1064 1136 1146 1176 1267 1305 1356 1412";
        let error = code_unless_unknown(case, &CODES.split(' ').collect::<Vec<_>>())?;
        let change = related_ddl(case, symptom, error.as_ref())?;
        Ok(either(error, change)?
            .advise("Revert the migration or the deployment, so that application and schema match."))
    },
    ..ERRORS
};

/// Statements exceed a limit of the server, such as that on prepared statements, open files, locks, packet size,
/// temporary files or memory per query.
pub(super) const RESOURCE_LIMIT: Cause = Cause {
    id: "resource_limit",
    title: "Exceeded server limit",
    test: |case, symptom| {
        const CODES: &str =
            "53000 53200 53400 54000 54001 1016 1038 1104 1114 1135 1153 1197 1206 1301 1461 8004 8175 8176";
        let error = code_unless_unknown(case, &CODES.split(' ').collect::<Vec<_>>())?;
        let (handles, limit) =
            (case.gauges(&["Prepared_stmt_count"])?, case.settings(&["max_prepared_stmt_count"])?.first("value"));
        if limit > 0.0 && handles.first("high") >= 0.98 * limit {
            let rise = from_to(case.usual().gauges(&["Prepared_stmt_count"])?.first("low"), handles.first("high"));
            let leak = handles.claim(format!(
                "Open prepared statements rose {rise}, and max_prepared_stmt_count is {}.",
                number(limit)
            ));
            let sql = "SELECT OWNER_THREAD_ID, SQL_TEXT, COUNT(*) FROM performance_schema.prepared_statements_instances GROUP BY 1, 2 ORDER BY 3 DESC LIMIT 10";
            let advice = "Find the client that does not close its statements.";
            return lowered_limit(
                case,
                symptom,
                Explanation::new(leak).through(error).run(case, advice, sql.to_owned()),
            );
        }
        let advice = "Reduce what the statement needs, or raise the limit. A full table can mean a full disk.";
        lowered_limit(case, symptom, Explanation::new(found(error)?).advise(advice))
    },
    ..ERRORS
};

/// Continues the chain with a limit that was lowered at the onset, if the culprit's text names it.
fn lowered_limit(case: Case<'_>, symptom: &Symptom, explanation: Explanation) -> Outcome<Explanation> {
    let words = explanation.culprit().text.to_lowercase().replace(|c: char| !c.is_alphanumeric() && c != '_', " ");
    Ok(explanation.caused_by(optional(settings::changed(case.onset(), symptom, &[Lowered(&words)]))?))
}

/// Concurrent transactions fail with serialization errors or optimistic write conflicts.
pub(super) const WRITE_CONFLICT: Cause = Cause {
    id: "write_conflict",
    title: "Conflicting transactions",
    settings: &[SetTo("*isolation", "serializable repeatable*"), SetTo("*txn_mode", "optimistic")],
    test: |case, _| {
        let error = found(with_code(case, &["40001", "1020", "3101", "9007", "8002"])?)?;
        Ok(Explanation::new(error)
            .advise("Retry these transactions, keep them short, or use a weaker isolation level."))
    },
    ..ERRORS
};

/// Values violate a constraint or do not fit their column. A schema change or sequence reset at that time is named.
pub(super) const REJECTED_DATA: Cause = Cause {
    id: "rejected_data",
    title: "Rejected values",
    settings: &[Changed("sql_mode"), SetTo("foreign_key_checks", "on")],
    test: |case, symptom| {
        const CODES: &str = "1048 1062 1264 1265 1292 1364 1366 1406 1451 1452 1526 1644 1690 3819 4025 P0001";
        let is_data = |code: &str| {
            CODES.split(' ').any(|own| own == code)
                || code.len() == 5 && (code.starts_with("22") || code.starts_with("23"))
        };
        let error = found(matching(case, |row| is_data(row.string("code")))?)?;
        let reset = case.onset().ran_connected(
            "A sequence was set to another value.",
            |text| mentions(text, &["setval", "alter sequence"]),
            |_| mentions(&error.text, &["23505", "1062"]),
        )?;
        let change =
            [reset, related_ddl(case, symptom, Some(&error))?].into_iter().flatten().max_by_key(|link| link.grade);
        Ok(Explanation::new(error)
            .because(change)
            .advise("Correct the values that the application sends, or the table's definition."))
    },
    ..ERRORS
};

const STATEMENT_TIMEOUTS: &[&str] = &["57014", "1317", "1969", "3024"];
const LOCK_TIMEOUTS: &[&str] = &["55P03", "1205", "3572"];

fn counted_timeouts(case: Case<'_>) -> Outcome<Option<Link>> {
    counter_rise(case, &["Max_execution_time_exceeded", "Max_statement_time_exceeded"], "statement timeouts")
}

/// Finds evidence that statements exceed their time limit.
pub(super) fn timeouts(case: Case<'_>) -> Outcome<Link> {
    found(with_code(case, STATEMENT_TIMEOUTS)?.or(counted_timeouts(case)?))
}

/// Statements are canceled by a statement or lock timeout. The cause of the slowness continues the chain. A lowered
/// timeout does so only if the server was not busier than usual.
pub(super) const TIMEOUT: Cause = Cause {
    id: "timeout",
    title: "Timeouts",
    test: |case, symptom| {
        let error = with_code(case, &[STATEMENT_TIMEOUTS, LOCK_TIMEOUTS].concat())?;
        let explanation = Explanation::new(found(error.or(counted_timeouts(case)?))?)
            .advise("Find out why the statement is slow before you raise the timeout.");
        let mut limits = Vec::new();
        if optional(timeouts(case))?.is_some() {
            limits.extend(["statement_timeout", "max_execution_time", "max_statement_time"]);
        }
        if with_code(case, LOCK_TIMEOUTS)?.is_some() {
            limits.extend(["lock_timeout", "*lock_wait_timeout"]);
        }
        let names: Vec<&str> = limits.iter().map(|limit| limit.trim_start_matches('*')).collect();
        let sets_limit = |link: &Link| link.statement.as_deref().is_some_and(|text| mentions(text, &names));
        let change = match optional(settings::changed(case.onset(), symptom, &[Lowered(&limits.join(" "))]))? {
            None => role_default(case, &names)?.filter(sets_limit).map(Explanation::new),
            change => change,
        };
        // A lower timeout ends statements sooner, so it cannot add database time.
        let is_busier = case.activity()?.seconds(|_| true) >= 0.2 * case.range.seconds;
        let change = change.map(|change| if is_busier { change.measured_if(false) } else { change });
        Ok(explanation.depth(Depth::Consequence).caused_by(change))
    },
    ..ERRORS
};

/// Finds an ALTER of a user or database, whose defaults do not appear in the server's settings. It is measured if it
/// contains one of `parts`.
pub(super) fn role_default(case: Case<'_>, parts: &[&str]) -> Outcome<Option<Link>> {
    case.onset().ran_connected(
        "A user or database was altered.",
        |text| is_account_change(text) || starts_with(text, &["alter database"]),
        |text| mentions(text, parts),
    )
}

/// Any other error accounts for most of the new failures.
pub(super) const OTHER: Cause = Cause {
    id: "other_error",
    title: "Other error",
    engines: &[],
    test: |case, symptom| {
        let error = matching(case, |_| true)?;
        let flush = case.onset().ran_connected(
            "The server's scripts were removed.",
            |text| starts_with(text, &["script flush", "function flush"]),
            |_| error.as_ref().is_some_and(|error| mentions(&error.text, &["script", "function"])),
        )?;
        let change = related_ddl(case, symptom, error.as_ref())?.or(flush).or(role_default(case, &[])?);
        let explanation = either(error, change)?.depth(Depth::Proximate);
        let select = "code, `user`, message, digest_text, error_count, last_seen FROM cluster_database_errors";
        Ok(explanation.inspect(case, "List the latest errors.", select, "ORDER BY last_seen DESC"))
    },
    ..ERRORS
};
