//! Exposes a `ReadContext` as a DataFusion catalog.

use std::collections::HashMap;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::catalog::{
    CatalogProvider, CatalogProviderList, MemoryCatalogProviderList, SchemaProvider, TableProvider,
};
use datafusion::common::TableReference;
use datafusion::datasource::{ViewTable as InlinedPlan, provider_as_source};
use datafusion::error::DataFusionError;
use datafusion::logical_expr::LogicalPlanBuilder;
use parking_lot::Mutex;
use unum_dialect::syntax::names::{ALL_SCHEMAS, CATALOG, DEFAULT_SCHEMA};

use super::read_context::ReadContext;
use super::view_table::ViewTable;

/// Exposes a `ReadContext` as a DataFusion catalog.
#[derive(Debug)]
pub struct ViewCatalog {
    view: Arc<ReadContext>,
    expanded: Expanded,
}

/// The plans of the stored views that the statement reads, by name.
type Expanded = Arc<Mutex<HashMap<String, Arc<dyn TableProvider>>>>;

impl ViewCatalog {
    /// The catalogs of one statement or view definition.
    pub fn list(view: Arc<ReadContext>) -> Arc<dyn CatalogProviderList> {
        let catalogs = MemoryCatalogProviderList::new();
        catalogs.register_catalog(CATALOG.to_owned(), Arc::new(Self { view, expanded: Expanded::default() }));
        Arc::new(catalogs)
    }
}

impl CatalogProvider for ViewCatalog {
    fn schema_names(&self) -> Vec<String> {
        ALL_SCHEMAS.map(str::to_owned).to_vec()
    }

    fn schema(&self, name: &str) -> Option<Arc<dyn SchemaProvider>> {
        let schema = ALL_SCHEMAS.into_iter().find(|schema| *schema == name)?;
        Some(Arc::new(ViewSchema { view: Arc::clone(&self.view), schema, expanded: Arc::clone(&self.expanded) }))
    }
}

#[derive(Debug)]
struct ViewSchema {
    view: Arc<ReadContext>,
    schema: &'static str,
    expanded: Expanded,
}

#[async_trait]
impl SchemaProvider for ViewSchema {
    fn table_names(&self) -> Vec<String> {
        self.view.table_names(self.schema).unwrap_or_default()
    }

    async fn table(&self, name: &str) -> Result<Option<Arc<dyn TableProvider>>, DataFusionError> {
        if let Some(plan) = self.expanded.lock().get(name).filter(|_| self.schema == DEFAULT_SCHEMA) {
            return Ok(Some(Arc::clone(plan)));
        }
        let (view, name) = self.view.locate(self.schema, name);
        let Some(table) = ViewTable::of(view, self.schema, name) else { return Ok(None) };
        Ok(Some(match view.sample_id() {
            Some(id) => {
                // Include the sample ID in the scan's name. DataFusion compares scans by name and evaluates equal
                // subqueries only once, so it would confuse different samples.
                let unique = TableReference::full(format!("sample#{id}"), self.schema, name);
                let source = provider_as_source(Arc::new(table.pinned_to(view)));
                Arc::new(InlinedPlan::new(LogicalPlanBuilder::scan(unique, source, None)?.build()?, None))
            }
            None if view.is_call(name) => Arc::new(table.pinned_to(view)),
            None => Arc::new(table),
        }))
    }

    fn register_table(
        &self,
        name: String,
        plan: Arc<dyn TableProvider>,
    ) -> Result<Option<Arc<dyn TableProvider>>, DataFusionError> {
        Ok(self.expanded.lock().insert(name, plan))
    }

    fn table_exist(&self, name: &str) -> bool {
        let (view, name) = self.view.locate(self.schema, name);
        view.has_table(self.schema, name)
    }
}
