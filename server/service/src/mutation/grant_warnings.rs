//! Warnings about privileges that have no effect.

use unum_catalog::State;
use unum_catalog::access::{AccountChange, Privilege, Tables};

/// Returns warnings about privileges that have no effect. The grantor holds each privilege, so the warnings leak no
/// information.
pub(super) fn warnings(change: &AccountChange, state: &State) -> Vec<String> {
    let privileges = change.granted().into_iter().flat_map(|granted| &granted.privileges);
    let warning = |privilege: &Privilege| match privilege {
        Privilege::Select(Tables::Named(name) | Tables::Column(name, _)) if state.view(name.as_str()).is_some() => {
            Some(format!(
                "{privilege} has no effect on view {name}, which runs with the reader's privileges; use the tables \
                 that the view reads"
            ))
        }
        _ => None,
    };
    privileges.filter_map(warning).collect()
}
