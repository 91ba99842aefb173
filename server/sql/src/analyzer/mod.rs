//! TODO

pub(crate) mod alias_conflicts;
pub(crate) mod group_by;
pub(crate) mod join_using;
