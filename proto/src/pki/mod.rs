//! Public key infrastructure: mutual TLS, certificate issuance, enrollment, signed tokens and sealed secrets.

#[cfg(feature = "full")]
pub mod enrollment;
pub mod issuer;
pub mod sealed_secret;
pub mod tls;
#[cfg(feature = "full")]
pub mod token;
