//! Each rule's last rows, which are reused while its inputs are unchanged.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, Hasher, RandomState};

use parking_lot::Mutex;
use unum_catalog::rules::Rules;

use super::collected::Collected;
use crate::plan::Plan;
use crate::statement::Select;
use crate::tables::read_context::ReadContext;

#[derive(Debug, Default)]
pub(crate) struct LastResults {
    hasher: RandomState,
    by_rule: Mutex<HashMap<String, (u64, Collected)>>,
}

impl LastResults {
    /// Identifies a statement and its inputs. Returns `None` if it must run every time.
    pub(super) fn key(&self, select: &Select, plan: &Plan, view: &ReadContext) -> Option<u64> {
        if !plan.is_deterministic {
            return None;
        }
        let mut hasher = self.hasher.build_hasher();
        // Variables need no separate hashing, because parsing has replaced them with their values.
        (select.statement.to_string(), &plan.schema).hash(&mut hasher);
        view.hash_inputs(plan, &mut hasher)?;
        Some(hasher.finish())
    }

    pub(super) fn get(&self, rule: &str, key: u64) -> Option<Collected> {
        self.by_rule.lock().get(rule).filter(|(known, _)| *known == key).map(|(_, rows)| rows.clone())
    }

    pub(super) fn put(&self, rule: &str, key: u64, rows: Collected) {
        self.by_rule.lock().insert(rule.to_owned(), (key, rows));
    }

    /// Forgets the results of dropped rules.
    pub(super) fn retain(&self, rules: &Rules) {
        self.by_rule.lock().retain(|name, _| rules.rule(name).is_some());
    }
}
