//! A table of a catalog view, as DataFusion's planner sees it.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::tree_node::TreeNode;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown, TableType};
use datafusion::physical_expr::expressions::{Column, Literal};
use datafusion::physical_expr::{AcrossPartitions, ConstExpr, EquivalenceProperties, Partitioning, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::{ExecutionPlan, PlanProperties};
use unum_catalog::NodeStatus;
use unum_catalog::access::AUDIT_TABLE;
use unum_catalog::tables::columnar;
use unum_catalog::tables::columnar::{Rows, chunks};
use unum_dialect::lower::BOOLEAN_COLUMN;
use unum_proto::model::TableName;

use super::predicate::equalities;
use super::read_context::{ReadContext, SHOWN_AS, Source, select_columns};
use super::scan::TableScan;
use super::unum::nodes;

/// A table as a DataFusion `TableProvider`.
#[derive(Debug)]
pub struct ViewTable {
    name: Arc<Name>,
    columns: SchemaRef,
    /// The positions of `columns` in the full table, if some columns are hidden.
    positions: Option<Vec<usize>>,
    /// The estimated row count, used only for join ordering.
    rows: Option<usize>,
    /// The view to scan instead of the one that the plan is bound to.
    pinned: Option<Arc<ReadContext>>,
}

/// A schema-qualified table name, and what it means where the statement uses it.
#[derive(Debug)]
pub(super) struct Name {
    pub(super) schema: &'static str,
    pub(super) table: String,
    pub(super) rows: Rows,
    /// The pushed table, if the rows are those of all nodes.
    pub(super) pushed: Option<TableName>,
    /// The positions of the node's type, ID and status in the full table.
    pub(super) node_columns: [Option<usize>; 3],
}

impl ViewTable {
    /// Looks up a table in `view`.
    pub fn of(view: &ReadContext, schema: &'static str, table: &str) -> Option<Self> {
        let source = view.source(schema, table)?;
        let positions = view.planned_positions(schema, table, &source);
        let columns = planned(&select_columns(source.columns(), positions.as_deref()));
        let (rows, table) = (view.rows_in(schema), table.to_owned());
        let mut name = Name { schema, table, rows, pushed: None, node_columns: [None; 3] };
        let mut count = None;
        match source {
            Source::Cluster(table) if table.is_operator_table() => count = Some(table.rows()),
            Source::Cluster(table) => {
                name.pushed = Some(table.schema.name.clone());
                name.node_columns = columnar::node_positions(&table.schema);
                count = view.reader.past.as_of.is_none().then(|| chunks::rows(&view.state, table, rows));
            }
            Source::Target(target) => count = Some(target.len()),
            Source::System(table) if nodes::is(table) => name.node_columns = nodes::NODE_COLUMNS.map(Some),
            Source::System(_) | Source::Local(_) | Source::View(_) | Source::History(_) => {}
        }
        Some(Self { name: Arc::new(name), columns, positions, rows: count, pinned: None })
    }

    /// If a column has the node's status, the statuses whose rows the table omits, and its name in `last_known`.
    pub(crate) fn omitted_statuses(&self, column: &str) -> Option<(&'static [NodeStatus], &str)> {
        let Name { rows: Rows::Running, pushed, node_columns: [_, _, Some(status)], .. } = &*self.name else {
            return None;
        };
        let index = self.columns.index_of(column).ok()?;
        if self.positions.as_ref().map_or(index, |positions| positions[index]) != *status {
            return None;
        }
        match pushed.as_ref().map(TableName::as_str) {
            None => Some((&[NodeStatus::Removed], nodes::TABLE.name)),
            Some(AUDIT_TABLE) => None,
            Some(pushed) => Some((&[NodeStatus::Stopped, NodeStatus::Down], pushed)),
        }
    }

    /// Makes the table's scans read from `view`. A plan that contains such a scan must not be cached.
    pub(super) fn pinned_to(self, view: &Arc<ReadContext>) -> Self {
        Self { pinned: Some(Arc::clone(view)), ..self }
    }
}

/// The schema used for planning, which keeps display metadata and drops column comments.
fn planned(columns: &SchemaRef) -> SchemaRef {
    let field = |field: &Arc<Field>| {
        let mut metadata: HashMap<String, String> = HashMap::new();
        if let Some(shown_as) = field.metadata().get(SHOWN_AS) {
            metadata.insert(SHOWN_AS.to_owned(), shown_as.clone());
        }
        if *field.data_type() == DataType::Boolean {
            metadata.insert(BOOLEAN_COLUMN.to_owned(), String::new());
        }
        Field::clone(field).with_metadata(metadata)
    };
    Arc::new(Schema::new(columns.fields().iter().map(field).collect::<Vec<_>>()))
}

#[async_trait]
impl TableProvider for ViewTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.columns)
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn supports_filters_pushdown(&self, filters: &[&Expr]) -> Result<Vec<TableProviderFilterPushDown>> {
        let support = |filter: &&Expr| match is_plain(filter) {
            true => TableProviderFilterPushDown::Exact,
            false => TableProviderFilterPushDown::Unsupported,
        };
        Ok(filters.iter().map(support).collect())
    }

    async fn scan(
        &self,
        session: &dyn Session,
        projection: Option<&[usize]>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let mut read = projection.map_or_else(|| (0..self.columns.fields().len()).collect(), <[usize]>::to_vec);
        let projected = read.len();
        let condition = conjunction(filters.iter().cloned());
        let judged = condition.iter().flat_map(Expr::column_refs).map(|column| self.columns.index_of(&column.name));
        let judged = judged.collect::<Result<BTreeSet<_>, _>>()?;
        read.extend(judged.into_iter().filter(|position| !read[..projected].contains(position)).collect::<Vec<_>>());
        let read_schema = Arc::new(self.columns.project(&read)?);
        let named = DFSchema::try_from(Schema::clone(&read_schema))?;
        let predicate = condition.map(|condition| session.create_physical_expr(condition, &named));
        let predicate = predicate.transpose()?;
        let schema = Arc::new(self.columns.project(&read[..projected])?);
        let mut equivalences = EquivalenceProperties::new(Arc::clone(&schema));
        // A column that equals a literal is constant, so it needs no sorting. Parameters are excluded: DataFusion
        // treats two constants of unknown value as equal, and would leave the UNION of two nodes' rows unsorted.
        let equal = equalities(predicate.as_ref()).filter(|(column, _)| column.index() < projected);
        let constant = |(column, value): (&Column, &Arc<dyn PhysicalExpr>)| {
            let value = value.downcast_ref::<Literal>()?.value().clone();
            Some(ConstExpr::new(Arc::new(column.clone()), AcrossPartitions::Uniform(Some(value))))
        };
        equivalences.add_constants(equal.filter_map(constant))?;
        let properties = PlanProperties::new(
            equivalences,
            Partitioning::UnknownPartitioning(1),
            EmissionType::Incremental,
            Boundedness::Bounded,
        );
        if let Some(positions) = &self.positions {
            read.iter_mut().for_each(|at| *at = positions[*at]);
        }
        Ok(Arc::new(TableScan {
            name: Arc::clone(&self.name),
            read: read.into(),
            read_schema,
            projected,
            schema,
            predicate,
            limit,
            rows: self.rows,
            view: self.pinned.clone(),
            parts: None,
            properties: Arc::new(properties),
        }))
    }
}

/// Whether a filter can be evaluated on a single row, and so can be pushed into the scan.
fn is_plain(filter: &Expr) -> bool {
    let is_plain = |expr: &Expr| {
        !matches!(
            expr,
            Expr::ScalarSubquery(_)
                | Expr::InSubquery(_)
                | Expr::Exists(_)
                | Expr::SetComparison(_)
                | Expr::OuterReferenceColumn(..)
                | Expr::AggregateFunction(_)
                | Expr::WindowFunction(_)
        )
    };
    !filter.exists(|expr| Ok(!is_plain(expr))).unwrap_or(true)
}
