//! Selects the cryptography provider for TLS.
//!
//! The process-wide default belongs to the program, so the SDK never installs one. It passes its provider to every
//! rustls builder, because the others panic unless rustls was compiled with exactly one.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;

use crate::model::Invalid;

/// Returns the cryptography provider for all of Unum's TLS connections.
#[cfg(any(feature = "aws-lc-rs", feature = "ring"))]
pub fn provider() -> Arc<CryptoProvider> {
    // `full` enables `ring`, so a program that also has `aws-lc-rs` chose that one.
    #[cfg(feature = "aws-lc-rs")]
    let mut provider = rustls::crypto::aws_lc_rs::default_provider();
    #[cfg(not(feature = "aws-lc-rs"))]
    #[expect(deprecated, reason = "Unum's programs have only ring: a second provider would be a second stack")]
    let mut provider = rustls::crypto::ring::default_provider();
    // Prefer AES-128: brute force is infeasible for either key size, and it costs a fifth less than AES-256.
    provider.cipher_suites.sort_by_key(|suite| suite.suite() != rustls::CipherSuite::TLS13_AES_128_GCM_SHA256);
    Arc::new(provider)
}

/// Makes [`provider`] the process-wide default, without which reqwest panics. Only Unum's own programs may call it.
#[cfg(any(feature = "aws-lc-rs", feature = "ring"))]
#[expect(clippy::disallowed_methods, reason = "no library crate calls this")]
pub fn install_provider() {
    // This fails only if a provider is already installed.
    let _ = Arc::unwrap_or_clone(provider()).install_default();
}

#[cfg(any(feature = "aws-lc-rs", feature = "ring"))]
pub(super) fn select() -> Result<Arc<CryptoProvider>, Invalid> {
    Ok(provider())
}

/// Returns the default provider that the program has installed.
#[cfg(not(any(feature = "aws-lc-rs", feature = "ring")))]
pub(super) fn select() -> Result<Arc<CryptoProvider>, Invalid> {
    CryptoProvider::get_default().cloned().ok_or_else(|| {
        Invalid::new(
            "TLS needs a rustls crypto provider, but none is selected",
            "enable the feature `ring` or `aws-lc-rs` of unum-node, or call `CryptoProvider::install_default` before \
             loading certificates",
        )
    })
}
