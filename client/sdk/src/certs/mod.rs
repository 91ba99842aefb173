//! TODO

pub(crate) mod enroll;
pub mod private_files;
pub(crate) mod reload;
pub(crate) mod store;
