//! Masks the secrets in a pushed `config` table, whoever has published it.

use unum_catalog::State;
use unum_proto::model::secrets::{is_secret, is_secret_value};
use unum_proto::model::{CONFIG_TABLE, DeltaPush, MASK, Push, Row, TableRefusal, TableSchema, Value};

/// The positions of the columns that decide about secrets.
struct Columns {
    key: Option<usize>,
    secret: Option<usize>,
    /// The running value and the default, which are secret together.
    values: Vec<usize>,
    persisted: Option<usize>,
}

impl Columns {
    fn of(schema: &TableSchema) -> Self {
        Self {
            key: schema.position("key"),
            secret: schema.position("secret"),
            values: ["value", "default_value"].into_iter().filter_map(|name| schema.position(name)).collect(),
            persisted: schema.position("persisted_value"),
        }
    }

    /// Returns whether the row had a secret in clear text.
    fn mask(&self, row: &mut Row) -> bool {
        let holds = |position: usize, test: fn(&str) -> bool| matches!(row.get(position), Some(Value::Text(text)) if test(text));
        let is_secret_row = self.secret.is_some_and(|position| row.get(position) == Some(&Value::Bool(true)))
            || self.key.is_some_and(|position| holds(position, is_secret))
            || self.values.iter().any(|position| holds(*position, is_secret_value));
        let persisted = self.persisted.filter(|position| is_secret_row || holds(*position, is_secret_value));

        let mut was_clear = false;
        for position in self.values.iter().copied().filter(|_| is_secret_row).chain(persisted) {
            if let Some(value) = row.get_mut(position).filter(|value| **value != Value::Null && **value != MASK.into())
            {
                *value = MASK.into();
                was_clear = true;
            }
        }
        if is_secret_row && let Some(mark) = self.secret.and_then(|position| row.get_mut(position)) {
            *mark = Value::Bool(true);
        }
        was_clear
    }
}

/// Masks a table that has its built-in schema.
pub(super) fn mask(push: &mut Push) {
    for table in push.tables.iter_mut().filter(|table| table.schema.name.as_str() == CONFIG_TABLE) {
        let columns = Columns::of(&table.schema);
        for row in &mut table.rows {
            columns.mask(row);
        }
    }
}

/// Refuses a delta that has a secret in clear text. It cannot be masked without decoding and encoding it again.
pub(super) fn check_deltas(state: &State, DeltaPush { push, deltas, .. }: &mut DeltaPush) {
    let Some(position) = deltas.iter().position(|delta| delta.table.as_str() == CONFIG_TABLE) else { return };
    let Some(table) = state.tables.get(&deltas[position].table) else { return };
    let columns = Columns::of(&table.schema);
    if state.rows_changed_by(&push.node.key, &deltas[position]).iter_mut().any(|row| columns.mask(row)) {
        deltas.remove(position);
        let why = format!("a delta of {CONFIG_TABLE} has a secret in clear text; send {MASK}, or all rows");
        push.refused.push(TableRefusal::new(CONFIG_TABLE, why));
    }
}
