//! Changed settings and schemas that bear on the symptom. Other changes are listed as coincidences.

use super::settings::{Trigger, changed};
use super::{Cause, DEFAULTS, Explanation, SQL_ENGINES, definitions, plans};
use crate::diagnosis::case::{found, optional, require};
use crate::diagnosis::symptoms::Class::{Errors, Lag, SlightlySlower, Slower, Waits};
use crate::diagnosis::text::{is_ddl, names, shares_table, starts_with};
use crate::model::{Grade, Link};

/// As the symptom began, a setting changed that can have this effect: one for durability, logging, concurrency, caches
/// or JIT for a slowdown, and one for timeouts, modes or limits for errors. This is always coincident.
pub(super) const SETTING: Cause = Cause {
    id: "setting_change",
    title: "Changed setting",
    symptoms: &[Errors, Lag, Slower, SlightlySlower, Waits],
    test: |case, symptom| {
        const FAILURES: &str = "*timeout* *read_only sql_mode sql_safe* search_path *isolation *max_* *_limit *quota* \
            *require* *ssl* character_set*";
        const SPEED: &str = "*sync* *flush* *commit_* general_log log_statement* log_min_duration* long_query_time \
            auto_explain* jit* *parallel* *concurrency* thread_pool* *io_capacity* *buffer* *_cache* *adaptive_hash* \
            *isolation appendonly *compression* *listpack* *ziplist*";
        let names = if symptom.class == Errors { FAILURES } else { SPEED };
        Ok(changed(case.onset(), symptom, &[Trigger::Changed(names)])?.measured_if(false))
    },
    ..DEFAULTS
};

/// As a statement slowed, the definition of one of its tables changed, for example by a new trigger, index, constraint
/// or column type. This is measured only for those kinds of change, and if the statement reads more.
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
        let adds_work = |ddl: &str| {
            const KINDS: &str = "trigger rule policy index key constraint references type modify change convert";
            work.is_some() && KINDS.split(' ').any(|kind| names(ddl, kind))
        };
        let text = "The definition of one of the statement's tables changed.";
        let ran = case.onset().ran_connected(text, is_related, adds_work)?;
        let changes = definitions::changes(case, symptom)?;
        let seen = changes.into_iter().filter(|change| !change.removes_index()).map(|change| {
            let is_connected = work.is_some() && change.can_add_work();
            let statement = ran
                .as_ref()
                .filter(|link| !is_connected || link.grade > Grade::Coincident)
                .and_then(|link| link.statement.clone());
            Link { statement, ..change.link }.measured_if(is_connected)
        });
        // A definition wins a tie. The statement also covers what definitions omit, such as MySQL's triggers.
        let change = found(ran.clone().into_iter().chain(seen).max_by_key(|link| link.grade))?;
        plans::with_plan(
            case,
            symptom,
            Explanation::new(change).through(work).advise("Review the schema change, and revert it if you can."),
        )
    },
    ..DEFAULTS
};
