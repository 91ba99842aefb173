//! `CREATE TABLE`, `ALTER TABLE` and `DROP TABLE` on an operator table.

use unum_catalog::tables::operator::permit_definition;
use unum_proto::stored::change::Kind;
use unum_proto::stored::define_table;
use unum_sql::TableDefinition;
use unum_sql::rules::RemovedInput;

use super::catalog::{self, Start};
use super::statement::{Mutation, Reply, StatementTask};
use crate::error::Error;

impl<T: StatementTask> Mutation<'_, T> {
    pub(crate) async fn define_table(&self, statement: &TableDefinition) -> Result<Reply, Error> {
        self.author.tries.handle.set_stage("changing the catalog");
        let change_key = self.author.change_key(statement.change_key.as_deref());
        let before = match catalog::start(&self.author, &change_key, permit_definition).await? {
            Start::Made(state) => return Ok(Reply::done(&state, Vec::new())),
            Start::New(state) => self.task.view(state)?,
        };
        let Some(change) = unum_sql::check_definition(statement, &before)? else {
            return Ok(Reply::done(&before.state, Vec::new()));
        };

        let state = match catalog::commit(&self.author, &change_key, &Kind::DefineTable(change)).await {
            // Programs that start together all run the same CREATE TABLE IF NOT EXISTS.
            Err(refused @ Error::ChangeRefused(_)) => {
                let now = self.task.view(self.author.group.read_barrier(self.author.deadline).await?)?;
                unum_sql::check_definition(statement, &now)?.map_or(Ok(now.state), |_| Err(refused))?
            }
            committed => committed?,
        };
        let warnings = match statement.kind {
            define_table::Kind::Drop(_) => {
                self.rules_without(&[RemovedInput::OperatorTable(statement.table.as_str())])?
            }
            _ => Vec::new(),
        };
        Ok(Reply::done(&state, warnings))
    }
}
