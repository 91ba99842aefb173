//! Reduces a rule's result to its changes, so that a problem that thousands of nodes share is logged only once.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;
use unum_proto::stored::{RuleDelta, RuleResult, RuleStatus};

use super::identity;
use crate::State;

/// The size of the changed rows of one result. With other results, they must fit into one log entry.
const CHANGED_BYTES_MAX: usize = 2 * 1024 * 1024;

const POSTPONED: &str = "too many rows have changed at once; the rest follow with the next evaluation";

impl State {
    /// The form in which to commit a complete result.
    pub fn as_changes(&self, mut result: RuleResult) -> RuleResult {
        let rule = self.rules.rule(&result.rule).filter(|_| self.apply_rules().holds_fleets_of_findings());
        let Some(base_revision) = rule.map(|rule| rule.evaluated_revision) else { return result };
        let open = self.rules.open_of(&result.rule).filter_map(|(id, finding)| Some((id, finding.row.as_ref()?)));
        let mut absent: BTreeMap<_, _> = open.map(|(id, row)| (identity(row), (id, row))).collect();
        let (all, mut seen, mut bytes) = (std::mem::take(&mut result.rows), BTreeSet::new(), 0);
        // If rows share an identity, the first one counts. New rows go first, in case not all fit.
        let (known, new): (Vec<_>, Vec<_>) =
            all.iter().filter(|row| seen.insert(identity(row))).partition(|row| absent.contains_key(&identity(row)));
        let mut current = BTreeSet::new();
        for row in new.into_iter().chain(known) {
            let finding = absent.get(&identity(row)).copied();
            if finding.is_none_or(|(_, before)| before != row) {
                bytes += row.encoded_len();
                if bytes > CHANGED_BYTES_MAX {
                    (result.status, result.message) = (RuleStatus::Truncated.into(), POSTPONED.to_owned());
                    continue;
                }
                result.rows.push(row.clone());
            }
            current.extend(absent.remove(&identity(row)).map(|(id, _)| id));
        }
        result.stale_findings.retain(|id| !current.contains(id));
        let stale: BTreeSet<_> = result.stale_findings.iter().collect();
        let absent_findings = absent.into_values().map(|(id, _)| id).filter(|id| !stale.contains(id)).collect();
        RuleResult { delta: Some(RuleDelta { base_revision, absent_findings }), ..result }
    }
}
