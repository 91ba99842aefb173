//! The columns and the visibility of stored views (`CREATE VIEW`).
//!
//! A view has no privileges of its own. It is visible to users who may read everything that it names.

use std::collections::BTreeSet;
use std::sync::Arc;

use unum_catalog::Hashed;
use unum_catalog::access::Denied;
use unum_dialect::syntax::names::{DEFAULT_SCHEMA, HISTORY, cluster_table};
use unum_dialect::syntax::{Tokens, as_of};
use unum_proto::stored;

use super::read_context::{ReadContext, Source, select_columns};
use super::reader::Reader;
use crate::Error;

/// Whether the view's own text has an `AS OF` clause.
pub(crate) fn has_as_of(definition: &stored::View) -> bool {
    Tokens::parse(&definition.definition).is_ok_and(|tokens| as_of::is_in(tokens.all()))
}

/// The names that a column can have in the result of a history function.
fn result_names(column: &str) -> [String; 3] {
    ["", "old_", "new_"].map(|prefix| format!("{prefix}{column}"))
}

/// Whether showing the view would reveal this column name.
fn mentions(definition: &stored::View, column: &str) -> bool {
    let words = definition.definition.split(|c: char| !c.is_alphanumeric() && c != '_');
    let mut names = words.chain(definition.columns.iter().map(|column| column.source.as_str()));
    names.any(|name| name.eq_ignore_ascii_case(column))
}

impl ReadContext {
    /// The stored view with this name, whether or not the reader may see it.
    pub(crate) fn stored_view(&self, schema: &str, name: &str) -> Option<&Hashed<stored::View>> {
        (schema == DEFAULT_SCHEMA).then(|| self.state.view(name)).flatten()
    }

    /// Replaces each stored view among these schema and table names by the tables below it, without duplicates.
    ///
    /// # Errors
    /// Fails if the reader lacks a privilege, or with `as_of_message(name)` if a view has an `AS OF` clause.
    pub(crate) fn expand_views(
        &self,
        mut open: Vec<(String, String)>,
        as_of_message: fn(&str) -> String,
    ) -> Result<Vec<(String, String)>, Error> {
        let (mut tables, mut visited) = (Vec::new(), BTreeSet::new());
        while let Some((schema, name)) = open.pop() {
            if !visited.insert((schema.clone(), name.clone())) {
                continue;
            }
            self.may_read(&schema, &name).map_err(Error::denied)?;
            let Some(definition) = self.stored_view(&schema, &name) else {
                tables.push((schema, name));
                continue;
            };
            self.may_see_view(definition).map_err(Error::denied)?;
            if has_as_of(definition) {
                return Err(Error::Invalid(as_of_message(&name)));
            }
            open.extend(definition.reads.iter().map(|read| (read.schema.clone(), read.table.clone())));
        }
        Ok(tables)
    }

    /// Returns the read context for planning a view's definition. It hides the columns that were added to the view's
    /// tables after the view was created.
    pub(crate) fn for_definition(&self, definition: &stored::View) -> Self {
        let mut reader = Reader::new(self.rights().clone());
        reader.frozen.clone_from(&definition.reads);
        reader.past.as_of = self.reader.past.as_of;
        reader.past.memory.clone_from(&self.reader.past.memory);
        self.with(Arc::clone(&self.state), reader).in_dialect(definition.dialect)
    }

    /// Like [`ReadContext::positions`], and further restricted inside a view's definition.
    pub(super) fn planned_positions(&self, schema: &str, table: &str, source: &Source<'_>) -> Option<Vec<usize>> {
        let visible = self.positions(source);
        let call = self.history_call(table);
        let table = call.map_or(table, |call| &call.table);
        let frozen = self.reader.frozen.iter().find(|read| read.schema == schema && read.table == table);
        let Some(frozen) = frozen else { return visible };
        let columns = source.columns();
        let positions: Vec<usize> = match call.and_then(|call| self.history_table(&call.table)) {
            Some(sampled) => {
                let gained = sampled.schema.fields().iter().filter(|field| !frozen.columns.contains(field.name()));
                let gained: BTreeSet<String> = gained.flat_map(|field| result_names(field.name())).collect();
                (0..columns.fields().len()).filter(|at| !gained.contains(columns.field(*at).name())).collect()
            }
            None => frozen.columns.iter().filter_map(|name| columns.index_of(name).ok()).collect(),
        };
        Some(positions.into_iter().filter(|at| visible.as_ref().is_none_or(|visible| visible.contains(at))).collect())
    }

    /// The lowercase names of the columns that a statement can use. Empty if the table does not exist.
    pub(crate) fn column_names(&self, schema: &str, table: &str) -> Vec<String> {
        let Some(source) = self.source(schema, table) else { return Vec::new() };
        let columns = select_columns(source.columns(), self.planned_positions(schema, table, &source).as_deref());
        columns.fields().iter().map(|field| field.name().clone()).collect()
    }

    /// The stored views that the reader may see.
    pub(crate) fn stored_views(&self) -> impl Iterator<Item = (&str, &Hashed<stored::View>)> {
        let all = self.state.views().map(|(name, definition)| (name.as_str(), definition));
        all.filter(|(_, definition)| self.may_see_view(definition).is_ok())
    }

    /// Checks that a view, and every view below it, names only tables and columns that the reader may read.
    ///
    /// # Errors
    /// Names the missing privilege.
    pub(crate) fn may_see_view(&self, definition: &stored::View) -> Result<(), Denied> {
        if self.rights().privileges().is_none() {
            return Ok(());
        }
        let (mut visited, mut open) = (BTreeSet::new(), vec![definition]);
        while let Some(definition) = open.pop() {
            for stored::TableReference { schema, table, .. } in &definition.reads {
                if let Some(inner) = self.stored_view(schema, table) {
                    open.extend(visited.insert(table).then_some(inner.value()));
                    continue;
                }
                self.may_read(schema, table)?;
                let Some(source) = self.source(schema, table) else { continue };
                let Some(visible) = self.positions(&source) else { continue };
                let columns = source.columns();
                let mut hidden = columns.fields().iter().enumerate().filter(|(at, _)| !visible.contains(at));
                let is_mentioned = |column: &str| match schema == HISTORY {
                    true => result_names(column).iter().any(|name| mentions(definition, name)),
                    false => mentions(definition, column),
                };
                if hidden.any(|(_, field)| is_mentioned(field.name())) {
                    return Err(self.rights().unseen(cluster_table(table).unwrap_or(table), table));
                }
            }
        }
        Ok(())
    }
}
