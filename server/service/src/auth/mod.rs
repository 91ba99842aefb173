//! Authentication: password login, certificate enrollment and renewal, and the caller's identity.
//!
//! Accounts and privileges are defined in `unum_catalog::access`.

pub mod certificate_renewal;
pub mod enrollment;
pub mod login;
pub mod mysql_scramble;
pub mod principal;
