//! The history index as records. All of them share one record kind, and the first byte of the name tells them apart.

use std::sync::Arc;

use prost::Message;
use unum_proto::model::TableName;
use unum_proto::stored;

use super::{Baseline, History, Policy, Sample, Version};
use crate::State;
use crate::encoding::codec::Protobuf;
use crate::encoding::records::{DUPLICATE, Encoded, Records, ensure, key};
use crate::encoding::state_hash::{Part, part_of};
use crate::{Hashed, KnownSchema};

const KIND: u8 = b'h';

const POLICY: u8 = b'c';
const SAMPLE: u8 = b's';
const SCHEMA: u8 = b't';
const PURGE: u8 = b'p';
const BASELINE: u8 = b'b';

/// The name of a record of the history index.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum HistoryKey {
    Policy,
    /// A sample, by ID.
    Sample(u64),
    /// A schema version, by table and first sample.
    Schema(TableName, u64),
    /// The latest purge of a table.
    Purge(TableName),
    Baseline(String),
}

/// A record of the history index.
#[derive(Debug, Clone, PartialEq)]
pub enum HistoryRecord {
    /// See [`HistoryKey::Policy`].
    Policy(Policy),
    /// See [`HistoryKey::Sample`].
    Sample(Sample),
    /// See [`HistoryKey::Schema`].
    Schema {
        /// `None` while the version is current.
        last_sample: Option<u64>,
        /// The columns.
        schema: Arc<Hashed<KnownSchema>>,
    },
    /// The last purged sample.
    Purge(u64),
    /// See [`HistoryKey::Baseline`].
    Baseline(Baseline),
}

impl HistoryKey {
    /// The record key without its kind.
    fn name(&self) -> Vec<u8> {
        match self {
            Self::Policy => vec![POLICY],
            Self::Sample(id) => [&[SAMPLE][..], &id.to_be_bytes()].concat(),
            Self::Schema(table, first) => [&[SCHEMA][..], &first.to_be_bytes(), table.as_str().as_bytes()].concat(),
            Self::Purge(table) => [&[PURGE][..], table.as_str().as_bytes()].concat(),
            Self::Baseline(name) => [&[BASELINE][..], name.as_bytes()].concat(),
        }
    }

    fn parse(name: &[u8]) -> Option<Self> {
        let table = |name: &[u8]| TableName::of_record(std::str::from_utf8(name).ok()?).ok();
        Some(match name {
            [POLICY] => Self::Policy,
            [SAMPLE, id @ ..] => Self::Sample(u64::from_be_bytes(id.try_into().ok()?)),
            [SCHEMA, rest @ ..] => {
                let (first, name) = rest.split_first_chunk()?;
                Self::Schema(table(name)?, u64::from_be_bytes(*first))
            }
            [PURGE, name @ ..] => Self::Purge(table(name)?),
            [BASELINE, name @ ..] => Self::Baseline(std::str::from_utf8(name).ok()?.to_owned()),
            _ => return None,
        })
    }
}

impl HistoryRecord {
    /// The protobuf encoding.
    fn body(&self) -> Vec<u8> {
        match self {
            Self::Policy(policy) => policy.encode_to_vec(),
            Self::Sample(sample) => sample.encode_to_vec(),
            Self::Schema { last_sample, schema } => {
                let schema = postcard::to_stdvec(schema.value()).expect("model types always encode");
                stored::SchemaVersion { last_sample: *last_sample, schema }.encode_to_vec()
            }
            Self::Purge(through_sample) => stored::Purge { through_sample: *through_sample }.encode_to_vec(),
            Self::Baseline(baseline) => baseline.encode_to_vec(),
        }
    }

    /// Reads what [`HistoryKey::name`] and [`HistoryRecord::body`] wrote.
    fn read(name: &[u8], body: &[u8]) -> Result<(HistoryKey, Self), String> {
        fn decode<T: Message + Default>(body: &[u8]) -> Result<T, String> {
            T::decode(body).map_err(|error| error.to_string())
        }
        let key = HistoryKey::parse(name).ok_or("invalid history key")?;
        let record = match key {
            HistoryKey::Policy => Self::Policy(decode(body)?),
            HistoryKey::Sample(_) => Self::Sample(decode(body)?),
            HistoryKey::Schema(..) => {
                let stored::SchemaVersion { last_sample, schema } = decode(body)?;
                let schema: KnownSchema = postcard::from_bytes(&schema).map_err(|error| error.to_string())?;
                if !schema.is_whole() {
                    return Err("inconsistent column metadata".into());
                }
                Self::Schema { last_sample, schema: Arc::new(Hashed::schema(schema)) }
            }
            HistoryKey::Purge(_) => Self::Purge(decode::<stored::Purge>(body)?.through_sample),
            HistoryKey::Baseline(_) => Self::Baseline(decode(body)?),
        };
        Ok((key, record))
    }

    /// Its contribution to the state hash.
    fn part(&self, key: &HistoryKey) -> Part {
        part_of(KIND, &(key.name(), self.body()))
    }

    fn belongs_to(&self, key: &HistoryKey) -> bool {
        match (key, self) {
            (HistoryKey::Sample(id), Self::Sample(sample)) => *id == sample.id && (1..=u64::MAX / 2).contains(id),
            (HistoryKey::Policy, Self::Policy(_))
            | (HistoryKey::Schema(..), Self::Schema { .. })
            | (HistoryKey::Purge(_), Self::Purge(_))
            | (HistoryKey::Baseline(_), Self::Baseline(_)) => true,
            _ => false,
        }
    }
}

impl Records for History {
    fn kinds(&self) -> &'static [u8] {
        &[KIND]
    }

    fn part(&self) -> Part {
        self.part
    }

    fn encode(&self) -> Box<dyn Iterator<Item = Encoded> + Send + '_> {
        Box::new(self.records().map(|(name, record)| (key(KIND, &name.name()), Protobuf::wrap(&record.body()))))
    }

    fn restore(&mut self, _: u8, name: &[u8], value: &[u8]) -> Result<(), String> {
        let (key, record) = HistoryRecord::read(name, Protobuf::body(value)?)?;
        if !record.belongs_to(&key) {
            return Err("its value does not match its key".to_owned());
        }
        if self.get(&key).is_some() {
            return Err(DUPLICATE.to_owned());
        }
        self.put(key, Some(record));
        Ok(())
    }

    fn check_invariants(&self, state: &State, _: &State) -> Result<(), String> {
        let revisions = || self.samples().map(|sample| sample.revision);
        ensure(revisions().chain([state.revision]).is_sorted(), "samples are numbered in the order of their revisions")
    }
}

impl History {
    /// Stores a record, or deletes it if `None`.
    pub(super) fn put(&mut self, key: HistoryKey, record: Option<HistoryRecord>) {
        let removed = self.get(&key).map(|before| before.part(&key));
        self.part.replace(removed, record.as_ref().map(|record| record.part(&key)));
        match record {
            Some(record) => self.insert(key, record),
            None => self.remove(&key),
        }
    }

    pub(crate) fn get(&self, key: &HistoryKey) -> Option<HistoryRecord> {
        Some(match key {
            HistoryKey::Policy => HistoryRecord::Policy(self.policy.as_deref()?.clone()),
            HistoryKey::Sample(id) => HistoryRecord::Sample(*self.samples.get(id).or(self.summarized.get(id))?),
            HistoryKey::Schema(table, first) => {
                let Version { last_sample, schema } = self.schemas.get(table)?.get(first)?.clone();
                HistoryRecord::Schema { last_sample, schema }
            }
            HistoryKey::Purge(table) => HistoryRecord::Purge(*self.purges.get(table)?),
            HistoryKey::Baseline(name) => HistoryRecord::Baseline(self.baselines.get(name)?.clone()),
        })
    }

    fn records(&self) -> impl Iterator<Item = (HistoryKey, HistoryRecord)> {
        let schemas = self
            .schemas
            .iter()
            .flat_map(|(table, versions)| versions.keys().map(|first| HistoryKey::Schema(table.clone(), *first)));
        let mut samples: Vec<u64> = self.summarized.keys().chain(self.samples.keys()).copied().collect();
        samples.sort();
        std::iter::once(HistoryKey::Policy)
            .chain(samples.into_iter().map(HistoryKey::Sample))
            .chain(schemas)
            .chain(self.purges.keys().cloned().map(HistoryKey::Purge))
            .chain(self.baselines.keys().cloned().map(HistoryKey::Baseline))
            .filter_map(|key| self.get(&key).map(|record| (key, record)))
    }

    /// Adds or replaces a record, which must belong to its key.
    fn insert(&mut self, key: HistoryKey, record: HistoryRecord) {
        match (key, record) {
            (HistoryKey::Policy, HistoryRecord::Policy(policy)) => self.policy = Some(Arc::new(policy)),
            (HistoryKey::Sample(id), HistoryRecord::Sample(sample)) => {
                self.remove(&HistoryKey::Sample(id));
                let samples = if sample.is_summarized { &mut self.summarized } else { &mut self.samples };
                samples.insert(id, sample);
            }
            (HistoryKey::Schema(table, first), HistoryRecord::Schema { last_sample, schema }) => {
                self.schemas.entry(table).or_default().insert(first, Version { last_sample, schema });
            }
            (HistoryKey::Purge(table), HistoryRecord::Purge(through)) => {
                self.purges.insert(table, through);
            }
            (HistoryKey::Baseline(name), HistoryRecord::Baseline(baseline)) => {
                self.baselines.insert(name, baseline);
            }
            (key, _) => unreachable!("the record does not belong to {key:?}"),
        }
    }

    /// Removes a record.
    fn remove(&mut self, key: &HistoryKey) {
        match key {
            HistoryKey::Policy => self.policy = None,
            HistoryKey::Sample(id) => {
                self.samples.remove(id);
                self.summarized.remove(id);
            }
            HistoryKey::Schema(table, first) => {
                let Some(versions) = self.schemas.get_mut(table) else { return };
                versions.remove(first);
                if versions.is_empty() {
                    self.schemas.remove(table);
                }
            }
            HistoryKey::Purge(table) => {
                self.purges.remove(table);
            }
            HistoryKey::Baseline(name) => {
                self.baselines.remove(name);
            }
        }
    }
}
