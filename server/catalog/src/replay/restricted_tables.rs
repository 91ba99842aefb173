//! The tables that need the privilege `PROCESS` at each feature level. `apply` depends on them when it authorizes a grant.

use super::ApplyRules;

/// Tables that expose other users' current or past statements.
const STATEMENTS: [&str; 8] = [
    "processlist",
    "slow_query",
    "statements_summary",
    "statements_summary_history",
    "transactions",
    "lock_waits",
    "tidb_trx",
    "deadlocks",
];

/// Additional tables that expose statements from feature level 3 on. At lower levels agents do not publish these
/// tables, so a table with one of these names is user-defined.
const STATEMENTS_OF_LEVEL_3: [&str; 5] =
    ["session_activity", "database_errors", "database_log", "database_events", "statement_plans"];

/// The same from feature level 4 on. Definitions have the constants of DDL statements.
const STATEMENTS_OF_LEVEL_4: [&str; 1] = ["table_definitions"];

impl ApplyRules {
    pub(crate) fn restricts_as_statements(self, table: &str) -> bool {
        STATEMENTS.contains(&table)
            || (self.restricts_evidence() && STATEMENTS_OF_LEVEL_3.contains(&table))
            || (self.restricts_definitions() && STATEMENTS_OF_LEVEL_4.contains(&table))
    }
}
