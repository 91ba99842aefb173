//! Parser for `REVOKE CERTIFICATES OF 'node/tikv/tikv_1'` and `REVOKE TOKENS`.

use unum_catalog::change::CatalogChange;
use unum_dialect::syntax::cursor::Cursor;
use unum_dialect::variables::Context;

use crate::Error;

/// Parses the rest of REVOKE CERTIFICATES.
pub(super) fn parse(statement: &mut Cursor<'_>, _: &Context<'_>) -> Result<CatalogChange, Error> {
    if !statement.take("OF") {
        return statement.expected("OF and an identity, such as 'node/tikv/tikv_1'");
    }
    let who = statement.text("'replica/ID', 'node/TYPE/ID' or 'user/NAME'")?;
    let of = who.parse().map_err(|invalid: unum_proto::model::Invalid| Error::Invalid(invalid.to_string()))?;
    Ok(CatalogChange::RevokeCertificates { of })
}

/// Revokes all agent enrollment tokens.
#[expect(clippy::unnecessary_wraps, reason = "as all grammars behind a head")]
pub(super) fn tokens(_: &mut Cursor<'_>, _: &Context<'_>) -> Result<CatalogChange, Error> {
    Ok(CatalogChange::RevokeTokens)
}
