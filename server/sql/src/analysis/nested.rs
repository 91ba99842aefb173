//! Runs the queries of an analysis inside the statement that called it.

use std::sync::Arc;

use arrow::array::RecordBatch;
use futures::FutureExt;
use futures::future::BoxFuture;
use unum_catalog::State;
use unum_catalog::rules::{Rules, is_visible};
use unum_proto::stored::Finding;

use crate::mysql::{running, warnings};
use crate::plan::{Planner, plan};
use crate::rules::Inputs;
use crate::statement::{self, Statement};
use crate::syntax::Tokens;
use crate::syntax::names::DEFAULT_SCHEMA;
use crate::tables::past::Past;
use crate::tables::read_context::ReadContext;
use crate::{Engine, Error, Execution, QueryMemory, Rows};

/// The rows of a query, and its own warnings.
type Selected = (Vec<RecordBatch>, Vec<String>);

/// The statement that called an analysis function.
#[derive(Debug)]
pub struct Caller {
    view: Arc<ReadContext>,
    memory: Arc<QueryMemory>,
}

impl Caller {
    pub(super) fn new(view: &ReadContext, memory: Arc<QueryMemory>) -> Self {
        let view = view.with_past(Arc::clone(&view.state), Past::default()).for_rule(DEFAULT_SCHEMA, None);
        Self { view: Arc::new(view), memory }
    }

    /// The state that it reads, regardless of privileges.
    pub fn state(&self) -> &State {
        &self.view.state
    }

    /// Its name, if it is a rule.
    pub fn rule(&self) -> Option<&str> {
        self.view.reader.rule.as_ref().map(|rule| rule.name.as_str())
    }

    /// The current rules and findings, regardless of privileges.
    pub fn rules(&self) -> &Rules {
        self.view.reader.rule.as_ref().map_or(self.view.state.rules(), |rule| &rule.findings)
    }

    /// Whether it may see a finding.
    pub fn may_see(&self, finding: &Finding) -> bool {
        is_visible(&finding.reads, self.view.rights())
    }

    /// Runs a SELECT with default session settings.
    pub fn select<'a>(&'a self, engine: &'a Engine, sql: &'a str) -> BoxFuture<'a, Result<Selected, Error>> {
        let select = async move {
            let Execution { head, rows } = self.start(engine, sql).await?;
            let mut batches = Vec::new();
            match rows {
                Rows::Ready(all) => batches = all,
                Rows::Stream(mut stream) => {
                    while let Some(batch) = stream.next().await? {
                        batches.push(batch);
                    }
                }
            }
            Ok((batches, [head.coverage.warnings, warnings::taken()].concat()))
        };
        running::scope(running::nested(), select).boxed()
    }

    async fn start(&self, engine: &Engine, sql: &str) -> Result<Execution, Error> {
        let (view, own) = (&self.view, self.view.own.to_string());
        let Statement::Select(select) = statement::parse(&Tokens::parse(sql)?, None, &view.context(&own))? else {
            return Err(Error::Internal("an analysis can run only SELECT statements".into()));
        };
        let session = engine.planner.session(Arc::clone(view), &self.memory)?;
        // The grants and purges of findings rely on the declared tables.
        let (declared, reads) = (view.analyzer()?.tables(), Inputs::of(view, &session, &select)?.reads);
        if let Some(table) = reads.iter().find(|table| !declared.contains(&table.as_str())) {
            return Err(Error::Internal(format!("the analysis reads the undeclared table {table}")));
        }
        let (plan, _) = Planner::plan(view, &session, &select).await?;
        engine.start(view, &session, &plan, plan::bound_once(Arc::clone(&plan.physical), view)?)
    }
}
