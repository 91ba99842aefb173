//! Rules for one node type, which every user with `CONFIG` on that type may change. From feature level 6 on.

use unum_proto::model::NodeName;
use unum_proto::stored::rule_change::Kind as Change;
use unum_proto::stored::{DropRule, EnableRule, RuleChange, RuleDefinition};

use super::{INCIDENT_RULE, Rules};
use crate::State;
use crate::access::{Denied, Privilege, Rights, Scope};

/// The maximum number of rules for one type, so that one team cannot use up the cluster's limit.
const RULES_PER_TYPE_MAX: usize = 20;

fn permit_all(rights: &Rights) -> Result<(), Denied> {
    rights.need(&Privilege::NodeAdmin, "change rules or acknowledge findings")
}

/// Checks that a user may change at least some rules.
///
/// # Errors
/// Names the missing privilege.
pub fn permit(rights: &Rights) -> Result<(), Denied> {
    if rights.configures_any() { Ok(()) } else { permit_all(rights) }
}

impl State {
    pub(crate) fn permit_rule_change(&self, rights: &Rights, change: &RuleChange) -> Result<(), Denied> {
        let Err(denied) = permit_all(rights) else { return Ok(()) };
        if !self.apply_rules().lets_teams_describe_services() {
            return Err(denied);
        }

        let is_own = |rule: &RuleDefinition| {
            rule.node_type.parse().is_ok_and(|node_type| rights.has(&Privilege::Config(Scope::Type(node_type))))
        };
        let stored = |name: &str| self.rules.rule(name)?.definition.as_ref();
        let is_permitted = match &change.kind {
            Some(Change::Create(create)) => {
                create.definition.as_ref().is_some_and(|new| is_own(new) && stored(&new.name).is_none_or(is_own))
            }
            Some(Change::Drop(DropRule { name, .. }) | Change::Enable(EnableRule { name, .. })) => {
                stored(name).map_or(rights.configures_any(), is_own)
            }
            Some(Change::Acknowledge(id)) => {
                self.rules.finding(*id).and_then(|finding| stored(&finding.rule)).is_some_and(is_own)
            }
            Some(Change::Restore(_)) | None => false,
        };
        if is_permitted {
            return Ok(());
        }
        Err(Denied(format!("{denied}, or CONFIG on the type of a rule that has the clause ON TYPE")))
    }
}

impl Rules {
    /// Checks the node type of a new definition, if it has one.
    pub(super) fn check_type(&self, RuleDefinition { name, node_type, .. }: &RuleDefinition) -> Result<(), String> {
        if node_type.is_empty() {
            return Ok(());
        }
        node_type.parse::<NodeName>().map_err(|invalid| invalid.to_string())?;
        if name == INCIDENT_RULE {
            return Err(format!("the rule {name} cannot be limited to a type; choose another name"));
        }
        let others = self.all().filter(|(other, _)| other != name).filter_map(|(_, rule)| rule.definition.as_ref());
        if others.filter(|other| other.node_type == *node_type).count() >= RULES_PER_TYPE_MAX {
            return Err(format!("type {node_type} has {RULES_PER_TYPE_MAX} rules, which is the limit; drop one first"));
        }
        Ok(())
    }
}
