//! `ALTER TABLE … SET KEY` and `ALTER TABLE … RESERVE`.

use std::collections::BTreeSet;

use unum_catalog::State;
use unum_catalog::tables::pushed_rows;
use unum_catalog::tables::table_options::permit;
use unum_proto::stored::ReserveTable;
use unum_proto::stored::change::Kind;
use unum_sql::statement::alter_table::OptionsChange;

use super::catalog::{self, Start};
use super::statement::{Mutation, Reply, StatementTask};
use crate::error::Error;

impl<T: StatementTask> Mutation<'_, T> {
    pub(crate) async fn change_table_options(&self, statement: &OptionsChange) -> Result<Reply, Error> {
        self.author.tries.handle.set_stage("changing the catalog");
        let change_key = self.author.change_key(statement.change_key.as_deref());
        let state = match catalog::start(&self.author, &change_key, permit).await? {
            Start::Made(state) => state,
            Start::New(state) => {
                if let (Kind::ReserveTable(reserve), false) = (&statement.change, statement.force) {
                    check_keeps_rows(&state, reserve)?;
                }
                catalog::commit(&self.author, &change_key, &statement.change).await?
            }
        };
        Ok(Reply { revision: state.revision, warnings: Vec::new(), rows: None })
    }
}

/// Refuses a reservation that would delete the rows of other node types.
fn check_keeps_rows(state: &State, ReserveTable { table, node_types }: &ReserveTable) -> Result<(), Error> {
    let nodes = pushed_rows::table(state, table).into_iter().flat_map(|table| table.snapshots.keys());
    let mut others: BTreeSet<&str> = nodes.map(|node| node.node_type.as_str()).collect();
    others.retain(|other| node_types.iter().all(|own| own != other));
    if node_types.is_empty() || others.is_empty() {
        return Ok(());
    }
    Err(Error::ChangeRefused(format!(
        "the reservation would delete the rows of {} from cluster_{table}; list every type that may push it, or add FORCE",
        Vec::from_iter(others).join(", ")
    )))
}
