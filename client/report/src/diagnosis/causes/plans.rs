//! Why a statement does more work per execution.

use super::settings::Trigger::{Changed, Lowered, SetTo};
use super::{Cause, DEFAULTS, Depth, Explanation, SQL_ENGINES, definitions, settings};
use crate::diagnosis::case::{Case, Outcome, found, heaviest, optional, require};
use crate::diagnosis::evidence::Engine;
use crate::diagnosis::symptoms::Class::{Errors, SlightlySlower, Slower, Waits};
use crate::diagnosis::symptoms::Symptom;
use crate::diagnosis::text::{from_to, mentions, names, plain, shares_table, starts_with, tables};
use crate::diagnosis::workload::{Statement, Totals};
use crate::model::{Grade, Link, Range};
use crate::sql::{quote, quote_all};
use crate::units::{bytes, number};

pub(super) const PLANS: Cause = Cause {
    symptoms: &[Slower, SlightlySlower, Waits],
    engines: SQL_ENGINES,
    needs: &["statements_summary"],
    ..DEFAULTS
};

pub(super) fn statement<'a>(case: Case<'a>, symptom: &Symptom) -> Outcome<Statement<'a>> {
    found(case.workload()?.statements.into_iter().find(|one| symptom.is_about(one)))
}

/// Finds evidence that the statement reads more than it did.
pub(super) fn more_work(case: Case<'_>, symptom: &Symptom) -> Outcome<Link> {
    if let Some(statement) = optional(statement(case, symptom))?.filter(|one| one.now.rate() > 0.0) {
        let own = match statement.more_work() {
            Some(text) => {
                Some(case.statement_totals()?.claim(text).sharing(statement.share_of_slowdown(statement.work_factor())))
            }
            None => optional(new_scans(case, &statement))?,
        };
        // The statistics of a failing statement may cover only its executions before the onset.
        if own.is_some() || symptom.class != Errors {
            return found(own);
        }
    }
    // Statements that are prepared for each execution, or that time out, have no statistics.
    let (usual, now) = case.rates(&["Handler_read_rnd_next", "tup_returned"])?;
    require(!symptom.statement().is_empty() && now >= 10.0 * usual.max(1000.0))?;
    Ok(case.counters()?.claim(format!("Rows read by scans rose {} a second.", from_to(usual, now))))
}

/// A sequential scan can read hardly more blocks than an index scan, but far more rows.
fn new_scans(case: Case<'_>, statement: &Statement<'_>) -> Outcome<Link> {
    let blocks = |totals: &Totals<'_>| totals.per_execution("sum_blocks_hit") + totals.per_execution("sum_blocks_read");
    require(
        !statement.is_new()
            && (blocks(&statement.now) - blocks(&statement.usual)).abs() > 0.1 * blocks(&statement.usual),
    )?;
    let scans = |range: Range, rows_min: u32| {
        let from = format!(
            "{} WHERE {} AND rows_scanned > {rows_min} * table_scans",
            range.call("totals", "table_activity"),
            case.own()
        );
        case.query(
            "Table scans",
            format!(
                "SELECT table_name AS name, table_scans / interval_s AS rate FROM {from} ORDER BY 2 DESC LIMIT 200"
            ),
        )
    };
    let (now, usual) = (scans(case.widened(0, 1).range, 1000)?, scans(case.history.reference, 0)?);
    let table = found(now.find(|row| names(statement.text, row.string("name"))))?;
    let (name, rate) = (table.string("name"), table.value("rate"));
    let usual = usual.named(&[name], "rate");
    require(rate >= 2.0 * usual + 0.2 * statement.now.rate())?;
    Ok(now.claim(format!("Sequential scans of table {name} rose {} a second.", from_to(usual, rate))))
}

/// Finds evidence that the statement reads more data or has a new plan digest. TiDB reports only the digest.
fn changed_work(case: Case<'_>, symptom: &Symptom) -> Outcome<Link> {
    optional(more_work(case, symptom))?.map_or_else(|| new_plan_digest(case, symptom), Ok)
}

fn new_plan_digest(case: Case<'_>, symptom: &Symptom) -> Outcome<Link> {
    let statement = statement(case, symptom)?;
    let main = |totals: &Totals<'_>| {
        let plan = heaviest(&totals.0, |row| row.value("sum_latency")).map(|row| row.string("plan_digest"));
        found(plan.filter(|plan| !plan.is_empty()).map(|plan| plan.chars().take(12).collect::<String>()))
    };
    let (old, new) = (main(&statement.usual)?, main(&statement.now)?);
    require(old != new)?;
    Ok(case.statement_totals()?.claim(format!("The statement's plan changed from {old} to {new}.")).observed())
}

/// Finds evidence that the statement's plan changed, rather than only the amount of its data.
fn new_plan(case: Case<'_>, symptom: &Symptom) -> Outcome<Link> {
    match &recorded_plans(case, symptom)?[..] {
        [new, _] if new.time >= Some(case.onset().range.from) => {
            Ok(Link { text: "The statement's plan changed.".into(), statement: None, ..new.clone() }.observed())
        }
        _ => new_plan_digest(case, symptom),
    }
}

/// Whether the statement has a new plan, or now scans a table that it used to read through an index.
fn has_new_plan(case: Case<'_>, symptom: &Symptom) -> Outcome<bool> {
    if optional(new_plan(case, symptom))?.is_some() {
        return Ok(true);
    }
    let Some(one) = optional(statement(case, symptom))? else { return Ok(false) };
    Ok(one.rise("", &["sum_no_index_used"], 0.3).is_some() || optional(new_scans(case, &one))?.is_some())
}

/// The statement's plan during the symptom, and the one before it.
fn recorded_plans(case: Case<'_>, symptom: &Symptom) -> Outcome<Vec<Link>> {
    let Some(digest) = &symptom.digest else { return Ok(Vec::new()) };
    let (onset, last) = (case.onset().range, case.range.last_sample);
    let (before, after) = (onset.first_sample, onset.last_sample.min(last));
    // A plan that was out of use before the onset counts from its return. One that appeared at the onset is the one to
    // blame, even if a rollback has since restored the old one.
    let sql = format!(
        "SELECT plan, adopted_at FROM (
  SELECT plan, MAX(is_current AND sample_id = {last}) AS is_latest, MIN(first_seen) AS first_seen,
    IF(MAX(NOT is_current AND sample_id = {before}), MIN(IF(is_current, sampled_at, NULL)), MIN(first_seen)) AS adopted_at
  FROM history.statement_plans
  WHERE (sample_id BETWEEN {before} AND {after} OR sample_id = {last}) AND {} AND digest = {}
  GROUP BY plan) p
ORDER BY (adopted_at >= {}) IS TRUE DESC, is_latest DESC, first_seen DESC LIMIT 2",
        case.own(),
        quote(digest),
        onset.from.literal()
    );
    let plans = case.query("Plans", sql)?;
    let labeled = plans.rows.iter().zip(["The statement ran with this plan.", "It had this plan before."]);
    Ok(labeled.map(|(row, text)| plans.claim(text).about(row.text("plan")).at(row.time("adopted_at"))).collect())
}

/// The index of the statement's tables through which most rows were read. Agents read the counts every five minutes.
fn busiest_index(case: Case<'_>, symptom: &Symptom) -> Outcome<Link> {
    let tables = tables(symptom.statement());
    require(!tables.is_empty())?;
    let sql = format!(
        "SELECT table_name, index_name, SUM(rows_read) AS rows_read, SUM(scans) AS scans FROM {}
WHERE {} AND LOWER(table_name) IN ({}) GROUP BY 1, 2 ORDER BY 3 DESC LIMIT 1",
        case.widened(0, 5).range.call("deltas", "index_usage"),
        case.own(),
        quote_all(tables.iter().map(String::as_str))
    );
    let usage = case.query("Indexes", sql)?;
    let row = found(usage.find(|row| row.ratio("rows_read", "scans") >= 1000.0))?;
    let (index, table, rows) =
        (row.string("index_name"), row.string("table_name"), number(row.ratio("rows_read", "scans")));
    Ok(usage.claim(format!("Each scan of index {index} on {table} read {rows} rows.")))
}

/// Adds what is known about the plan, or a step to obtain it.
pub(super) fn with_plan(case: Case<'_>, symptom: &Symptom, mut explanation: Explanation) -> Outcome<Explanation> {
    let plans = recorded_plans(case, symptom)?;
    if plans.is_empty() {
        let text = symptom.statement();
        let is_complete = starts_with(text, &["select", "with", "update", "delete", "insert"])
            && !text.trim_end_matches(';').contains(['…', ';', '\\']);
        let sql = is_complete.then(|| format!("EXPLAIN {text}"));
        explanation = explanation.detail(optional(busiest_index(case, symptom))?).run(
            case,
            "Replace the placeholders with typical values, and examine the plan.",
            sql,
        );
    }
    explanation.details.extend(plans);
    Ok(explanation)
}

/// The statement reads more since an index was dropped, hidden or disabled.
pub(super) const INDEX_REMOVED: Cause = Cause {
    id: "index_removed",
    title: "Dropped or disabled index",
    test: |case, symptom| {
        let work = changed_work(case, symptom)?;
        let sql = format!(
            "SELECT table_name, index_name, MAX(IF(is_valid IS FALSE, NULL, sample_id)) AS last_sample FROM history.index_usage
WHERE sample_id IN ({}, {}) AND {} GROUP BY 1, 2 ORDER BY 3, 1, 2 LIMIT 5000",
            case.onset().range.first_sample,
            case.widened(0, 5).range.last_sample,
            case.own()
        );
        let indexes = case.query("Indexes", sql)?;
        let own = tables(symptom.statement());
        let is_own = |row: &crate::Record| own.contains(&row.string("table_name").to_lowercase());
        let removes_index = |ddl: &str| {
            // PostgreSQL's DROP INDEX does not name the table.
            let may_be_own = || {
                starts_with(ddl, &["drop index"])
                    && !names(ddl, "on")
                    && indexes.find(|row| names(ddl, row.string("index_name"))).is_none_or(is_own)
            };
            starts_with(ddl, &["drop", "alter"])
                && mentions(
                    ddl,
                    &[
                        "drop index",
                        "drop key",
                        "drop primary",
                        "drop constraint",
                        "invisible",
                        "ignored",
                        "disable keys",
                    ],
                )
                && (shares_table(symptom.statement(), ddl) || may_be_own())
        };
        const TEXT: &str = "An index was dropped or disabled.";
        // A dropped index has its effect at once, so a setting that changed later is the better explanation.
        if case.ran(TEXT, removes_index)?.is_none() {
            let setting = optional((PLANNER_SETTING.test)(case, symptom))?;
            require(setting.is_none_or(|setting| setting.grade() == Grade::Coincident))?;
        }
        let is_replanned = has_new_plan(case, symptom)?;
        let is_connected = |ddl: &str| {
            is_replanned
                || shares_table(symptom.statement(), ddl)
                || indexes.find(|row| is_own(row) && names(ddl, row.string("index_name"))).is_some()
        };
        let mut removal = case.onset().ran_connected(TEXT, removes_index, is_connected)?;
        if removal.is_none()
            && let Some(source) = optional(case.upstream())?
        {
            removal = source.onset().ran_connected(TEXT, removes_index, is_connected)?;
        }
        let latest = indexes.rows.iter().map(|row| row.count("last_sample")).max().unwrap_or_default();
        let gone = indexes.find(|row| is_own(row) && (1..latest).contains(&row.count("last_sample"))).map(|row| {
            indexes.claim(format!(
                "Index {} of table {} disappeared or became invalid.",
                row.string("index_name"),
                row.string("table_name")
            ))
        });
        let mut removed = definitions::changes(case, symptom)?;
        removed.retain(|change| change.removes_index());
        let culprit = match removed.first() {
            Some(change) => Link { statement: removal.and_then(|link| link.statement), ..change.link.clone() },
            None => found(gone.into_iter().chain(removal).max_by_key(|link| link.grade))?,
        };
        let online = match case.engine()? {
            Engine::Postgres => " On PostgreSQL, use CREATE INDEX CONCURRENTLY, which does not block writes.",
            _ => "",
        };
        let mut explanation = Explanation::new(culprit).through(work);
        if removed.is_empty() {
            explanation = explanation.advise(format!("Restore the index.{online}"));
        }
        for change in removed {
            let advice = format!("Restore the index in {}.{online}", change.schema());
            explanation = explanation.run(case, &advice, change.restoring_statement());
        }
        with_plan(case, symptom, explanation)
    },
    ..PLANS
};

/// The statement returns or changes many more rows per execution.
pub(super) const LARGER_RESULTS: Cause = Cause {
    id: "larger_results",
    title: "More rows per execution",
    test: |case, symptom| {
        let rise = statement(case, symptom)?.rise(
            "Rows returned or changed",
            &["sum_result_rows", "sum_affected_rows"],
            100.0,
        );
        Ok(Explanation::new(case.statement_totals()?.claim(found(rise)?))
            .advise("Find the caller or the data that matches so many rows, and limit the statement."))
    },
    ..PLANS
};

/// Sorts, hashes or temporary tables of the statement no longer fit into memory.
pub(super) const SPILL: Cause = Cause {
    id: "temporary_files",
    title: "Spill to temporary files",
    settings: &[Lowered("work_mem hash_mem* tmp_*table_size max_heap_table_size temptable* sort_buffer_size")],
    test: |case, symptom| {
        let one = statement(case, symptom)?;
        let files = one.rise("", &["sum_temp_bytes"], 100_000.0).map(|_| {
            let [usual, now] = [&one.usual, &one.now].map(|totals| bytes(totals.per_execution("sum_temp_bytes")));
            format!("The statement spilled {now} to temporary files per execution, against {usual} in the reference.")
        });
        let text = files.or(one.rise("Temporary tables on disk", &["sum_temp_disk_tables"], 0.3)).or(one.rise(
            "Sort merge passes on disk",
            &["sum_sort_merge_passes"],
            0.5,
        ));
        Ok(Explanation::new(case.statement_totals()?.claim(found(text)?))
            .advise("Give the statement more working memory, or an index that avoids the sort."))
    },
    ..PLANS
};

/// The statement reads more, or is clearly slower, since a setting of the planner changed. This is measured only with
/// evidence of a new plan, or if the statement reads more and the setting forbids reading through indexes.
pub(super) const PLANNER_SETTING: Cause = Cause {
    id: "planner_setting",
    title: "Changed planner setting",
    test: |case, symptom| {
        const NAMES: &str = "enable_* *_cost optimizer* effective_cache_size plan_cache_mode *collapse_limit join_* \
            eq_range* max_seeks* tidb_opt* use_stat_tables";
        let work = optional(changed_work(case, symptom))?;
        require(work.is_some() || symptom.class == Slower)?;
        let changed = |triggers: &[_]| settings::changed(case.onset(), symptom, triggers);
        let change = match optional(changed(&[SetTo("enable_index* enable_bitmapscan", "off")]))? {
            Some(change) if work.is_some() => change,
            _ => changed(&[Changed(NAMES), Lowered("work_mem")])?.measured_if(has_new_plan(case, symptom)?),
        };
        with_plan(case, symptom, change.through(work))
    },
    ..PLANS
};

/// The statement reads more, and one of its tables has at least doubled.
pub(super) const TABLE_GROWTH: Cause = Cause {
    id: "table_growth",
    title: "Table growth",
    needs: &["table_activity"],
    test: |case, symptom| {
        let (work, activity) = (more_work(case, symptom)?, case.tables()?);
        let own = activity.rows.iter().filter(|row| names(symptom.statement(), row.string("table_name")));
        let table = found(heaviest(own, |row| row.value("inserted") - row.value("changed")))?;
        let (name, sample) = (table.string("table_name"), case.history.reference.first_sample);
        let sql = format!(
            "SELECT MAX(row_count) AS row_count FROM history.table_sizes WHERE sample_id = {sample} AND {} AND table_name = {}",
            case.own(),
            quote(name)
        );
        let before = case.query("Table sizes", sql)?.first("row_count");
        require(table.value("inserted") - table.value("changed") >= before.max(1000.0))?;
        let text = format!(
            "{} rows were inserted into {name}, which had about {} by its statistics.",
            number(table.value("inserted")),
            number(before)
        );
        let load = case.onset().ran("This statement wrote to the table.", |text| {
            starts_with(text, &["insert", "copy", "load"]) && names(text, name)
        })?;
        let explanation = Explanation::new(activity.claim(text)).through(work).detail(load);
        with_plan(
            case,
            symptom,
            explanation.run(
                case,
                "Refresh the table's statistics, and check that an index fits the statement.",
                analyze(case, name)?,
            ),
        )
    },
    ..PLANS
};

fn analyze(case: Case<'_>, table: &str) -> Outcome<Option<String>> {
    let verb = if case.engine()? == Engine::Postgres { "ANALYZE" } else { "ANALYZE TABLE" };
    Ok(plain(table).map(|table| format!("{verb} {table}")))
}

/// The statement reads more since one of its tables was analyzed. This is measured only with evidence of a new plan.
pub(super) const STATISTICS: Cause = Cause {
    id: "new_statistics",
    title: "Plan changed by new statistics",
    test: |case, symptom| {
        let (work, onset) = (changed_work(case, symptom)?, case.onset());
        let later = case
            .history
            .samples
            .0
            .iter()
            .find(|sample| sample.at >= onset.range.to.plus(60.0))
            .map_or(u64::MAX, |sample| sample.id);
        let sql = format!(
            "SELECT table_name, MAX(last_analyze) AS analyzed_at FROM history.table_activity
WHERE {} AND last_analyze BETWEEN {} AND {} GROUP BY 1 ORDER BY 2 DESC LIMIT 200",
            case.between(onset.range.first_sample, later).sampled(),
            case.widened(1, 0).range.from.literal(),
            case.between(0, case.range.first_sample + 1).range.to.literal()
        );
        let analyzed = case.query("Table statistics", sql)?;
        let automatic = analyzed.find(|row| names(symptom.statement(), row.string("table_name"))).map(|row| {
            let text = format!(
                "Table {} was analyzed as the slowdown began, so the planner had new statistics.",
                row.string("table_name")
            );
            analyzed.claim(text).at(row.time("analyzed_at"))
        });
        let is_analysis = |text: &str| {
            starts_with(text, &["analyze"]) && shares_table(symptom.statement(), text)
                || mentions(text, &["innodb_index_stats", "innodb_table_stats"])
        };
        let change = found(automatic.or(onset.ran("The table's statistics changed.", is_analysis)?))?;
        let change = change.measured_if(has_new_plan(case, symptom)?);
        let advice = "Add an index that fits both the filter and the order, or collect more detailed statistics for the filtered columns.";
        with_plan(case, symptom, Explanation::new(change).through(work).advise(advice))
    },
    ..PLANS
};

/// The statement has another plan than before. Except on TiDB, this needs `plans = true`.
pub(super) const PLAN_CHANGE: Cause = Cause {
    id: "plan_change",
    title: "Changed plan",
    needs: &["statement_plans"],
    test: |case, symptom| {
        let explanation = Explanation::new(new_plan(case, symptom)?).through(optional(more_work(case, symptom))?);
        with_plan(
            case,
            symptom,
            explanation.advise("Refresh the statistics, or enforce the previous plan with a hint or binding."),
        )
    },
    ..PLANS
};

/// The statement reads more per execution, and no change explains it. Its plan, parameters or data are different.
pub(super) const MORE_WORK: Cause = Cause {
    id: "more_work",
    title: "More work per execution",
    test: |case, symptom| {
        require(statement(case, symptom)?.now.rate() > 0.0)?;
        let mut work = more_work(case, symptom)?;
        work.text += " The statement's plan, parameters or data changed.";
        with_plan(case, symptom, Explanation::new(work).depth(Depth::Proximate))
    },
    ..PLANS
};
