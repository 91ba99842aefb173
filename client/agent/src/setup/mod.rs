//! Setting up database sources: `unum database`, and the remedies for failed connections.

mod add;
mod administrator;
mod advice;
mod allow;
pub(crate) mod capability;
mod collectors;
mod detect;
mod edit;
pub(crate) mod remedies;
mod service;
mod source_edit;
mod system_login;
pub(crate) mod system_user;
mod target;

pub use self::add::{AddArgs, Environment, add, parse_label};
pub use self::administrator::{ADMIN_PASSWORD_VARIABLE, Administrator};
pub use self::allow::{AllowArgs, Terminal, allow};
pub use self::edit::{AgentFile, Entry};
pub use self::service::Service;
pub(crate) use self::target::malformed_query;
pub use self::target::{check_url, system_host_name, url_examples};
pub use unum_host::identity_warnings;
