//! TODO

pub mod enrollment;
pub mod issuer;
pub mod sealed_secret;
pub mod tls;
pub mod token;
