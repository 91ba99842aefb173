//! Memory, CPU and the server's internal resources.

use super::errors::counter_rise;
use super::outages::is_server;
use super::settings::Trigger::Lowered;
use super::{Cause, DEFAULTS, Depth, Explanation, SQL_ENGINES, outages, plans, waits};
use crate::Record;
use crate::diagnosis::case::{Case, Evidence, MEMORY_CONSUMERS, Outcome, found, heaviest, optional, require};
use crate::diagnosis::evidence::{Engine, in_class, in_event};
use crate::diagnosis::symptoms::Class::{Crash, Down, Errors, Lag, Restart, SlightlySlower, Slower, Waits};
use crate::diagnosis::text::{from_to, is_write};
use crate::model::Link;
use crate::units::{bytes, number, percent};

pub(super) const MIB: f64 = 1024.0 * 1024.0;

/// The slowdown that competition for the CPU usually causes at most.
const CPU_SLOWDOWN_MAX: f64 = 3.0;

/// The period in which a part of the heap must have grown, and by how much, to be named.
const HEAP_LOOKBACK_S: f64 = 3600.0;
const HEAP_GROWTH_BYTES_MIN: f64 = 16.0 * MIB;

const SLOWNESS: Cause = Cause { symptoms: &[Slower, Waits, Lag], ..DEFAULTS };

fn processes(host: Case<'_>) -> Outcome<&Evidence> {
    let sql = format!(
        "WITH seen AS (SELECT * FROM history.processes WHERE {})
SELECT name, MIN(pid) AS pid, MIN(`user`) AS owner, SUM(cpu) / MAX(samples) AS cpu, MAX(memory) AS memory
FROM (SELECT COUNT(DISTINCT sample_id) AS samples FROM seen) n CROSS JOIN seen GROUP BY name ORDER BY cpu DESC, name LIMIT 100",
        host.sampled()
    );
    host.query("Processes", sql)
}

/// The program on the host whose `cpu` or `memory` grew most, and by how much.
fn grown_process<'a>(host: Case<'a>, column: &str, test: impl Fn(&str) -> bool) -> Outcome<(&'a Record, f64)> {
    let usual = processes(host.usual())?;
    let rows = processes(host)?.rows.iter().filter(|row| test(row.string("name")));
    found(heaviest(
        rows.map(|row| (row, row.value(column) - usual.named(&[row.string("name")], column))),
        |(_, growth)| *growth,
    ))
}

pub(super) fn describe_process(row: &Record) -> String {
    format!("Process {} (PID {}, user {})", row.string("name"), row.count("pid"), row.string("owner"))
}

fn memory_consumer(case: Case<'_>) -> Outcome<Link> {
    let host = case.host()?;
    let (row, growth) = grown_process(host, "memory", |_| true)?;
    require(growth >= 256.0 * MIB)?;
    Ok(processes(host)?.claim(format!("{} grew by {} of memory.", describe_process(row), bytes(growth))))
}

/// The part of the server's heap that grew most until the end of the range. One that the first sample does not list
/// counts from zero.
fn grown_heap_consumer(case: Case<'_>) -> Outcome<Link> {
    let sql = format!(
        "WITH seen AS (SELECT sample_id, consumer, `bytes` AS used FROM history.memory_consumers WHERE {} AND {})
SELECT consumer, MAX(used) AS peak, MAX(used) - MAX(IF(sample_id = first_sample, used, 0)) AS growth
FROM (SELECT MIN(sample_id) AS first_sample FROM seen) f CROSS JOIN seen
WHERE consumer <> '(other)' GROUP BY consumer ORDER BY growth DESC, consumer LIMIT 1",
        case.since(HEAP_LOOKBACK_S).range.condition(),
        case.own()
    );
    let consumers = case.query(MEMORY_CONSUMERS, sql)?;
    let row = found(consumers.find(|row| row.value("growth") >= HEAP_GROWTH_BYTES_MIN))?;
    let (name, growth, peak) = (row.string("consumer"), bytes(row.value("growth")), bytes(row.value("peak")));
    Ok(consumers.claim(format!("In the server's heap, {name} grew most: by {growth}, to {peak}.")))
}

/// The server logged a failed allocation, or ended while its host had used 95% of its memory.
pub(super) const OUT_OF_MEMORY: Cause = Cause {
    id: "out_of_memory",
    title: "Host out of memory",
    symptoms: &[Crash, Down, Restart, Errors],
    needs: &["database_log"],
    test: |case, symptom| {
        let before = case.between(case.range.first_sample, case.range.first_sample);
        let usage = before.usage()?;
        let full = (symptom.class == Crash && usage.first("memory") >= 95.0).then(|| {
            usage.claim(format!(
                "The host had used {} of its memory just before, which invites the OOM killer.",
                percent(usage.first("memory"))
            ))
        });
        let sign = found(case.logged(&["out of memory", "cannot allocate memory"])?.or(full))?;
        Ok(outages::after_crash(case, symptom, Explanation::new(sign))?
            .because(optional(memory_consumer(before))?)
            .detail(optional(grown_heap_consumer(before.widened(0, 1)))?)
            .detail(outages::last_running(case)?)
            .advise("Lower the memory per session or the number of sessions, or add memory."))
    },
    ..DEFAULTS
};

/// The host's memory was 90% full, and its swap usage grew by 256 MiB.
pub(super) const SWAPPING: Cause = Cause {
    id: "swapping",
    title: "Swapping",
    test: |case, _| {
        let usage = local_usage(case)?;
        let growth = usage.first("swap") - case.usual().usage()?.first("swap");
        require(growth >= 256.0 * MIB && usage.first("memory") >= 90.0)?;
        Ok(Explanation::new(usage.claim(format!("The host swapped out {}.", bytes(growth))))
            .because(optional(memory_consumer(case))?)
            .advise("Free memory on the host, or shrink the database's caches."))
    },
    ..SLOWNESS
};

fn local_usage(case: Case<'_>) -> Outcome<&Evidence> {
    let usage = case.usage()?;
    let unknown = || crate::diagnosis::case::Stop::Unavailable("the agent does not run on the database's host".into());
    usage.find(|row| row.number("memory").is_some()).map(|_| usage).ok_or_else(unknown)
}

/// The same work needs ten times as many reads from storage, because the cache is cold, smaller or displaced.
pub(super) const CACHE_MISSES: Cause = Cause {
    id: "buffer_cache_misses",
    title: "Data no longer fits the buffer cache",
    symptoms: &[Slower, SlightlySlower],
    engines: &[Engine::Mysql, Engine::Postgres],
    settings: &[Lowered("innodb_buffer_pool_size shared_buffers")],
    test: |case, symptom| {
        let (usual, now) = case.rates(&["Innodb_buffer_pool_reads", "Innodb_buffer_pool_read_ahead", "blks_read"])?;
        require(now >= 10.0 * usual.max(10.0))?;
        let own = plans::statement(case, symptom)?;
        require(
            own.more_work().is_none()
                && (case.engine()? == Engine::Mysql || own.rise("", &["sum_blocks_read"], 1.0).is_some()),
        )?;
        let workload = case.workload()?;
        let scan = workload.top(|one| {
            if one.is_new() {
                one.now.sum("sum_blocks_read") + one.now.sum("sum_rows_examined") - 10_000.0
            } else {
                0.0
            }
        });
        Ok(Explanation::new(
            case.counters()?.claim(format!("Pages read from storage rose {} a second.", from_to(usual, now))),
        )
        .depth(Depth::Proximate)
        .because(scan.map(|one| workload.claim("A new statement read much data, which displaces cached pages.", one)))
        .advise("Enlarge the buffer cache, or move large scans to a replica."))
    },
    ..DEFAULTS
};

/// Writes are slow while the log forces frequent checkpoints or has no room.
pub(super) const CHECKPOINTS: Cause = Cause {
    id: "checkpoint_pressure",
    title: "Forced checkpoints",
    engines: &[Engine::Mysql, Engine::Postgres],
    settings: &[Lowered("max_wal_size checkpoint_timeout innodb_redo_log_capacity *log_file_size *log_buffer_size")],
    test: |case, symptom| {
        let forced =
            counter_rise(case, &["checkpointer.num_requested", "bgwriter.checkpoints_req"], "forced checkpoints")?;
        let stalls = counter_rise(
            case,
            &["Innodb_log_waits", "Innodb_buffer_pool_wait_free"],
            "waits for log space or clean pages",
        )?;
        let sign = found(forced.or(stalls).or(case.logged(&["log writer is waiting", "redo log capacity"])?))?;
        require(is_write(symptom.statement()) || waits(case, symptom)?.share(in_class(&["io", "commit"])) >= 0.5)?;
        let workload = case.workload()?;
        let writer = workload.top(|one| one.growth("sum_wal_bytes") + one.growth("sum_affected_rows"));
        Ok(Explanation::new(sign)
            .depth(Depth::Proximate)
            .detail(writer.map(|one| workload.claim("The writes of this statement grew most.", one)))
            .advise("Enlarge the log (max_wal_size or InnoDB's redo log), or spread out the writes."))
    },
    ..SLOWNESS
};

/// Most extra time is spent waiting for an internal lock or another server process.
pub(super) const CONTENTION: Cause = Cause {
    id: "internal_contention",
    title: "Contention inside the server",
    symptoms: &[Slower, Waits],
    engines: SQL_ENGINES,
    test: |case, symptom| {
        let activity = waits(case, symptom)?;
        let is_internal =
            |row: &Record| in_class(&["latch", "other"])(row) || in_event(&["opening tables", "closing tables"])(row);
        let share = activity.share(is_internal);
        require(share >= 0.5)?;
        let top = found(activity.top(is_internal))?;
        let hints = [
            ("subtrans", "Use fewer savepoints, and end long transactions."),
            ("multixact", "Reduce shared locks on the same rows, such as those of foreign key checks."),
            ("lockmanager", "Make statements touch fewer partitions and indexes."),
            ("tables", "Raise table_open_cache."),
        ];
        let advice = hints
            .iter()
            .find(|(event, _)| in_event(&[event])(top))
            .map_or("Reduce the number of concurrent sessions.", |(_, advice)| advice);
        let text = format!("Sessions contended inside the server, mostly in \"{}\".", top.string("wait_event"));
        Ok(Explanation::new(activity.evidence.claim(text).about(top.text("digest_text")).sharing(share))
            .depth(Depth::Proximate)
            .advise(advice))
    },
    ..DEFAULTS
};

/// The database does the same work more slowly, while another program has taken a quarter of the host's CPU, or half a
/// core of a saturated host.
pub(super) const OTHER_PROCESS: Cause = Cause {
    id: "other_process",
    title: "Another process takes the CPU",
    test: |case, symptom| {
        require(waits(case, symptom)?.share(|row| !in_class(&["cpu"])(row)) < 0.5)?;
        let (host, engine, usage) = (case.host()?, case.engine()?, case.usage()?);
        let (process, growth) = grown_process(host, "cpu", |name| !is_server(engine, name))?;
        require(growth >= 25.0 * usage.first("cores").max(1.0) || growth >= 40.0 && usage.first("cpu") >= 85.0)?;
        let (usual, now) = (percent(case.usual().usage()?.first("cpu")), percent(usage.first("cpu")));
        let text = format!(
            "{} on the same host took {} more CPU cores than in the reference.",
            describe_process(process),
            number(growth / 100.0)
        );
        let share = optional(plans::statement(case, symptom))?.and_then(|one| one.share_of_slowdown(CPU_SLOWDOWN_MAX));
        let mut explanation = Explanation::new(processes(host)?.claim(text).sharing(share));
        let before = processes(host.usual())?;
        for other in
            processes(host)?.rows.iter().filter(|row| *row != process && !is_server(engine, row.string("name")))
        {
            let more = other.value("cpu") - before.named(&[other.string("name")], "cpu");
            let text = format!("{} took {} more cores.", describe_process(other), number(more / 100.0));
            explanation = explanation.detail((more >= 0.25 * growth).then_some(processes(host)?.claim(text)));
        }
        Ok(explanation
            .depth(Depth::Proximate)
            .through(usage.claim(format!("The host's CPU usage was {now}, against {usual} in the reference.")))
            .advise("Stop that process, lower its priority, or move it to another host."))
    },
    ..SLOWNESS
};

/// The CPU of the host or container was 90% busy, and had not been before.
pub(super) const CPU_SATURATED: Cause = Cause {
    id: "cpu_saturated",
    title: "Saturated CPU",
    test: |case, _| {
        let (usage, usual) = (local_usage(case)?, case.usual().usage()?.first("cpu"));
        require(usage.first("cpu") >= 90.0_f64.max(usual + 10.0))?;
        let text = format!("The host's CPU usage rose from {} to {}.", percent(usual), percent(usage.first("cpu")));
        let select = "db_time_per_second, digest_text FROM cluster_statements_summary";
        Ok(Explanation::new(usage.claim(text)).depth(Depth::Consequence).inspect(
            case,
            "List the most expensive statements.",
            select,
            "ORDER BY 1 DESC LIMIT 10",
        ))
    },
    ..SLOWNESS
};
