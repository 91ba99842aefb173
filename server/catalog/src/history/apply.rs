//! How commands change the history index. Everything here, including the limits, is part of the data format.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use unum_proto::model::{CONFIG_TABLE, TableName};
use unum_proto::schemas::processlist;
use unum_proto::stored::history_change::Kind as Change;
use unum_proto::stored::history_step::Kind as Step;
use unum_proto::stored::{AlterHistory, CreateBaseline, DropBaseline, HistoryChange, SampleRange};

use super::{BLOCK_SAMPLES, Baseline, DAY_S, History, HistoryKey, HistoryRecord, Policy, Sample, block_of, samples_of};
use crate::TABLES_MAX;
use crate::access::AUDIT_TABLE;
use crate::change::Changed;
use crate::transition::Transition;
use crate::{Affected, State};

/// The maximum number of samples in the index. Beyond this, the oldest block expires early.
pub const SAMPLES_MAX: usize = 100_000;

/// The maximum number of schema versions in the index. Beyond this, the oldest block expires early.
const VERSIONS_MAX: usize = 20 * TABLES_MAX;

/// The maximum number of baselines in a catalog.
pub const BASELINES_MAX: usize = 100;

/// The maximum number of samples that one command can mark as lost or found.
pub const LOST_PER_COMMAND_MAX: u64 = 10_000;

const BASELINE_NAME_BYTES_MAX: usize = 64;

const INTERVAL_S: RangeInclusive<u64> = 1..=DAY_S;
const RETENTION_S: RangeInclusive<u64> = 1..=3650 * DAY_S;
const BYTES: RangeInclusive<u64> = 1 << 10..=1 << 50;

impl State {
    /// This state with the sample that would be taken at `at_us`, which no file has. Returns `None` if sampling is off
    /// or has not started.
    pub fn with_unwritten_sample(&self, at_us: i64) -> Option<Self> {
        if self.history.policy().is_paused {
            return None;
        }
        let at_us = at_us.max(self.history.latest()?.at_us);
        let mut state = self.clone();
        Transition { state: &mut state, at_us, by: None, affected: &mut Affected::default() }.take_sample(false);
        Some(state)
    }
}

impl Transition<'_> {
    /// Applies a step proposed by a background task: takes a sample, summarizes or expires blocks, or marks samples as
    /// lost or found.
    pub(crate) fn step_history(&mut self, step: Step) -> Changed {
        let hash = self.state.hash();
        let history = self.state.history.clone();
        match step {
            // Ignore an outdated request: a former leader's request for the same sample may have been committed first.
            Step::SampleAfter(id) if id != history.latest_id() || history.policy().is_paused => {}
            Step::SampleAfter(_) => self.take_sample(false),
            Step::ExpireThrough(last) => {
                let blocks = history.removable_blocks().into_iter().take_while(|block| *block <= last);
                blocks.for_each(|block| self.expire_block(block));
            }
            Step::SummarizeThrough(last) => {
                let blocks = history.expirable_blocks().into_iter().take_while(|block| *block <= last);
                for sample in blocks.flat_map(|block| history.samples_in(samples_of(block))) {
                    let sample = Sample { is_summarized: true, ..*sample };
                    self.state.history.put(HistoryKey::Sample(sample.id), Some(HistoryRecord::Sample(sample)));
                }
            }
            Step::Lost(SampleRange { first, last }) | Step::Found(SampleRange { first, last }) => {
                for sample in history.samples_in(first..=last).take(LOST_PER_COMMAND_MAX as usize) {
                    let sample = Sample { is_lost: matches!(step, Step::Lost(_)), ..*sample };
                    self.state.history.put(HistoryKey::Sample(sample.id), Some(HistoryRecord::Sample(sample)));
                }
            }
        }
        if self.state.hash() == hash { Changed::Nothing } else { Changed::Made }
    }

    /// Applies a statement.
    pub(crate) fn change_history(&mut self, change: HistoryChange) -> Result<(), String> {
        match change.kind.ok_or("the history change is empty")? {
            Change::CreateSample(_) => self.take_sample(true),
            Change::Alter(alter) => self.alter_history(alter)?,
            Change::Purge(table) => self.purge_history(&table)?,
            Change::CreateBaseline(create) => self.create_baseline(create)?,
            Change::DropBaseline(drop) => self.drop_baseline(drop)?,
        }
        Ok(())
    }

    fn take_sample(&mut self, is_manual: bool) {
        let policy = self.state.history.policy();
        let id = self.state.history.latest_id() + 1;
        // Clamping each gap keeps a clock jump from expiring the history.
        let elapsed_us = self.state.history.latest().map_or(0, |latest| {
            let gap_us = u64::try_from(self.at_us.saturating_sub(latest.at_us)).unwrap_or(0);
            latest.elapsed_us.saturating_add(gap_us.min(policy.interval_s.saturating_mul(2_000_000)))
        });
        let sample = Sample {
            id,
            revision: self.state.revision,
            at_us: self.at_us,
            state_hash: self.state.hash(),
            interval_s: policy.interval_s,
            elapsed_us,
            is_manual,
            is_lost: false,
            is_summarized: false,
        };
        self.state.history.put(HistoryKey::Sample(id), Some(HistoryRecord::Sample(sample)));
        self.record_schemas(id, &policy);
        self.forget_sampled_ended_rows(id);
        self.expire_by_policy();
    }

    /// Closes the schema versions that are no longer current at sample `id`, and records the new versions.
    fn record_schemas(&mut self, id: u64, policy: &Policy) {
        let (history, tables) = (self.state.history.clone(), self.state.tables.clone());
        let is_stored = |name: &TableName| {
            name.as_str() != AUDIT_TABLE && !policy.excluded_tables.iter().any(|excluded| excluded == name.as_str())
        };
        for (name, version) in history.tables_at(id) {
            if !is_stored(name) || tables.get(name).is_none_or(|table| table.schema.part() != version.schema.part()) {
                let ended = HistoryRecord::Schema { last_sample: Some(id - 1), schema: Arc::clone(version.schema) };
                self.state.history.put(HistoryKey::Schema(name.clone(), version.first_sample), Some(ended));
            }
        }
        for (name, table) in &tables {
            if is_stored(name) && self.state.history.schema_at(name, id).is_none() {
                let started = HistoryRecord::Schema { last_sample: None, schema: Arc::clone(&table.schema) };
                self.state.history.put(HistoryKey::Schema(name.clone(), id), Some(started));
            }
        }
    }

    /// Expires blocks by age and by index size. The leader proposes expiry by disk usage separately, because file sizes
    /// are not replicated.
    fn expire_by_policy(&mut self) {
        let retention_us = self.state.history.policy().retention_s.saturating_mul(1_000_000);
        let now_us = self.state.history.latest().map_or(0, |latest| latest.elapsed_us);
        for block in self.state.history.removable_blocks() {
            let history = &self.state.history;
            let last_id = *samples_of(block).end();
            let last = history.sample(last_id).or(history.summarized(last_id));
            let is_old = last.is_none_or(|last| now_us.saturating_sub(last.elapsed_us) > retention_us);
            let count = history.samples.len() + history.summarized.len();
            if !is_old && count <= SAMPLES_MAX && history.version_count() <= VERSIONS_MAX {
                break;
            }
            self.expire_block(block);
        }
    }

    /// Removes a block's samples, and the versions and purges that concern no remaining sample.
    fn expire_block(&mut self, block: u64) {
        samples_of(block).for_each(|id| self.state.history.put(HistoryKey::Sample(id), None));
        let history = self.state.history.clone();
        let is_expired = |ids: RangeInclusive<u64>| {
            let is_summarized = history.summarized.get_next(ids.start()).is_some_and(|(id, _)| id <= ids.end());
            !is_summarized && history.samples_in(ids).next().is_none()
        };
        for table in history.tables() {
            for version in history.versions(table) {
                if is_expired(version.first_sample..=version.last_sample) {
                    self.state.history.put(HistoryKey::Schema(table.clone(), version.first_sample), None);
                }
            }
            self.forget_unused_table_keys(table);
        }
        for (table, _) in history.purges().filter(|(_, through)| is_expired(0..=*through)) {
            self.state.history.put(HistoryKey::Purge(table.clone()), None);
        }
    }

    fn alter_history(&mut self, alter: AlterHistory) -> Result<(), String> {
        let before = self.state.history.policy();
        let excluded: BTreeSet<String> =
            alter.excluded.map_or(before.excluded_tables, |list| list.names).into_iter().collect();
        let policy = Policy {
            is_paused: alter.is_paused.unwrap_or(before.is_paused),
            interval_s: alter.interval_s.unwrap_or(before.interval_s),
            retention_s: alter.retention_s.unwrap_or(before.retention_s),
            bytes_max: alter.bytes_max.unwrap_or(before.bytes_max),
            excluded_tables: excluded.into_iter().collect(),
        };
        if !INTERVAL_S.contains(&policy.interval_s) {
            return Err(format!("INTERVAL of {} s is out of range; use 1 SECOND to 1 DAY", policy.interval_s));
        }
        if !RETENTION_S.contains(&policy.retention_s) {
            return Err(format!("RETENTION of {} s is out of range; use 1 SECOND to 3650 DAY", policy.retention_s));
        }
        if !BYTES.contains(&policy.bytes_max) {
            return Err(format!("SIZE of {} bytes is out of range; use 1 KIB to 1024 TIB", policy.bytes_max));
        }
        if policy.excluded_tables.len() > TABLES_MAX {
            return Err(format!("EXCLUDE names {} tables; the limit is {TABLES_MAX}", policy.excluded_tables.len()));
        }
        for name in &policy.excluded_tables {
            TableName::of_record(name).map_err(|invalid| invalid.to_string())?;
        }
        self.state.history.put(HistoryKey::Policy, Some(HistoryRecord::Policy(policy)));
        self.expire_by_policy();
        Ok(())
    }

    fn purge_history(&mut self, name: &str) -> Result<(), String> {
        let table = TableName::of_record(name).map_err(|invalid| invalid.to_string())?;
        let history = self.state.history.clone();
        let versions = history.versions(&table);
        let is_sampled = !versions.is_empty() || history.purged_through(&table).is_some();
        if self.state.apply_rules().purges_copies() && (is_sampled || self.may_have_copies(&table)) {
            self.purge_copies(table.as_str());
        } else if !is_sampled {
            return Err(format!("no sample stores cluster_{table}, so there is nothing to purge; check the name"));
        }
        for version in versions {
            self.state.history.put(HistoryKey::Schema(table.clone(), version.first_sample), None);
        }
        self.forget_ended_rows(&table);
        self.forget_unused_table_keys(&table);
        if is_sampled {
            self.state.history.put(HistoryKey::Purge(table), Some(HistoryRecord::Purge(history.latest_id())));
        }
        Ok(())
    }

    fn may_have_copies(&self, table: &TableName) -> bool {
        let name = table.as_str();
        // Exclude the audit log: it cannot be purged, so a purge must not report success.
        (self.state.tables.contains_key(table) && name != AUDIT_TABLE)
            || [CONFIG_TABLE, processlist::TABLE.name].contains(&name)
            || self.state.rules.findings().any(|(_, finding)| finding.reads.iter().any(|read| read == name))
    }

    /// Erases the values that other records copied from a table.
    fn purge_copies(&mut self, table: &str) {
        self.purge_findings(table);
        if table == CONFIG_TABLE {
            self.purge_config();
        } else if table == processlist::TABLE.name {
            self.purge_kills();
        }
    }

    fn create_baseline(&mut self, create: CreateBaseline) -> Result<(), String> {
        let CreateBaseline { name, first_sample, last_sample } = create;
        let history = &self.state.history;
        let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-' | b'.');
        if !(1..=BASELINE_NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(is_allowed) {
            return Err(format!(
                "the baseline name is not valid; use 1 to {BASELINE_NAME_BYTES_MAX} letters, digits, '_', '-' or '.'"
            ));
        }
        if history.baseline(&name).is_some() {
            return Err(format!("baseline {name} already exists; drop it first or choose another name"));
        }
        if history.baselines.len() >= BASELINES_MAX {
            return Err(format!("the cluster has reached the limit of {BASELINES_MAX} baselines; drop one first"));
        }
        if first_sample >= last_sample {
            return Err(format!(
                "the range from sample {first_sample} to sample {last_sample} has no interval; choose a later end"
            ));
        }
        if let Some(id) = (first_sample..=last_sample).find(|id| history.sample(*id).is_none()) {
            return Err(format!("sample {id} has expired or has not been taken; choose a range of retained samples"));
        }
        let blocks = block_of(first_sample)..=block_of(last_sample);
        let pinned = history.blocks().into_iter().filter(|block| blocks.contains(block) || history.is_pinned(*block));
        if pinned.count() * BLOCK_SAMPLES as usize > SAMPLES_MAX / 2 {
            return Err(format!(
                "baselines would keep more than {} samples; choose a shorter range or drop a baseline",
                SAMPLES_MAX / 2
            ));
        }
        let created_by = self.by.as_ref().map(ToString::to_string).unwrap_or_default();
        let baseline = Baseline { first_sample, last_sample, created_at_us: self.at_us, created_by };
        self.state.history.put(HistoryKey::Baseline(name), Some(HistoryRecord::Baseline(baseline)));
        Ok(())
    }

    fn drop_baseline(&mut self, DropBaseline { name, if_exists }: DropBaseline) -> Result<(), String> {
        if self.state.history.baseline(&name).is_none() && !if_exists {
            return Err(format!("unknown baseline {name}; see SELECT * FROM information_schema.history_baselines"));
        }
        self.state.history.put(HistoryKey::Baseline(name), None);
        self.expire_by_policy();
        Ok(())
    }
}

impl History {
    /// The expirable and the summarized blocks, oldest first.
    fn removable_blocks(&self) -> Vec<u64> {
        let mut blocks = [self.summarized_blocks(), self.expirable_blocks()].concat();
        blocks.sort();
        blocks
    }

    fn version_count(&self) -> usize {
        self.schemas.values().map(imbl::OrdMap::len).sum()
    }
}
