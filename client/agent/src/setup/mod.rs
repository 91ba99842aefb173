//! Setting up database sources: `unum database`, and the remedies for failed connections.

mod add;
mod detect;
mod edit;
pub(crate) mod remedies;
mod target;

pub use self::add::{ADMIN_PASSWORD_VARIABLE, AddArgs, Administrator, Environment, add, parse_label};
pub use self::edit::{AgentFile, Entry};
pub(crate) use self::target::malformed_query;
pub use self::target::{check_url, system_host_name, url_examples};
pub use unum_host::identity_warnings;
