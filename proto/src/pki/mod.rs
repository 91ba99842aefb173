//! Public key infrastructure: mutual TLS, certificate issuance, enrollment, signed tokens and sealed secrets.

pub mod enrollment;
pub mod issuer;
pub mod sealed_secret;
pub mod tls;
pub mod token;
