//! The records of one kind as a map, which is all that most kinds need.

use std::marker::PhantomData;
use std::ops::Deref;
use std::sync::Arc;

use imbl::OrdMap;
use serde::Serialize;

use super::codec::{NameCodec, Postcard, Protobuf, ValueCodec};
use super::records::{DUPLICATE, Encoded, Records, key};
use super::state_hash::{Hashed, Part};

/// All records of one kind, with their total hash and size. `N` encodes the names, and `C` the values.
#[derive(Debug, Clone)]
pub(crate) struct RecordMap<const KIND: u8, K: Ord, V, N = Postcard, C = Protobuf> {
    records: OrdMap<K, Arc<Hashed<V>>>,
    part: Part,
    codecs: PhantomData<(N, C)>,
}

impl<const KIND: u8, K: Ord, V, N, C> Default for RecordMap<KIND, K, V, N, C> {
    fn default() -> Self {
        Self { records: OrdMap::new(), part: Part::default(), codecs: PhantomData }
    }
}

impl<const KIND: u8, K: Ord, V, N, C> Deref for RecordMap<KIND, K, V, N, C> {
    type Target = OrdMap<K, Arc<Hashed<V>>>;

    fn deref(&self) -> &Self::Target {
        &self.records
    }
}

impl<const KIND: u8, K: Ord + Clone + Serialize, V, N: NameCodec<K>, C: ValueCodec<V>> RecordMap<KIND, K, V, N, C> {
    /// Stores a record, or deletes it if `None`.
    pub(crate) fn put(&mut self, name: K, value: Option<V>) {
        let record = value.map(|value| C::hash(KIND, &name, value));
        let added = record.as_ref().map(Hashed::part);
        let before = match record {
            Some(record) => self.records.insert(name, Arc::new(record)),
            None => self.records.remove(&name),
        };
        self.part.replace(before.map(|before| before.part()), added);
    }

    /// Decodes a record that the map must not have yet.
    pub(crate) fn decode_new(&self, name: &[u8], value: &[u8]) -> Result<(K, V), String> {
        let name = N::decode_name(name)?;
        if self.records.contains_key(&name) {
            return Err(DUPLICATE.to_owned());
        }
        Ok((name, C::decode_value(value)?))
    }
}

impl<const KIND: u8, K, V, N, C> Records for RecordMap<KIND, K, V, N, C>
where
    K: Ord + Clone + Serialize + Send + Sync,
    V: Send + Sync,
    N: NameCodec<K>,
    C: ValueCodec<V>,
{
    fn kinds(&self) -> &'static [u8] {
        &[KIND]
    }

    fn part(&self) -> Part {
        self.part
    }

    fn encode(&self) -> Box<dyn Iterator<Item = Encoded> + Send + '_> {
        Box::new(self.records.iter().map(|(name, record)| (key(KIND, &N::encode_name(name)), C::encode_value(record))))
    }

    fn restore(&mut self, _: u8, name: &[u8], value: &[u8]) -> Result<(), String> {
        let (name, value) = self.decode_new(name, value)?;
        self.put(name, Some(value));
        Ok(())
    }
}

/// Defines the type of a state's field for one kind of record. Every module can read it as a map, but only the defining
/// module can change it, with `put`.
///
/// The arguments are those of [`RecordMap`]. An optional function of the state checks the kind's invariants.
macro_rules! record_map {
    (
        $(#[$doc:meta])*
        $visibility:vis struct $name:ident(RecordMap<$kind:literal, $key:ty, $value:ty $(, $codec:ty)*>);
        $(invariants: $check:path)?
    ) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Default)]
        $visibility struct $name($crate::encoding::record_map::RecordMap<$kind, $key, $value $(, $codec)*>);

        impl $name {
            /// Stores a record, or deletes it if `None`.
            fn put(&mut self, name: $key, value: Option<$value>) {
                self.0.put(name, value);
            }
        }

        $crate::encoding::record_map::read_as_map!($name, 0, $key, $crate::Hashed<$value>);

        impl $crate::encoding::records::Records for $name {
            $crate::encoding::record_map::encode_as!(0);

            fn restore(&mut self, kind: u8, name: &[u8], value: &[u8]) -> Result<(), String> {
                self.0.restore(kind, name, value)
            }

            $(fn check_invariants(&self, state: &$crate::State, _: &$crate::State) -> Result<(), String> {
                $check(state)
            })?
        }
    };
}

/// Gives read access to the map in one field of a type.
macro_rules! read_as_map {
    ($name:ident, $field:tt, $key:ty, $value:ty) => {
        impl std::ops::Deref for $name {
            type Target = imbl::OrdMap<$key, std::sync::Arc<$value>>;

            fn deref(&self) -> &Self::Target {
                &self.$field
            }
        }

        impl<'a> IntoIterator for &'a $name {
            type Item = (&'a $key, &'a std::sync::Arc<$value>);
            type IntoIter = <&'a <$name as std::ops::Deref>::Target as IntoIterator>::IntoIter;

            fn into_iter(self) -> Self::IntoIter {
                self.iter()
            }
        }
    };
}

/// Implements the reading methods of [`Records`] for a type that keeps its records in one field.
macro_rules! encode_as {
    ($field:tt) => {
        fn kinds(&self) -> &'static [u8] {
            self.$field.kinds()
        }

        fn part(&self) -> $crate::encoding::state_hash::Part {
            self.$field.part()
        }

        fn encode(&self) -> Box<dyn Iterator<Item = $crate::encoding::records::Encoded> + Send + '_> {
            self.$field.encode()
        }
    };
}

pub(crate) use {encode_as, read_as_map, record_map};
