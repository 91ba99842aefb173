//! Warnings for statements that succeed, but leave something in place that their names suggest they change.

use unum_catalog::State;
use unum_catalog::access::{AccountChange, ActiveRoles};
use unum_catalog::change::{CatalogChange, Nodes};
use unum_proto::model::config::IN_MEMORY_LABEL;
use unum_proto::model::{Principal, UserName, Who};

const RESET: &str = "RESET CONFIG only stops managing the setting, so nodes keep their current value (Unum's replicas \
    until they restart); to restore an earlier value, use SET CONFIG, or ROLLBACK CHANGE id with an ID from \
    config_changes";

const TOKENS: &str = "agents and replicas that have already enrolled keep their access; to end it for one, use REVOKE \
    CERTIFICATES OF 'identity'";

/// The warning for a change that `state` contains. Of several accounts, it names the first that is affected.
pub(super) fn warning(change: &CatalogChange, state: &State) -> Option<String> {
    match change {
        CatalogChange::ForgetSetting { nodes, key } => keeps_value(state, nodes, key).then(|| RESET.to_owned()),
        CatalogChange::RevokeTokens => Some(TOKENS.to_owned()),
        CatalogChange::Account(AccountChange::Revoke { granted, from }) => from.iter().find_map(|user| {
            // This fails only for a role.
            let rights = state.rights(&Principal::Known(Who::User(user.clone())), &ActiveRoles::All).ok()?;
            let kept = granted.privileges.iter().find(|privilege| rights.has(privilege))?;
            Some(format!(
                "{user} still has {kept} through a role or a broader privilege; find it with SHOW GRANTS FOR {user}, \
                 and revoke that too"
            ))
        }),
        CatalogChange::Account(AccountChange::Create {
            names,
            if_not_exists: true,
            password: password @ Some(_),
            ..
        }) => {
            let existed = |name: &&UserName| state.accounts.get(*name).is_some_and(|user| user.password != *password);
            let name = names.iter().find(existed)?;
            Some(format!("{name} already exists and keeps its password; to change it, use ALTER USER"))
        }
        _ => None,
    }
}

/// Whether one of `nodes` has the setting, and does not return it to its default.
fn keeps_value(state: &State, nodes: &Nodes, key: &str) -> bool {
    state.nodes.iter().any(|(name, node)| {
        nodes.mean(name)
            && !node.description.labels.contains_key(IN_MEMORY_LABEL)
            && state.config_key(name, key).is_some()
    })
}
