//! Signed tokens that one replica issues and every replica of the cluster can verify.
//!
//! A replica signs with its certificate's private key, so no shared secret is needed.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rustls::pki_types::CertificateDer;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use x509_cert::der::{Reader, SliceReader};

use crate::model::Invalid;
use crate::pki::tls::{Certificates, PresentedCertificate};

/// Prefixes the signed payload, so that data signed for another purpose is never accepted as a token.
const PURPOSE: &[u8] = b"unum token 1\0";

/// The maximum length of a token: enough for a certificate chain, a signature and a short payload.
pub const TOKEN_CHARS_MAX: usize = 12_000;

/// The start of an encoded token. The signer's intermediate CA certificates, if any, follow as concatenated DER.
#[derive(Debug, Serialize, Deserialize)]
struct Token {
    said: Vec<u8>,
    certificate: Vec<u8>,
    signature: Vec<u8>,
}

impl Certificates {
    /// Returns a signed, unencrypted token that contains `what`. Returns `None` if these are not a replica's
    /// certificates, or if encoding or signing fails.
    pub fn vouch<T: Serialize>(&self, what: &T) -> Option<String> {
        let said = postcard::to_extend(what, PURPOSE.to_vec()).ok()?;
        let (chain, signature) = self.sign(&said)?;
        let (own, signers) = chain.split_first()?;
        let token = postcard::to_stdvec(&Token { said, certificate: own.to_vec(), signature }).ok()?;
        let all = [&token[..]].into_iter().chain(signers.iter().map(AsRef::as_ref));
        Some(URL_SAFE_NO_PAD.encode(all.collect::<Vec<_>>().concat()))
    }

    /// Verifies a token and returns its payload and the identities in the signer's certificate chain. The caller must
    /// check those for revocation.
    ///
    /// # Errors
    /// If the token is malformed, too long or not signed by a replica of this cluster.
    pub fn vouched<T: DeserializeOwned>(&self, token: &str) -> Result<(T, Vec<PresentedCertificate>), Invalid> {
        let no_token =
            |why: String| Invalid::new(format!("the token is not valid for this cluster: {why}"), "log in again");
        if token.len() > TOKEN_CHARS_MAX {
            return Err(no_token(format!("too long ({} characters)", token.len())));
        }
        let malformed = || {
            Invalid::new(
                "the token is not valid for this cluster: it is not a login token",
                "log in with a user and password or a certificate; tokens from `unum token create` only enroll hosts",
            )
        };
        let bytes = URL_SAFE_NO_PAD.decode(token).map_err(|_| malformed())?;
        let (Token { said, certificate, signature }, rest) =
            postcard::take_from_bytes(&bytes).map_err(|_| malformed())?;
        let mut chain = vec![CertificateDer::from(certificate)];
        if !rest.is_empty() {
            let mut signers = SliceReader::new(rest).map_err(|e| no_token(e.to_string()))?;
            while !signers.is_finished() {
                chain.push(CertificateDer::from(signers.tlv_bytes().map_err(|e| no_token(e.to_string()))?));
            }
        }
        self.check(&chain[0], &chain[1..], &said, &signature).map_err(|e| no_token(e.to_string()))?;
        let signers = self.naming().shown(&chain)?;
        let what =
            said.strip_prefix(PURPOSE).ok_or_else(|| no_token("it was signed for a different purpose".into()))?;
        Ok((postcard::from_bytes(what).map_err(|e| no_token(e.to_string()))?, signers))
    }
}
