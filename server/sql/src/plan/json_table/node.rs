//! The logical node of `JSON_TABLE`: the columns of its input, followed by its own.

use std::cmp::Ordering;
use std::collections::HashSet;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use datafusion::common::{DFSchemaRef, FunctionalDependencies, Result, internal_err};
use datafusion::logical_expr::{Expr, Extension, LogicalPlan, UserDefinedLogicalNodeCore};

use super::Definition;

#[derive(Debug)]
pub(in crate::plan) struct JsonTable {
    pub input: LogicalPlan,
    pub document: Expr,
    pub(super) definition: Arc<Definition>,
    pub(super) schema: DFSchemaRef,
}

impl JsonTable {
    pub(super) fn new(input: LogicalPlan, document: Expr, definition: Arc<Definition>) -> Result<Self> {
        // An input row can repeat, so its keys are no longer unique.
        let schema = input.schema().join(&definition.columns)?;
        let schema = Arc::new(schema.with_functional_dependencies(FunctionalDependencies::empty())?);
        Ok(Self { input, document, definition, schema })
    }

    pub(super) fn into_plan(self) -> LogicalPlan {
        LogicalPlan::Extension(Extension { node: Arc::new(self) })
    }

    fn identity(&self) -> (&LogicalPlan, &Expr, &str, bool) {
        (&self.input, &self.document, &self.definition.text, self.definition.is_outer)
    }
}

impl UserDefinedLogicalNodeCore for JsonTable {
    fn name(&self) -> &str {
        "JsonTable"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        vec![&self.input]
    }

    fn schema(&self) -> &DFSchemaRef {
        &self.schema
    }

    fn expressions(&self) -> Vec<Expr> {
        vec![self.document.clone()]
    }

    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        self.definition.columns.fields().iter().map(|field| field.name().clone()).collect()
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        let passed_on = self.input.schema().fields().len();
        Some(vec![output_columns.iter().copied().filter(|column| *column < passed_on).collect()])
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "JsonTable: {}", self.document)
    }

    fn with_exprs_and_inputs(&self, mut exprs: Vec<Expr>, mut inputs: Vec<LogicalPlan>) -> Result<Self> {
        match (inputs.pop(), exprs.pop()) {
            (Some(input), Some(document)) => Self::new(input, document, Arc::clone(&self.definition)),
            _ => internal_err!("JSON_TABLE requires an input and a document"),
        }
    }
}

impl PartialEq for JsonTable {
    fn eq(&self, other: &Self) -> bool {
        self.identity() == other.identity()
    }
}

impl Eq for JsonTable {}

impl PartialOrd for JsonTable {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        self.identity().partial_cmp(&other.identity())
    }
}

impl Hash for JsonTable {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.identity().hash(state);
    }
}
