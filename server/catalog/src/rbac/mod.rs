//! Who may do what: users, roles, and what they were granted.
//!
//! - [`privilege`]: what can be granted, and what includes what.
//! - [`account`]: a user or a role as it is kept, and the roles that are there from the start.
//! - [`password`]: what a password is known by. It is never kept itself.
//! - [`rights`]: all that somebody may do at one revision.
//! - [`permit`]: whether a command may be applied for the user who asked for it. Whoever looked before looked at an older state.
//! - [`change`]: users and roles come, change and go.
//! - [`revoked`]: certificates that count no more; [`enrolment`]: tokens by which agents get new ones.
//!
//! It does not know how somebody has shown who he is.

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
pub use rights::{AUDIT_TABLE, ActiveRoles, Denied, Rights, Seen};
