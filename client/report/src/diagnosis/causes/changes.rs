//! Changed settings and schemas that bear on the symptom. Other changes are listed as coincidences.

use super::settings::changed;
use super::{Cause, DEFAULTS, Explanation, SQL_ENGINES, plans};
use crate::diagnosis::case::{found, optional, require};
use crate::diagnosis::symptoms::Class::{Errors, Lag, SlightlySlower, Slower, Waits};
use crate::diagnosis::text::{is_ddl, shares_table, starts_with};

/// As the symptom began, a setting changed that is known to have this effect: one for durability, logging, concurrency,
/// caches or JIT for a slowdown, and one for timeouts, modes or limits for errors.
pub(super) const SETTING: Cause = Cause {
    id: "setting_change",
    title: "Changed setting",
    symptoms: &[Errors, Lag, Slower, SlightlySlower, Waits],
    test: |case, symptom| {
        const FAILURES: &str = "timeout max_execution_time max_statement_time read_only sql_mode sql_safe search_path \
            isolation max_ _limit quota require ssl character_set";
        const SPEED: &str = "sync flush commit_delay commit_wait commit_siblings general_log log_statement \
            log_min_duration long_query_time auto_explain jit parallel concurrency thread_pool io_capacity buffer \
            _cache adaptive_hash isolation appendonly compression listpack ziplist";
        let parts: Vec<_> = if symptom.class == Errors { FAILURES } else { SPEED }.split_whitespace().collect();
        changed(case.onset(), symptom, &parts)
    },
    ..DEFAULTS
};

/// As a statement slowed, the definition of one of its tables changed, for example by a new trigger, index, constraint
/// or column type.
pub(super) const SCHEMA: Cause = Cause {
    id: "schema_change",
    title: "Changed table definition",
    symptoms: &[Slower, SlightlySlower, Waits],
    engines: SQL_ENGINES,
    test: |case, symptom| {
        let work = optional(plans::more_work(case, symptom))?;
        require(work.is_some() || symptom.class != SlightlySlower)?;
        let is_related =
            |ddl: &str| is_ddl(ddl) && !starts_with(ddl, &["truncate"]) && shares_table(symptom.statement(), ddl);
        require(!is_ddl(symptom.statement()))?;
        let change = found(case.onset().ran("The definition of one of the statement's tables changed.", is_related)?)?;
        plans::with_plan(
            case,
            symptom,
            Explanation::new(change).through(work).advise("Review the schema change, and revert it if you can."),
        )
    },
    ..DEFAULTS
};
