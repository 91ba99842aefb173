//! Role-based access control (RBAC): users, roles and grants.
//!
//! - `privilege`: the privileges, and which imply others.
//! - `account`: stored users and roles, and the built-in roles.
//! - `password`: password hashes. Passwords themselves are never stored.
//! - `rights`: a user's effective privileges at one revision.
//! - `collected`: who may read the tables of collectors.
//! - `change`: creating, altering and dropping users and roles.
//! - `revocation`: certificate revocation.
//! - `enrollment`: tokens for obtaining certificates.
//!
//! This module is independent of how a user authenticated.

pub(crate) mod account;
pub(crate) mod change;
pub(crate) mod collected;
pub(crate) mod enrollment;
pub mod password;
pub(crate) mod privilege;
pub(crate) mod revocation;
pub(crate) mod rights;

pub use account::{Account, BUILT_IN, BuiltIn, Kind};
pub use change::{AccountChange, Granted};
pub use enrollment::{EnrolmentGrant, TokenHash};
pub use privilege::{KINDS, Privilege, Scope, Tables, WRITE};
pub use rights::{AUDIT_TABLE, ActiveRoles, Denied, Rights, TableVisibility};
