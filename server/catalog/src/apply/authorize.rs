//! Authorization of a command for the user who issued it.
//!
//! Every replica checks at apply time, because a grant may be revoked between an earlier check and the commit. The
//! proposer runs the same check on a draft state, so the rules are defined in one place.

use unum_proto::model::{ChangeId, NodeKey, NodeName, TableName, UserName};
use unum_proto::stored::change::Kind;

use crate::access::account::BUILT_IN;
use crate::access::change::AccountChange;
use crate::access::privilege::{Privilege, Scope};
use crate::access::rights::{ActiveRoles, Denied, Rights};
use crate::change::CatalogChange;
use crate::settings::{Assignment, ConfigIntent, Setting, rollout};
use crate::tables::{kills, operator, table_options, views};
use crate::{Command, State, history};

impl State {
    /// Authorizes `command` for `user` in the current state. The error names the missing privilege.
    pub(crate) fn permit(&self, user: &UserName, roles: &ActiveRoles, command: &Command) -> Result<(), Denied> {
        let rights = self.rights_of(user, roles)?;
        match command {
            Command::Change { change: CatalogChange::Account(change), .. } => {
                self.permit_account(user, &rights, change)
            }
            Command::Change { change: CatalogChange::CreateToken { grant, .. }, .. } => {
                self.permit_token(user, &rights, grant)
            }
            Command::Change { change: CatalogChange::RevokeCertificates { of }, .. } => {
                self.permit_revoking(user, &rights, of)
            }
            Command::Change { change: CatalogChange::ForgetSetting { nodes, key }, .. } => {
                let of_types = self.type_values_reset_by(nodes, key);
                let own = self.config.desired.keys().filter(|node| nodes.mean(node));
                configure(&rights, own.chain(of_types.iter().map(|(_, holder)| &holder.node)))?;
                configure(&rights, self.settings_reset_by(nodes, key).iter().map(|setting| &setting.node))?;
                self.type_keys_reset_by(nodes, key)
                    .iter()
                    .try_for_each(|((node_type, _), _)| configure_type(&rights, node_type))
            }
            Command::Change { .. } | Command::RemoveNode { .. } | Command::Reap { .. } => {
                rights.need(&Privilege::NodeAdmin, "drop or alter nodes, tables or columns")
            }
            Command::StoredChange { change: Kind::CreateView(_) | Kind::DropViews(_), .. } => views::permit(&rights),
            Command::StoredChange { change: Kind::CreateCollector(create), .. } => {
                self.permit_collector(&rights, &create.name, create.definition.as_ref())
            }
            Command::StoredChange { change: Kind::DropCollector(drop), .. } => {
                self.permit_collector(&rights, &drop.name, None)
            }
            Command::StoredChange { change: Kind::SetTableKeys(_) | Kind::ReserveTable(_), .. } => {
                table_options::permit(&rights)
            }
            Command::StoredChange { change: Kind::DefineTable(_), .. } => operator::permit_definition(&rights),
            Command::StoredChange { change: Kind::WriteRows(write), .. } => {
                let table = TableName::of_record(&write.table).map_err(|invalid| Denied(invalid.to_string()))?;
                operator::permit_write(&rights, &table)
            }
            Command::StoredChange { change: Kind::Kill(_), .. } => kills::permit(&rights),
            Command::StoredChange { change: Kind::History(_), .. } => history::permit(&rights),
            Command::StoredChange { change: Kind::Rules(change), .. } => self.permit_rule_change(&rights, change),
            Command::StoredChange { change: Kind::RecordEvent(event), .. } => {
                super::event::permit(self.apply_rules(), &rights, event)
            }
            Command::StoredChange { change: Kind::StartRollout(start), .. } => {
                self.permit_intent(&rights, &rollout::proposal_of(start).map_err(Denied)?.wish)
            }
            Command::StoredChange { change: Kind::StepRollout(step), .. } => {
                self.permit_change(&rights, step.change.into())
            }
            Command::ProposeConfig { proposal, .. } => self.permit_intent(&rights, &proposal.wish),
            Command::StepConfig { change, .. } => self.permit_change(&rights, *change),
            // Internal commands come from the leader or from nodes, never on behalf of a user.
            Command::Pushes { .. }
            | Command::StoredChange {
                change:
                    Kind::Prune(_)
                    | Kind::RemoveAbandoned(_)
                    | Kind::SetPace(_)
                    | Kind::DeclareTypes(_)
                    | Kind::EndSession(_),
                ..
            }
            | Command::DeltaPushes { .. }
            | Command::Silences { .. }
            | Command::ReportConfig { .. }
            | Command::DetailedReports { .. }
            | Command::Register { .. }
            | Command::Release { .. }
            | Command::IdentifyPublisher { .. }
            | Command::RemoveOwnNode { .. }
            | Command::StepPresence { .. }
            | Command::Batch { .. }
            | Command::Sweep { .. }
            | Command::Abandon { .. }
            | Command::SetLevel { .. }
            | Command::StepKill { .. }
            | Command::StepHistory { .. }
            | Command::StepRules { .. }
            | Command::Audited { .. }
            | Command::By { .. } => Err(Denied(format!("{user} may not submit this internal command"))),
        }
    }

    fn permit_intent(&self, rights: &Rights, wish: &ConfigIntent) -> Result<(), Denied> {
        match wish {
            ConfigIntent::Set { assignments, .. } => {
                let nodes = || assignments.iter().flat_map(|assignment| &assignment.nodes);
                configure(rights, nodes())?;
                if !self.apply_rules().has_type_values() || !wish.is_for_types() {
                    return Ok(());
                }
                nodes().try_for_each(|node| configure_type(rights, &node.node_type))?;
                let mut services = assignments
                    .iter()
                    .filter_map(Assignment::service_key)
                    .filter(|_| self.apply_rules().keeps_service_values());
                services.try_for_each(|(node_type, _)| configure_type(rights, &node_type))
            }
            ConfigIntent::Rollback { of } => self.permit_change(rights, *of),
        }
    }

    /// Acting on a change requires the same privileges as making it.
    fn permit_change(&self, rights: &Rights, change: ChangeId) -> Result<(), Denied> {
        let targets = self.config.targets.get(&change).into_iter().flatten();
        configure(rights, targets.map(|(Setting { node, .. }, _)| node))?;
        self.type_keys_of(change).try_for_each(|(node_type, _)| configure_type(rights, node_type))
    }

    /// Authorizes an account change. To prevent privilege escalation, `user` must hold every privilege that is granted
    /// or that an affected account has.
    fn permit_account(&self, user: &UserName, rights: &Rights, change: &AccountChange) -> Result<(), Denied> {
        if matches!(change, AccountChange::SetPassword { name, .. } if name == user) {
            return Ok(());
        }
        rights.need(&Privilege::UserAdmin, "change users and roles")?;
        let granted = change.granted();
        let roles = || granted.into_iter().flat_map(|granted| &granted.roles);
        for name in change.accounts().iter().chain(roles()) {
            if self.rights_of_any(name).is_some_and(|theirs| !rights.cover(&theirs)) {
                return Err(Denied(format!(
                    "{user} may not change or grant {name}, which has privileges that {user} lacks"
                )));
            }
        }
        // Only a role's holders may grant it. Otherwise a user could grant themselves a role that gains privileges
        // later.
        if let Some(own) = rights.privileges().and(self.accounts.get(user)) {
            let own = self.all_roles(own.roles.iter());
            let is_own =
                |role: &&UserName| own.contains(role) || BUILT_IN.iter().any(|known| known.name == role.as_str());
            if let Some(role) = roles().find(|role| !is_own(role)) {
                return Err(Denied(format!("{user} may not grant or revoke the role {role} without holding it")));
            }
        }
        let mut privileges = granted.into_iter().flat_map(|granted| &granted.privileges);
        match privileges.find(|privilege| !rights.has(privilege)) {
            Some(lacked) => Err(Denied(format!("{user} may not grant or revoke {lacked} without holding it"))),
            None => Ok(()),
        }
    }
}

fn configure_type(rights: &Rights, node_type: &NodeName) -> Result<(), Denied> {
    rights.need(&Privilege::Config(Scope::Type(node_type.clone())), "configure a whole node type")
}

/// Requires `CONFIG` on all of `nodes`, or on any scope if `nodes` is empty.
fn configure<'a>(rights: &Rights, mut nodes: impl Iterator<Item = &'a NodeKey>) -> Result<(), Denied> {
    let (scope, what) = match nodes.find(|node| !rights.configures(node)) {
        // Name only the type, so that the error does not reveal the node's id.
        Some(node) => (Scope::Type(node.node_type.clone()), format!("configure nodes of type {}", node.node_type)),
        None if rights.configures_any() => return Ok(()),
        None => (Scope::All, "configure nodes".to_owned()),
    };
    rights.need(&Privilege::Config(scope), &what)
}
