//! Name resolution passes that need table schemas. They rewrite the AST before DataFusion plans it.

pub(crate) mod alias_conflicts;
pub(crate) mod group_by;
pub(crate) mod join_using;
