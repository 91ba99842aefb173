//! Role-based access control (RBAC): users, roles and grants.
//!
//! - `privilege`: the privileges, and which imply others.
//! - `account`: stored users and roles, and the built-in roles.
//! - `password`: password hashes. Passwords themselves are never stored.
//! - `rights`: a user's effective privileges at one revision.
//! - `authorize`: authorization of commands at apply time, since any earlier check saw an older state.
//! - `change`: creating, altering and dropping users and roles.
//! - `revocation`: certificate revocation.
//! - `enrollment`: tokens for obtaining certificates.
//!
//! This module is independent of how a user authenticated.

mod account;
mod authorize;
mod change;
mod enrollment;
pub mod password;
mod privilege;
mod revocation;
mod rights;

pub use account::{Account, BUILT_IN, BuiltIn, Kind};
pub use change::{AccountChange, Granted};
pub use enrollment::{EnrolmentGrant, TokenHash};
pub use privilege::{KINDS, Privilege, Scope, Tables};
pub use rights::{AUDIT_TABLE, ActiveRoles, Denied, Rights, TableVisibility};
