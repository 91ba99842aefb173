//! Warnings for committed statements that took away an input of custom rules.

use unum_catalog::change::CatalogChange;
use unum_sql::ViewChange;
use unum_sql::rules::RemovedInput;
use unum_sql::statement::history::HistoryAction;

use super::statement::{Mutation, StatementTask};
use crate::error::Error;

impl<T: StatementTask> Mutation<'_, T> {
    pub(super) fn rules_without_table(&self, change: &CatalogChange) -> Result<Vec<String>, Error> {
        let CatalogChange::DropTable { table, .. } = change else { return Ok(Vec::new()) };
        self.rules_without(&[RemovedInput::Table(table.as_str())])
    }

    pub(super) fn rules_without_views(&self, change: &ViewChange) -> Result<Vec<String>, Error> {
        let ViewChange::Drop(views) = change else { return Ok(Vec::new()) };
        self.rules_without(&Vec::from_iter(views.names.iter().map(|name| RemovedInput::View(name.as_str()))))
    }

    pub(super) fn rules_without_history(&self, action: &HistoryAction) -> Result<Vec<String>, Error> {
        let HistoryAction::Alter(alter) = action else { return Ok(Vec::new()) };
        let Some(tables) = &alter.excluded else { return Ok(Vec::new()) };
        self.rules_without(&Vec::from_iter(tables.names.iter().map(|name| RemovedInput::History(name.as_str()))))
    }

    pub(super) fn rules_without(&self, removed: &[RemovedInput<'_>]) -> Result<Vec<String>, Error> {
        let view = self.task.view(self.author.group.state_reader().newest())?;
        Ok(self.engine.dependent_rule_warnings(removed, view, &self.author.tries.handle.memory)?)
    }
}
