//! Why replicas lag or stop, and how they hold up their primary.

use super::errors::{either, matching, with_code};
use super::outages::outage;
use super::settings::Trigger::{Changed, Lowered, Raised, SetTo};
use super::{Cause, DEFAULTS, Depth, Explanation, locks, settings, vacuum, waits};
use crate::Record;
use crate::diagnosis::case::{Case, Outcome, found, heaviest, optional, require};
use crate::diagnosis::evidence::{Engine, in_class, in_event};
use crate::diagnosis::symptoms::Class::{
    Archiving, Errors, Heavier, Lag, Locks, Resyncs, Retention, Slower, Stopped, Unprotected, Waits,
};
use crate::diagnosis::text::{is_maintenance, is_write, mentions, names, plain, starts_with};
use crate::diagnosis::workload::Statement;
use crate::model::Link;
use crate::units::{bytes, number, seconds};

const REPLICA: Cause = Cause { symptoms: &[Lag], engines: &[Engine::Mysql, Engine::Postgres], ..DEFAULTS };

/// Extends the range backwards to include the time in which the replication lag began to grow.
fn build_up(case: Case<'_>) -> Case<'_> {
    case.since(60.0).widened(1, 0)
}

fn applier_state(session: &Record) -> &str {
    let is_applier = session.string("user") == "system user" || session.string("command") == "startup";
    if is_applier { session.text("wait").unwrap_or(session.string("state")) } else { "" }
}

/// Finds evidence that the replication applier's state contained one of these substrings.
fn applier(case: Case<'_>, states: &[&str]) -> Outcome<Option<Link>> {
    let sessions = case.sessions()?;
    let session = sessions.find(|row| mentions(applier_state(row), states));
    Ok(session.map(|row| {
        sessions
            .claim(format!("The applier was in the state \"{}\".", applier_state(row)))
            .about(row.text("info"))
            .observed()
    }))
}

/// The first replica that was down, disconnected or behind.
fn failed_replica(case: Case<'_>) -> Outcome<Option<Link>> {
    for replica in case.since(300.0).replicas()?.into_iter().map(|replica| case.on(replica.node)) {
        if let Some(down) = outage(replica)? {
            return Ok(Some(Link { text: format!("Replica {}", down.text), ..down }));
        }
        let links = replica.replication()?;
        if let Some(link) = links.find(|row| {
            row.string("role") == "replica" && (row.number("is_running") == Some(0.0) || row.value("lag_s") >= 5.0)
        }) {
            let state = if link.count("is_running") == 0 {
                "was not replicating".into()
            } else {
                format!("lagged by {}", seconds(link.value("lag_s")))
            };
            return Ok(Some(links.claim(format!("Replica {} {state}.", replica.node))));
        }
    }
    Ok(None)
}

/// Commits wait for a synchronous replica, or writes are refused for lack of one. A replica that was down,
/// disconnected or behind is named.
pub(super) const SYNCHRONOUS: Cause = Cause {
    id: "synchronous_replica",
    title: "Missing or slow synchronous replica",
    symptoms: &[Errors, Unprotected, Locks, Slower, Heavier, Waits],
    engines: &[Engine::Mysql, Engine::Postgres, Engine::Redis],
    test: |case, symptom| {
        let is_synchronous = in_event(&["syncrep", "semi-sync", "replication or fsync"]);
        let mut activity = waits(case, symptom)?;
        // Ignore other lock and commit waits, which can be side effects: locks are held until the commit returns, and a
        // group commit waits for its leader.
        activity.extra.retain(|(row, _)| is_synchronous(row) || !in_class(&["lock", "commit"])(row));
        let is_main = activity.share(is_synchronous) >= 0.5
            && (symptom.class != Locks || activity.seconds(is_synchronous) >= 0.3 * case.range.seconds);
        let wait = match symptom.class {
            Errors => with_code(case, &["NOREPLICAS"])?,
            _ => activity.top(is_synchronous).filter(|_| is_main).map(|row| {
                activity
                    .evidence
                    .claim(format!("Commits waited for a synchronous replica, in \"{}\".", row.string("wait_event")))
                    .observed()
                    .sharing(activity.share(is_synchronous))
            }),
        };
        require(wait.is_some() || symptom.class == Unprotected)?;
        let replica = failed_replica(case)?;
        let triggers = [
            Changed("synchronous_standby_names"),
            SetTo("synchronous_commit rpl_semi_sync_*", "on remote*"),
            Raised("min-replicas-to-write"),
        ];
        let change = optional(settings::changed(case.onset(), symptom, &triggers))?.filter(|_| replica.is_none());
        let advice = "Restore the replica. If that takes too long, turn synchronous replication off, at the risk of losing commits in a failover.";
        let select = "channel, peer_host, sync_state, is_connected FROM cluster_replication_topology";
        let explanation =
            either(wait, replica)?.advise(advice).inspect(case, "See which replicas are connected.", select, "");
        Ok(explanation.caused_by(change))
    },
    ..DEFAULTS
};

/// The server that the replica follows was down.
pub(super) const SOURCE_DOWN: Cause = Cause {
    id: "source_down",
    title: "Replication source is down",
    symptoms: &[Stopped, Lag],
    test: |case, _| {
        Ok(Explanation::new(found(outage(case.upstream()?)?)?).advise("Restore the source, or promote a replica."))
    },
    ..DEFAULTS
};

/// The replica reports or logs an error, such as a conflicting row, a rejected login or a log that the source no longer
/// has. A write on the replica to the table in the error is named.
pub(super) const ERROR: Cause = Cause {
    id: "replication_error",
    title: "Replication error",
    symptoms: &[Stopped],
    settings: &[Changed("primary_conninfo primary_slot_name masterauth")],
    test: |case, _| {
        let links = case.replication()?;
        let reported = links
            .find(|row| !row.string("error").is_empty())
            .map(|row| links.claim(format!("The replica reported: {}", row.string("error"))).observed());
        let messages = [
            "already been removed",
            "could not connect to the primary",
            "could not start wal",
            "timeline",
            "unable to auth",
            "noauth",
        ];
        let error = found(reported.or(case.logged(&messages)?))?;
        let is_conflicting = |text: &str| {
            (is_write(text) || is_maintenance(text)) && crate::diagnosis::text::shares_table(text, &error.text)
        };
        let write = case.since(900.0).ran("This statement ran on the replica itself.", is_conflicting)?;
        let advice = "Fix what the error names, and start replication again. If the data has diverged or the log is gone, rebuild the replica.";
        // PostgreSQL's views do not say why a subscription's worker fails. Its errors have no user.
        let worker = match case.engine()? {
            Engine::Postgres => matching(case, |row| row.text("user").is_none())?.map(|link| link.sharing(None)),
            _ => None,
        };
        Ok(Explanation::new(error).because(worker).detail(write).advise(advice))
    },
    ..DEFAULTS
};

/// Replication was stopped, paused or delayed by a statement or setting.
pub(super) const SUSPENDED: Cause = Cause {
    id: "replication_suspended",
    title: "Replication stopped, paused or delayed on purpose",
    symptoms: &[Stopped, Lag],
    settings: &[Raised("*apply_delay")],
    test: |case, symptom| {
        let state = applier(case, &["recoverypause", "applydelay", "_delay"])?;
        let suspends = |text: &str| {
            symptom.class == Stopped && starts_with(text, &["stop"])
                || mentions(text, &["pg_wal_replay_pause", "master_delay", "source_delay"])
        };
        let explanation = either(
            state,
            build_up(case).ran("Replication was suspended by a statement.", suspends)?.map(Link::measured),
        )?;
        let sql = if case.engine()? == Engine::Postgres { "SELECT pg_wal_replay_resume()" } else { "START REPLICA" };
        Ok(explanation.run(case, "Unless this is intended, remove any delay and resume replication.", sql.to_owned()))
    },
    ..REPLICA
};

/// The applier waits for a lock or a snapshot of a session on the replica.
pub(super) const APPLIER_BLOCKED: Cause = Cause {
    id: "applier_blocked",
    title: "A session on the replica blocks the applier",
    test: |case, _| {
        let state = applier(case, &[" lock", "lock:", "recoveryconflict", "bufferpin", "table flush"])?;
        let (sessions, transactions) = (case.sessions()?, case.transactions()?);
        let is_applier = |id| sessions.find(|row| row.count("id") == id && !applier_state(row).is_empty()).is_some();
        require(
            state.is_some()
                || transactions
                    .find(|row| row.string("state") == "LOCK WAIT" && is_applier(row.count("session_id")))
                    .is_some(),
        )?;
        let holder = match optional(locks::holder(case))? {
            None if case.engine()? == Engine::Postgres => {
                optional(vacuum::snapshot_holder(case, "", "conflicts with replay"))?
            }
            None => {
                let locks_tables = |text: &str| starts_with(text, &["flush", "lock", "backup"]);
                let locking = build_up(case).ran("A session on the replica locked tables.", locks_tables)?;
                match transactions.find(|row| row.value("seconds") >= 10.0 && !is_applier(row.count("session_id"))) {
                    Some(row) if locking.is_none() => {
                        let deed =
                            transactions.claim("had the oldest transaction on the replica").about(row.text("query"));
                        Some(locks::blame(case, row.count("session_id"), row, deed.coincident())?)
                    }
                    _ => locking.map(|link| {
                        Explanation::new(link.measured()).advise("End the backup or session that holds the lock.")
                    }),
                }
            }
            holder => holder,
        };
        let state = state.unwrap_or_else(|| transactions.claim("The applier waited for a row lock.").observed());
        Ok(Explanation::new(state).caused_by(holder).advise("Run long queries and backups on a replica that may lag."))
    },
    ..REPLICA
};

/// The rows that a statement wrote above its usual rate.
fn extra_rows(statement: &Statement<'_>, case: Case<'_>) -> f64 {
    let rate = statement.growth("sum_affected_rows").max(statement.growth("sum_result_rows"));
    if is_write(statement.text) { rate * case.range.seconds } else { 0.0 }
}

/// The source updated or deleted many rows of a table without a primary key, so the replica scans it for each row.
pub(super) const NO_PRIMARY_KEY: Cause = Cause {
    id: "no_primary_key",
    title: "Row changes in a table without a primary key",
    engines: &[Engine::Mysql],
    test: |case, _| {
        let source = build_up(case).upstream()?;
        let (workload, tables) = (source.workload()?, source.tables()?);
        let keyless = |text: &str| {
            tables.find(|row| row.number("has_primary_key") == Some(0.0) && names(text, row.string("table_name")))
        };
        let rows = |one: &Statement<'_>| {
            if starts_with(one.text, &["update", "delete"]) && keyless(one.text).is_some() {
                one.now.sum("sum_affected_rows")
            } else {
                0.0
            }
        };
        let write = found(workload.top(rows).filter(|one| rows(one) >= 100.0))?;
        let table = found(keyless(write.text))?.string("table_name");
        let text = format!("Table {table} has no primary key, so the replica searches it for each changed row.");
        Ok(Explanation::new(tables.claim(text))
            .through(
                workload.claim(format!("A statement on {} changed {} rows.", source.node, number(rows(write))), write),
            )
            .through(applier(case, &["row"])?)
            .advise(format!("Add a primary key to {table}. If the replica cannot catch up in time, rebuild it.")))
    },
    ..REPLICA
};

/// The source ran a long schema change, or wrote at least twice as many rows as usual.
pub(super) const SOURCE_WRITES: Cause = Cause {
    id: "source_writes",
    title: "Large write or schema change on the source",
    test: |case, _| {
        let source = build_up(case).upstream()?;
        let workload = source.workload()?;
        let usual_rows = source.range.seconds
            * workload.total(|one| {
                if is_write(one.text) {
                    one.usual.per_second("sum_affected_rows").max(one.usual.per_second("sum_result_rows"))
                } else {
                    0.0
                }
            });
        let bulk =
            workload.top(|one| extra_rows(one, source)).filter(|one| extra_rows(one, source) >= usual_rows.max(5000.0));
        let bulk = bulk.map(|one| {
            workload.claim(
                format!(
                    "A statement on {} wrote about {} rows more than usual.",
                    source.node,
                    number(extra_rows(one, source))
                ),
                one,
            )
        });
        let long = workload.top(|one| {
            if (is_maintenance(one.text) || is_write(one.text)) && one.usual.sum("exec_count") <= 1.0 {
                one.now.latency_s() - 1.0
            } else {
                0.0
            }
        });
        let long = long.map(|one| {
            workload.claim(
                format!(
                    "A statement took {} on {}, and the replica must repeat its work.",
                    seconds(one.now.latency_s()),
                    source.node
                ),
                one,
            )
        });
        let state = applier(case, &["row", "alter", "copy", "updat", "sleep", "executing", "sending data"])?;
        require(bulk.is_some() || long.is_some() || state.as_ref().is_some_and(|link| link.statement.is_some()))?;
        Ok(either(state, bulk.or(long))?
            .advise("Split such work into small transactions, and pause it while replicas lag."))
    },
    ..REPLICA
};

/// The replica is disconnected or keeps resynchronizing, although its source is up.
pub(super) const LINK: Cause = Cause {
    id: "replication_link",
    title: "Broken replication link",
    symptoms: &[Stopped, Resyncs],
    engines: &[Engine::Postgres, Engine::Redis],
    settings: &[Changed("primary_* masterauth masteruser replicaof"), Lowered("repl-* client-output-buffer-limit")],
    test: |case, symptom| {
        let source = if symptom.class == Resyncs { case } else { case.upstream()? };
        require(outage(source)?.is_none())?;
        let logged = source.logged(&[
            "output buffer",
            "timedout replica",
            "backlog",
            "replication timeout",
            "invalidating",
            "wal_senders",
        ])?;
        let counted = super::errors::counter_rise(
            source,
            &["sync_partial_err"],
            "resynchronizations for which the backlog was too short",
        )?;
        let links = case.replication()?;
        let state = links.find(|row| row.string("role") == "replica" && row.number("is_running") == Some(0.0));
        let state = state.map(|row| {
            links.claim(format!("The link was \"{}\", although {} was up.", row.string("state"), source.node))
        });
        let advice = match logged.is_some() || counted.is_some() {
            true => "Raise the limit that the source reached, or reduce its writes until the replica has caught up.",
            false => "Check the network, the replica's credentials, and how much log the source keeps for it.",
        };
        let triggers = [Changed("requirepass"), Lowered("client-output-buffer-limit wal_keep* max_slot_wal_keep_size")];
        let change =
            optional(settings::changed(source.onset(), symptom, &triggers))?.filter(|_| source.node != case.node);
        Ok(either(state, logged.or(counted))?.depth(Depth::Proximate).advise(advice).caused_by(change))
    },
    ..DEFAULTS
};

/// The slot or replica that retains the most log, if that is at least `least` bytes.
pub(super) fn retainer(case: Case<'_>, least: f64) -> Outcome<Explanation> {
    let links = case.replication()?;
    let link = found(heaviest(links.rows.iter().filter(|row| row.string("role") == "source"), |row| {
        row.value("lag_bytes") - least
    }))?;
    let (name, size) = (link.text("channel").unwrap_or(link.string("peer")), bytes(link.value("lag_bytes")));
    if !link.string("state").starts_with("inactive") {
        let claim = links.claim(format!("Replica {name} was {size} behind."));
        return Ok(Explanation::new(claim)
            .depth(Depth::Proximate)
            .because(failed_replica(case)?)
            .advise("Find out why it does not keep up."));
    }
    let sql = plain(name).map(|name| format!("SELECT pg_drop_replication_slot('{name}')"));
    Ok(Explanation::new(links.claim(format!("Replication slot {name} has no consumer, and retains {size} of WAL.")))
        .detail(failed_replica(case)?)
        .advise("Restart the slot's consumer.")
        .run(case, "Drop the slot only if its consumer is retired.", sql)
        .advise("Set max_slot_wal_keep_size, so that a slot cannot fill the disk."))
}

/// An inactive replication slot or a slow replica makes the server keep its log. PostgreSQL must then create WAL files
/// instead of reusing them, which delays writes.
pub(super) const SLOT: Cause = Cause {
    id: "retained_log",
    title: "Inactive slot or slow consumer",
    symptoms: &[Retention, Waits],
    test: |case, symptom| {
        if symptom.class == Retention {
            return retainer(case, 0.0);
        }
        let activity = case.activity()?;
        require(activity.share(in_event(&["walinit"])) >= 0.5)?;
        let wait =
            activity.evidence.claim("Writes waited for new WAL files, because the old ones could not be reused.");
        Ok(retainer(case, 256.0 * 1024.0 * 1024.0)?.through(wait))
    },
    ..DEFAULTS
};

/// The archive command fails, so WAL accumulates and backups have a gap.
pub(super) const ARCHIVE: Cause = Cause {
    id: "archive_failing",
    title: "Failing archive command",
    symptoms: &[Archiving],
    engines: &[Engine::Postgres],
    settings: &[Changed("archive_command archive_library")],
    test: |case, _| {
        let status = case.gauges(&["archiver.last_failed_wal"])?;
        let file = status.rows.first().map(|row| {
            status.claim(format!("archive_command fails for segment {}, so WAL accumulates.", row.string("text")))
        });
        Ok(either(file, case.logged(&["archive command"])?)?
            .advise("Run archive_command by hand as the server's user, and fix what it reports."))
    },
    ..DEFAULTS
};
