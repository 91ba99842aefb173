//! The SQL engine: prepares statements and executes prepared reads against a view.
//!
//! Each step has a fast path that is cheap enough to run in the request handler: [`Engine::kept`] finds an already
//! prepared statement, and [`Engine::look_up`] executes a point lookup.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::common::ScalarValue;
use datafusion::execution::{SessionState, TaskContext};
use datafusion::physical_plan::ExecutionPlan;
use futures::future::BoxFuture;
use unum_catalog::tables::columnar::Rows;
use unum_common::tunable::Tunable;
use unum_dialect::syntax::modes::has_no_escapes;
use unum_dialect::syntax::names::{DEFAULT_SCHEMA, current_schema};
use unum_dialect::syntax::{Digest, Fingerprint, Tokens};
use unum_dialect::variables;
use unum_dialect::variables::Context;
use unum_proto::model::limits::SQL_BYTES_MAX;
use unum_proto::model::{QueryId, SqlSession, Value};
use unum_proto::stored::change::Kind;

use crate::exec::execution::{Execution, ResultHead};
use crate::exec::memory::{QueryMemory, memory_of};
use crate::exec::parallel;
use crate::plan::text_cache::TextCache;
use crate::plan::{Found, Plan, PlanCache, Planner, plan, text_cache, view_changes};
use crate::prepared::{CachedRead, Prepared, Read};
use crate::rules::LastResults;
use crate::statement::{Select, Statement, ViewChange};
use crate::tables::lookup::SmallRows;
use crate::tables::read_context::ReadContext;
use crate::tables::tracking;
use crate::{Error, Limits, statement};

/// The size limit of a statement that is tokenized in the request handler.
const INLINE_STATEMENT_BYTES_MAX: usize = 1024;

/// The maximum size of a lookup's result. It is small because the result stays buffered until the client reads it, with
/// no timeout.
const SMALL_BYTES_MAX: usize = 4 * 1024;

/// A statement and its context.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    /// The statement.
    pub sql: &'a str,
    /// A value for each `?` in it.
    pub parameters: &'a [Value],
    pub session: &'a SqlSession,
    /// This replica's node name.
    pub own: &'a str,
    /// The user name that the client supplied.
    pub user: &'a str,
    /// The statement's ID in `processlist`.
    pub query_id: QueryId,
}

/// Prepares and executes statements.
#[derive(Debug)]
pub struct Engine {
    pub(crate) planner: Planner,
    limits: Tunable<Limits>,
    plans: PlanCache,
    texts: TextCache,
    pub(crate) rule_results: LastResults,
}

/// A lookup with a cached plan.
#[derive(Debug)]
pub struct CachedLookup(Found);

/// Whether a statement can run as a lookup.
#[derive(Debug)]
pub enum LookupEligibility {
    /// Its cached plan is a lookup.
    Lookup(CachedLookup),
    /// It needs the query executor.
    Other,
    /// It has no cached plan.
    Unknown,
}

/// The outcome of a lookup.
#[derive(Debug)]
pub enum LookupOutcome {
    /// The complete result.
    Found(ResultHead, SmallRows),
    /// Its plan is out of date.
    Outdated,
    /// It would read or return too much for the request handler.
    TooMuch,
}

impl CachedLookup {
    /// The normalized statement and its hash.
    pub fn digest(&self) -> &Arc<Digest> {
        &self.0.digest
    }
}

impl Engine {
    /// Creates an engine with the replica's query limits.
    pub fn new(limits: Tunable<Limits>) -> Self {
        Self {
            planner: Planner::new(),
            limits,
            plans: PlanCache::default(),
            texts: TextCache::default(),
            rule_results: LastResults::default(),
        }
    }

    /// The replica's limits, lowered by the session's variables.
    pub fn limits(&self, session: &SqlSession) -> Limits {
        let own = self.limits.get();
        let limit = |name: &str, own: usize| variables::limit(session, name).map_or(own, |set| set.min(own));
        Limits {
            memory_bytes: limit(variables::QUERY_MEMORY_BYTES_MAX, own.memory_bytes),
            rows: limit(variables::RESULT_ROWS_MAX, own.rows),
            bytes: limit(variables::RESULT_BYTES_MAX, own.bytes),
        }
    }

    /// Parses and classifies a statement, without resolving its tables.
    pub fn prepare(&self, request: &Request<'_>) -> Result<Prepared, Error> {
        let Request { sql, parameters, session, own, user, query_id } = *request;
        let tokens = Tokens::parse(sql)?.bind(parameters)?;
        // Do not cache the plan if the statement or its values are large, because a plan embeds every value that is not
        // parameterized.
        let is_kept = sql.len() + bytes_of(parameters) <= SQL_BYTES_MAX;
        let fingerprint = is_kept.then(|| tokens.fingerprint(&place(session))).flatten();
        if let Some(found) = fingerprint.as_ref().and_then(|fingerprint| self.plans.get(fingerprint)) {
            return Ok(Prepared::kept(sql, parameters, found));
        }
        metrics::counter!("unum_plans_total", "planned" => "now").increment(1);
        let limits = self.limits.get();
        let statement = statement::parse(&tokens, fingerprint, &Context::new(session, &limits, own, user, query_id))
            .map_err(|error| crate::hints::statement::explain(error, tokens.all()))?;
        Ok(Prepared::new(sql, &tokens, statement))
    }

    /// Prepares a short statement without parsing it, if its plan is cached.
    pub fn kept(&self, sql: &str, parameters: &[Value], session: &SqlSession) -> Option<Prepared> {
        if sql.len() + bytes_of(parameters) > INLINE_STATEMENT_BYTES_MAX {
            return None;
        }
        Some(Prepared::kept(sql, parameters, self.found(sql, parameters, session)?))
    }

    /// Checks whether a statement is a lookup with a cached plan. A repeated text is not tokenized again.
    pub fn lookup(&self, sql: &str, parameters: &[Value], session: &SqlSession) -> LookupEligibility {
        let found = (sql.len() + bytes_of(parameters) <= INLINE_STATEMENT_BYTES_MAX)
            .then(|| self.found(sql, parameters, session));
        match found {
            // Too long to tokenize in the request handler.
            None => LookupEligibility::Other,
            Some(None) => LookupEligibility::Unknown,
            Some(Some(found)) if found.plan.lookup.is_some() => LookupEligibility::Lookup(CachedLookup(found)),
            Some(Some(_)) => LookupEligibility::Other,
        }
    }

    fn found(&self, sql: &str, parameters: &[Value], session: &SqlSession) -> Option<Found> {
        let place = place(session);
        let text = text_cache::key(sql, &place, parameters);
        if let Some(fingerprint) = text.as_ref().and_then(|text| self.texts.get(text, parameters)) {
            return self.plans.get(&fingerprint);
        }
        // `prepare` reports any error.
        let tokens = Tokens::parse(sql).and_then(|tokens| tokens.bind(parameters)).ok()?;
        let fingerprint = tokens.fingerprint(&place)?;
        if let Some((text, template)) = text.zip(tokens.template(&fingerprint)) {
            self.texts.put(text, template);
        }
        self.plans.get(&fingerprint)
    }

    /// Executes a lookup that has a small result.
    pub fn find(&self, lookup: &CachedLookup, view: &ReadContext) -> LookupOutcome {
        let CachedLookup(Found { plan, values, .. }) = lookup;
        if !plan.serves(view) {
            return LookupOutcome::Outdated;
        }
        let limits = self.limits(&view.session);
        let small =
            plan.lookup.as_ref().and_then(|lookup| lookup.cells(view, values, SMALL_BYTES_MAX.min(limits.bytes)));
        match small.filter(|small| small.rows <= limits.rows) {
            Some(small) => LookupOutcome::Found(ResultHead::new(plan, view, values), small),
            None => LookupOutcome::TooMuch,
        }
    }

    /// Executes a lookup synchronously. Returns `None` if its plan is out of date or it would read too much.
    pub fn look_up(&self, read: &Read, view: &ReadContext) -> Result<Option<Execution>, Error> {
        let Read::Kept(CachedRead { plan, values, .. }) = read else { return Ok(None) };
        let Some(lookup) = plan.lookup.as_ref().filter(|_| plan.serves(view)) else { return Ok(None) };
        let Some(parts) = lookup.rows(view, values) else { return Ok(None) };
        Execution::ready(ResultHead::new(plan, view, values), self.limits(&view.session), parts).map(Some)
    }

    /// Executes a read over a view. Rows are computed on demand.
    pub async fn execute(
        &self,
        read: &Read,
        view: Arc<ReadContext>,
        memory: &Arc<QueryMemory>,
    ) -> Result<Execution, Error> {
        match read {
            Read::New(select) => self.plan_and_run(view, select, memory).await,
            Read::Kept(CachedRead { plan, values, .. }) if plan.serves(&view) => {
                self.run(&view, (plan, values), plan.bound(&view, values)?, self.planner.tasks(memory, plan))
            }
            Read::Kept(CachedRead { sql, parameters, .. }) => {
                let tokens = Tokens::parse(sql)?.bind(parameters)?;
                let select = Self::select(&tokens, tokens.fingerprint(&place(&view.session)), &view)?;
                self.plan_and_run(view, &select, memory).await
            }
        }
    }

    /// Executes a query that a write has built from its own tokens.
    pub(crate) async fn execute_tokens(
        &self,
        tokens: &Tokens,
        view: Arc<ReadContext>,
        memory: &Arc<QueryMemory>,
    ) -> Result<Execution, Error> {
        // Nobody sees the names of its columns, which would otherwise be part of the key.
        let fingerprint = Fingerprint::new(tokens.all(), &place(&view.session), " write");
        let is_small = |fingerprint: &Fingerprint| fingerprint.literal_bytes() <= INLINE_STATEMENT_BYTES_MAX;
        let fingerprint = fingerprint.filter(is_small);
        if let Some(Found { plan, values, .. }) =
            fingerprint.as_ref().and_then(|fingerprint| self.plans.get(fingerprint))
            && plan.serves(&view)
        {
            return self.run(&view, (&plan, &values), plan.bound(&view, &values)?, self.planner.tasks(memory, &plan));
        }
        let mut select = Self::select(tokens, fingerprint, &view)?;
        select.is_stored = true;
        self.plan_and_run(view, &select, memory).await
    }

    /// Validates `CREATE VIEW` or `DROP VIEW`. Returns the change to commit, and the statement's warnings.
    pub async fn check_view_change(
        &self,
        change: &ViewChange,
        view: Arc<ReadContext>,
        memory: &Arc<QueryMemory>,
    ) -> Result<(Kind, Vec<String>), Error> {
        Ok(match change {
            ViewChange::Create(new) => {
                (Kind::CreateView(view_changes::create(&self.planner, new, view, memory).await?), Vec::new())
            }
            ViewChange::Drop(drop) => (Kind::DropViews(drop.clone()), view_changes::check_drop(drop, &view)?),
        })
    }

    /// Parses a statement that is known to be a query.
    fn select(tokens: &Tokens, fingerprint: Option<Fingerprint>, view: &ReadContext) -> Result<Box<Select>, Error> {
        let own = view.own.to_string();
        match statement::parse(tokens, fingerprint, &view.context(&own))? {
            Statement::Select(select) => Ok(select),
            Statement::Command(_) => Err(Error::Internal("the statement is not a SELECT".into())),
        }
    }

    /// Boxed for the reason given in [`crate::opaque`].
    fn plan_and_run<'a>(
        &'a self,
        view: Arc<ReadContext>,
        select: &'a Select,
        memory: &'a Arc<QueryMemory>,
    ) -> BoxFuture<'a, Result<Execution, Error>> {
        Box::pin(self.plan_and_run_unboxed(view, select, memory))
    }

    async fn plan_and_run_unboxed(
        &self,
        view: Arc<ReadContext>,
        select: &Select,
        memory: &Arc<QueryMemory>,
    ) -> Result<Execution, Error> {
        let mut select = select;
        if let Some((name, of_view)) = &select.if_view
            && let Some(definition) = view.state.view(name)
        {
            view.may_see_view(definition).map_err(Error::denied)?;
            select = of_view;
        }
        let view = if select.reads_last_known { view.with_rows(DEFAULT_SCHEMA, Rows::LastKnown) } else { view };
        let session = self.planner.session(Arc::clone(&view), memory)?;
        let (plan, kept) = Planner::plan(&view, &session, select).await?;
        let Some(kept_under) = kept else { return self.run_once(&view, &session, &plan) };
        let values = plan.values(&kept_under.fingerprint).unwrap_or_default();
        let runnable = plan.bound(&view, &values)?;
        self.plans.put(kept_under, Arc::clone(&plan));
        self.run(&view, (&plan, &values), runnable, self.planner.tasks(memory, &plan))
    }

    /// Runs a plan that is not cached, in the session that made it.
    pub(crate) fn run_once(
        &self,
        view: &Arc<ReadContext>,
        session: &SessionState,
        plan: &Plan,
    ) -> Result<Execution, Error> {
        let runnable = plan::bound_once(Arc::clone(&plan.physical), view)?;
        self.run(view, (plan, &[]), runnable, tasks_of(session, plan))
    }

    fn run(
        &self,
        view: &ReadContext,
        (plan, values): (&Plan, &[ScalarValue]),
        runnable: Arc<dyn ExecutionPlan>,
        tasks: Arc<TaskContext>,
    ) -> Result<Execution, Error> {
        tracking::record(view, plan, &runnable);
        let memory = memory_of(&tasks)?;
        let runnable = parallel::split(runnable)?;
        let stream =
            datafusion::physical_plan::execute_stream(runnable, tasks).map_err(|error| memory.explain(error))?;
        Ok(Execution::stream(plan, ResultHead::new(plan, view, values), self.limits(&view.session), stream, memory))
    }
}

fn tasks_of(session: &SessionState, plan: &Plan) -> Arc<TaskContext> {
    let config = session.config().clone().with_batch_size(plan.batch_rows);
    Arc::new(TaskContext::from(session).with_session_config(config))
}

/// The session settings that affect a statement's meaning, for the plan cache key.
fn place(session: &SqlSession) -> Cow<'_, str> {
    // This mode changes the default escape character of LIKE.
    let escapes = if has_no_escapes(session) { " no escapes" } else { "" };
    let rows = if variables::reads_last_known(session) { " last known" } else { "" };
    match (variables::time_zone(session), variables::select_limit(session)) {
        ("UTC", None) if escapes.is_empty() && rows.is_empty() => Cow::Borrowed(current_schema(session)),
        (zone, None) => Cow::Owned(format!("{} {zone}{escapes}{rows}", current_schema(session))),
        (zone, Some(limit)) => Cow::Owned(format!("{} {zone} {limit}{escapes}{rows}", current_schema(session))),
    }
}

fn bytes_of(parameters: &[Value]) -> usize {
    parameters.iter().map(Value::bytes).sum()
}
