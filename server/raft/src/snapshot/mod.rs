//! TODO

pub(crate) mod format;
pub(crate) mod log_pin;
pub(crate) mod resume;
pub(crate) mod store;
