//! Decides whether a query must run again: a [`Trace`] records what a run read, and [`Changes`] compares that part of
//! two states.

mod changes;
mod rows;

use std::sync::Arc;

use arrow::array::{ArrayRef, Scalar};
use datafusion::physical_expr::expressions::Literal;
use datafusion::physical_plan::ExecutionPlan;
use parking_lot::Mutex;
use unum_catalog::tables::columnar;
pub use unum_dialect::running::Audience;
use unum_dialect::running::{self, Running, Tracer};
use unum_proto::model::TableName;

pub use self::changes::{Changes, Effect};
use super::predicate::equalities;
use super::read_context::{ReadContext, Source};
use super::scan::TableScan;
use super::unum::nodes;
use crate::plan::Plan;

/// What a result depends on.
#[derive(Debug, Default)]
pub struct Inputs {
    tables: Vec<(Tracked, Vec<Scan>)>,
    /// Whether it also depends on something that [`Changes`] cannot see, such as the clock.
    pub has_untracked: bool,
    pub audience: Audience,
}

/// A table whose changes are tracked.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Tracked {
    Nodes,
    /// `collected_at` and `received_at` advance even while a node's rows are unchanged.
    Pushed {
        name: TableName,
        reads_times: bool,
    },
}

/// The part of a table that one scan reads. Columns are identified by position.
#[derive(Debug)]
struct Scan {
    columns: Arc<[usize]>,
    equalities: Vec<(usize, Scalar<ArrayRef>)>,
}

/// Collects the inputs of one statement. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Trace(Arc<Recorded>);

#[derive(Debug, Default)]
struct Recorded(Mutex<Inputs>);

impl Tracer for Recorded {
    fn restrict_to(&self, audience: Audience) {
        self.0.lock().restrict_to(audience);
    }

    fn mark_untracked(&self) {
        self.0.lock().has_untracked = true;
    }
}

impl Trace {
    /// Traces the statement that runs in this context.
    pub fn attach(&self, context: &mut Running) {
        context.tracer = Some(Arc::<Recorded>::clone(&self.0));
    }

    /// The inputs of the ended statement. If it failed, only the audience is valid.
    pub fn take(&self) -> Inputs {
        std::mem::take(&mut self.0.0.lock())
    }
}

/// Records the current statement's plan. `bound` has the values of its parameters.
pub(crate) fn record(view: &ReadContext, plan: &Plan, bound: &Arc<dyn ExecutionPlan>) {
    let Some(recorded) = running::tracer::<Recorded>() else { return };
    let mut inputs = recorded.0.lock();
    inputs.has_untracked |= plan.is_volatile;
    for (schema, name) in &plan.tables {
        let mut scans = Vec::new();
        add_scans(bound, (schema, name), &mut scans);
        match view.source(schema, name) {
            Some(Source::Cluster(table)) => {
                let is_read = |position| scans.iter().any(|scan| scan.columns.contains(&position));
                let reads_times = columnar::times(&table.schema).any(is_read);
                inputs.tables.push((Tracked::Pushed { name: table.schema.name.clone(), reads_times }, scans));
                // The warnings about a collector's table also concern nodes that have no rows in it.
                inputs.has_untracked |= view.collector_of(schema, name).is_some();
            }
            Some(Source::System(table)) if nodes::is(table) => {
                inputs.tables.push((Tracked::Nodes, scans));
            }
            // The plan also lists the view's tables.
            Some(Source::View(_)) => {}
            Some(Source::Local(_) | Source::Target(_)) => inputs.has_untracked = true,
            // A system table may filter its rows by the user's name.
            Some(Source::System(_) | Source::History(_)) | None => {
                inputs.has_untracked = true;
                inputs.restrict_to(Audience::User);
            }
        }
    }
}

impl Inputs {
    /// Whether the result depends on `nodes` or a pushed table.
    pub fn has_tables(&self) -> bool {
        !self.tables.is_empty()
    }

    /// Narrows the audience.
    pub fn restrict_to(&mut self, audience: Audience) {
        self.audience = self.audience.max(audience);
    }
}

/// Finds every scan of a table. Subqueries are among the children too, or their scans could not have been bound.
fn add_scans(plan: &Arc<dyn ExecutionPlan>, table: (&str, &str), scans: &mut Vec<Scan>) {
    if let Some(scan) = plan.downcast_ref::<TableScan>()
        && (scan.name.schema, scan.name.table.as_str()) == table
    {
        // Omitting a condition only causes needless runs.
        let equalities = equalities(scan.predicate.as_ref()).filter_map(|(column, value)| {
            Some((scan.read[column.index()], value.downcast_ref::<Literal>()?.value().to_scalar().ok()?))
        });
        scans.push(Scan { columns: Arc::clone(&scan.read), equalities: equalities.collect() });
    }
    for child in plan.children() {
        add_scans(child, table, scans);
    }
}
