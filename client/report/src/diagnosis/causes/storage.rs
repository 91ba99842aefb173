//! Full and slow disks.

use std::path::Path;

use super::errors::{counter_rise, matching};
use super::outages::{after_crash, is_server};
use super::resources::{MIB, describe_process};
use super::settings::Trigger::{Raised, SetTo};
use super::{Cause, DEFAULTS, Depth, plans, replication, settings, waits};
use crate::diagnosis::case::{Case, Outcome, found, heaviest, optional, require};
use crate::diagnosis::evidence::{in_class, in_event};
use crate::diagnosis::symptoms::Class::{Archiving, Crash, Down, Drop, Errors, Lag, Slower, Stopped, Waits};
use crate::diagnosis::text::{from_to, mentions};
use crate::model::Link;
use crate::units::{bytes, percent, seconds};

/// Finds a file system that had free space at the start of the reference period and is full in the analyzed range.
/// Unless `may_be_any` is set, skips those known not to hold the data directory.
fn filled_disk(case: Case<'_>, may_be_any: bool) -> Outcome<Link> {
    let (host, start) = (case.host()?, case.history.reference.first_sample);
    let free = |samples: String| {
        let from = format!("history.`load` WHERE {samples} AND device_type = 'disk' AND name = 'free'");
        host.query("Disks", format!("SELECT device_name AS name, MIN(CAST(value AS DOUBLE)) AS free FROM {from} GROUP BY 1 ORDER BY 2, 1 LIMIT 100"))
    };
    let now = free(host.sampled())?;
    require(now.find(|row| row.value("free") < 16.0 * MIB).is_some())?;
    let before = free(host.between(start, start).sampled())?;
    let disk =
        found(now.find(|row| row.value("free") < (16.0 * MIB).min(0.5 * before.named(&[row.string("name")], "free"))))?;
    let (name, is_data) = describe_disk(case, disk.string("name"))?;
    require(may_be_any || is_data != Some(false))?;
    let (from, to) = (bytes(before.named(&[disk.string("name")], "free")), bytes(disk.value("free")));
    Ok(now.claim(format!("Disk {name} was full: its free space fell from {from} to {to}.")))
}

/// A device with its mount point, and whether it holds the data directory, if that is known.
fn describe_disk(case: Case<'_>, device: &str) -> Outcome<(String, Option<bool>)> {
    let host = case.host()?;
    let from = format!("history.hardware WHERE sample_id = {} AND {}", case.range.last_sample, host.own());
    let mounts = host.query(
        "Mounts",
        format!("SELECT device_name, value FROM {from} AND device_type = 'disk' AND name = 'path' LIMIT 200"),
    )?;
    let Some(own) = mounts.find(|row| row.string("device_name") == device) else { return Ok((device.into(), None)) };
    let directory =
        case.settings(&["data_directory", "datadir", "dir"])?.rows.first().map(|row| Path::new(row.string("value")));
    let parents = mounts.rows.iter().filter(|row| directory.is_some_and(|path| path.starts_with(row.string("value"))));
    let is_data = parents.max_by_key(|row| row.string("value").len()).map(|row| row.string("device_name") == device);
    let role = if is_data == Some(true) { "with the data directory" } else { "which the database may use" };
    Ok((format!("{device} ({}, {role})", own.string("value")), is_data))
}

/// A device of the host whose operations take five times as long as in the reference.
fn slow_device(case: Case<'_>) -> Outcome<Link> {
    let host = case.host()?;
    let latencies = |samples: String| {
        let sum = |unit| format!("SUM(IF(name IN ('read_{unit}/s', 'write_{unit}/s'), CAST(value AS DOUBLE), 0))");
        let from = format!(
            "history.`load` WHERE {samples} AND device_type = 'io' GROUP BY device_name ORDER BY 2 DESC LIMIT 20"
        );
        host.query(
            "Disk latency",
            format!("SELECT device_name, {} / 1000 AS time_s, {} AS operations\nFROM {from}", sum("ms"), sum("count")),
        )
    };
    let (now, usual) = (latencies(host.sampled())?, latencies(host.usual().sampled())?);
    let mut slowed = Vec::new();
    for row in &now.rows {
        let old = usual.find(|old| old.text("device_name") == row.text("device_name") && old.value("operations") > 0.0);
        let (before, each) =
            (old.map_or(f64::INFINITY, |old| old.ratio("time_s", "operations")), row.ratio("time_s", "operations"));
        if each >= (5.0 * before).max(0.002) {
            let (name, is_data) = describe_disk(case, row.string("device_name"))?;
            slowed.push((
                is_data != Some(true),
                format!("Disk {name} slowed from {} to {} per operation.", seconds(before), seconds(each)),
            ));
        }
    }
    Ok(now.claim(found(slowed.into_iter().min_by_key(|(is_other, _)| *is_other))?.1))
}

/// Estimates the latency of a WAL flush from session samples, because PostgreSQL does not measure it by default.
fn flush_latency(case: Case<'_>) -> Outcome<Link> {
    let (activity, (usual, now)) = (case.activity()?, case.rates(&["wal.wal_sync"])?);
    let flushing_s = activity.seconds(in_event(&["io: walsync"]));
    require(flushing_s >= 10.0 && now > 0.0 && now <= 1.5 * usual)?;
    let (each, rates) = (seconds(flushing_s / case.range.seconds / now), from_to(usual, now));
    Ok(activity.evidence.claim(format!(
        "Storage slowed down: each WAL flush took about {each} longer, while flushes went {rates} a second."
    )))
}

/// The server reports that it has no space, or a file system of its host filled up. The finding names the source of
/// the growth: a replication slot, a failing WAL archiver or the statement that wrote the most data.
pub(super) const DISK_FULL: Cause = Cause {
    id: "disk_full",
    title: "Full disk",
    symptoms: &[Crash, Down, Errors, Stopped, Lag, Waits, Archiving, Drop],
    test: |case, symptom| {
        const MESSAGES: &[&str] = &[
            "no space left",
            "disk is full",
            "disk full",
            "free space",
            "disk space",
            "quota exceeded",
            "error number 28",
            "file too large",
        ];
        let error = matching(case, |row| {
            ["53100", "1021"].contains(&row.string("code")) || mentions(row.string("message"), MESSAGES)
        })?;
        let activity = case.activity()?;
        let wait = activity.top(in_event(MESSAGES)).map(|row| {
            activity.evidence.claim(format!("Sessions were in the state \"{}\".", row.string("wait_event")))
        });
        let report = error.or(case.logged(MESSAGES)?).or(case.poll_error(MESSAGES)?).or(wait);
        let report =
            report.map(|link| Link { text: format!("The server ran out of disk space. {}", link.text), ..link });
        let disk = optional(filled_disk(case, report.is_some() || matches!(symptom.class, Crash | Down | Archiving)))?;
        if report.is_none() {
            // Without the host's disk metrics, this cause cannot be ruled out.
            case.host()?;
        }
        let before = case.since(300.0);
        let explanation = after_crash(case, symptom, super::errors::either(report, disk)?)?
            .caused_by(optional(replication::retainer(before, 32.0 * MIB))?);
        let workload = before.workload()?;
        let writer = workload
            .top(|one| one.growth("sum_wal_bytes") + one.growth("sum_temp_bytes") + one.growth("sum_affected_rows"));
        let writer = writer.filter(|one| one.now.rate() >= 2.0 * one.usual.rate());
        Ok(explanation
            .detail(counter_rise(
                before,
                &["archiver.failed_count"],
                "failures to archive WAL, which it must therefore keep",
            )?)
            .detail(writer.map(|one| workload.claim("The writes of this statement grew most.", one)))
            .advise("Free or add disk space. Never delete WAL, redo or binary log files by hand.")
            .inspect(
                case,
                "List the largest tables.",
                "schema_name, table_name, total_bytes FROM cluster_table_sizes",
                "ORDER BY total_bytes DESC LIMIT 10",
            ))
    },
    ..DEFAULTS
};

/// Finds evidence that one kind of file operation takes five times as long as usual, and enough to matter.
fn io_latency(case: Case<'_>, cost_s: f64) -> Outcome<Option<Link>> {
    let totals = |range: &crate::model::Range| {
        let sums = ["read", "write", "other"]
            .map(|kind| format!("SUM({kind}_s) AS {kind}_s, SUM({kind}_count) AS {kind}_count"))
            .join(", ");
        case.query(
            "File I/O",
            format!(
                "SELECT object AS name, {sums}\nFROM {} WHERE {} GROUP BY 1 ORDER BY 1 LIMIT 100",
                range.call("totals", "io_stats"),
                case.own()
            ),
        )
    };
    let (now, usual) = (totals(&case.range)?, totals(&case.history.reference)?);
    let kinds = now
        .rows
        .iter()
        .flat_map(|row| [("read", "Reads"), ("write", "Writes"), ("other", "Syncs")].map(|kind| (row, kind)));
    let slowed = kinds.filter_map(|(row, (kind, label))| {
        let (time, count, name) = (format!("{kind}_s"), format!("{kind}_count"), row.string("name"));
        let (before, each) =
            (usual.find(|old| old.string("name") == name)?.ratio(&time, &count), row.ratio(&time, &count));
        let text = format!(
            "Storage slowed down: {} of {name} took {} each, against {} in the reference.",
            label.to_lowercase(),
            seconds(each),
            seconds(before)
        );
        (before > 0.0 && each >= (5.0 * before).max(0.002)).then(|| (text, row.value(&time)))
    });
    let least_s = 0.2 * cost_s.min(case.range.seconds);
    Ok(heaviest(slowed, |(_, time_s)| time_s - least_s)
        .map(|(text, time_s)| now.claim(text).sharing(time_s / cost_s.max(time_s))))
}

/// File operations take five times as long, or most extra time is spent in I/O and log flushes without more work. A
/// setting that makes commits wait for the disk continues the chain.
pub(super) const SLOW_STORAGE: Cause = Cause {
    id: "slow_storage",
    title: "Slow storage",
    symptoms: &[Slower, Waits, Lag, Drop],
    test: |case, symptom| {
        let (activity, is_storage) = (waits(case, symptom)?, in_class(&["io", "commit"]));
        let is_same_work =
            optional(plans::statement(case, symptom))?.is_none_or(|one| one.now.rate() <= 2.0 * one.usual.rate());
        let (usual_bytes, log_bytes) = case.rates(&["wal.wal_bytes", "Innodb_os_log_written"])?;
        let is_same_work = is_same_work && log_bytes < (5.0 * usual_bytes).max(MIB);
        let share = activity.share(is_storage);
        let wait = activity.top(is_storage).filter(|_| share >= 0.5 && is_same_work).map(|row| {
            let event = row.text("wait_event").unwrap_or(row.string("wait_class"));
            activity
                .evidence
                .claim(format!(
                    "{} of the extra time was spent waiting for storage, mostly in \"{event}\".",
                    percent(100.0 * share)
                ))
                .sharing(share)
        });
        let latency = io_latency(case, symptom.cost_s.unwrap_or(case.range.seconds))?;
        let latency = latency.or(counter_rise(
            case,
            &["aof_delayed_fsync"],
            "writes that were delayed by a slow fsync of the append-only file",
        )?);
        let explanation = super::errors::either(wait, latency.or(optional(super::redis::blocked_on_disk(case))?))?;
        let triggers = [
            SetTo("fsync synchronous_commit innodb_flush_log_at_trx_commit sync_binlog appendfsync", "on 1 always"),
            Raised("commit_delay binlog_group_commit_sync_delay binlog_commit_wait_*"),
        ];
        let explanation = explanation.depth(if is_same_work { Depth::Root } else { Depth::Consequence });
        let explanation = match optional(settings::changed(case.onset(), symptom, &triggers))? {
            Some(change) => explanation.caused_by(change),
            None => explanation.because(optional(flush_latency(case))?).because(optional(slow_device(case))?),
        };
        let (usage, usual) = (case.usage()?, case.usual().usage()?.first("iowait"));
        let now = usage.first("iowait");
        let iowait = (now >= 2.0 * usual + 5.0)
            .then(|| usage.claim(format!("The host's I/O wait rose from {} to {}.", percent(usual), percent(now))));
        Ok(explanation
            .detail(iowait)
            .detail(optional(disk_user(case))?)
            .advise("Check the disk's latency (iostat -x 1), its IOPS limit or burst balance, and what else uses it."))
    },
    ..DEFAULTS
};

fn disk_user(case: Case<'_>) -> Outcome<Link> {
    let (host, engine) = (case.host()?, case.engine()?);
    let from = format!("history.processes WHERE {} AND state LIKE '%disk%' AND memory > 0", host.sampled());
    let waiting =
        host.query("Processes", format!("SELECT name, pid, `user` AS owner FROM {from} ORDER BY cpu DESC LIMIT 20"))?;
    let row = found(waiting.find(|row| !is_server(engine, row.string("name"))))?;
    Ok(waiting.claim(format!("{} was also waiting for a disk.", describe_process(row))))
}
