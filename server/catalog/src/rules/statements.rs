//! Statements that change rules or acknowledge findings.

use prost::Message;
use unum_proto::model::CONFIG_TABLE;
use unum_proto::stored::rule_change::Kind as Change;
use unum_proto::stored::{CreateRule, DropRule, EnableRule, Finding, Rule, RuleChange, RuleDefinition, RuleStatus};

use super::incidents::declared_severity;
use super::{ANY_TABLE, RULES_MAX, TEXT_BYTES_MAX, is_visible};
use crate::access::ActiveRoles;
use crate::tables::views::DEFINITION_BYTES_MAX;
use crate::transition::Transition;

const NAME_BYTES_MAX: usize = 64;
const FOR_S_MAX: u64 = 7 * 24 * 3600;

/// The maximum size of a stored rule definition, including the names of its tables.
const RECORD_BYTES_MAX: usize = 2 * DEFINITION_BYTES_MAX;

fn check(definition: &RuleDefinition) -> Result<(), String> {
    let RuleDefinition { name, for_s, hint, select, .. } = definition;
    let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-' | b'.');
    if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(is_allowed) {
        return Err(format!("the rule name is not valid; use 1 to {NAME_BYTES_MAX} letters, digits, '_', '-' or '.'"));
    }
    if *for_s > FOR_S_MAX {
        return Err(format!("FOR of {for_s} s is out of range; use at most 7 days"));
    }
    if hint.len() > TEXT_BYTES_MAX {
        return Err(format!("the hint has {} bytes; the limit is {TEXT_BYTES_MAX}", hint.len()));
    }
    if select.len() > DEFINITION_BYTES_MAX || definition.encoded_len() > RECORD_BYTES_MAX {
        return Err(format!("the rule's SELECT exceeds {DEFINITION_BYTES_MAX} bytes; move parts of it into views"));
    }
    Ok(())
}

fn unknown_rule(name: &str) -> String {
    format!("unknown rule {name}; see SELECT name FROM inspection.rules")
}

impl Transition<'_> {
    /// Applies a statement.
    pub(crate) fn change_rules(&mut self, change: RuleChange) -> Result<(), String> {
        match change.kind.ok_or("the rule change is empty")? {
            Change::Create(CreateRule { definition, or_replace }) => {
                let definition = definition.ok_or("the rule has no definition")?;
                if !or_replace && self.state.rules.rule(&definition.name).is_some() {
                    return Err(format!("rule {} already exists; use CREATE OR REPLACE RULE", definition.name));
                }
                self.state.rules.check_type(&definition)?;
                self.create_rules(vec![definition], false)
            }
            Change::Restore(builtin) => self.create_rules(builtin.rules, true),
            Change::Drop(DropRule { name, if_exists }) => {
                if self.state.rules.rule(&name).is_none() && !if_exists {
                    return Err(unknown_rule(&name));
                }
                self.close_findings_of(&name);
                self.put_rule(&name, None);
                Ok(())
            }
            Change::Enable(enable) => self.enable_rule(&enable),
            Change::Acknowledge(id) => self.acknowledge(id),
        }
    }

    /// Creates or replaces all of these rules, or none. A disabled rule stays disabled.
    pub(super) fn create_rules(&mut self, definitions: Vec<RuleDefinition>, is_builtin: bool) -> Result<(), String> {
        definitions.iter().try_for_each(check)?;
        let rules = &self.state.rules;
        let new = definitions.iter().filter(|definition| rules.rule(&definition.name).is_none()).count();
        if rules.rules.len() + new > RULES_MAX {
            return Err(format!("the cluster would exceed the limit of {RULES_MAX} rules; drop some first"));
        }
        let owner = self.by.as_ref().filter(|_| !is_builtin).map(ToString::to_string).unwrap_or_default();
        for definition in definitions {
            let name = definition.name.clone();
            let is_disabled = self.state.rules.rule(&name).is_some_and(|before| before.is_disabled);
            // The severity is part of an alert's identity in Alertmanager.
            if self.state.rules.open_of(&name).any(|(_, finding)| declared_severity(finding) != definition.severity) {
                self.close_findings_of(&name);
            }
            let (definition, version, owner) = (Some(definition), self.state.revision, owner.clone());
            self.put_rule(&name, Some(Rule { definition, version, owner, is_builtin, is_disabled, ..Rule::default() }));
        }
        Ok(())
    }

    fn enable_rule(&mut self, EnableRule { name, is_enabled }: &EnableRule) -> Result<(), String> {
        let rule = self.state.rules.rule(name).ok_or_else(|| unknown_rule(name))?.clone();
        if rule.is_disabled == *is_enabled {
            self.close_findings_of(name);
            let (version, status) = (self.state.revision, RuleStatus::NotEvaluated.into());
            let rule = Rule { is_disabled: !is_enabled, version, status, message: String::new(), ..rule };
            self.put_rule(name, Some(rule));
        }
        Ok(())
    }

    fn acknowledge(&mut self, id: u64) -> Result<(), String> {
        let rights = self.by.as_ref().map(|user| self.state.rights_of(user, &ActiveRoles::All));
        let rights = rights.transpose().map_err(|denied| denied.to_string())?;
        let finding = self.state.rules.finding(id);
        let finding = finding.filter(|finding| rights.is_none_or(|rights| is_visible(&finding.reads, &rights)));
        let finding = finding.ok_or_else(|| format!("unknown finding {id}; see SELECT id FROM inspection.findings"))?;
        if finding.acknowledged_at_us.is_none() {
            let acknowledged_by = self.by.as_ref().map(ToString::to_string).unwrap_or_default();
            let finding = Finding { acknowledged_at_us: Some(self.at_us), acknowledged_by, ..finding.clone() };
            self.put_finding(id, Some(finding));
        }
        Ok(())
    }

    /// Deletes the findings and error messages that can contain values of a table. Problems that persist are found again.
    pub(crate) fn purge_findings(&mut self, table: &str) {
        if !self.state.apply_rules().purges_copies() {
            return;
        }
        // System tables such as config_history have privileges of their own, but show the values of config.
        let can_show = |read: &String| {
            read == table || read == ANY_TABLE || (table == CONFIG_TABLE && read.starts_with("config_"))
        };
        let rules = self.state.rules.clone();
        for (id, _) in rules.findings().filter(|(_, finding)| finding.reads.iter().any(can_show)) {
            self.put_finding(id, None);
        }
        for (name, rule) in rules.all() {
            if rule.definition.as_ref().is_some_and(|definition| definition.reads.iter().any(can_show)) {
                // The new version discards results that were computed before the purge.
                let (version, status) = (self.state.revision, RuleStatus::NotEvaluated.into());
                self.put_rule(name, Some(Rule { version, status, message: String::new(), ..rule.clone() }));
            }
        }
    }

    /// Keeps the rules of a dropped user from running with the privileges of a later user of that name.
    pub(crate) fn disown_rules(&mut self, user: &str) {
        if self.state.apply_rules().disowns_rules() {
            let rules = self.state.rules.clone();
            for (name, rule) in rules.all().filter(|(_, rule)| rule.owner == user) {
                self.put_rule(name, Some(Rule { is_owner_dropped: true, ..rule.clone() }));
            }
        }
    }

    fn close_findings_of(&mut self, rule: &str) {
        let rules = self.state.rules.clone();
        for (id, finding) in rules.open_of(rule) {
            self.close_finding(id, finding, self.at_us);
        }
    }
}
