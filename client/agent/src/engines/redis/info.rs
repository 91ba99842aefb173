//! The reply to `INFO`, from which most tables are built.

use crate::readers::identity::Identity;
use crate::readers::rows::Named;

/// The value of one of several `name=value` pairs.
pub(super) fn field<'a>(pairs: &'a str, separator: char, name: &str) -> Option<&'a str> {
    pairs.split(separator).find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}

/// The fields of an `INFO` reply.
#[derive(Debug)]
pub(super) struct Info<'a>(pub(super) Vec<(&'a str, &'a str)>);

impl<'a> Info<'a> {
    pub(super) fn of(text: &'a str) -> Self {
        Self(
            text.lines()
                .filter(|line| !line.starts_with('#'))
                .filter_map(|line| line.trim_end().split_once(':'))
                .collect(),
        )
    }

    pub(super) fn get(&self, name: &str) -> Option<&'a str> {
        self.0.iter().find(|(own, _)| *own == name).map(|(_, value)| *value)
    }

    /// Prefers Valkey's own version to the Redis version that it reports for compatibility.
    pub(super) fn version(&self) -> Option<String> {
        self.get("valkey_version").or_else(|| self.get("redis_version")).map(str::to_owned)
    }

    /// The descriptions of the connected replicas.
    pub(super) fn replicas(&self) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter_map(|(name, value)| name.strip_prefix("slave")?.parse::<u32>().ok().map(|_| *value))
    }

    /// The value of a counter or gauge. Zero if the server does not report it.
    pub(super) fn count(&self, name: &str) -> u64 {
        self.get(name).and_then(|value| value.parse().ok()).unwrap_or(0)
    }

    /// Whether the server has the features of Redis 6.2, which added this field.
    pub(super) fn is_6_2_or_later(&self) -> bool {
        self.get("total_error_replies").is_some()
    }

    /// Redis has no ID that survives a restart. The replication ID is shared with replicas.
    pub(super) fn identity(&self) -> Identity {
        let mode = self.get("redis_mode").or_else(|| self.get("server_mode"));
        Identity {
            server: [self.get("tcp_port"), self.get("config_file"), mode].map(Option::unwrap_or_default).join(" "),
            run: self.get("run_id").map(str::to_owned),
            uptime_s: self.get("uptime_in_seconds").and_then(|seconds| seconds.parse().ok()),
        }
    }

    /// Per-command statistics, the equivalent of other databases' statement statistics.
    pub(super) fn commands(&self) -> Vec<Named> {
        let field = |fields: &str, name: &str| field(fields, ',', name)?.parse::<f64>().ok();
        let row = |(name, fields): &(&str, &str)| {
            let command = name.strip_prefix("cmdstat_")?;
            let of = |name: &str| field(fields, name).unwrap_or(0.0);
            let p99 = self.get(&format!("latency_percentiles_usec_{command}")).and_then(|fields| field(fields, "p99"));
            let cells = [
                ("stmt_type", command.split('|').next().unwrap_or_default().to_uppercase()),
                ("digest", command.to_owned()),
                ("digest_text", command.to_uppercase().replace('|', " ")),
                ("exec_count", of("calls").to_string()),
                ("sum_errors", (of("failed_calls") + of("rejected_calls")).to_string()),
                ("sum_latency", (of("usec") * 1000.0).to_string()),
                ("avg_latency", (of("usec_per_call") * 1000.0).to_string()),
                ("p99_latency", p99.map(|micros| (micros * 1000.0).to_string()).unwrap_or_default()),
            ];
            Some(cells.map(|(name, value)| (name.to_owned(), value.into())).to_vec())
        };
        self.0.iter().filter_map(row).collect()
    }
}
