//! The rustls configurations for clients and servers.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::version::TLS13;
use rustls::{ClientConfig, Error, NamedGroup, RootCertStore, ServerConfig};

use super::identity_map::IdentityMap;
use super::verifier::{ClientVerifier, ServerVerifier};
use crate::model::AuthorityId;

/// The ALPN protocol ID of HTTP/2.
const HTTP2: &[u8] = b"h2";

/// Builds the TLS client configuration, with `presented` as the optional client certificate chain and key.
pub(super) fn client_config(
    verifier: &Arc<ServerVerifier>,
    presented: Option<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)>,
) -> Result<ClientConfig, Error> {
    let provider = without_costly_key_exchange(&verifier.provider);
    let client = ClientConfig::builder_with_provider(provider).with_protocol_versions(&[&TLS13])?;
    let client = client.dangerous().with_custom_certificate_verifier(Arc::clone(verifier) as _);
    let mut client = match presented {
        Some((chain, key)) => client.with_client_auth_cert(chain, key)?,
        None => client.with_no_client_auth(),
    };
    client.alpn_protocols = vec![HTTP2.to_vec()];
    client.enable_sni = false;
    Ok(client)
}

/// A rustls server chooses P-384 whenever the client lists it, which would take most of a handshake's CPU time. X25519 and
/// P-256, which every replica accepts, match the strength of the certificates and the cipher.
fn without_costly_key_exchange(provider: &CryptoProvider) -> Arc<CryptoProvider> {
    let mut provider = provider.clone();
    if provider.kx_groups.iter().any(|group| matches!(group.name(), NamedGroup::X25519 | NamedGroup::secp256r1)) {
        provider.kx_groups.retain(|group| group.name() != NamedGroup::secp384r1);
    }
    Arc::new(provider)
}

pub(super) fn server_config(
    provider: &Arc<CryptoProvider>,
    (naming, authority, replicas, others): (
        Arc<IdentityMap>,
        AuthorityId,
        &Arc<RootCertStore>,
        Option<&Arc<RootCertStore>>,
    ),
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<Arc<ServerConfig>, Error> {
    let signed_by = |roots: &Arc<RootCertStore>| {
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(roots), Arc::clone(provider)).build();
        verifier.map_err(|e| Error::General(e.to_string()))
    };
    let (replicas, others) = (signed_by(replicas)?, others.map(signed_by).transpose()?);
    let caller = ClientVerifier { naming, authority, replicas, others };
    let config = ServerConfig::builder_with_provider(Arc::clone(provider)).with_protocol_versions(&[&TLS13])?;
    let mut config = config.with_client_cert_verifier(Arc::new(caller)).with_single_cert(chain, key)?;
    config.alpn_protocols = vec![HTTP2.to_vec()];
    // Disable session resumption, so that every connection is fully authenticated.
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}
