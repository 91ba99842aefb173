//! Runs the queries of an analysis inside the statement that called it.

use std::sync::Arc;

use arrow::array::RecordBatch;
use futures::FutureExt;
use futures::future::BoxFuture;
use unum_dialect::syntax::Tokens;
use unum_dialect::{running, warnings};
use unum_proto::model::Diagnostic;

use super::Caller;
use crate::plan::Planner;
use crate::rules::Inputs;
use crate::statement::{self, Statement};
use crate::{Engine, Error, Execution, Rows};

/// The rows of a query, and its own warnings.
type Selected = (Vec<RecordBatch>, Vec<Diagnostic>);

impl Caller {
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
        // Reject undeclared tables: the declared list determines who may see a finding and which purges delete it.
        let (declared, reads) = (view.analyzer()?.tables(), Inputs::of(view, &session, &select)?.reads);
        let optional = view.analyzer()?.optional_tables();
        let is_declared = |table: &str| declared.contains(&table) || optional.contains(&table);
        if let Some(table) = reads.iter().find(|table| !is_declared(table)) {
            return Err(Error::Internal(format!("the analysis reads the undeclared table {table}")));
        }
        let (plan, _) = Planner::plan(view, &session, &select).await?;
        engine.run_once(view, &session, &plan)
    }
}
