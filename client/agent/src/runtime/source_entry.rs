//! A `[[node.source]]` section of `agent.toml`: a [`SourceSpec`] and the keys that it cannot hold.
//!
//! `SourceSpec` is a released, exhaustive type. `#[serde(flatten)]` would accept unknown keys and lose the line numbers
//! of errors, so the extra keys are filtered out while the section is read.

use std::fmt;

use serde::de::value::{MapAccessDeserializer, StrDeserializer};
use serde::de::{DeserializeSeed, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use unum_proto::schemas::processlist;

use super::masked_settings::MaskedSettings;
use crate::engines::{self, Engine};
use crate::readers::context::Options;
use crate::source::{SourceSpec, TableSelection};

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct SourceEntry {
    pub engine: &'static dyn Engine,
    pub spec: SourceSpec,
    /// Whether `KILL … ON NODE` may kill the database's sessions.
    pub allow_kill: bool,
    pub(super) mask_settings: MaskedSettings,
    pub options: Options,
}

impl SourceEntry {
    pub(super) fn tables(&self) -> Result<TableSelection, String> {
        TableSelection::among(self.engine.tables(), self.engine.name(), self.spec.tables.as_deref())
    }

    /// Whether the source publishes `processlist`.
    pub(super) fn has_sessions(&self) -> bool {
        self.tables().is_ok_and(|wanted| wanted.has(processlist::TABLE.name))
    }
}

impl<'de> Deserialize<'de> for SourceEntry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Section)
    }
}

struct Section;

impl<'de> Visitor<'de> for Section {
    type Value = SourceEntry;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a source")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<SourceEntry, A::Error> {
        let mut filter = Filter {
            map,
            is_at_kind: false,
            engine: None,
            allow_kill: false,
            mask_settings: MaskedSettings::default(),
            options: Options::default(),
        };
        let spec = SourceSpec::deserialize(MapAccessDeserializer::new(&mut filter))?;
        Ok(SourceEntry {
            engine: filter.engine.ok_or_else(|| serde::de::Error::missing_field("kind"))?,
            spec,
            allow_kill: filter.allow_kill,
            mask_settings: filter.mask_settings,
            options: filter.options,
        })
    }
}

/// Collects the extra keys, and passes on all others.
struct Filter<A> {
    map: A,
    /// Whether the next value is that of `kind`.
    is_at_kind: bool,
    engine: Option<&'static dyn Engine>,
    allow_kill: bool,
    mask_settings: MaskedSettings,
    options: Options,
}

const EXTRA_KEYS: &[&str] = &[
    "allow_kill",
    "mask_settings",
    "error_log",
    "plans",
    "scope",
    "exclude_databases",
    "local",
    "schema",
    "compatibility",
    "search_path",
    "cost_budget",
    "redact_logs",
    "journal_unit",
    "collector",
];

impl<'de, A: MapAccess<'de>> Filter<A> {
    fn read_extra(&mut self, key: &str) -> Result<(), A::Error> {
        match key {
            "allow_kill" => self.allow_kill = self.map.next_value()?,
            "mask_settings" => self.mask_settings = self.map.next_value()?,
            "error_log" => self.options.error_log = self.map.next_value()?,
            "schema" => {
                let text: String = self.map.next_value()?;
                self.options.schema = Some(text.parse().map_err(<A::Error as serde::de::Error>::custom)?);
            }
            "plans" => self.options.plans = self.map.next_value()?,
            "scope" => self.options.scope = self.map.next_value()?,
            "exclude_databases" => self.options.exclude_databases = self.map.next_value()?,
            "local" => self.options.local = self.map.next_value()?,
            "compatibility" => self.options.compatibility = self.map.next_value()?,
            "search_path" => self.options.search_path = self.map.next_value()?,
            "cost_budget" => {
                let percent: f64 = self.map.next_value()?;
                if !(f64::MIN_POSITIVE..=100.0).contains(&percent) {
                    return Err(serde::de::Error::custom(format!(
                        "cost_budget is {percent}, but must be a percentage of one core above 0 and at most 100"
                    )));
                }
                self.options.cost_budget = Some(percent);
            }
            "redact_logs" => self.options.redact_logs = self.map.next_value()?,
            "collector" => self.options.collector = self.map.next_value()?,
            "journal_unit" => self.options.journal_unit = self.map.next_value()?,
            _ => return Err(serde::de::Error::unknown_field(key, EXTRA_KEYS)),
        }
        Ok(())
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Filter<A> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, mut seed: K) -> Result<Option<K::Value>, A::Error> {
        loop {
            match self.map.next_key_seed(KeySeed(seed))? {
                None => return Ok(None),
                Some(Key::Kind(key)) => {
                    self.is_at_kind = true;
                    return Ok(Some(key));
                }
                Some(Key::Other(key)) => return Ok(Some(key)),
                Some(Key::Extra(key, unused)) => {
                    self.read_extra(&key)?;
                    seed = unused;
                }
            }
        }
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, A::Error> {
        if std::mem::take(&mut self.is_at_kind) {
            return self.map.next_value_seed(KindSeed { seed, engine: &mut self.engine });
        }
        self.map.next_value_seed(seed)
    }
}

/// Reads the value of `kind`, which can also name an engine that has no variant of its own.
struct KindSeed<'a, V> {
    seed: V,
    engine: &'a mut Option<&'static dyn Engine>,
}

impl<'de, V: DeserializeSeed<'de>> DeserializeSeed<'de> for KindSeed<'_, V> {
    type Value = V::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        let name = String::deserialize(deserializer)?;
        let engine = *self.engine.insert(engines::named(&name).ok_or_else(|| {
            let names: Vec<_> = engines::ALL.iter().map(|engine| engine.name()).collect();
            serde::de::Error::custom(format!("unknown variant `{name}`, expected one of `{}`", names.join("`, `")))
        })?);
        self.seed.deserialize(StrDeserializer::new(&engine.kind().to_string()))
    }
}

struct KeySeed<K>(K);

enum Key<K, V> {
    Extra(String, K),
    Kind(V),
    Other(V),
}

impl<'de, K: DeserializeSeed<'de>> DeserializeSeed<'de> for KeySeed<K> {
    type Value = Key<K, K::Value>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        match String::deserialize(deserializer)?.as_str() {
            key if EXTRA_KEYS.contains(&key) => Ok(Key::Extra(key.to_owned(), self.0)),
            key => {
                // The only possible error is an unknown field, which ends with the list of `SourceSpec`'s keys.
                let field = self.0.deserialize(StrDeserializer::<serde::de::value::Error>::new(key));
                field
                    .map(|field| if key == "kind" { Key::Kind(field) } else { Key::Other(field) })
                    .map_err(|error| serde::de::Error::custom(format!("{error}, `{}`", EXTRA_KEYS.join("`, `"))))
            }
        }
    }
}
