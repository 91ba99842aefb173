//! The values with which a process starts.

use std::collections::BTreeMap;

use unum_proto::model::{ConfigValue, NodeKey};
use unum_proto::pki::sealed_secret::OpeningKey;

/// The reply of [`Publisher::read_settings`](crate::Publisher::read_settings). A key in neither map should have its
/// default.
#[derive(Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct InitialSettings {
    /// The desired values by key. Secrets are decrypted.
    pub values: BTreeMap<String, String>,
    /// Why the node cannot get the newest value of these secrets.
    pub errors: BTreeMap<String, String>,
}

/// Omits the values, which may be secrets.
impl std::fmt::Debug for InitialSettings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("InitialSettings").field("errors", &self.errors).finish_non_exhaustive()
    }
}

/// Returns the plaintext of a value, decrypting it if it is sealed.
pub(crate) fn opened(
    own: Option<&OpeningKey>,
    node: &NodeKey,
    key: &str,
    value: &ConfigValue,
) -> Result<String, String> {
    match (value, own) {
        (ConfigValue::Plain(text), _) => Ok(text.clone()),
        (ConfigValue::Sealed(sealed), Some(own)) => own.open(node, key, sealed).map_err(|error| error.to_string()),
        (ConfigValue::Sealed(_), None) => Err("the node has no key to decrypt secrets".to_owned()),
    }
}
