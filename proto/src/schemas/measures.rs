//! The quantities that every engine reports under its own names, and the definition of an application's statements.
//!
//! Rules, the report, the rollout guard and the agent use these definitions directly. The console and dashboards use
//! them through the SQL functions `IS_MEASURE` and `IS_APPLICATION`. The SQL here calls neither function, because
//! reports and stored rules also run on replicas of earlier releases.

macro_rules! measures {
    ($($(#[$doc:meta])* $variant:ident = $name:literal, $variables:expr;)*) => {
        /// A quantity that is the sum of some status variables or settings of a node.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Measure {
            $($(#[$doc])* $variant,)*
        }

        impl Measure {
            /// All measures. A variable can belong to several.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// The name that `IS_MEASURE` accepts.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// The values of `status.metric` or `config.key`, for all engines. Case matters: MySQL's `Connections` counts
            /// attempts.
            pub fn variables(self) -> &'static [&'static str] {
                match self {
                    $(Self::$variant => &$variables,)*
                }
            }
        }
    };
}

measures! {
    /// MySQL's statements, PostgreSQL's transactions and Redis's commands, including the agent's.
    Requests = "requests", ["Questions", "xact_commit", "xact_rollback", "total_commands_processed"];
    /// Open client connections.
    Connections = "connections", ["Threads_connected", "connections", "connected_clients"];
    /// The setting that limits connections. 0 means no limit.
    ConnectionLimit = "connection_limit", ["max_connections", "maxclients"];
    /// The part of the limit that ordinary users cannot use.
    ReservedConnections = "reserved_connections", ["reserved_connections", "superuser_reserved_connections"];
    /// Requests that returned an error.
    Errors = "failures.errors", ["statements.errors", "total_error_replies"];
    /// Transactions that failed or were rolled back.
    Rollbacks = "failures.rollbacks", ["xact_rollback"];
    /// Transactions that the server aborted.
    Aborts = "failures.aborts", ["deadlocks", "Innodb_deadlocks", "conflicts", "checksum_failures"];
    /// Statements that exceeded their time limit.
    Timeouts = "failures.timeouts", ["Max_execution_time_exceeded", "Max_statement_time_exceeded"];
    /// Logins and statements that were denied access.
    Denials = "failures.denials", ["Access_denied_errors"];
    /// Connection attempts that failed.
    FailedLogins = "failures.logins", ["Aborted_connects"];
    /// Connections that were refused at the limit.
    RefusedConnections = "failures.refused_connections", ["Connection_errors_max_connections", "rejected_connections"];
    /// Sessions that the server or an administrator ended.
    TerminatedSessions = "failures.terminated_sessions",
        ["sessions_fatal", "sessions_killed", "Com_kill", "evicted_clients", "client_output_buffer_limit_disconnections"];
    /// Connections that ended without being closed.
    LostClients = "failures.lost_clients", ["Aborted_clients"];
    /// Keys that were removed for lack of memory.
    Evictions = "failures.evictions", ["evicted_keys"];
}

impl Measure {
    /// Whether the measure counts failed or lost work.
    pub fn is_failure(self) -> bool {
        self.name().starts_with("failures.")
    }

    /// The variables as a list of SQL strings, for `IN (…)`.
    pub fn sql_list(self) -> String {
        format!("'{}'", self.variables().join("', '"))
    }
}

/// The PostgreSQL settings that a standby must have at least as high as its primary, or it stops replaying.
#[doc(hidden)]
pub const HOT_STANDBY_LIMITS: [&str; 5] = [
    "max_connections",
    "max_locks_per_transaction",
    "max_prepared_transactions",
    "max_wal_senders",
    "max_worker_processes",
];

// Macros, because `concat!` accepts only literals. The pattern has no quote or backslash, so SQL can quote it as it is.
macro_rules! monitoring_pattern {
    () => {
        concat!(
            // Redis 6 does not count subcommands separately.
            "^(INFO|CLIENT( LIST)?|CONFIG( GET)?|LATENCY( LATEST)?|SLOWLOG( GET)?)$",
            // The settings of each PostgreSQL transaction.
            "|^SET (LOCAL statement_timeout|TRANSACTION ISOLATION LEVEL READ COMMITTED)",
            "|^SELECT (current_setting|pg_catalog[.]set_config)",
            // PostgreSQL's statistics and catalog tables, but not functions such as `pg_sleep`.
            "|(FROM|JOIN) ([^ ]+[.])?pg_(stat_|[a-z_]+([ ),]|$))",
        )
    };
}

macro_rules! is_monitoring {
    () => {
        concat!("COALESCE(is_monitoring, digest_text REGEXP '", monitoring_pattern!(), "', FALSE)")
    };
}

/// Matches the `digest_text` of the agent's statements. It applies only where the server cannot tell who ran a
/// statement: in Redis, and for a PostgreSQL superuser.
pub const MONITORING_PATTERN: &str = monitoring_pattern!();

/// The SQL condition for the agent's rows in `statements_summary`. Agents before 0.4.0 do not apply the pattern.
pub const IS_MONITORING: &str = is_monitoring!();

/// The SQL condition for the rows of `statements_summary` that applications sent.
pub const IS_APPLICATION: &str = concat!("is_top_level IS NOT FALSE AND NOT ", is_monitoring!());

/// [`IS_APPLICATION`] without the text, for `node_totals()` and for searches that read many rows. It admits the
/// statements that an agent before 0.4.0 did not mark.
pub const MAY_BE_APPLICATION: &str = "is_top_level IS NOT FALSE AND is_monitoring IS NOT TRUE";
