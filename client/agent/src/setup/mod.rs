//! Setting up database sources: `unum database`.

mod add;
mod administrator;
mod advice;
mod allow;
mod collectors;
mod edit;
mod service;
mod source_edit;
mod system_login;
mod target;

pub use self::add::{AddArgs, Environment, add, parse_label};
pub use self::administrator::{ADMIN_PASSWORD_VARIABLE, Administrator};
pub use self::allow::{AllowArgs, Terminal, allow};
pub use self::edit::{AgentFile, Entry};
pub use self::service::Service;
pub use self::target::{check_url, sanitize, system_host_name, url_examples};
pub use unum_host::identity_warnings;
