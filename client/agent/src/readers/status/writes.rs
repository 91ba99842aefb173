//! Recognizes writes, for the `writes.*` status variables that the rule `writes_failing` reads.

use std::time::Instant;

use unum_proto::model::{TableSnapshot, Value};
use unum_proto::schemas::current::STATEMENTS_SUMMARY;

/// The first keywords of the SQL statements that change rows.
pub(crate) const KEYWORDS: [&str; 4] = ["insert", "update", "delete", "merge"];

/// The commands in Redis's ACL category `write`, without the blocking and the administrative ones.
const REDIS_COMMANDS: &str = "append bitfield bitop copy decr decrby del expire expireat flushall flushdb geoadd \
    geosearchstore getdel getex getset hdel hexpire hexpireat hgetdel hgetex hincrby hincrbyfloat hmset hpersist \
    hpexpire hpexpireat hset hsetex hsetnx incr incrby incrbyfloat linsert lmove lmpop lpop lpush lpushx lrem lset \
    ltrim move mset msetnx persist pexpire pexpireat pfadd pfmerge psetex rename renamenx restore rpop rpoplpush rpush \
    rpushx sadd sdiffstore set setbit setex setnx setrange sinterstore smove spop srem sunionstore swapdb unlink xack \
    xadd xautoclaim xclaim xdel xsetid xtrim zadd zdiffstore zincrby zinterstore zmpop zpopmax zpopmin zrangestore \
    zrem zremrangebylex zremrangebyrank zremrangebyscore zunionstore";

/// Whether an SQL statement starts with one of the [`KEYWORDS`].
pub(crate) fn is_write(statement: &str) -> bool {
    let first = statement.split_whitespace().next().unwrap_or_default();
    KEYWORDS.iter().any(|keyword| first.eq_ignore_ascii_case(keyword))
}

/// The executions of writes per second in `statements_summary`. None unless some statement has run since the previous
/// poll, as the agent's own do if the server tracks statements.
pub(crate) fn executions_per_second(tables: &[TableSnapshot]) -> Option<f64> {
    let table = tables.iter().find(|table| table.schema.name.as_str() == STATEMENTS_SUMMARY.name)?;
    let (kind, rate) = (table.schema.position("stmt_type")?, table.schema.position("exec_per_second")?);
    let mut total = None;
    for row in &table.rows {
        if let Value::Float64(executions) = row[rate]
            && executions > 0.0
        {
            let counts = matches!(&row[kind], Value::Text(keyword) if is_write(keyword));
            *total.get_or_insert(0.0) += if counts { executions } else { 0.0 };
        }
    }
    total
}

/// The rate of changed rows that has lasted for two polls. A server's own writes, such as those of PostgreSQL's
/// automatic `ANALYZE`, come in single bursts and do not show that applications can write.
#[derive(Debug, Default)]
pub(crate) struct SustainedRate {
    previous: Option<(Instant, f64)>,
    rate: Option<f64>,
}

impl SustainedRate {
    /// Takes a reading of the counter. Returns `None` for the first one, and after a reset.
    pub(crate) fn next(&mut self, now: Instant, total: f64) -> Option<f64> {
        let previous = self.previous.replace((now, total)).filter(|(at, before)| *at < now && *before <= total);
        let rate = previous.map(|(at, before)| (total - before) / (now - at).as_secs_f64());
        let earlier = std::mem::replace(&mut self.rate, rate);
        rate.map(|rate| earlier.map_or(rate, |earlier| rate.min(earlier)))
    }
}

/// The counters of succeeded and failed writes, from the fields of Redis's `INFO`. A module's command has a dot in its
/// name and may be a write, so only its successes count.
pub(crate) fn of_redis(fields: &[(&str, &str)]) -> [(String, String); 2] {
    let (mut succeeded, mut failed) = (0_u64, 0_u64);
    for (name, counts) in fields {
        let Some(command) = name.strip_prefix("cmdstat_") else { continue };
        let count = |wanted: &str| -> u64 {
            let text = counts.split(',').find_map(|pair| pair.strip_prefix(wanted)?.strip_prefix('='));
            text.and_then(|text| text.parse().ok()).unwrap_or(0)
        };
        let is_known = REDIS_COMMANDS.split(' ').any(|known| known == command);
        if is_known || command.contains('.') {
            succeeded = succeeded.saturating_add(count("calls").saturating_sub(count("failed_calls")));
        }
        if is_known {
            failed = failed.saturating_add(count("failed_calls")).saturating_add(count("rejected_calls"));
        }
    }
    [("writes.succeeded".to_owned(), succeeded.to_string()), ("writes.failed".to_owned(), failed.to_string())]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::readers::rows::Rows;

    #[test]
    fn redis_writes_fail_if_they_are_rejected_or_return_an_error() {
        let fields = [
            ("cmdstat_set", "calls=3,usec=9,usec_per_call=3.00,rejected_calls=20,failed_calls=0"),
            ("cmdstat_lpush", "calls=2,usec=4,usec_per_call=2.00,rejected_calls=0,failed_calls=2"),
            ("cmdstat_get", "calls=50,usec=50,usec_per_call=1.00,rejected_calls=7,failed_calls=1"),
            ("role", "master"),
        ];
        assert_eq!(of_redis(&fields).map(|(_, count)| count), ["3", "22"]);
    }

    #[test]
    fn a_single_burst_is_no_sustained_rate() {
        let (mut rate, mut now) = (SustainedRate::default(), Instant::now());
        let rates = [0.0, 0.0, 50.0, 50.0, 100.0, 200.0, 10.0].map(|total| {
            now += std::time::Duration::from_secs(5);
            rate.next(now, total)
        });
        assert_eq!(rates, [None, Some(0.0), Some(0.0), Some(0.0), Some(0.0), Some(10.0), None]);
    }

    #[test]
    fn a_summary_without_executions_gives_no_rate_of_writes() {
        let rate = |statements: &[(&str, Option<f64>)]| {
            let mut rows = Rows::of(&STATEMENTS_SUMMARY);
            for (keyword, executions) in statements {
                rows.add([("stmt_type", Value::from(*keyword)), ("exec_per_second", Value::from(*executions))]);
            }
            executions_per_second(&[rows.snapshot()])
        };
        assert_eq!(rate(&[("INSERT", None), ("SELECT", Some(0.0))]), None);
        assert_eq!(rate(&[("INSERT", Some(0.0)), ("SELECT", Some(4.0))]), Some(0.0));
        assert_eq!(rate(&[("INSERT", Some(1.5)), ("UPDATE", Some(1.0)), ("SELECT", Some(4.0))]), Some(2.5));
    }
}
