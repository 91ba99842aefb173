//! Rules and findings as records. All of them share one record kind, and the first byte of the name tells them apart.

use std::sync::Arc;

use prost::Message;
use unum_proto::stored::{Delivery, Finding, Rule, RuleCounters};

use super::Rules;
use crate::State;
use crate::encoding::codec::Protobuf;
use crate::encoding::records::{DUPLICATE, Encoded, Records, ensure, key};
use crate::encoding::state_hash::{Part, part_of};
use crate::transition::Transition;

const KIND: u8 = b'i';

const COUNTERS: u8 = b'c';
const RULE: u8 = b'r';
const FINDING: u8 = b'f';
const DELIVERY: u8 = b'd';

/// The name of a record.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum RuleKey {
    Counters,
    /// A rule, by name.
    Rule(String),
    /// A finding, by ID.
    Finding(u64),
    /// The progress of an alert destination, by its ID.
    Delivery(u64),
}

/// A record.
#[derive(Debug, Clone, PartialEq)]
pub enum RuleRecord {
    /// See [`RuleKey::Counters`].
    Counters(RuleCounters),
    /// See [`RuleKey::Rule`].
    Rule(Arc<Rule>),
    /// See [`RuleKey::Finding`].
    Finding(Arc<Finding>),
    /// See [`RuleKey::Delivery`].
    Delivery(Arc<Delivery>),
}

impl RuleKey {
    /// The record key without its kind.
    fn name(&self) -> Vec<u8> {
        match self {
            Self::Counters => vec![COUNTERS],
            Self::Rule(name) => [&[RULE][..], name.as_bytes()].concat(),
            Self::Finding(id) => [&[FINDING][..], &id.to_be_bytes()].concat(),
            Self::Delivery(id) => [&[DELIVERY][..], &id.to_be_bytes()].concat(),
        }
    }

    fn parse(name: &[u8]) -> Option<Self> {
        Some(match name {
            [COUNTERS] => Self::Counters,
            [RULE, name @ ..] => Self::Rule(std::str::from_utf8(name).ok()?.to_owned()),
            [FINDING, id @ ..] => Self::Finding(u64::from_be_bytes(id.try_into().ok()?)),
            [DELIVERY, id @ ..] => Self::Delivery(u64::from_be_bytes(id.try_into().ok()?)),
            _ => return None,
        })
    }
}

impl RuleRecord {
    /// The protobuf encoding.
    fn body(&self) -> Vec<u8> {
        match self {
            Self::Counters(counters) => counters.encode_to_vec(),
            Self::Rule(rule) => rule.encode_to_vec(),
            Self::Finding(finding) => finding.encode_to_vec(),
            Self::Delivery(delivery) => delivery.encode_to_vec(),
        }
    }

    /// Reads what [`RuleKey::name`] and [`RuleRecord::body`] wrote.
    fn read(name: &[u8], body: &[u8]) -> Result<(RuleKey, Self), String> {
        let key = RuleKey::parse(name).ok_or("invalid rule key")?;
        let record = match key {
            RuleKey::Counters => RuleCounters::decode(body).map(Self::Counters),
            RuleKey::Rule(_) => Rule::decode(body).map(|rule| Self::Rule(Arc::new(rule))),
            RuleKey::Finding(_) => Finding::decode(body).map(|finding| Self::Finding(Arc::new(finding))),
            RuleKey::Delivery(_) => Delivery::decode(body).map(|delivery| Self::Delivery(Arc::new(delivery))),
        };
        Ok((key, record.map_err(|error| error.to_string())?))
    }

    /// Its contribution to the state hash.
    fn part(&self, key: &RuleKey) -> Part {
        part_of(KIND, &(key.name(), self.body()))
    }
}

impl Records for Rules {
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
        let (key, record) = RuleRecord::read(name, Protobuf::body(value)?)?;
        if self.get(&key).is_some() {
            return Err(DUPLICATE.to_owned());
        }
        self.put(key, Some(record));
        Ok(())
    }

    fn check_invariants(&self, _: &State, rebuilt: &State) -> Result<(), String> {
        let copy = &rebuilt.rules;
        ensure(self.open == copy.open, "the index of open findings matches their records")?;
        ensure(
            self.resolved == copy.resolved && self.resolved_by_rule == copy.resolved_by_rule,
            "the indexes of resolved findings match their records",
        )?;
        ensure(self.open.iter().all(|(rule, _)| self.rules.contains_key(rule)), "an open finding has a rule")
    }
}

impl Rules {
    /// Stores a record, or deletes it if `None`.
    pub(super) fn put(&mut self, key: RuleKey, record: Option<RuleRecord>) {
        let removed = self.remove(&key).map(|before| before.part(&key));
        self.part.replace(removed, record.as_ref().map(|record| record.part(&key)));
        if let Some(record) = record {
            self.insert(key, record);
        }
    }

    pub(crate) fn get(&self, key: &RuleKey) -> Option<RuleRecord> {
        match key {
            RuleKey::Counters => self.counters.map(RuleRecord::Counters),
            RuleKey::Rule(name) => self.rules.get(name).cloned().map(RuleRecord::Rule),
            RuleKey::Finding(id) => self.findings.get(id).cloned().map(RuleRecord::Finding),
            RuleKey::Delivery(id) => self.deliveries.get(id).cloned().map(RuleRecord::Delivery),
        }
    }

    fn records(&self) -> impl Iterator<Item = (RuleKey, RuleRecord)> {
        std::iter::once(RuleKey::Counters)
            .chain(self.rules.keys().cloned().map(RuleKey::Rule))
            .chain(self.findings.keys().copied().map(RuleKey::Finding))
            .chain(self.deliveries.keys().copied().map(RuleKey::Delivery))
            .filter_map(|key| self.get(&key).map(|record| (key, record)))
    }

    /// Adds a record, which must be new and belong to its key.
    fn insert(&mut self, key: RuleKey, record: RuleRecord) {
        match (key, record) {
            (RuleKey::Counters, RuleRecord::Counters(counters)) => self.counters = Some(counters),
            (RuleKey::Rule(name), RuleRecord::Rule(rule)) => {
                self.rules.insert(name, rule);
            }
            (RuleKey::Finding(id), RuleRecord::Finding(finding)) => {
                if finding.resolution == 0 {
                    self.open.insert((finding.rule.clone(), id));
                } else {
                    self.resolved.insert(finding.resolution, id);
                    self.resolved_by_rule.entry(finding.rule.clone()).or_default().insert(finding.resolution);
                }
                self.findings.insert(id, finding);
            }
            (RuleKey::Delivery(id), RuleRecord::Delivery(delivery)) => {
                self.deliveries.insert(id, delivery);
            }
            (key, _) => unreachable!("the record does not belong to {key:?}"),
        }
    }

    fn remove(&mut self, key: &RuleKey) -> Option<RuleRecord> {
        match key {
            RuleKey::Counters => self.counters.take().map(RuleRecord::Counters),
            RuleKey::Rule(name) => self.rules.remove(name).map(RuleRecord::Rule),
            RuleKey::Delivery(id) => self.deliveries.remove(id).map(RuleRecord::Delivery),
            RuleKey::Finding(id) => {
                let finding = self.findings.remove(id)?;
                self.open.remove(&(finding.rule.clone(), *id));
                if self.resolved.remove(&finding.resolution).is_some()
                    && let Some(of_rule) = self.resolved_by_rule.get_mut(&finding.rule)
                {
                    of_rule.remove(&finding.resolution);
                    if of_rule.is_empty() {
                        self.resolved_by_rule.remove(&finding.rule);
                    }
                }
                Some(RuleRecord::Finding(finding))
            }
        }
    }
}

impl Transition<'_> {
    pub(super) fn put_rule(&mut self, name: &str, rule: Option<Rule>) {
        self.state.rules.put(RuleKey::Rule(name.to_owned()), rule.map(|rule| RuleRecord::Rule(Arc::new(rule))));
    }

    pub(super) fn put_finding(&mut self, id: u64, finding: Option<Finding>) {
        self.state.rules.put(RuleKey::Finding(id), finding.map(|finding| RuleRecord::Finding(Arc::new(finding))));
    }

    /// Changes the counters, and returns their new values.
    pub(super) fn count(&mut self, change: impl FnOnce(&mut RuleCounters)) -> RuleCounters {
        let mut counters = self.state.rules.counters();
        change(&mut counters);
        self.state.rules.put(RuleKey::Counters, Some(RuleRecord::Counters(counters)));
        counters
    }
}
