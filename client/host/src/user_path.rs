//! Paths of per-user files (XDG base directories).

use std::path::PathBuf;

/// `unum/NAME` where the environment says that such files are, or else under the user's home: `XDG_CONFIG_HOME` and `.config`, for example.
/// None for somebody without a home.
pub fn user_path(variable: &str, in_home: &str, name: &str) -> Option<PathBuf> {
    let absolute = |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let base = absolute(variable).or_else(|| Some(absolute("HOME")?.join(in_home)))?;
    Some(base.join("unum").join(name))
}
