//! Finds the files that hold the message formats of MySQL and MariaDB.

use std::path::{Path, PathBuf};

use crate::readers::redact::installation::{program_in, share_of};

const PROGRAMS: &[&str] = &["mariadbd", "mysqld"];

/// What a server on this host reports.
pub(super) struct Local {
    pub base_dir: PathBuf,
    pub is_mariadb: bool,
}

/// The server's program, or else that of a distribution's package, and its `errmsg.sys`. Blocks on the file system.
pub(super) fn find(local: Option<Local>) -> Vec<PathBuf> {
    let reported =
        local.and_then(|local| program_in(&local.base_dir, if local.is_mariadb { PROGRAMS } else { &["mysqld"] }));
    let Some(program) = reported.or_else(|| program_in(Path::new("/usr"), PROGRAMS)) else { return Vec::new() };
    let share = share_of(&program);
    let mut messages = ["", "mariadb", "mysql"].into_iter().map(|name| share.join(name).join("english/errmsg.sys"));
    std::iter::once(program).chain(messages.find(|path| path.is_file())).collect()
}
