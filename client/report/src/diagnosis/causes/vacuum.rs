//! Old row versions that are not removed.

use super::plans::{PLANS, more_work};
use super::settings::Trigger::{Raised, SetTo};
use super::{Cause, DEFAULTS, Explanation, errors, locks, settings};
use crate::Record;
use crate::diagnosis::case::{Case, Outcome, found, heaviest, optional, require};
use crate::diagnosis::evidence::Engine;
use crate::diagnosis::symptoms::Class::{Errors, Purge, SlightlySlower, Slower, Waits};
use crate::diagnosis::symptoms::Symptom;
use crate::diagnosis::text::{from_to, is_maintenance, is_write, mentions, names, plain, shape, shares_table};
use crate::model::{Grade, Link};
use crate::units::{number, seconds};

/// The minimum age for a transaction to be blamed for old row versions.
const AGE_MIN_S: f64 = 30.0;

const KEEPS_VERSIONS: &str = "keeps old row versions from being removed";

/// Finds a table of the statement whose dead rows have multiplied. Returns its name and the evidence.
fn dead_rows<'a>(case: Case<'a>, symptom: &Symptom) -> Outcome<(&'a str, Link)> {
    let tables = case.since(900.0).tables()?;
    let own = tables.rows.iter().filter(|row| names(symptom.statement(), row.string("table_name")));
    let table = found(heaviest(own, |row| row.value("dead_rows")))?;
    let (name, fewest, most) = (table.string("table_name"), table.value("fewest_dead_rows"), table.value("dead_rows"));
    require(most >= (2.0 * fewest).max(5000.0))?;
    Ok((name, tables.claim(format!("Dead rows in table {name} rose {}.", from_to(fewest, most)))))
}

/// Finds the transaction on the case's node that prevents the removal of old row versions. If the server does not show
/// which transactions have a snapshot, the oldest one is coincident.
pub(super) fn snapshot_holder(case: Case<'_>, statement: &str, effect: &str) -> Outcome<Explanation> {
    let (transactions, sessions) = (case.transactions()?, case.sessions()?);
    let is_other = |query: &str| query.is_empty() || !is_maintenance(query) && shape(query) != shape(statement);
    let old = transactions.rows.iter().filter(|row| row.value("seconds") >= AGE_MIN_S && is_other(row.string("query")));
    // Later snapshots inherit the horizon of a transaction that has written, so that one wins a tie.
    let horizon = |row: &&Record| row.value("xmin_age") + row.number("backend_xid").map_or(0.0, |_| 0.5);
    // InnoDB keeps a snapshot for a whole transaction from REPEATABLE READ on, and otherwise for one statement.
    let has_view = |row: &&Record| {
        let is_running = |session: &Record| session.text("info").is_some() && session.value("time") >= AGE_MIN_S;
        mentions(row.string("isolation"), &["repeatable", "serializable"])
            || sessions.find(|session| session.count("id") == row.count("session_id") && is_running(session)).is_some()
    };
    let (row, grade) = match (heaviest(old.clone(), horizon), old.clone().find(has_view)) {
        (Some(row), _) => (row, Grade::Observed),
        (None, Some(row)) if case.engine()? == Engine::Mysql => (row, Grade::Measured),
        _ => (found(old.clone().next())?, Grade::Coincident),
    };
    let effect = if grade == Grade::Coincident { String::new() } else { format!(", which {effect}") };
    let deed = transactions.claim(format!("stayed in one transaction for {}{effect}", seconds(row.value("seconds"))));
    locks::blame(case, row.count("session_id"), row, Link { grade, ..deed.about(row.text("query")) })
}

/// Finds the transaction, standby or replication slot that prevents the removal of old row versions.
fn horizon_holder(case: Case<'_>, symptom: &Symptom) -> Outcome<Explanation> {
    let local = optional(snapshot_holder(case, symptom.statement(), KEEPS_VERSIONS))?;
    let local = local.map(|holder| holder.advise("Limit how long transactions may stay open."));
    match optional(standby_feedback(case))? {
        Some(standby) if local.as_ref().is_none_or(|holder| holder.grade() == Grade::Coincident) => Ok(standby),
        _ => found(local),
    }
}

fn standby_feedback(case: Case<'_>) -> Outcome<Explanation> {
    let from = format!("history.replication_topology WHERE {} AND xmin_age >= 100", case.sampled());
    let links =
        case.query("Standby feedback", format!("SELECT channel, xmin_age FROM {from} ORDER BY xmin_age DESC LIMIT 1"))?;
    let link = found(links.rows.first())?;
    let (name, age) = (link.string("channel"), number(link.value("xmin_age")));
    let feedback = links
        .claim(format!("Standby or slot {name} held back vacuum by {age} transactions, through hot_standby_feedback."));
    let explanation = Explanation::new(feedback.observed())
        .advise("End the long query on that standby, or drop the slot if it is unused.");
    for replica in case.replicas()? {
        if let Some(holder) = optional(snapshot_holder(replica, "", KEEPS_VERSIONS))? {
            return Ok(explanation.caused_by(holder));
        }
    }
    Ok(explanation)
}

/// Dead rows or InnoDB's history list grow while an old transaction, a prepared transaction, a standby or a slot
/// prevents their removal. PostgreSQL names the holder of the oldest snapshot. In InnoDB, it follows from the isolation
/// level.
pub(super) const OLD_SNAPSHOT: Cause = Cause {
    id: "old_snapshot",
    title: "Old transaction holds back cleanup",
    symptoms: &[Slower, SlightlySlower, Waits, Purge],
    engines: &[Engine::Mysql, Engine::Postgres],
    needs: &["transactions"],
    test: |case, symptom| {
        const AGES: &[&str] = &["oldest_xmin_age", "Innodb_history_list_length"];
        let (ages, usual) = (case.gauges(AGES)?, case.usual().gauges(AGES)?.first("low"));
        require(ages.first("high") >= (2.0 * usual).max(200.0))?;
        let work = optional(more_work(case, symptom))?;
        let backlog = if case.engine()? == Engine::Postgres {
            require(work.is_some() || symptom.class == Slower)?;
            Some(dead_rows(case, symptom)?.1)
        } else if symptom.class == Purge {
            None
        } else {
            // InnoDB does not count the old versions that a read skips.
            let writes = case.workload()?.total(|one| {
                if is_write(one.text) && shares_table(symptom.statement(), one.text) {
                    one.now.sum("sum_affected_rows")
                } else {
                    0.0
                }
            });
            require(work.is_none() && writes >= 1000.0)?;
            Some(ages.claim(format!(
                "InnoDB's history list of unpurged changes grew {}.",
                from_to(usual, ages.first("high"))
            )))
        };
        Ok(horizon_holder(case, symptom)?.through(backlog).through(work))
    },
    ..DEFAULTS
};

/// The statement reads more, and the dead rows of its table have multiplied without an old transaction.
pub(super) const DEAD_ROWS: Cause = Cause {
    id: "dead_rows",
    title: "Vacuum is behind",
    engines: &[Engine::Postgres],
    needs: &["table_activity"],
    test: |case, symptom| {
        let work = more_work(case, symptom)?;
        let (table, claim) = dead_rows(case, symptom)?;
        let is_tuning = |text: &str| names(text, table) && mentions(text, &["autovacuum_"]);
        let tuning =
            case.since(900.0).ran("The table's autovacuum options were changed.", is_tuning)?.map(Link::measured);
        // Dead rows take time to accumulate, so the change can be older than the onset.
        let triggers = [SetTo("autovacuum track_counts", "off"), Raised("autovacuum_vacuum_* autovacuum_naptime")];
        let change = optional(settings::changed(case.onset().since(900.0), symptom, &triggers))?;
        let writer =
            case.onset().ran("This statement changed the table.", |text| is_write(text) && names(text, table))?;
        let sql = plain(table).map(|table| format!("VACUUM (VERBOSE, ANALYZE) {table}"));
        Ok(Explanation::new(claim).through(work).because(tuning).caused_by(change).detail(writer).run(
            case,
            "Vacuum the table, and check why autovacuum did not.",
            sql,
        ))
    },
    ..PLANS
};

/// The server refuses writes because transaction or multixact IDs are about to wrap around.
pub(super) const WRAPAROUND: Cause = Cause {
    id: "wraparound",
    title: "Transaction ID wraparound",
    symptoms: &[Errors],
    engines: &[Engine::Postgres],
    test: |case, symptom| {
        let ages = case.gauges(&["xid_age", "multixact_age"])?;
        let age = found(ages.find(|row| row.value("high") >= 2.14e9))?;
        let claim = ages.claim(format!(
            "{} reached {}, so the server refuses writes to prevent wraparound.",
            age.string("name"),
            number(age.value("high"))
        ));
        let explanation = Explanation::new(claim).caused_by(optional(horizon_holder(case, symptom))?);
        let select = "schema_name, table_name, xid_age FROM cluster_table_activity";
        Ok(explanation.through(errors::with_code(case, &["54000"])?).inspect(
            case,
            "Vacuum the oldest tables.",
            select,
            "ORDER BY xid_age DESC LIMIT 20",
        ))
    },
    ..DEFAULTS
};
