//! Setting up database sources: `unum database`, and the remedies for mistakes in `agent.toml` and in connections.

mod add;
mod detect;
mod edit;
pub(crate) mod remedies;
mod target;
pub(crate) mod toml_remedies;

pub use self::add::{ADMIN_PASSWORD_VARIABLE, AddArgs, Administrator, Environment, add, parse_label};
pub use self::edit::{AgentFile, Entry};
pub(crate) use self::target::malformed_query;
pub use self::target::{check_url, system_host_name, url_examples};
pub use unum_host::identity_warnings;
