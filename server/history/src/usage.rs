//! Disk usage by table and by node.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use unum_proto::model::{NodeKey, TableName};

use crate::derived::Content;
use crate::index::Index;
use crate::{Result, Store};

/// The maximum number of section indexes that are read to find a table's largest node.
const SECTIONS_READ_MAX: usize = 64;

/// The space that one table takes in one block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Usage {
    /// The block's number.
    pub block: u64,
    pub table: TableName,
    /// The compressed size, including the readings and derived files, but not the samples' manifests and checksums.
    pub bytes: u64,
    /// The number of stored row versions.
    pub rows: u64,
}

impl Store {
    /// The space used, ordered by block and table. Does no I/O.
    pub fn usage(&self) -> Vec<Usage> {
        let mut totals = BTreeMap::<(u64, TableName), (u64, u64)>::new();
        for file in self.files() {
            for section in &file.manifest.sections {
                let (bytes, rows) = totals.entry((file.manifest.unit.block(), section.table.name.clone())).or_default();
                *bytes += section.bytes;
                *rows = rows.saturating_add(section.rows);
            }
        }
        for file in self.derived() {
            let key = (file.header().block(), file.header().table.clone());
            if file.header().content == Content::Summary || totals.contains_key(&key) {
                totals.entry(key).or_default().0 += file.disk_bytes();
            }
        }
        totals.into_iter().map(|((block, table), (bytes, rows))| Usage { block, table, bytes, rows }).collect()
    }

    /// The node with the most row versions in the largest sections of a table. Nodes share compressed chunks, so they
    /// have no exact size.
    ///
    /// # Errors
    /// If an index cannot be read.
    pub fn largest_node(&self, table: &TableName) -> Result<Option<NodeKey>> {
        let files = self.files();
        let mut sections = Vec::new();
        for file in files.iter().filter(|file| !file.is_corrupt()) {
            let own = file.manifest.sections.iter().filter(|section| section.table.name == *table);
            sections.extend(own.map(|section| (file, section)));
        }
        sections.sort_by_key(|(_, section)| Reverse(section.bytes));
        let mut totals = BTreeMap::<NodeKey, u64>::new();
        for (file, section) in sections.into_iter().take(SECTIONS_READ_MAX) {
            let index = Index::read(file, section)?;
            for (position, node) in index.nodes.into_iter().enumerate() {
                let rows = index.rows.rows_of(position);
                *totals.entry(node).or_default() += rows.end - rows.start;
            }
        }
        Ok(totals.into_iter().max_by_key(|(_, rows)| *rows).map(|(node, _)| node))
    }
}
