//! Finds the sampled tables and columns that a reader may see.

use unum_catalog::access::TableVisibility;
use unum_dialect::syntax::names::cluster_table;
use unum_proto::model::{CONFIG_TABLE, TableName};

use super::origin::Origin;
use super::table::{Function, HistoryTable, with_provenance};
use super::types::{self, ALL_IDS, Ids, Stored};
use crate::tables::read_context::ReadContext;
use crate::tables::unum::nodes;

/// The sampled table that a user's `t` or `cluster_t` refers to, if any retained sample has it.
pub(super) fn sampled_name(view: &ReadContext, name: &str) -> Option<TableName> {
    let history = view.state.history();
    if name == nodes::TABLE.name {
        return history.latest().map(|_| unum_history::nodes_table());
    }
    let name = cluster_table(name).unwrap_or(name);
    history.tables().find(|table| table.as_str() == name).cloned()
}

pub(super) fn is_nodes(name: &TableName) -> bool {
    name.as_str() == nodes::TABLE.name
}

/// Whether the reader may see any part of a sampled table.
pub(super) fn is_visible(view: &ReadContext, name: &str) -> bool {
    match view.rights().seen(name) {
        TableVisibility::All => true,
        TableVisibility::Configured => name == CONFIG_TABLE,
        TableVisibility::Columns => name != nodes::TABLE.name,
        TableVisibility::Nothing => false,
    }
}

/// The table's columns with their descriptions, typed for the samples `ids`.
pub(super) fn stored_columns(view: &ReadContext, name: &TableName, ids: &Ids) -> Vec<Stored> {
    if is_nodes(name) {
        return nodes::TABLE
            .columns
            .iter()
            .map(|(name, data_type, comment)| Stored::new(name, *data_type, comment))
            .collect();
    }
    let mut columns = types::columns(view.state.history(), name, ids);
    for column in &mut columns {
        if let Some(comment) = view.live.built_in_comment(name.as_str(), &column.name) {
            column.comment = comment.to_owned();
        }
    }
    columns
}

impl HistoryTable {
    /// `history.t`, if it exists and the reader may see it.
    pub(crate) fn named(view: &ReadContext, name: &str) -> Option<Self> {
        let name = sampled_name(view, name).filter(|name| is_visible(view, name.as_str()))?;
        let mut stored = stored_columns(view, &name, &ALL_IDS);
        stored.iter_mut().filter(|column| column.was_temporarily_text()).for_each(Stored::read_as_number);
        let is_pushed = !is_nodes(&name) && view.state.operator_table(&name).is_none();
        let mut origins = with_provenance(&stored, if is_pushed { &Origin::PROVENANCE } else { &[] });
        origins.extend([Origin::SampleId, Origin::SampledAt]);
        let mut table = Self::new(name, stored, Function::Rows, origins);
        if is_nodes(&table.name) {
            // Treat `node_type` and `id` as the node's identity, so that conditions on them can prune nodes.
            for (column, (origin, _)) in table.stored.iter().zip(&mut table.columns) {
                match column.name.as_str() {
                    "node_type" => *origin = Origin::NodeType,
                    "id" => *origin = Origin::NodeId,
                    _ => {}
                }
            }
        }
        if view.rights().seen(table.name.as_str()) == TableVisibility::Columns {
            let is_visible = |position: &usize| match table.columns[*position].0 {
                Origin::Stored(stored) => view.rights().sees(table.name.as_str(), &table.stored[stored].name),
                _ => true,
            };
            table.visible = Some((0..table.columns.len()).filter(is_visible).collect());
        }
        Some(table)
    }

    /// The names of the tables in schema `history` that the reader may see.
    pub(crate) fn names(view: &ReadContext) -> impl Iterator<Item = &str> {
        let history = view.state.history();
        let all =
            history.latest().map(|_| nodes::TABLE.name).into_iter().chain(history.tables().map(TableName::as_str));
        all.filter(|name| is_visible(view, name))
    }
}
