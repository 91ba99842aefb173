//! The interface through which an application of the catalog, such as database monitoring, extends a replica.
//!
//! Its pushed tables are not here. Publishers need them too, so `unum_proto::schemas` declares them, with their keys and
//! counters.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use unum_catalog::State;
use unum_catalog::settings::{ConfigRow, Setting};
use unum_proto::model::{Diagnostic, NodeKey};

use crate::analysis::Analyzer;
use crate::tables::Entry;
use crate::{Engine, ReadContext};

/// What an application adds. By default, nothing.
pub trait Application: Debug + Send + Sync {
    /// Its system tables.
    fn tables(&self) -> &[Entry] {
        &[]
    }

    /// A warning for a result that reads these tables, given by schema and name.
    fn warning(&self, _view: &ReadContext, _tables: &[(&str, &str)]) -> Option<Diagnostic> {
        None
    }

    /// The end of the message for one of its pushed tables that has no rows yet. It says how to get some.
    fn first_push_hint(&self, _view: &ReadContext, _table: &str) -> &'static str {
        ""
    }

    /// Its built-in rules, as `CREATE RULE` statements.
    fn rules(&self) -> &'static str {
        ""
    }

    /// The implementation of `diagnose()` and `current_incidents()`.
    fn analyzer(&self, _engine: Arc<Engine>) -> Option<Arc<dyn Analyzer>> {
        None
    }

    /// Whether a setting's values are no configuration, such as a replication position, and so have no history.
    fn is_node_state(&self, _state: &State, _node: &NodeKey, _key: &str) -> bool {
        false
    }

    /// Removes those of a node's settings that may differ from its peers'.
    fn retain_comparable(&self, _state: &State, _node: &NodeKey, _settings: &mut BTreeMap<&str, ConfigRow<'_>>) {}

    /// Whether a standby needs a value of this setting that is at least its primary's.
    fn is_standby_limit(&self, _state: &State, _setting: &Setting) -> bool {
        false
    }
}

/// The catalog alone.
#[derive(Debug)]
pub struct NoApplication;

impl Application for NoApplication {}
