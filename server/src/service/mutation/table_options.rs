//! `ALTER TABLE … SET KEY` and `ALTER TABLE … RESERVE`.

use unum_catalog::table_options::permit;
use unum_sql::statement::alter_table::OptionsChange;

use super::catalog::{self, Start};
use super::statement::{Mutation, Reply, StatementTask};
use crate::service::error::Error;

impl<T: StatementTask> Mutation<'_, T> {
    pub(in crate::service) async fn change_table_options(&self, statement: &OptionsChange) -> Result<Reply, Error> {
        self.author.tries.handle.set_stage("changing the catalog");
        let change_key = self.author.change_key(statement.change_key.as_deref());
        let state = match catalog::start(&self.author, &change_key, permit).await? {
            Start::Made(state) => state,
            Start::New(_) => catalog::commit(&self.author, &change_key, &statement.change).await?,
        };
        Ok(Reply { revision: state.revision, warnings: Vec::new(), rows: None })
    }
}
