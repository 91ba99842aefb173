//! Client-side certificate management: enrollment, storage, renewal and reloading.

pub mod authority;
pub(crate) mod enroll;
pub mod private_files;
pub(crate) mod reload;
pub(crate) mod store;
