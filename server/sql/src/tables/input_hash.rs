//! A hash of everything that a plan reads, which shows whether its result can have changed.

use std::hash::{Hash, Hasher};

use unum_catalog::tables::columnar;

use super::read_context::{ReadContext, Source};
use super::warnings::reads;
use crate::plan::Plan;

impl ReadContext {
    /// Hashes a plan's inputs without reading rows. Returns `None` unless every input is a pushed `cluster_*` table or
    /// a view over such tables.
    pub(crate) fn hash_inputs(&self, plan: &Plan, hasher: &mut impl Hasher) -> Option<()> {
        // The schema hashes cover view definitions and column grants.
        (&plan.tables, &plan.schemas).hash(hasher);
        plan.scopes.iter().for_each(|scope| scope.rows().hash(hasher));
        for (schema, name) in &plan.tables {
            let table = match self.source(schema, name)? {
                Source::Cluster(table) => table,
                Source::View(_) => continue,
                Source::Local(_) | Source::Target(_) | Source::System(_) | Source::History(_) => return None,
            };
            // Return `None` if the plan reads `collected_at` or `received_at`, because they advance even while the rows
            // are unchanged.
            if columnar::times(&table.schema)
                .any(|position| reads(&plan.physical, table.schema.name.as_str(), position))
            {
                return None;
            }
            table.snapshots.values().for_each(|snapshot| snapshot.part().hash.hash(hasher));
            for (key, node) in &self.state.nodes {
                (key, node.status_of(Some(table.schema.name.as_str())).as_str(), node.has_ended()).hash(hasher);
            }
        }
        Some(())
    }
}
