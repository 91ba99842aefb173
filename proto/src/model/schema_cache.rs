//! Per-stream schema caches, so that a push stream sends each schema only once.
//!
//! A schema is many times larger than a row, and a node keeps pushing the same few. Sender and receiver both number the
//! first 256 schemas sent in full, and later pushes refer to them by number.

use std::sync::Arc;

use super::convert::parts::{required, row_from_wire};
use super::invalid::at_most;
use super::limits::PUSH_BYTES_MAX;
use super::{DeltaPush, Invalid, Placement, Push, TableDelta, TableRefusal, TableSchema, TableSnapshot};
use crate::wire;

/// The maximum number of cached schemas per stream. Further schemas are sent in full each time.
const NUMBERED_MAX: usize = 256;

/// The sender's schema cache for one stream.
#[derive(Debug, Default)]
pub struct SchemasSent(Vec<Arc<TableSchema>>);

/// The receiver's schema cache for one stream. It includes invalid schemas, to keep the sender's numbering.
#[derive(Debug, Default)]
pub struct SchemasSeen(Vec<Schema>);

/// A valid schema, or the table name and the validation error.
type Schema = Result<Arc<TableSchema>, TableRefusal>;

impl SchemasSent {
    /// Encodes the stream's next push, replacing previously sent schemas with their numbers.
    pub fn push(&mut self, push: &Push) -> wire::Push {
        let tables = push.tables.iter().map(|table| {
            let known = self.0.iter().position(|sent| Arc::ptr_eq(sent, &table.schema) || *sent == table.schema);
            match known {
                Some(position) => wire::TableSnapshot::numbered(table, position as u32 + 1),
                None => {
                    if self.0.len() < NUMBERED_MAX {
                        self.0.push(Arc::clone(&table.schema));
                    }
                    wire::TableSnapshot::from(table)
                }
            }
        });
        let tables = tables.collect();
        wire::Push {
            node: Some((&push.node).into()),
            epoch: push.epoch,
            sequence: push.sequence,
            tables,
            whole: push.whole,
            refused: push.refused.iter().map(Into::into).collect(),
            unchanged: push.unchanged.iter().map(Into::into).collect(),
            ..wire::Push::default()
        }
    }

    /// Like [`SchemasSent::push`], for a push with deltas.
    pub fn delta_push(&mut self, push: &DeltaPush) -> wire::Push {
        wire::Push {
            deltas: push.deltas.iter().map(Into::into).collect(),
            urgent: push.is_urgent,
            ..self.push(&push.push)
        }
    }
}

impl SchemasSeen {
    /// Decodes the stream's next push, moving invalid tables to its `refused` list.
    ///
    /// # Errors
    /// If the push as a whole is invalid or has deltas. The cache remains usable for later pushes.
    pub fn push(&mut self, wire: wire::Push) -> Result<Push, Invalid> {
        match self.delta_push(wire)? {
            DeltaPush { push, deltas, .. } if deltas.is_empty() => Ok(push),
            _ => Err(Invalid::new("this receiver does not support deltas", "send full snapshots")),
        }
    }

    /// Like [`SchemasSeen::push`], for a push that may have deltas.
    ///
    /// # Errors
    /// If the push as a whole is invalid.
    pub fn delta_push(&mut self, wire: wire::Push) -> Result<DeltaPush, Invalid> {
        Ok(DeltaPush { is_urgent: wire.urgent, ..self.within(wire, PUSH_BYTES_MAX)? })
    }

    /// Like [`SchemasSeen::delta_push`], for a push relayed by another replica. The size limit is doubled, because the
    /// relayed push has full schemas where the client may have sent only schema numbers.
    #[doc(hidden)]
    pub fn relayed_push(&mut self, wire: wire::Push) -> Result<DeltaPush, Invalid> {
        self.within(wire, 2 * PUSH_BYTES_MAX)
    }

    fn within(&mut self, mut wire: wire::Push, bytes_max: usize) -> Result<DeltaPush, Invalid> {
        // Register the schemas before validating, because the sender has numbered them even if the push is invalid.
        let schemas: Vec<_> = wire.tables.iter().map(|table| self.schema(table)).collect();
        wire.decompress_deltas()?;
        at_most("the push", prost::Message::encoded_len(&wire), bytes_max, "bytes")?;
        let wire::Push { node, epoch, sequence, tables, whole, refused, unchanged, deltas, .. } = wire;
        let node = required(node, "node")?.try_into()?;
        let refused = refused.into_iter().map(|refused| Err(TableRefusal::new(&refused.table, refused.why)));
        let table = |(schema, table): (Schema, wire::TableSnapshot)| {
            let schema = schema?;
            let placement = Placement::new(table.part, table.more, table.added.map(Into::into));
            let placement = placement.map_err(|invalid| TableRefusal::new(schema.name.as_str(), invalid))?;
            let rows = table.rows.into_iter().map(row_from_wire).collect();
            let (collected_at_us, has_declared_types) = (table.collected_at_us, table.has_declared_types);
            Ok(TableSnapshot { schema, rows, collected_at_us, placement, has_declared_types })
        };
        let tables = refused.chain(schemas.into_iter().zip(tables).map(table)).collect();
        let unchanged = unchanged.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?;
        let push = Push { whole, unchanged, ..Push::without_refused(node, epoch, sequence, tables)? };
        push.check_unchanged()?;
        DeltaPush::new(push, deltas.into_iter().map(TableDelta::try_from).collect::<Result<_, _>>()?)
    }

    fn schema(&mut self, table: &wire::TableSnapshot) -> Schema {
        if let Some(position) = (table.schema_number as usize).checked_sub(1) {
            let unknown = || {
                let what = format!("unknown schema number {} (the stream has {})", table.schema_number, self.0.len());
                Err(TableRefusal::new("", format!("{what}; send the schema")))
            };
            return self.0.get(position).cloned().unwrap_or_else(unknown);
        }
        let schema = match &table.schema {
            Some(schema) => {
                let parsed = TableSchema::try_from(schema.clone()).map(Arc::new);
                parsed.map_err(|invalid| TableRefusal::new(&schema.name, invalid))
            }
            None => Err(TableRefusal::new("", "a table without a schema; send it")),
        };
        if self.0.len() < NUMBERED_MAX {
            self.0.push(schema.clone());
        }
        schema
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{DataType, NodeDescription, NodeKey};

    fn push(sequence: u64, tables: &[(&str, &str)]) -> Push {
        let node = NodeDescription::new(NodeKey::parse("tikv", "1").unwrap());
        let table = |(name, column): &(&str, &str)| {
            TableSnapshot::new(
                Arc::new(TableSchema::of(name, &[(column, DataType::Text, "what it means")]).unwrap()),
                vec![vec!["x".into()]],
                7,
            )
        };
        Push::new(node, 1, sequence, tables.iter().map(table).collect()).unwrap()
    }

    #[test]
    fn a_push_at_the_size_limit_can_be_relayed_with_its_schema() {
        let (mut sent, mut seen) = (SchemasSent::default(), SchemasSeen::default());
        let mut large = push(1, &[("a", "x")]);
        seen.push(sent.push(&large)).unwrap();
        large.tables[0].rows = vec![vec!["x".repeat(58_000).into()]; 9];
        let room = PUSH_BYTES_MAX - prost::Message::encoded_len(&sent.push(&large));
        large.tables[0].rows[0][0] = "x".repeat(58_000 + room).into();
        let accepted = seen.delta_push(sent.push(&large)).unwrap();

        let relayed = SchemasSent::default().delta_push(&accepted);
        assert!(prost::Message::encoded_len(&relayed) > PUSH_BYTES_MAX);
        assert_eq!(SchemasSeen::default().relayed_push(relayed).unwrap().push, large);
    }

    #[test]
    fn pushes_round_trip_with_each_schema_sent_once() {
        let (mut sent, mut seen) = (SchemasSent::default(), SchemasSeen::default());
        let mut in_full = Vec::new();
        for tables in
            [&[("a", "x"), ("b", "x")][..], &[("b", "x"), ("c", "x")], &[("a", "y")], &[("a", "y"), ("a2", "x")]]
        {
            let push = push(in_full.len() as u64 + 1, tables);
            let wire = sent.push(&push);
            in_full.push(wire.tables.iter().filter(|table| table.schema.is_some()).count());
            assert_eq!(seen.push(wire).unwrap(), push);
        }
        assert_eq!(in_full, [2, 1, 1, 1]);
    }

    #[test]
    fn invalid_schema_still_uses_a_cache_index_and_unknown_indexes_are_rejected() {
        let (mut sent, mut seen) = (SchemasSent::default(), SchemasSeen::default());
        let mut wrong = sent.push(&push(1, &[("a", "x")]));
        wrong.tables[0].schema.as_mut().unwrap().columns.clear();
        assert!(seen.push(wrong).unwrap().refused[0].why.contains("has no columns"));
        let again = seen.push(sent.push(&push(2, &[("a", "x"), ("b", "x")]))).unwrap();
        assert_eq!((again.refused[0].table.as_str(), again.tables.len()), ("a", 1));
        assert!(again.refused[0].why.contains("has no columns"), "{again:?}");
        assert_eq!(seen.push(sent.push(&push(3, &[("b", "x")]))).unwrap().tables[0].schema.name.as_str(), "b");
        let push = SchemasSeen::default().push(sent.push(&push(4, &[("b", "x")]))).unwrap();
        assert!(push.refused[0].why.contains("schema number 2 (the stream has 0)"), "{push:?}");
    }

    #[test]
    fn schemas_beyond_the_cache_limit_are_sent_in_full() {
        let (mut sent, mut seen) = (SchemasSent::default(), SchemasSeen::default());
        for turn in 0..2 {
            for number in 0..NUMBERED_MAX + 3 {
                let push = push(1, &[(&format!("t{number}"), "x")]);
                let wire = sent.push(&push);
                assert_eq!(wire.tables[0].schema.is_some(), turn == 0 || number >= NUMBERED_MAX, "{turn} {number}");
                assert_eq!(seen.push(wire).unwrap(), push);
            }
        }
    }
}
