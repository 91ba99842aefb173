//! The last rows of the processes that have ended, kept for the next sample.
//!
//! A replica writes a sample from the state that follows its marker, so the rows are deleted only by the marker after it.

use imbl::OrdMap;
use unum_proto::model::{ColumnName, DataType, NodeKey, PackedRows, TableName};
use unum_proto::stored::{EndedRows, Producer};

use crate::State;
use crate::encoding::record_map::{RecordMap, encode_as};
use crate::encoding::records::{Records, ensure};
use crate::transition::Transition;

/// The size of one sample's records beyond which a record has no rows, and only says that counts are missing.
const ROWS_BYTES_MAX: u64 = 24 << 20;

/// The size beyond which there is no record. By then, the sample has tens of thousands that report missing counts.
const RECORDS_BYTES_MAX: u64 = 32 << 20;

/// The sample, the table, the node and the producer's first revision.
type Key = (u64, TableName, NodeKey, u64);

#[derive(Debug, Clone, Default)]
pub(crate) struct Ended {
    records: RecordMap<b'E', Key, EndedRows>,
    /// The size of each sample's records.
    sizes: OrdMap<u64, u64>,
}

impl Ended {
    fn put(&mut self, key: Key, record: Option<EndedRows>) {
        let sample = key.0;
        let others = self.part().bytes - self.bytes_of(sample);
        self.records.put(key, record);
        match self.part().bytes - others {
            0 => self.sizes.remove(&sample),
            bytes => self.sizes.insert(sample, bytes),
        };
    }

    #[cfg(test)]
    pub(crate) fn records(&self) -> impl ExactSizeIterator<Item = &EndedRows> {
        self.records.values().map(|record| record.value())
    }

    fn bytes_of(&self, sample: u64) -> u64 {
        self.sizes.get(&sample).copied().unwrap_or(0)
    }

    /// A table's records for a sample, by node and then by age.
    pub(super) fn of<'a>(
        &'a self,
        sample: u64,
        table: &'a TableName,
    ) -> impl Iterator<Item = (&'a NodeKey, &'a EndedRows)> {
        let lowest = NodeKey::parse("-", "-").expect("the lowest valid name");
        let records = self.records.range((sample, table.clone(), lowest, 0)..);
        let records = records.take_while(move |(key, _)| key.0 == sample && key.1 == *table);
        records.map(|((_, _, node, _), record)| (node, record.value()))
    }
}

impl Records for Ended {
    encode_as!(records);

    fn restore(&mut self, _: u8, name: &[u8], value: &[u8]) -> Result<(), String> {
        let (key, record) = self.records.decode_new(name, value)?;
        self.put(key, Some(record));
        Ok(())
    }

    fn check_invariants(&self, _: &State, rebuilt: &State) -> Result<(), String> {
        ensure(self.sizes == rebuilt.ended.sizes, "the sizes of ended rows match their records")
    }
}

/// The rows of a record, unless they were not kept.
pub(super) fn rows_of(record: &EndedRows) -> Option<PackedRows> {
    postcard::from_bytes(&record.rows).ok()
}

impl State {
    fn next_sample(&self) -> u64 {
        self.history().latest_id() + 1
    }

    /// The nodes that have rows of ended processes in a sample's table, with repetitions.
    pub fn nodes_with_ended_rows<'a>(&'a self, sample: u64, table: &'a TableName) -> impl Iterator<Item = &'a NodeKey> {
        self.ended.of(sample, table).map(|(node, _)| node)
    }

    /// Whether the rows that wait for the next sample could be stored in a column of this type.
    pub(crate) fn ended_rows_fit(&self, table: &TableName, column: &ColumnName, data_type: DataType) -> bool {
        // Without automatic samples, they might wait forever.
        self.history().policy().is_paused
            || self.ended.of(self.next_sample(), table).all(|(_, record)| {
                let position = record.columns.iter().position(|own| own == column.as_str());
                position
                    .zip(rows_of(record))
                    .is_none_or(|(at, rows)| rows.refs().all(|row| row.value(at).fits(data_type)))
            })
    }
}

impl Transition<'_> {
    /// Copies a node's rows of a table for the next sample, if that sample will need them.
    pub(super) fn keep_ended_rows(&mut self, node: &NodeKey, name: &TableName, producer: Producer) {
        let state = &mut *self.state;
        let Some(table) = state.tables.get(name).filter(|_| state.has_declared_counters(name)) else { return };
        let Some(snapshot) = table.snapshots.get(node) else { return };
        let sample = state.next_sample();
        let used_bytes = state.ended.bytes_of(sample);
        let is_excluded = state.history().policy().excluded_tables.iter().any(|excluded| excluded == name.as_str());
        if is_excluded || used_bytes >= RECORDS_BYTES_MAX {
            return;
        }
        let key = (sample, name.clone(), node.clone(), producer.since_revision);
        let mut record = EndedRows {
            producer: Some(producer),
            collected_at_us: snapshot.collected_at_us,
            received_at_us: snapshot.received_at_us,
            revision: snapshot.revision,
            ..EndedRows::default()
        };
        if used_bytes + table.held_by(node).bytes <= ROWS_BYTES_MAX {
            record.columns = table.schema.columns.iter().map(|column| column.name.to_string()).collect();
            let rows = PackedRows::from_iter(table.node_rows(node));
            record.rows = postcard::to_stdvec(&rows).expect("model types always encode");
        }
        state.ended.put(key, Some(record));
    }

    /// Undoes [`Self::keep_ended_rows`].
    pub(super) fn discard_ended_rows(&mut self, node: &NodeKey, table: &TableName, producer: &Producer) {
        let key = (self.state.next_sample(), table.clone(), node.clone(), producer.since_revision);
        self.state.ended.put(key, None);
    }

    /// Deletes the rows that belong to the samples before `sample`.
    pub(crate) fn forget_sampled_ended_rows(&mut self, sample: u64) {
        self.forget_ended(|key| key.0 < sample);
    }

    pub(crate) fn forget_ended_rows(&mut self, table: &TableName) {
        self.forget_ended(|key| key.1 == *table);
    }

    fn forget_ended(&mut self, is_meant: impl Fn(&Key) -> bool) {
        for key in Vec::from_iter(self.state.ended.records.keys().filter(|key| is_meant(key)).cloned()) {
            self.state.ended.put(key, None);
        }
    }
}
