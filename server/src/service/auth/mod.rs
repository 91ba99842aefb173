//! Authentication: password login, certificate enrollment and renewal, and the caller's identity.
//!
//! Accounts and privileges are defined in `unum_catalog::rbac`.

pub(crate) mod certificate_renewal;
pub(crate) mod enrollment;
pub(crate) mod login;
pub(crate) mod mysql_scramble;
pub(crate) mod principal;
