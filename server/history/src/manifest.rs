//! The manifest of a file: the samples that it was made from, and the location of each table's section.
//!
//! These types are encoded with postcard and are part of the file format.

use std::fmt;
use std::ops::Range;

use arrow::datatypes::Fields;
use serde::{Deserialize, Serialize};
use unum_catalog::history::{Sample, block_of};
use unum_catalog::{Hashed, KnownSchema};
use unum_proto::model::{Column, TableName};

use crate::{cells, columns};

/// The first byte of a manifest of file version 2, which is followed by the sections' layouts. In version 1, the first
/// byte is the variant of [`Unit`], so 0.3.0 rejects this one.
const VERSION_2: u8 = 2;

/// Identifies a sample and the state that it captured. A file made from another state does not match.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SampleRef {
    /// The sample's ID, starting at 1.
    pub id: u64,
    /// The revision of the sampled state.
    pub revision: u64,
    /// The hash of the sampled state.
    pub state_hash: u64,
}

impl From<&Sample> for SampleRef {
    fn from(sample: &Sample) -> Self {
        Self { id: sample.id, revision: sample.revision, state_hash: sample.state_hash }
    }
}

/// The unit of storage, transfer and deletion. Each is one file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Unit {
    /// One sample of a block that is not sealed, by sample ID.
    Sample(u64),
    /// A sealed block, by block number.
    Block(u64),
}

impl Unit {
    /// The number of the block that it belongs to.
    pub fn block(self) -> u64 {
        match self {
            Self::Sample(id) => block_of(id.max(1)),
            Self::Block(block) => block,
        }
    }
}

impl fmt::Display for Unit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sample(id) => write!(f, "sample {id}"),
            Self::Block(block) => write!(f, "block {block}"),
        }
    }
}

/// The contents of a file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Manifest {
    pub(crate) unit: Unit,
    /// Ascending by ID.
    pub(crate) samples: Vec<SampleRef>,
    /// The preceding sample, if this one is a delta.
    pub(crate) base: Option<SampleRef>,
    pub(crate) sections: Vec<Section>,
}

/// Identifies one version of a table. Rows from different samples are comparable only within a version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TableVersion {
    pub(crate) name: TableName,
    /// The first sample of the version. It changes after a purge, even if the schema does not.
    pub(crate) since: u64,
    pub(crate) schema_hash: u64,
}

impl TableVersion {
    pub(crate) fn of(schema: &Hashed<KnownSchema>, since: u64) -> Self {
        Self { name: schema.name.clone(), since, schema_hash: schema.part().hash }
    }
}

/// What the rows and changes of a section mean. A block in which the feature level rose has sections of both layouts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Layout {
    /// Whole rows. The only layout of file version 1.
    #[default]
    Rows,
    /// See [`cells`].
    Cells,
}

impl Layout {
    pub(crate) fn row_fields(self, columns: &[Column]) -> Fields {
        match self {
            Self::Rows => columns::row_fields(columns),
            Self::Cells => cells::patch_fields(columns),
        }
    }

    pub(crate) fn change_fields(self) -> &'static Fields {
        match self {
            Self::Rows => &columns::CHANGE_FIELDS,
            Self::Cells => &cells::EDIT_FIELDS,
        }
    }
}

/// One table version in a file: Parquet chunks followed by their index. Offsets inside it are relative, so it can be
/// copied to another file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Section {
    pub(crate) table: TableVersion,
    #[serde(skip)]
    pub(crate) layout: Layout,
    /// The section covers each of the file's samples from this one to `last_sample`.
    pub(crate) first_sample: u64,
    pub(crate) last_sample: u64,
    /// Whether it holds all rows, as opposed to the changes since the base sample.
    pub(crate) is_complete: bool,
    pub(crate) offset: u64,
    /// The size of the section, including its index.
    pub(crate) bytes: u64,
    pub(crate) index_bytes: u64,
    pub(crate) rows: u64,
}

impl Section {
    pub(crate) fn range(&self) -> Range<u64> {
        self.offset..self.offset + self.bytes
    }

    pub(crate) fn covers(&self, sample: u64) -> bool {
        (self.first_sample..=self.last_sample).contains(&sample)
    }
}

impl Manifest {
    /// Uses file version 1 if that can describe all sections.
    pub(crate) fn encode(&self) -> postcard::Result<Vec<u8>> {
        let layouts: Vec<Layout> = self.sections.iter().map(|section| section.layout).collect();
        match layouts.contains(&Layout::Cells) {
            true => postcard::to_stdvec(&(VERSION_2, layouts, self)),
            false => postcard::to_stdvec(self),
        }
    }

    pub(crate) fn decode(bytes: &[u8]) -> postcard::Result<Self> {
        let [VERSION_2, rest @ ..] = bytes else { return postcard::from_bytes(bytes) };
        let (layouts, mut manifest): (Vec<Layout>, Self) = postcard::from_bytes(rest)?;
        if layouts.len() != manifest.sections.len() {
            return Err(postcard::Error::DeserializeBadEncoding);
        }
        manifest.sections.iter_mut().zip(layouts).for_each(|(section, layout)| section.layout = layout);
        Ok(manifest)
    }

    pub(crate) fn contains(&self, sample: SampleRef) -> bool {
        self.samples.binary_search_by_key(&sample.id, |known| known.id).is_ok_and(|at| self.samples[at] == sample)
    }

    /// The position of the section that holds a table at a sample.
    pub(crate) fn section_of(&self, table: &TableName, sample: u64) -> Option<usize> {
        self.sections.iter().position(|section| section.covers(sample) && section.table.name == *table)
    }

    /// Checks what readers rely on. The sections must lie within the first `data_bytes` of the file.
    pub(crate) fn validate(&self, data_bytes: u64) -> Result<(), &'static str> {
        let is_in_block = |sample: &SampleRef| sample.id > 0 && block_of(sample.id) == self.unit.block();
        let is_ascending = self.samples.is_sorted_by(|a, b| a.id < b.id);
        if self.samples.is_empty() || !is_ascending || !self.samples.iter().chain(&self.base).all(is_in_block) {
            return Err("the samples are not an ascending part of one block");
        }
        let matches_unit = match self.unit {
            Unit::Sample(id) => {
                self.samples.iter().all(|sample| sample.id == id) && self.base.is_none_or(|base| base.id == id - 1)
            }
            Unit::Block(_) => self.base.is_none(),
        };
        if !matches_unit {
            return Err("the samples do not match the kind of file");
        }
        let is_valid = |section: &Section| {
            section.offset.checked_add(section.bytes).is_some_and(|end| end <= data_bytes)
                && section.index_bytes <= section.bytes
                && (section.is_complete || self.base.is_some())
        };
        self.sections.iter().all(is_valid).then_some(()).ok_or("a section is invalid")
    }
}
