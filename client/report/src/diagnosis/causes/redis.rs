//! Failures that are specific to Redis and Valkey.

use super::errors::{counter_rise, either, with_code};
use super::settings::Trigger::{Changed, Lowered, SetTo};
use super::{Cause, DEFAULTS, Depth, Explanation, plans};
use crate::diagnosis::case::{Case, Outcome, found, optional, require};
use crate::diagnosis::evidence::{Engine, in_event};
use crate::diagnosis::symptoms::Class::{
    Down, Drop, Errors, Evictions, Heavier, Memory, Misses, Resyncs, SlightlySlower, Slower, Surge, Waits,
};
use crate::diagnosis::text::{client, from_to, starts_with};
use crate::model::Link;
use crate::units::{bytes, number, percent, seconds};

const REDIS: Cause = Cause { engines: &[Engine::Redis], ..DEFAULTS };

const MEMORY: &[&str] = &["used_memory", "maxmemory", "maxmemory_policy"];

/// Describes the longest entry of the slow log whose command passes the test.
fn slowest(case: Case<'_>, least_s: f64, test: impl Fn(&str) -> bool) -> Outcome<Option<Link>> {
    let log = case.widened(0, 1).slow_queries()?;
    Ok(log.find(|row| row.value("query_time") >= least_s && test(row.string("digest"))).map(|row| {
        let text = format!(
            "A command of the client with {} blocked the server for {}.",
            client(row),
            seconds(row.value("query_time"))
        );
        log.claim(text).about(row.text("query")).at(row.time("time")).observed()
    }))
}

/// Describes a client whose latest command was `command`.
fn sender(case: Case<'_>, command: &str) -> Outcome<Option<Link>> {
    let from = format!("history.processlist WHERE {} AND command = {}", case.sampled(), crate::sql::quote(command));
    let clients = case.query("Senders", format!("SELECT * FROM {from} ORDER BY id DESC LIMIT 1"))?;
    Ok(clients.rows.first().map(|row| {
        clients.claim(format!("The newest client that sent {} was {}.", command.to_uppercase(), client(row)))
    }))
}

/// Finds evidence that the event loop was busy with neither commands nor computation, while it wrote an append-only
/// file.
pub(super) fn blocked_on_disk(case: Case<'_>) -> Outcome<Link> {
    let counters = case.counters()?;
    let rate = |names| counters.named(names, "per_second");
    let working = (rate(&["eventloop_duration_cmd_sum"]) / 1e6).max(rate(&["used_cpu_sys", "used_cpu_user"]));
    let blocked = rate(&["eventloop_duration_sum"]) / 1e6 - working;
    require(blocked >= working.max(0.15) && case.gauges(&["aof_enabled"])?.first("high") > 0.0)?;
    let share = percent(100.0 * blocked);
    Ok(counters.claim(format!(
        "The server was blocked outside commands {share} of the time, probably by the fsync of its append-only file."
    )))
}

/// The server answers `BUSY`, because a script exceeds its time limit.
pub(super) const BUSY_SCRIPT: Cause = Cause {
    id: "busy_script",
    title: "Script blocks the server",
    symptoms: &[Down, Errors, Drop],
    test: |case, _| {
        let sign =
            found(with_code(case, &["BUSY"])?.or(case.poll_error(&["busy"])?).or(case.logged(&["slow script"])?))?;
        Ok(Explanation::new(sign).because(slowest(case, 1.0, |_| true)?).run(
            case,
            "Stop the script if it is still running.",
            "SCRIPT KILL".to_owned(),
        ))
    },
    ..REDIS
};

/// The server refuses writes, because it cannot save its snapshot or append-only file.
pub(super) const PERSISTENCE: Cause = Cause {
    id: "persistence_failing",
    title: "Failing persistence",
    symptoms: &[Errors],
    settings: &[Changed("dir dbfilename save")],
    test: |case, _| {
        let error = found(with_code(case, &["MISCONF"])?)?;
        let status = case.gauges(&["rdb_last_bgsave_status", "aof_last_write_status"])?;
        let failed = status.find(|row| row.string("text") == "err").map(|row| {
            status
                .claim(format!(
                    "The server could not save to disk ({} is err), and refuses writes until it can.",
                    row.string("name")
                ))
                .observed()
        });
        Ok(Explanation::new(error)
            .because(failed)
            .detail(case.logged(&["failed opening", "error", "can't save"])?)
            .run(case, "Check the space and permissions of the data directory, then save again.", "BGSAVE".to_owned()))
    },
    ..REDIS
};

/// A subscriber, monitor or replica reads too slowly, so its buffer takes a quarter of the memory or exceeds its limit.
pub(super) const CLIENT_BUFFERS: Cause = Cause {
    id: "client_buffers",
    title: "Client output buffers",
    symptoms: &[Errors, Evictions, Memory, Misses, Resyncs],
    settings: &[Lowered("client-output-buffer-limit maxmemory-clients")],
    test: |case, _| {
        let clients = case.query(
            "Client buffers",
            format!("SELECT * FROM history.processlist WHERE {} ORDER BY mem DESC LIMIT 1", case.sampled()),
        )?;
        let least = (0.25 * case.gauges(MEMORY)?.named(&["used_memory"], "high")).max(1e6);
        if let Some(row) = clients.find(|row| row.value("mem") >= least) {
            let (id, size, command) = (row.count("id"), bytes(row.value("mem")), row.string("command").to_uppercase());
            let text = format!(
                "Client {id} ({}) did not read its replies to {command}, and its output buffer grew to {size}.",
                client(row)
            );
            return Ok(Explanation::new(clients.claim(text))
                .kill(case, id, row, false)
                .advise("Set client-output-buffer-limit for such clients."));
        }
        let count = counter_rise(
            case,
            &["client_output_buffer_limit_disconnections", "evicted_clients"],
            "clients that it disconnected for their output buffers",
        )?;
        Ok(either(count, case.logged(&["output buffer"])?)?
            .advise("Speed up the consumer, or raise client-output-buffer-limit."))
    },
    ..REDIS
};

/// The data grew, or reached `maxmemory`, so that writes fail or keys are evicted. The write command that grew most is
/// named.
pub(super) const MEMORY_LIMIT: Cause = Cause {
    id: "memory_limit",
    title: "Data outgrows the memory",
    symptoms: &[Errors, Evictions, Misses, Memory],
    settings: &[Lowered("maxmemory"), SetTo("maxmemory-policy", "noeviction")],
    test: |case, symptom| {
        let error = with_code(case, &["OOM"])?;
        require(
            error.is_some()
                || symptom.class == Memory
                || symptom.class != Errors && counter_rise(case, &["evicted_keys"], "")?.is_some(),
        )?;
        let memory = case.gauges(MEMORY)?;
        let policy = found(memory.find(|row| row.string("name") == "maxmemory_policy"))?.string("text");
        let (usual, used) = (
            bytes(case.usual().gauges(MEMORY)?.named(&["used_memory"], "low")),
            bytes(memory.named(&["used_memory"], "high")),
        );
        let limit =
            Some(memory.named(&["maxmemory"], "high")).filter(|limit| *limit > 0.0).map_or("not set".into(), bytes);
        let text = format!("Memory usage went from {usual} to {used}. maxmemory is {limit}, with the policy {policy}.");
        const WRITES: &str =
            "set setex psetex setnx mset append setrange hset hmset lpush rpush sadd zadd xadd restore";
        let (before, writes) = (case.widened(1, 0), WRITES.split(' ').collect::<Vec<_>>());
        let workload = before.workload()?;
        let mut explanation = Explanation::new(memory.claim(text)).through(error);
        if let Some(top) = workload
            .top(|one| if starts_with(one.text, &writes) { one.now.rate() - 1.2 * one.usual.rate() } else { 0.0 })
        {
            let text = format!("This write grew most, {} calls a second.", from_to(top.usual.rate(), top.now.rate()));
            explanation = explanation.detail(workload.claim(text, top)).detail(sender(case, top.digest)?);
        }
        let keys = case.gauges(&["db0.keys", "db0.expires"])?;
        let [all, expiring] = ["db0.keys", "db0.expires"].map(|name| keys.named(&[name], "high"));
        let lasting = (all > 2.0 * expiring).then(|| {
            keys.claim(format!("{} of {} keys in database 0 have no TTL.", number(all - expiring), number(all)))
        });
        Ok(explanation.detail(lasting).advise("Find the keys that grew (redis-cli --bigkeys), and delete them or give them a TTL. Otherwise, raise maxmemory."))
    },
    ..REDIS
};

/// Lookups miss after a flush, a mass expiry or mass deletion.
pub(super) const KEYS_REMOVED: Cause = Cause {
    id: "keys_removed",
    title: "Flushed or expired keys",
    symptoms: &[Misses, Surge],
    test: |case, _| {
        found(counter_rise(case, &["keyspace_misses"], "")?)?;
        let removes = |text: &str| starts_with(text, &["flushall", "flushdb", "swapdb"]);
        let expired = counter_rise(case.onset(), &["expired_keys"], "expired keys, far more than usual")?;
        let deleted = case.onset().ran("Keys were deleted.", |text| starts_with(text, &["del", "unlink"]))?;
        let removal = found(
            case.onset().ran("A client removed all keys.", removes)?.map(Link::measured).or(expired).or(deleted),
        )?;
        let client =
            removal.statement.as_ref().map(|command| sender(case, &command.to_lowercase())).transpose()?.flatten();
        Ok(Explanation::new(removal).detail(client).advise(
            "Protect the database behind the cache while it refills. Vary the TTLs, and deny FLUSHALL to applications.",
        ))
    },
    ..REDIS
};

/// Clients were suspended with `CLIENT PAUSE`.
pub(super) const PAUSE: Cause = Cause {
    id: "clients_paused",
    title: "Paused clients",
    symptoms: &[Waits, Down, Drop],
    test: |case, _| {
        let activity = case.activity()?;
        let blocked = (activity.share(in_event(&["pause"])) >= 0.5)
            .then(|| activity.evidence.claim("Clients were blocked by a pause or a module."));
        let pause = case
            .widened(1, 1)
            .ran("A client paused the server.", |text| starts_with(text, &["client pause", "failover"]))?
            .map(Link::measured);
        Ok(either(blocked, pause)?.run(
            case,
            "Unless a failover is in progress, resume the clients.",
            "CLIENT UNPAUSE".to_owned(),
        ))
    },
    ..REDIS
};

/// A command takes a millisecond or more, during which all other clients wait. `KEYS` and commands on large keys do.
pub(super) const SLOW_COMMAND: Cause = Cause {
    id: "slow_command",
    title: "Slow command blocks the server",
    symptoms: &[Heavier, Slower, SlightlySlower, Down, Drop],
    test: |case, symptom| {
        let explanation = match optional(plans::statement(case, symptom))? {
            Some(one) => {
                require(
                    one.now.latency_s() >= 0.001
                        && (symptom.class != SlightlySlower || one.now.latency_s() >= 10.0 * one.usual.latency_s()),
                )?;
                let text = format!(
                    "{} took {} per call, and the server runs one command at a time.",
                    one.text,
                    seconds(one.now.latency_s())
                );
                let (usual, now) = case.rates(&["total_net_output_bytes"])?;
                let counters = case.counters()?;
                let replies = (now > 3.0 * usual).then(|| {
                    counters.claim(format!(
                        "Replies grew from {} to {} a second, which suggests a large key.",
                        bytes(usual),
                        bytes(now)
                    ))
                });
                let client = slowest(case, 0.0, |digest| digest == one.digest)?.or(sender(case, one.digest)?);
                Explanation::new(case.statement_totals()?.claim(text).about(one.text)).detail(client).detail(replies)
            }
            None => Explanation::new(found(slowest(case, 1.0, |_| true)?)?),
        };
        let advice = "Find the key in the slow log. Use SCAN and its variants for KEYS and whole collections, and UNLINK for DEL.";
        Ok(explanation.run(case, advice, "SLOWLOG GET 10".to_owned()))
    },
    ..REDIS
};

/// Forks for snapshots or rewrites stall the server for at least 5% of the time.
pub(super) const FORK: Cause = Cause {
    id: "fork_stalls",
    title: "Forks for persistence",
    symptoms: &[Slower, Waits, Drop, Down],
    settings: &[Changed("save"), Lowered("auto-aof-rewrite-*")],
    test: |case, _| {
        let (status, (_, rate)) = (case.gauges(&["latest_fork_usec"])?, case.rates(&["total_forks"])?);
        let each_s = status.first("high") / 1e6;
        require(rate * each_s >= 0.05)?;
        let text = format!(
            "The server forked {} times a minute, and stalled for up to {} each time.",
            number(60.0 * rate),
            seconds(each_s)
        );
        Ok(Explanation::new(status.claim(text)).depth(Depth::Proximate).advise("Save less often, or on a replica."))
    },
    ..REDIS
};
