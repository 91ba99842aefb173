//! The rows of `status` for Redis and Valkey. Derived rows that hold seconds end in `_s`.

use ::redis::Value as Reply;

use super::Info;
use crate::readers::status::writes;

/// All fields of `INFO` except the command statistics, the numbers within them, and the latency events.
pub(super) fn pairs(info: &Info<'_>, latency_events: &[Vec<Reply>]) -> Vec<(String, String)> {
    let mut pairs = Vec::new();
    for (name, value) in info.0.iter().filter(|(name, _)| !name.starts_with("cmdstat_")) {
        let fields = value.split(',').filter_map(|field| field.split_once('='));
        let numbers = fields.filter_map(|(field, text)| Some((field, text, text.parse::<f64>().ok()?)));
        if let Some(command) = name.strip_prefix("latency_percentiles_usec_") {
            pairs.extend(numbers.map(|(percentile, _, micros)| {
                // Round to whole nanoseconds before dividing, so that the formatted value shows no floating-point
                // error.
                (format!("latency_percentiles.{command}.{percentile}_s"), ((micros * 1e3).round() / 1e9).to_string())
            }));
            continue;
        }
        pairs.push(((*name).to_owned(), (*value).to_owned()));
        pairs.extend(numbers.filter(|_| *name != "module").map(|(field, text, number)| match field {
            "avg_ttl" => (format!("{name}.avg_ttl_s"), (number / 1e3).to_string()),
            _ => (format!("{name}.{field}"), text.to_owned()),
        }));
    }
    let integer = |name| info.get(name)?.parse::<i64>().ok();
    let now_s = integer("server_time_usec").map(|micros| micros / 1_000_000);
    let started_s = now_s.zip(integer("uptime_in_seconds")).map(|(now, uptime)| now.saturating_sub(uptime));
    pairs.extend(started_s.map(|seconds| ("start_time_s".to_owned(), seconds.to_string())));
    for event in latency_events {
        let [Reply::BulkString(name), Reply::Int(at_s), Reply::Int(latest_ms), Reply::Int(max_ms), ..] = &event[..]
        else {
            continue;
        };
        let age_s = now_s.map(|now| ("age_s", now.saturating_sub(*at_s).max(0) as f64));
        let fields = [("latest_s", *latest_ms as f64 / 1e3), ("max_s", *max_ms as f64 / 1e3)].into_iter().chain(age_s);
        let name = String::from_utf8_lossy(name);
        pairs.extend(fields.map(|(field, seconds)| (format!("latency_events.{name}.{field}"), seconds.to_string())));
    }
    pairs
}

/// The counters of writes. Earlier versions do not count failed commands.
pub(super) fn write_pairs(info: &Info<'_>) -> Vec<(String, String)> {
    if info.is_6_2_or_later() { writes::of_redis(&info.0).into() } else { Vec::new() }
}

/// The state and the slot counts in a reply to `CLUSTER INFO`.
pub(super) fn cluster_pairs(cluster: &Info<'_>) -> Vec<(String, String)> {
    let is_published =
        |name: &str| name.starts_with("cluster_slots_") || matches!(name, "cluster_state" | "cluster_known_nodes");
    let fields = cluster.0.iter().filter(|(name, _)| is_published(name));
    fields.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).chain(cluster_is_down(cluster)).collect()
}

/// The cluster's state as a number.
pub(super) fn cluster_is_down(cluster: &Info<'_>) -> Option<(String, String)> {
    cluster.get("cluster_state").map(|state| ("cluster_is_down".to_owned(), u8::from(state != "ok").to_string()))
}
