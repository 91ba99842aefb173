//! Converts the catalog of data format 1, which stored every record under its own key.
//!
//! Tables and columns whose names have since been reserved get a trailing underscore, so that their data stays readable
//! and their publishers can push again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use unum_proto::model::{PROVENANCE_COLUMNS, PushOutcome, RESERVED_TABLES, TableName, TableSchema};
use xxhash_rust::xxh3::xxh3_64;

use crate::encoding::codec::{NameCodec, Postcard, ValueCodec};
use crate::encoding::records::{Encoded, key};
use crate::settings::ConfigRefusal;
use crate::tables::records::{decode_owner, decode_schema};
use crate::{Command, KnownSchema, Outcome, State};

/// The key prefixes of nodes, schemas, table snapshots and configuration, in the order that [`convert`] needs.
pub const PREFIXES: [&[u8]; 4] = [b"n/", b"s/", b"t/", b"c/"];

const STATUS: &str = "status";

/// Builds the state from its `stored` records at `revision`, verifies their `hash`, and applies the later `commands`.
/// Also returns notes for the operator.
///
/// # Errors
/// When a record is corrupt or missing.
pub fn convert(
    revision: u64,
    hash: u64,
    stored: Vec<(Vec<u8>, Vec<u8>)>,
    commands: Vec<(u64, Command)>,
) -> Result<(State, BTreeSet<String>), String> {
    let (mut schemas, mut actual) = (Vec::new(), 0u64);
    for (key, bytes) in &stored {
        let corrupt = |why: String| format!("record {} does not decode: {why}", key.escape_ascii());
        let mut name = Vec::new();
        match key.as_slice() {
            [b's', ..] => schemas.push(decode_schema(bytes).map_err(corrupt)?),
            [b't', _, owner @ ..] => name = Postcard::encode_name(&decode_owner(owner).map_err(corrupt)?),
            _ => {}
        }
        // Hash the stored bytes, because decoding converts node and schema records, which changes their hashes.
        actual = actual.wrapping_add(xxh3_64(&[&key[..1], &name, bytes.get(1..).unwrap_or_default()].concat()));
    }
    if actual != hash {
        return Err(format!("the catalog at revision {revision} has hash {actual:016x} instead of {hash:016x}"));
    }

    let mut names = Names::of(&schemas, &commands);
    let records: Result<Vec<_>, _> = stored.into_iter().map(|record| names.rename_record(record)).collect();
    let mut state = State::decode(revision, records?)?;
    for (index, mut command) in commands {
        if let Command::Pushes { pushes, .. } = &mut command {
            for push in pushes.iter_mut().map(|stamped| &mut stamped.push) {
                for table in &mut push.tables {
                    // The current version does not allow adding a `status` column to a table in which other nodes have
                    // rows, so rename the column in that case.
                    let known = state.tables.get(&names.rename_table(&table.schema.name));
                    let reserves_status = known.is_some_and(|known| {
                        known.schema.position(STATUS).is_none()
                            && known.snapshots.keys().any(|node| *node != push.node.key)
                    });
                    table.schema = Arc::new(names.rename(&table.schema, reserves_status));
                }
            }
        }
        let rejections = match state.apply(index, command).outcome {
            // Pushes of this format are all or nothing.
            Outcome::Pushes(outcomes) => outcomes.into_iter().filter_map(rejection).collect(),
            Outcome::Config(Err(ConfigRefusal::Refused(why))) | Outcome::Illegal(why) => vec![why],
            _ => Vec::new(),
        };
        names.notes.extend(rejections.iter().map(|why| format!("rejected in log entry {index}: {why}")));
    }
    Ok((state, names.notes))
}

fn rejection(outcome: PushOutcome) -> Option<String> {
    match outcome {
        PushOutcome::Refused { message } => Some(message),
        PushOutcome::Accepted { .. } | PushOutcome::RowsNeeded => None,
    }
}

/// Chooses replacements for reserved names.
#[derive(Default)]
struct Names {
    /// All column names by table.
    used: BTreeMap<String, BTreeSet<String>>,
    notes: BTreeSet<String>,
}

fn unused(name: &str, is_used: impl Fn(&str) -> bool) -> String {
    let mut name = format!("{name}_");
    while is_used(&name) {
        name.push('_');
    }
    name
}

impl Names {
    fn of(schemas: &[KnownSchema], commands: &[(u64, Command)]) -> Self {
        let mut names = Self::default();
        let mut add = |schema: &TableSchema| {
            let columns = schema.columns.iter().map(|column| column.name.to_string());
            names.used.entry(schema.name.to_string()).or_default().extend(columns);
        };
        schemas.iter().for_each(|schema| add(schema));
        for (_, command) in commands {
            if let Command::Pushes { pushes, .. } = command {
                pushes.iter().flat_map(|stamped| &stamped.push.tables).for_each(|table| add(&table.schema));
            }
        }
        names
    }

    fn rename_record(&mut self, (name, value): Encoded) -> Result<Encoded, String> {
        Ok(match name.as_slice() {
            [b's', ..] => {
                let schema = KnownSchema::of_old_record(self.rename(&*decode_schema(&value)?, false));
                (key(b's', schema.name.as_str().as_bytes()), Postcard::encode_value(&schema))
            }
            [b't', _, owner @ ..] => {
                let (node, table) = decode_owner(owner)?;
                (key(b't', format!("{node}/{}", self.rename_table(&table)).as_bytes()), value)
            }
            _ => (name, value),
        })
    }

    fn rename_table(&mut self, table: &TableName) -> TableName {
        if !RESERVED_TABLES.contains(&table.as_str()) && table.as_str() != crate::access::AUDIT_TABLE {
            return table.clone();
        }
        let new = unused(table.as_str(), |name| self.used.contains_key(name));
        self.notes.insert(format!("table {table} is imported as {new} because its name is now reserved"));
        new.parse().expect("a reserved name with underscores is valid")
    }

    fn rename(&mut self, schema: &TableSchema, reserves_status: bool) -> TableSchema {
        let (table, mut columns) = (schema.name.as_str(), schema.columns.clone());
        // `node_info` carries its own provenance.
        let is_reserved = |column: &str| {
            (table != "node_info" && PROVENANCE_COLUMNS.contains(&column)) || (reserves_status && column == STATUS)
        };
        for column in columns.iter_mut().filter(|column| is_reserved(column.name.as_str())) {
            let new = unused(column.name.as_str(), |name| self.used[table].contains(name));
            self.notes.insert(format!(
                "column {table}.{} is imported as {new} because its name is now reserved",
                column.name
            ));
            column.name = new.parse().expect("a reserved name with underscores is valid");
        }
        TableSchema { name: self.rename_table(&schema.name), columns }
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{DataType, NodeDescription, NodeKey, Push, TableSnapshot};

    use super::*;
    use crate::StampedPush;

    #[test]
    fn import_keeps_each_logged_push_or_reports_its_rejection() {
        let push = |id: &str, column: &str| {
            let schema = TableSchema::of("t", &[(column, DataType::Int64, "")]).unwrap();
            let table = TableSnapshot::new(schema.into(), vec![vec![1.into()]], 1);
            let push = Push::new(NodeDescription::new(NodeKey::parse("db", id).unwrap()), 1, 1, vec![table]).unwrap();
            Command::Pushes { received_at_us: 1, pushes: vec![StampedPush::new(Push { whole: true, ..push })] }
        };
        let commands = vec![(1, push("a", "v")), (2, push("b", "status")), (3, push("a", "same_sequence"))];
        let (state, notes) = convert(0, 0, Vec::new(), commands).unwrap();
        assert_eq!(state.tables.values().next().unwrap().rows(), 2);
        let notes = Vec::from_iter(notes).join("\n");
        assert!(
            notes.contains("t.status is imported as status_") && notes.contains("rejected in log entry 3"),
            "{notes}"
        );
        assert!(convert(0, 1, Vec::new(), Vec::new()).unwrap_err().contains("hash"));
    }
}
