//! Warnings about tables of which a source has published only a part.

use unum_catalog::tables::pushed_rows;
use unum_proto::model::{Diagnostic, DiagnosticCode, ValueRef};
use unum_proto::schemas::current::{self, SOURCE_PROBLEMS};

use super::read_context::{ReadContext, Source};
use super::scope::{Named, Scopes};
use super::warnings::NAMED_NODES_MAX;

impl ReadContext {
    /// Warnings about the first few nodes whose rows of these tables are incomplete.
    pub(super) fn truncation_warnings(&self, tables: &[Named<'_>], scopes: Scopes<'_>) -> Vec<Diagnostic> {
        let Some(problems) = pushed_rows::table(&self.state, SOURCE_PROBLEMS.name) else { return Vec::new() };
        let mut cuts = Vec::new();
        for &(schema, queried) in tables {
            let Some(Source::Cluster(table)) = self.source(schema, queried) else { continue };
            let name = table.schema.name.as_str();
            if current::table(name).is_none() {
                continue;
            }
            let is_cut = |[table, code]: [ValueRef<'_>; 2]| {
                table == ValueRef::Text(name) && code == ValueRef::Text(DiagnosticCode::Truncated.as_str())
            };
            let scopes = scopes.of(self, (schema, queried));
            let troubled = problems.snapshots.iter().filter(|(_, own)| !own.rows.is_empty()).map(|(node, _)| node);
            let nodes = troubled.filter(|node| {
                scopes.admits_key(node)
                    && pushed_rows::rows(&self.state, node, SOURCE_PROBLEMS.name, ["table_name", "code"]).any(is_cut)
                    && table.snapshots.contains_key(*node)
            });
            cuts.extend(nodes.take(NAMED_NODES_MAX + 1).map(|node| (queried, name, node)));
        }
        let mut warnings = Vec::new();
        for (queried, name, node) in cuts.iter().take(NAMED_NODES_MAX) {
            let message = format!("{queried} is truncated: it has only some of the rows of node {node}");
            let warning = Diagnostic::new(DiagnosticCode::Truncated, message).with_table(name).with_node(node);
            warnings.push(warning.with_hint("cluster_source_problems has the cause and the remedy"));
        }
        if cuts.len() > NAMED_NODES_MAX {
            warnings.push(Diagnostic::new(DiagnosticCode::MoreNodes, "more nodes have truncated tables"));
        }
        warnings
    }
}
