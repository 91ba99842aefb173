//! Writes samples, each as the changes since the previous one where possible.
//!
//! A delta depends only on the two states, so the files of different replicas can be mixed.

use std::collections::BTreeMap;
use std::sync::Arc;

use unum_catalog::history::block_of;
use unum_catalog::rbac::AUDIT_TABLE;
use unum_catalog::{Hashed, KnownSchema, Node, Provenance, State};
use unum_proto::model::{NodeKey, PackedRows, TableName};

use crate::chunk::SAMPLE_CHUNK_BYTES_MAX;
use crate::columns::{CELL_BYTES, Change, Reading, RowHash, StateRow};
use crate::diff::{difference, hash_row};
use crate::file::FileWriter;
use crate::manifest::{Manifest, Section, TableVersion};
use crate::section::{SectionHeader, SectionWriter};
use crate::state_rows::{NodeRows, node_rows};
use crate::{Error, Result, SampleRef, Store, Unit, nodes};

/// Writes the samples of one replica. Between samples it keeps 16 bytes per row, but no reference to the catalog state.
#[derive(Debug)]
pub struct Writer {
    store: Store,
    previous: Option<(SampleRef, Tables)>,
}

type Tables = BTreeMap<TableName, TableHashes>;

#[derive(Debug)]
struct TableHashes {
    version: TableVersion,
    nodes: BTreeMap<NodeKey, NodeHashes>,
}

#[derive(Debug, Default)]
struct NodeHashes {
    /// The hash of the node's table snapshot record, or `None` if the rows are stored in separate segments.
    record: Option<u64>,
    /// The row hashes, sorted.
    rows: Vec<RowHash>,
}

impl Writer {
    /// Creates a writer whose first sample is complete.
    pub fn new(store: Store) -> Self {
        Self { store, previous: None }
    }

    /// Durably stores the nodes and some tables of a state, unless the store already has the sample.
    ///
    /// `tables` has the first sample of each table's current version. A table is written completely when that or its
    /// schema changes. The whole sample is complete at the start of a block, and whenever this writer did not write the
    /// preceding sample or the store has lost it. The audit log is never stored.
    ///
    /// # Errors
    /// If a table is not in the state, or the file cannot be written. Nothing is left behind.
    pub fn write(&mut self, sample: SampleRef, state: &State, tables: &[(TableName, u64)]) -> Result<()> {
        if sample.id == 0 {
            return Err(Error::Invalid("sample IDs start at 1".into()));
        }
        let previous = self.previous.take();
        // A delta on top of a deleted file would be lost too.
        self.store.forget_absent()?;
        if self.store.has(sample) {
            return Ok(());
        }
        let is_base = |base: SampleRef| {
            base.id == sample.id - 1 && block_of(base.id) == block_of(sample.id) && self.store.has_sample_files(base)
        };
        let (base, previous) = previous.filter(|(base, _)| is_base(*base)).unzip();
        let mut writer = SampleWriter {
            sample: sample.id,
            file: self.store.create_file()?,
            previous: previous.unwrap_or_default(),
            current: Tables::new(),
            sections: Vec::new(),
        };
        writer.write_nodes(state)?;
        for (name, since) in tables {
            if name.as_str() != AUDIT_TABLE && !writer.current.contains_key(name) {
                writer.write_table(state, name, *since)?;
            }
        }
        let SampleWriter { file, current, sections, .. } = writer;
        let manifest = Manifest { unit: Unit::Sample(sample.id), samples: vec![sample], base, sections };
        self.store.commit(file.finish(&manifest)?)?;
        self.previous = Some((sample, current));
        Ok(())
    }
}

struct SampleWriter {
    sample: u64,
    file: FileWriter,
    previous: Tables,
    current: Tables,
    sections: Vec<Section>,
}

impl SampleWriter {
    fn write_nodes(&mut self, state: &State) -> Result<()> {
        let rows = state.nodes.values().map(|node| nodes::to_row(state, node)).collect::<Result<Vec<_>>>()?;
        let (rows, sample) = (PackedRows::from(rows), self.sample);
        let nodes = state.nodes.iter().zip(rows.refs()).map(|((key, node), values)| {
            let Node { status, received_at_us, revision, .. } = *node.value();
            let came = Provenance { collected_at_us: received_at_us, received_at_us, revision };
            let rows = std::iter::once(StateRow { values: values.into(), came: None });
            Ok(NodeRows { key, reading: Reading { sample, status, came, rows: 1 }, record_hash: None, rows })
        });
        self.write_section(&Hashed::schema(KnownSchema::clone(&nodes::SCHEMA)), 0, nodes)
    }

    fn write_table(&mut self, state: &State, name: &TableName, since: u64) -> Result<()> {
        let absent = || Error::Invalid(format!("cannot sample table {name}: it is not in the catalog"));
        let table = state.tables.get(name).ok_or_else(absent)?;
        self.write_section(&table.schema, since, node_rows(state, table, self.sample))
    }

    /// Writes one table's section. No removals are written for an absent node: readers treat all rows of a node without
    /// a `Reading` as removed.
    fn write_section<'a, I: Iterator<Item = StateRow<'a>>>(
        &mut self,
        schema: &Hashed<KnownSchema>,
        since: u64,
        nodes: impl Iterator<Item = Result<NodeRows<'a, I>>>,
    ) -> Result<()> {
        let version = TableVersion { name: schema.name.clone(), since, schema_hash: schema.part().hash };
        let previous = self.previous.remove(&version.name).filter(|previous| previous.version == version);
        let header = SectionHeader {
            table: version.clone(),
            schema: Arc::new(schema.value().clone()),
            first_sample: self.sample,
            last_sample: self.sample,
            is_complete: previous.is_none(),
            chunk_bytes_max: SAMPLE_CHUNK_BYTES_MAX,
        };
        let mut section = SectionWriter::new(&mut self.file, header);
        let mut previous = previous.map(|previous| previous.nodes).unwrap_or_default();
        let mut current = BTreeMap::new();
        for node in nodes {
            let NodeRows { key, reading, record_hash, rows } = node?;
            let mut hashes = previous.remove(key).unwrap_or_default();
            if record_hash.is_none() || record_hash != hashes.record {
                let rows = write_changes(&mut section, schema, &hashes.rows, &rows.collect::<Vec<_>>())?;
                hashes = NodeHashes { record: record_hash, rows };
            }
            section.end_node(key, &[reading])?;
            current.insert(key.clone(), hashes);
        }
        self.sections.push(section.finish()?);
        self.current.insert(version.name.clone(), TableHashes { version, nodes: current });
        Ok(())
    }
}

/// Writes the changes of one node, and returns the sorted hashes of its rows.
fn write_changes<'a>(
    section: &mut SectionWriter<'_, StateRow<'a>>,
    schema: &KnownSchema,
    previous: &[RowHash],
    rows: &[StateRow<'a>],
) -> Result<Vec<RowHash>> {
    let mut buffer = Vec::new();
    let hash = |row: &StateRow<'_>| Ok((hash_row(schema, *row, &mut buffer)?, buffer.len()));
    let (hashes, sizes): (Vec<_>, Vec<_>) = rows.iter().map(hash).collect::<Result<_>>()?;
    let difference = difference(previous, &hashes);
    for hash in difference.removed {
        section.push_change(Change { hash, is_added: false })?;
    }
    for position in difference.added {
        let row = rows[position];
        let bytes = CELL_BYTES * schema.columns.len() + sizes[position];
        section.push_change(Change { hash: hashes[position], is_added: true })?;
        section.push_rows(row, 1, bytes)?;
    }
    Ok(difference.sorted)
}
