//! Client-side certificate management: enrollment, storage, renewal and reloading.

#[cfg(feature = "full")]
pub mod authority;
#[cfg(feature = "full")]
pub(crate) mod enroll;
#[cfg(feature = "full")]
pub mod private_files;
pub(crate) mod reload;
#[cfg(feature = "full")]
pub(crate) mod store;
