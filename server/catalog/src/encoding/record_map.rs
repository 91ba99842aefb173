//! The kinds of records from feature level 5 on.
//!
//! A key is the kind's letter, `/` and postcard. A value is a version byte and protobuf.

use std::ops::Deref;
use std::sync::Arc;

use imbl::OrdMap;
use prost::Message;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::record::{decode_message, encode_message};
use super::record_kind::{
    APPENDED, DECLARATIONS, DECLARED_TYPES, ENDED_ROWS, FENCES, OMITTED_COLUMNS, PACE, PRODUCER, TABLE_OPTIONS,
    TYPE_VALUE,
};
use super::state_hash::Part;
use crate::{Hashed, Record, State};

/// All records of one kind.
#[derive(Debug, Clone)]
pub(crate) struct RecordMap<const KIND: u8, K: Ord, M>(OrdMap<K, Arc<Hashed<M>>>);

impl<const KIND: u8, K: Ord, M> Default for RecordMap<KIND, K, M> {
    fn default() -> Self {
        Self(OrdMap::new())
    }
}

impl<const KIND: u8, K: Ord, M> Deref for RecordMap<KIND, K, M> {
    type Target = OrdMap<K, Arc<Hashed<M>>>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<const KIND: u8, K: Ord + Clone + Serialize + DeserializeOwned, M: Message + Default> RecordMap<KIND, K, M> {
    /// Stores a record, or deletes it if `None`, and updates the state's hash and size.
    pub(crate) fn put(&mut self, whole: &mut Part, key: K, record: Option<M>) {
        if let Some(before) = self.0.remove(&key) {
            *whole -= before.part();
        }
        if let Some(record) = record {
            let record = Hashed::message(KIND, &key, record);
            *whole += record.part();
            self.0.insert(key, Arc::new(record));
        }
    }

    fn encoded(&self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        self.0.iter().map(|(key, record)| {
            let key = postcard::to_extend(key, vec![KIND, b'/']).expect("model types always encode");
            (key, encode_message(record.value()))
        })
    }

    fn decode_new(&self, name: &[u8], bytes: &[u8]) -> Result<(K, M), String> {
        let key = postcard::from_bytes(name).map_err(|error| error.to_string())?;
        if self.0.contains_key(&key) {
            return Err("it appears twice".into());
        }
        Ok((key, decode_message(bytes)?))
    }
}

impl State {
    /// The key and value of every record, in an order that [`State::decode`] accepts.
    pub fn encoded_records(&self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        self.records()
            .map(|(key, record)| (key.bytes(), record.bytes(&key)))
            .chain(self.type_values.records.encoded())
            .chain(self.declarations.encoded())
            .chain(self.omitted_columns.encoded())
            .chain(self.fences.records.encoded())
            .chain(self.table_options.encoded())
            .chain(self.producers.encoded())
            .chain(self.ended.records.encoded())
            .chain(self.pace.encoded())
            .chain(self.declared_types.encoded())
            .chain(self.appended.encoded())
    }

    /// Rebuilds a state from the output of [`State::encoded_records`].
    ///
    /// # Errors
    /// If a record is corrupt, duplicated or inconsistent with the others.
    pub fn decode<B: AsRef<[u8]>>(revision: u64, records: impl IntoIterator<Item = (B, B)>) -> Result<Self, String> {
        let mut records = records.into_iter().peekable();
        let mut failure = None;
        let released = std::iter::from_fn(|| {
            let (key, bytes) = records.next_if(|(key, _)| !key.as_ref().first().is_some_and(u8::is_ascii_uppercase))?;
            Record::read(key.as_ref(), bytes.as_ref()).map_err(|error| failure = Some(error.to_string())).ok()
        });
        let restored = Self::restore(revision, released);
        let mut state = failure.map_or(restored, Err)?;
        for (key, bytes) in records {
            let inserted = state.insert_encoded(key.as_ref(), bytes.as_ref());
            inserted.map_err(|why| format!("record {} does not decode: {why}", key.as_ref().escape_ascii()))?;
        }
        Ok(state)
    }

    fn insert_encoded(&mut self, key: &[u8], bytes: &[u8]) -> Result<(), String> {
        match key {
            [TYPE_VALUE, b'/', name @ ..] => {
                let (key, record) = self.type_values.records.decode_new(name, bytes)?;
                self.type_values.put(&mut self.whole, key, Some(record));
            }
            [DECLARATIONS, b'/', name @ ..] => {
                let (key, record) = self.declarations.decode_new(name, bytes)?;
                self.declarations.put(&mut self.whole, key, Some(record));
            }
            [OMITTED_COLUMNS, b'/', name @ ..] => {
                let (key, record) = self.omitted_columns.decode_new(name, bytes)?;
                self.omitted_columns.put(&mut self.whole, key, Some(record));
            }
            [FENCES, b'/', name @ ..] => {
                let (key, record) = self.fences.records.decode_new(name, bytes)?;
                self.fences.insert(&mut self.whole, key, record);
            }
            [TABLE_OPTIONS, b'/', name @ ..] => {
                let (key, record) = self.table_options.decode_new(name, bytes)?;
                self.table_options.put(&mut self.whole, key, Some(record));
            }
            [PRODUCER, b'/', name @ ..] => {
                let (key, record) = self.producers.decode_new(name, bytes)?;
                self.producers.put(&mut self.whole, key, Some(record));
            }
            [ENDED_ROWS, b'/', name @ ..] => {
                let (key, record) = self.ended.records.decode_new(name, bytes)?;
                self.ended.put(&mut self.whole, key, Some(record));
            }
            [PACE, b'/', name @ ..] => {
                let ((), record) = self.pace.decode_new(name, bytes)?;
                self.pace.put(&mut self.whole, (), Some(record));
            }
            [DECLARED_TYPES, b'/', name @ ..] => {
                let (key, record) = self.declared_types.decode_new(name, bytes)?;
                self.declared_types.put(&mut self.whole, key, Some(record));
            }
            [APPENDED, b'/', name @ ..] => {
                let (key, record) = self.appended.decode_new(name, bytes)?;
                self.appended.put(&mut self.whole, key, Some(record));
            }
            _ => return Err("unknown record kind".into()),
        }
        Ok(())
    }
}
