//! How built-in tables declare their counters, and how a database server reveals that they were reset.

/// The cumulative counters of a table. Replicas store their increases, so a released declaration may only gain columns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Counters {
    /// Their columns. A name that ends in `*` is a prefix.
    pub columns: &'static [&'static str],
    /// The columns that describe a series besides its key.
    pub descriptions: &'static [&'static str],
    /// The key columns that change within a series, such as its current window.
    pub unstable_key: &'static [&'static str],
    /// The key columns and descriptions that `node_totals()` keeps.
    pub node_labels: &'static [&'static str],
    /// A counter of time, and the counter of the events that took it.
    pub timing: Option<(&'static str, &'static str)>,
    /// Whether the table drops only idle rows. If so, a row that disappears has no unreported increases.
    pub drops_idle_rows: bool,
    /// Whether a counter can decrease without a reset, as a sum over indexes does when one is dropped.
    pub can_shrink: bool,
    pub origin: Origin,
    pub layout: Layout,
}

/// Who counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// The database server, whose restarts show in `status`.
    Server,
    /// The agent, by sampling sessions. It replaces its own `digest` with the server's once a statement has completed.
    Sampling,
    /// A metrics endpoint.
    Endpoint,
}

/// What a row stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Layout {
    /// One object, with a column for each counter.
    Plain,
    /// One variable, which is a counter if its `kind` says so.
    Variables,
    /// One Prometheus series, which is a counter if its `type` says so.
    Prometheus,
    /// One statement digest, possibly in a summary window.
    Statements,
}

impl Counters {
    /// The defaults: plain counters that restart with the server.
    pub const OF_SERVER: Self = Self {
        columns: &[],
        descriptions: &[],
        unstable_key: &[],
        node_labels: &[],
        timing: None,
        drops_idle_rows: false,
        can_shrink: false,
        origin: Origin::Server,
        layout: Layout::Plain,
    };

    /// Whether a column is one of the counters.
    pub fn has(&self, column: &str) -> bool {
        self.columns
            .iter()
            .any(|name| name.strip_suffix('*').map_or(*name == column, |start| column.starts_with(start)))
    }
}

/// The rows of `status` with the server's uptime in seconds. PostgreSQL keeps its counters across restarts, and has none.
pub const UPTIMES: [&str; 2] = ["Uptime", "uptime_in_seconds"];

/// The rows of `status` that decrease only when all statistics are reset. Redis does not record `CONFIG RESETSTAT`.
pub const MONOTONIC_TOTALS: [&str; 3] =
    ["total_commands_processed", "total_connections_received", "total_net_output_bytes"];
