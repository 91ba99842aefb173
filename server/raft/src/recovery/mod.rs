//! TODO

pub(crate) mod durable_state;
pub(crate) mod inspect;
pub(crate) mod rejoin;
pub(crate) mod restore;
pub(crate) mod vote_guard;
