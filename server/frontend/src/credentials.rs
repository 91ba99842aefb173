//! Parsing of the `Authorization` header: Basic (user and password) or Bearer (token).

use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine, alphabet};

/// A Base64 decoder for which padding is optional, because Go drivers omit it.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// Unverified credentials from a request.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Claim {
    /// No credentials.
    Nothing,
    /// A user name and password.
    Password(String, String),
    /// A bearer token.
    Token(String),
}

/// The header is malformed or uses an unsupported scheme.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid Authorization header; use Basic with a user and password, or Bearer with a token")]
pub(super) struct InvalidAuthorization;

impl Claim {
    /// Reads the value of the header `Authorization`, if there is one.
    ///
    /// # Errors
    /// If the header has no valid Basic or Bearer credentials.
    pub(super) fn of(header: Option<&[u8]>) -> Result<Self, InvalidAuthorization> {
        let Some(header) = header else { return Ok(Self::Nothing) };
        let (scheme, said) =
            str::from_utf8(header).ok().and_then(|header| header.split_once(' ')).ok_or(InvalidAuthorization)?;
        if scheme.eq_ignore_ascii_case("bearer") {
            return Ok(Self::Token(said.trim().to_owned()));
        }
        if !scheme.eq_ignore_ascii_case("basic") {
            return Err(InvalidAuthorization);
        }
        let text = BASE64
            .decode(said.trim())
            .ok()
            .and_then(|bytes| String::from_utf8(bytes).ok())
            .ok_or(InvalidAuthorization)?;
        let (user, password) = text.split_once(':').ok_or(InvalidAuthorization)?;
        Ok(Self::Password(user.to_owned(), password.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn authorization_header_is_parsed_or_rejected() {
        let claim = |header: &str| Claim::of(Some(header.as_bytes()));
        assert_eq!(Claim::of(None), Ok(Claim::Nothing));
        assert_eq!(claim("bearer  abc "), Ok(Claim::Token("abc".into())));
        // The example from RFC 7617.
        let aladdin = Claim::Password("Aladdin".into(), "open sesame".into());
        assert_eq!(claim("Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ=="), Ok(aladdin));
        let unfilled = Claim::Password("Aladdin".into(), "open sesame".into());
        assert_eq!(claim("Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ"), Ok(unfilled));
        for wrong in ["", "Basic", "Basic ?", "Basic QQ==", "Digest a"] {
            assert_eq!(claim(wrong), Err(InvalidAuthorization), "{wrong:?}");
        }
    }
}
