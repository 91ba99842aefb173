//! Collectors: queries that agents run on their databases, and whose results they push as a table.
//!
//! A result names its definition, and `apply` accepts it only while that definition is current. A dropped collector
//! keeps a record, so that its rows in the history stay restricted. The limits are part of the data format.

use std::ops::RangeInclusive;

use unum_proto::model::{NodeKey, TableName, TableSchema};
use unum_proto::schemas::collectors::{RUNS, definition_of};
use unum_proto::stored::{Collector, CollectorDefinition, CollectorScope, CreateCollector, DropCollector};

use crate::State;
use crate::access::collected::scope_of;
use crate::access::{Denied, Privilege, Rights};
use crate::encoding::codec::Text;
use crate::encoding::record_map::record_map;
use crate::transition::Transition;

record_map! {
    /// The current and the dropped collectors by name.
    pub(crate) struct Collectors(RecordMap<b'd', String, Collector, Text>);
}

const COLLECTORS_MAX: usize = 32;

/// The limit on names, including those of dropped collectors.
const NAMES_MAX: usize = 1_000;

const QUERY_BYTES_MAX: usize = 16 * 1024;
const DATABASE_BYTES_MAX: usize = 256;
const INTERVALS_MS: RangeInclusive<u64> = 10_000..=7 * 86_400_000;
const TIMEOUTS_MS: RangeInclusive<u64> = 100..=30_000;

/// The most nodes on which a collector can run once. Its record lists them.
const ONCE_NODES_MAX: usize = 5_000;

/// The narrowest scope that includes both.
fn union(first: &CollectorScope, second: &CollectorScope) -> CollectorScope {
    match first.node_type == second.node_type {
        true if first.node_id == second.node_id => first.clone(),
        true => CollectorScope { node_type: first.node_type.clone(), node_id: String::new() },
        false => CollectorScope::default(),
    }
}

/// Checks the privilege that all statements about collectors need.
///
/// # Errors
/// Names the missing privilege.
pub fn permit(rights: &Rights) -> Result<(), Denied> {
    rights.need(&Privilege::NodeAdmin, "create or drop collectors")
}

/// Whether `node` must run the collector, if its agent allows that.
pub fn is_target(collector: &Collector, node: &NodeKey) -> bool {
    let Some(CollectorDefinition { target: Some(target), interval_ms, .. }) = &collector.definition else {
        return false;
    };
    let id = node.id.as_str();
    target.node_type == node.node_type.as_str()
        && (target.node_id.is_empty() || target.node_id == id)
        && (*interval_ms > 0 || collector.once_on.binary_search_by(|own| own.as_str().cmp(id)).is_ok())
}

fn validate(definition: &CollectorDefinition) -> Result<&CollectorScope, String> {
    let CollectorDefinition { target, query, database, interval_ms, timeout_ms, .. } = definition;
    let target = target.as_ref().ok_or("the collector has no target")?;
    let id = if target.node_id.is_empty() { &target.node_type } else { &target.node_id };
    NodeKey::parse(&target.node_type, id).map_err(|invalid| invalid.to_string())?;
    if query.trim().is_empty() || query.len() > QUERY_BYTES_MAX {
        return Err(format!("the collector's query must have 1 to {QUERY_BYTES_MAX} bytes"));
    }
    if database.len() > DATABASE_BYTES_MAX {
        return Err(format!("the database's name has {} bytes; the limit is {DATABASE_BYTES_MAX}", database.len()));
    }
    if *interval_ms > 0 && !INTERVALS_MS.contains(interval_ms) {
        return Err("EVERY must be between '10s' and '7d'".into());
    }
    if !TIMEOUTS_MS.contains(timeout_ms) {
        return Err("TIMEOUT must be between '100ms' and '30s'".into());
    }
    Ok(target)
}

impl State {
    /// The collector with this name, unless it was dropped.
    pub fn collector(&self, name: &str) -> Option<&Collector> {
        self.collectors.get(name).map(|collector| collector.value()).filter(|collector| collector.definition.is_some())
    }

    /// The current collectors, by name.
    pub fn collectors(&self) -> impl Iterator<Item = (&str, &Collector, &CollectorDefinition)> {
        self.collectors.iter().filter_map(|(name, own)| Some((name.as_str(), own.value(), own.definition.as_ref()?)))
    }

    /// Whether a collector was ever created. From then on, `collector_runs` is Unum's table.
    pub fn uses_collectors(&self) -> bool {
        !self.collectors.is_empty()
    }

    /// Whether a table has the results or the runs of current collectors.
    pub(crate) fn is_collected(&self, table: &str) -> bool {
        self.collector(table).is_some() || (table == RUNS.name && self.uses_collectors())
    }

    /// Whether a pushed table is an outdated result, or takes the name of a collector.
    pub(crate) fn conflicts_with_collector(&self, node: &NodeKey, schema: &TableSchema) -> bool {
        let Some(collector) = self.collectors.get(schema.name.as_str()) else { return false };
        match definition_of(schema) {
            Some(id) => id != collector.definition_id || !is_target(collector, node),
            None => collector.definition.is_some(),
        }
    }

    /// Requires `CONFIG` on the new target, and on all earlier targets of the name.
    pub(crate) fn permit_collector(
        &self,
        rights: &Rights,
        name: &str,
        new: Option<&CollectorDefinition>,
    ) -> Result<(), Denied> {
        permit(rights)?;
        let earlier = self.collectors.get(name).map(|collector| collector.all_targets.as_ref());
        let mut scopes = new.map(|new| new.target.as_ref()).into_iter().chain(earlier).map(scope_of);
        scopes.try_for_each(|scope| rights.need(&Privilege::Config(scope), "create or drop this collector"))
    }

    fn check_new_collector(&self, name: &TableName) -> Result<(), String> {
        if self.tables.contains_key(name) || self.views.contains_key(name) {
            return Err(format!("a table or view named {name} already exists; choose another name for the collector"));
        }
        if !self.uses_collectors() && self.tables.keys().any(|table| table.as_str() == RUNS.name) {
            let runs = RUNS.name;
            return Err(format!(
                "collectors need the name of the table cluster_{runs}; push it under another, and drop it"
            ));
        }
        if self.collectors().count() >= COLLECTORS_MAX {
            return Err(format!("the cluster has reached the limit of {COLLECTORS_MAX} collectors; drop one first"));
        }
        if self.collectors.len() >= NAMES_MAX && !self.collectors.contains_key(name.as_str()) {
            return Err(format!("collectors have had {NAMES_MAX} names; reuse the name of a dropped collector"));
        }
        Ok(())
    }
}

impl Transition<'_> {
    pub(crate) fn create_collector(&mut self, create: CreateCollector) -> Result<(), String> {
        let name: TableName = create.name.parse().map_err(|invalid| format!("{invalid}"))?;
        let definition = create.definition.ok_or("the collector has no definition")?;
        let target = validate(&definition)?;
        match self.state.collector(name.as_str()) {
            Some(_) if create.or_replace => {}
            Some(_) => return Err(format!("collector {name} already exists; use CREATE OR REPLACE COLLECTOR")),
            None => self.state.check_new_collector(&name)?,
        }
        let mut once_on = Vec::new();
        if definition.interval_ms == 0 {
            let scope = scope_of(Some(target));
            let nodes = self.state.nodes.keys().filter(|node| scope.has(node) && self.state.is_there(node));
            once_on.extend(nodes.map(|node| node.id.to_string()));
            once_on.sort_unstable();
        }
        if once_on.len() > ONCE_NODES_MAX {
            return Err(format!("a collector can run once on at most {ONCE_NODES_MAX} nodes; add EVERY"));
        }
        let before = self.state.collectors.get(name.as_str());
        let all_targets = union(before.and_then(|before| before.all_targets.as_ref()).unwrap_or(target), target);
        // Repeating a statement, or changing only its times, starts a new run but leaves no gap in the table.
        let CollectorDefinition { interval_ms, timeout_ms, .. } = definition;
        let is_same = |old: CollectorDefinition| CollectorDefinition { interval_ms, timeout_ms, ..old } == definition;
        if interval_ms == 0 || !before.and_then(|before| before.definition.clone()).is_some_and(is_same) {
            self.remove_table(&name);
        }
        let collector = Collector {
            definition: Some(definition),
            definition_id: self.state.revision,
            definer: self.by.as_ref().map(ToString::to_string).unwrap_or_default(),
            created_at_us: self.at_us,
            once_on,
            all_targets: Some(all_targets),
        };
        self.put_collector(create.name, collector);
        Ok(())
    }

    /// Also drops the collector's table.
    pub(crate) fn drop_collector(&mut self, DropCollector { name, if_exists }: DropCollector) -> Result<(), String> {
        match (self.state.collector(&name), TableName::of_record(&name)) {
            (Some(collector), Ok(table)) => {
                let all_targets = collector.all_targets.clone();
                self.remove_table(&table);
                self.put_collector(name, Collector { all_targets, ..Collector::default() });
                Ok(())
            }
            _ if if_exists => Ok(()),
            _ => Err(format!("unknown collector {name}; see SELECT name FROM inspection.collectors")),
        }
    }

    fn put_collector(&mut self, name: String, collector: Collector) {
        self.state.collectors.put(name, Some(collector));
        self.affected.collectors = true;
    }
}
