//! The columns that a node does not publish, from feature level 5 on. Its rows cannot tell them from NULLs.

use unum_proto::model::{CONFIG_TABLE, NodeKey, TableName, TableSchema};
use unum_proto::stored::OmittedColumns;

use crate::State;
use crate::encoding::record_map::record_map;
use crate::encoding::records::ensure;
use crate::transition::Transition;

record_map! {
    /// The columns that each node omits from a table.
    pub(crate) struct Omissions(RecordMap<b'O', (NodeKey, TableName), OmittedColumns>);
    invariants: check_omissions
}

impl State {
    /// The columns of a table that the node's last push with rows did not have.
    pub fn omitted_columns(&self, node: &NodeKey, table: &TableName) -> Option<&OmittedColumns> {
        self.omitted_columns.get(&(node.clone(), table.clone())).map(|record| record.value())
    }
}

impl Transition<'_> {
    /// Call this after the table has gained the columns of `pushed`.
    pub(crate) fn record_omitted_columns(&mut self, node: &NodeKey, pushed: &TableSchema) {
        if !self.state.apply_rules().records_omitted_columns() || pushed.name.as_str() == CONFIG_TABLE {
            return;
        }
        let columns = &self.state.tables[&pushed.name].schema.columns;
        let mut names = Vec::new();
        if columns.len() > pushed.columns.len() {
            let all = columns.iter().map(|column| column.name.as_str());
            names.extend(all.filter(|name| pushed.position(name).is_none()).map(str::to_owned));
        }
        self.put_omitted_columns(node, &pushed.name, names);
    }

    pub(crate) fn put_omitted_columns(&mut self, node: &NodeKey, table: &TableName, names: Vec<String>) {
        if self.state.omitted_columns(node, table).map_or(&[][..], |known| &known.names) != names {
            let record = (!names.is_empty()).then_some(OmittedColumns { names, since_us: self.at_us });
            self.state.omitted_columns.put((node.clone(), table.clone()), record);
        }
    }
}

fn check_omissions(state: &State) -> Result<(), String> {
    let has_rows = |(node, table): &(NodeKey, TableName)| state.held_of(table, node).tables > 0;
    ensure(state.omitted_columns.keys().all(has_rows), "a node that omits columns has the table")
}
