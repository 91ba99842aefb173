//! Recovery: safe rejoin after a data directory rollback, restore from a backup, and offline inspection.

pub(crate) mod durable_state;
pub(crate) mod inspect;
pub(crate) mod rejoin;
pub(crate) mod restore;
pub(crate) mod vote_guard;
