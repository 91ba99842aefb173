//! The planner: uses DataFusion to turn a SELECT over a view into a physical plan.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::execution::context::SQLOptions;
use datafusion::execution::disk_manager::{DiskManagerBuilder, DiskManagerMode};
use datafusion::execution::memory_pool::MemoryPool;
use datafusion::execution::runtime_env::{RuntimeEnv, RuntimeEnvBuilder};
use datafusion::execution::{SessionState, SessionStateBuilder, TaskContext};
use datafusion::logical_expr::{LogicalPlan, Volatility};
use datafusion::optimizer::{Optimizer, OptimizerRule};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::optimizer::PhysicalOptimizer;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::prelude::SessionConfig;
use datafusion::sql::parser::Statement as DfStatement;
use sqlparser::ast::Statement as Ast;
use unum_dialect::lower::Lowering;
use unum_dialect::syntax::Fingerprint;
use unum_dialect::syntax::names::{CATALOG, DEFAULT_SCHEMA, HISTORY, current_schema};
use unum_dialect::variables;
use unum_dialect::warnings;
use unum_dialect::{lower, registry};

use super::plan::{Plan, batch_rows, calls, is_reusable};
use super::resolve::{analyzed, named};
use super::views::Expansion;
use super::{apply, errors, json_table, local_times, omitted, origins, parameterize, views, widened};
use crate::Error;
use crate::exec::batches::BATCH_ROWS;
use crate::exec::memory::QueryMemory;
use crate::opaque::Opaque;
use crate::optimizer::cooperative_joins;
use crate::optimizer::cooperative_joins::CooperativeJoins;
use crate::optimizer::guards::{KeepProjectionsAboveFilters, PushDownSafeFilters};
use crate::optimizer::rank_bounds::BoundRanks;
use crate::optimizer::window_sorts::HashPartitions;
use crate::optimizer::window_totals::HashTotals;
use crate::optimizer::workarounds::aggregate_constraints::MaskAggregateConstraints;
use crate::optimizer::workarounds::filter_projection::SplitFilterProjection;
use crate::optimizer::workarounds::missing_sort::AddMissingSort;
use crate::optimizer::workarounds::{
    filter_projection, global_aggregate_filter, group_keys, is_enabled, window_monotonicity,
};
use crate::statement::{PlanKey, Select};
use crate::tables::lookup::Lookup;
use crate::tables::parameter::Parameter;
use crate::tables::provider::ViewCatalog;
use crate::tables::read_context::ReadContext;
use crate::tables::scope::Scope;

/// Builds plans and their execution contexts.
#[derive(Debug)]
pub(crate) struct Planner {
    template: Opaque<SessionState>,
    /// DataFusion's runtime environment, with spilling to disk disabled.
    runtime: Arc<RuntimeEnv>,
}

impl Planner {
    /// Creates a planner with MySQL's functions. Its plans are for one thread.
    pub(crate) fn new() -> Self {
        let mut config = SessionConfig::new()
            .with_default_catalog_and_schema(CATALOG, DEFAULT_SCHEMA)
            .with_create_default_catalog_and_schema(false)
            // DataFusion's `information_schema` would shadow Unum's.
            .with_information_schema(false)
            // Most queries are small. `exec::parallel` splits the large ones when they start.
            .with_target_partitions(1)
            .with_collect_statistics(false);
        // A dynamic filter would leak into the next execution of a cached plan. Each kind has its own switch.
        let optimizer = &mut config.options_mut().optimizer;
        optimizer.enable_dynamic_filter_pushdown = false;
        optimizer.enable_join_dynamic_filter_pushdown = false;
        optimizer.enable_topk_dynamic_filter_pushdown = false;
        optimizer.enable_aggregate_dynamic_filter_pushdown = false;
        // This optimization allocates its table for the whole LIMIT in advance, outside the query's memory.
        optimizer.enable_topk_aggregation = false;
        optimizer.enable_window_topn = true;
        // No table has nested columns.
        optimizer.enable_leaf_expression_pushdown = false;
        // A part of a split aggregate passes its rows on if so many of them have mostly distinct keys.
        config.options_mut().execution.skip_partial_aggregation_probe_rows_threshold = BATCH_ROWS;
        // This check fails when DataFusion's own logical and physical plans disagree on nullability.
        config.options_mut().execution.skip_physical_aggregate_schema_check = true;
        let parser = &mut config.options_mut().sql_parser;
        // Using a single string type avoids conversions.
        parser.map_string_types_to_utf8view = false;
        // As in MySQL, a plain SELECT from a derived table keeps its order. The physical optimizer drops needless sorts.
        parser.enable_subquery_sort_elimination = false;
        // A literal with a decimal point is an exact DECIMAL, as in MySQL.
        parser.parse_float_as_decimal = true;
        // NULL is less than any value, as in MySQL.
        "nulls_min".clone_into(&mut parser.default_null_ordering);
        let mut builder = SessionStateBuilder::new()
            .with_config(config)
            .with_default_features()
            .with_query_planner(Arc::new(apply::Planning))
            .with_relation_planners(vec![Arc::new(json_table::PlanColumns)])
            .with_optimizer_rules(logical_rules())
            .with_physical_optimizer_rules(physical_rules());
        let registered = builder.scalar_functions().get_or_insert_default();
        let own: Vec<_> = registry::functions().collect();
        // Remove DataFusion's functions whose name or alias collides with ours. A derived session registers functions
        // in arbitrary order, and the last one with a name wins.
        let is_ours = |name: &str| own.iter().any(|function| function.name() == name);
        registered.retain(|function| {
            let replaced = is_ours(function.name()) || function.aliases().iter().any(|alias| is_ours(alias));
            !replaced && !registry::is_refused(function.name())
        });
        registered.extend(own);
        registered.push(Arc::new(group_keys::marker()));
        registered.push(Arc::new(json_table::marker()));
        let aggregates = builder.aggregate_functions().get_or_insert_default();
        registry::builtin_aggregates(aggregates);
        aggregates.extend(registry::aggregates());
        let runtime = RuntimeEnvBuilder::new()
            .with_disk_manager_builder(DiskManagerBuilder::default().with_mode(DiskManagerMode::Disabled))
            .build_arc()
            .expect("nothing of it can fail without a directory to spill to");
        Self { template: builder.build().into(), runtime }
    }

    /// Plans a SELECT. Also returns the cache key, if the plan can be cached.
    pub(crate) async fn plan<'a>(
        view: &Arc<ReadContext>,
        session: &SessionState,
        select: &'a Select,
    ) -> Result<(Arc<Plan>, Option<&'a PlanKey>), Error> {
        Self::plan_with(Expansion::default(), view, session, select).await
    }

    pub(super) async fn plan_with<'a>(
        mut expansion: Expansion,
        view: &Arc<ReadContext>,
        session: &SessionState,
        select: &'a Select,
    ) -> Result<(Arc<Plan>, Option<&'a PlanKey>), Error> {
        let of = |ast: &Ast| DfStatement::Statement(Box::new(ast.clone()));
        let (kept_under, is_stored) = (select.kept_under.as_ref(), select.is_stored);
        let resolved = expansion.resolve_history(view, session, select).await?;
        let (view, session, select) = resolved.as_ref().map_or((view, session, select), |resolved| resolved.parts());
        expansion.add(view, session, &select.statement).await?;
        let mut statement = analyzed(select, view, session)?;
        group_keys::mark(&mut statement);
        let logical = session.statement_to_plan(of(&statement)).await.and_then(group_keys::unmark);
        let origins = logical.as_ref().map(origins::of).unwrap_or_default();
        let columns = logical.as_ref().ok().map(|logical| Arc::clone(logical.schema()));
        let local_times = logical.as_ref().map(local_times::of).unwrap_or_default();
        let explained = |error| errors::explain(error, &select.statement, session);
        let zone = variables::time_zone(&view.session);
        let new_lowering = || lowering(session, zone).with_hidden_digits(is_stored);
        let mut lowering = new_lowering();
        let logical = logical.and_then(|logical| lowered(&mut lowering, logical)).map_err(explained)?;
        // The parser has rejected writes. Verify this for every plan node, including subqueries.
        SQLOptions::new()
            .with_allow_ddl(false)
            .with_allow_dml(false)
            .with_allow_statements(false)
            .verify_plan(&logical)?;
        let tables: Vec<_> = expansion.tables.into_iter().collect();
        widened::check_order(&logical, view, &tables)?;
        omitted::check_comparisons(&logical)?;
        let reads_history = expansion.generated_names > 0 || tables.iter().any(|(schema, _)| schema == HISTORY);
        let reads_clock = lowering.asked_for_now || calls(&logical, Volatility::Stable)?;
        let is_cacheable = !expansion.uses_session && !reads_history && !reads_clock;
        let is_volatile = reads_clock || calls(&logical, Volatility::Volatile)?;
        let is_deterministic = is_cacheable && !is_volatile;
        let plan = |(physical, batch_rows): (Arc<dyn ExecutionPlan>, usize), parameters| {
            Arc::new(Plan {
                batch_rows,
                schema: named(
                    &views::with_spelling(&physical.schema(), columns.as_deref()),
                    &select.column_names,
                    &local_times,
                ),
                origins: Arc::clone(&origins),
                // Also require a reusable plan, because non-reusable operators can contain subplans that are not among
                // their children.
                is_deterministic: is_deterministic && is_reusable(&physical),
                is_volatile,
                is_cooperative: cooperative_joins::is_cooperative(&physical),
                schemas: tables.iter().map(|(schema, table)| view.schema_hash(schema, table).flatten()).collect(),
                tables: tables.clone(),
                past_tables: expansion.past_tables.clone(),
                kind: select.kind,
                scopes: Scope::all(&physical),
                level: view.state.level(),
                lookup: Lookup::of(&physical),
                physical,
                parameters,
            })
        };
        let kept_under = kept_under.filter(|_| is_cacheable);
        // Constants are evaluated while planning, so a cached plan would not repeat their warnings.
        if let Some(kept_under) = kept_under
            && !apply::has_any(&logical)
            && let Some((physical, parameters)) =
                open_plan(session, new_lowering(), &statement, &kept_under.fingerprint).await?
            && !warnings::has_any()
        {
            return Ok((plan(physical, parameters), Some(kept_under)));
        }
        let physical = physical(session, &session.optimize(&logical)?).await?;
        let kept_under = kept_under.filter(|_| is_reusable(&physical.0) && !warnings::has_any());
        Ok((plan(physical, Vec::new()), kept_under))
    }

    /// The context for executing an existing plan. It needs no function registry, because the plan holds its functions.
    pub(crate) fn tasks(&self, memory: &Arc<QueryMemory>, plan: &Plan) -> Arc<TaskContext> {
        let memory_pool: Arc<dyn MemoryPool> = Arc::clone(memory) as _;
        let runtime = RuntimeEnv { memory_pool, ..RuntimeEnv::clone(&self.runtime) };
        let config = self.template.config().clone().with_batch_size(plan.batch_rows);
        let none = (HashMap::new(), HashMap::new(), HashMap::new(), HashMap::new());
        let runtime = Arc::new(runtime);
        Arc::new(TaskContext::new(None, String::new(), config, none.0, none.1, none.2, none.3, runtime))
    }

    /// Creates a DataFusion session for one statement, with its view, its memory pool and a fixed `now()`.
    pub(crate) fn session(&self, view: Arc<ReadContext>, memory: &Arc<QueryMemory>) -> Result<SessionState, Error> {
        let memory_pool: Arc<dyn MemoryPool> = Arc::clone(memory) as _;
        let runtime = Arc::new(RuntimeEnv { memory_pool, ..RuntimeEnv::clone(&self.runtime) });
        let (schema, now_us) = (current_schema(&view.session).to_owned(), view.reader.now_us);
        let config = self.template.config().clone().with_default_catalog_and_schema(CATALOG, schema);
        let mut session = SessionStateBuilder::new_from_existing(SessionState::clone(&self.template))
            .with_config(config)
            .with_runtime_env(runtime)
            .with_catalog_list(ViewCatalog::list(view))
            .build();
        let options = Arc::clone(session.config().options());
        session.execution_props_mut().mark_start_execution(options);
        if let Some(now) = now_us.and_then(chrono::DateTime::from_timestamp_micros) {
            session.execution_props_mut().query_execution_start_time = Some(now);
        }
        Ok(session)
    }
}

/// Builds the physical plan for an optimized logical plan, and returns it with its batch size.
async fn physical(
    session: &SessionState,
    logical: &LogicalPlan,
) -> datafusion::error::Result<(Arc<dyn ExecutionPlan>, usize)> {
    let physical = session.query_planner().create_physical_plan(logical, session).await?;
    Ok((physical, batch_rows(logical)?))
}

/// DataFusion's logical optimizer rules, with filter pushdown replaced.
fn logical_rules() -> Vec<Arc<dyn OptimizerRule + Send + Sync>> {
    let mut rules = Optimizer::new().rules;
    for rule in &mut rules {
        if rule.name() == PushDownSafeFilters.name() {
            *rule = Arc::new(PushDownSafeFilters);
        }
    }
    rules
}

/// DataFusion's physical optimizer rules plus Unum's. DataFusion's final sanity check stays last.
fn physical_rules() -> Vec<Arc<dyn PhysicalOptimizerRule + Send + Sync>> {
    let workaround = |name, rule: Arc<dyn PhysicalOptimizerRule + Send + Sync>| is_enabled(name).then_some(rule);
    let mut rules = Vec::new();
    rules.extend(workaround("aggregate_constraints", Arc::new(MaskAggregateConstraints)));
    rules.push(Arc::new(KeepProjectionsAboveFilters));
    rules.push(Arc::new(HashTotals));
    for rule in PhysicalOptimizer::new().rules {
        // The logical optimizer has placed each filter. This rule would merge those that must run in order.
        if rule.name().starts_with("FilterPushdown") {
            continue;
        }
        if rule.name() == filter_projection::BEFORE {
            rules.extend(workaround("filter_projection", Arc::new(SplitFilterProjection)));
        }
        rules.push(if rule.name() == BoundRanks.name() { Arc::new(BoundRanks) } else { rule });
    }
    let check = rules.pop();
    rules.extend(workaround("missing_sort", Arc::new(AddMissingSort)));
    rules.push(Arc::new(HashPartitions));
    rules.push(Arc::new(CooperativeJoins));
    rules.extend(check);
    rules
}

/// Prepares a plan for DataFusion's optimizer: lowers MySQL's operators, extracts the subqueries that run once per row,
/// and applies workarounds.
fn lowered(lowering: &mut Lowering, logical: LogicalPlan) -> datafusion::error::Result<LogicalPlan> {
    let workaround = |name, rewrite: fn(LogicalPlan) -> _| if is_enabled(name) { rewrite } else { Ok };
    group_keys::unmark(logical)
        .and_then(lower::collations::apply)
        .and_then(|logical| lowering.plan(logical))
        .and_then(|logical| lowering.shown(logical))
        .and_then(|logical| apply::extract(logical, lowering.time_zone()))
        .and_then(workaround("global_aggregate_filter", global_aggregate_filter::rewrite))
        .and_then(workaround("group_keys", group_keys::rewrite))
        .and_then(workaround("window_monotonicity", window_monotonicity::rewrite))
}

/// Creates the lowering state with the statement's start time.
fn lowering(session: &SessionState, zone: &str) -> Lowering {
    Lowering::new(session.execution_props().query_execution_start_time.unwrap_or_default(), zone)
}

/// Builds a plan in which literals that are compared with columns become parameters. Returns `None` if there are no
/// such literals or the plan is not reusable.
async fn open_plan(
    session: &SessionState,
    lowering: Lowering,
    statement: &Ast,
    fingerprint: &Fingerprint,
) -> Result<Option<((Arc<dyn ExecutionPlan>, usize), Vec<Parameter>)>, Error> {
    let mut opened = statement.clone();
    if !parameterize::open(&mut opened, fingerprint) {
        return Ok(None);
    }
    // Errors are ignored here: the caller then plans the statement with its literals, and reports any error.
    let planned = session.statement_to_plan(DfStatement::Statement(Box::new(opened))).await;
    let Ok(logical) = planned.and_then(|logical| {
        let literals = parameterize::literals(fingerprint);
        lowered(&mut lowering.with_literals(literals), logical)
    }) else {
        return Ok(None);
    };
    let Some(parameters) = parameterize::parameters(&logical, fingerprint).filter(|parameters| !parameters.is_empty())
    else {
        return Ok(None);
    };
    let called = session.optimize(&logical).and_then(|logical| parameterize::called(logical, &parameters));
    let Ok(called) = called else { return Ok(None) };
    let Ok(physical) = physical(session, &called).await else { return Ok(None) };
    let served = is_reusable(&physical.0) && parameterize::are_in_scans(&physical.0)?;
    Ok(served.then_some((physical, parameters)))
}
