//! Saves one user in the file from which a local server loads its users. No other line changes.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use unum_host::shared_file::{look, replace};
use url::Url;

use super::files::{FILE_BYTES_MAX, Files};
use super::{Info, Redis, settings, text};
use crate::readers::system_user::{SystemUser, process_status};
use crate::readers::units;
use crate::source::SourceError;
use crate::source::grants::Configured;

const DEFAULT_PORT: u16 = 6379;

/// Saves `line`, which `ACL LIST` returned for `user`.
pub(super) async fn save(source: &Redis, user: &str, line: &str) -> Result<Configured, SourceError> {
    let mut connection = source.open().await?;
    let acl_file = settings::get(&mut connection, "aclfile").await?;
    let directory = settings::get(&mut connection, "dir").await?;
    let reply = text(&mut connection, &["INFO", "server"]).await?;
    let info = Info::of(&reply);
    let path = match (acl_file.as_str(), info.get("config_file").unwrap_or_default()) {
        ("", "") => return Err("the server has no configuration file".into()),
        ("", config_file) => PathBuf::from(config_file),
        (acl_file, _) => Path::new(&directory).join(acl_file),
    };
    // The server chooses the path and the line, so the edit gets only the server's own permissions.
    let pid = info.get("process_id").and_then(|pid| pid.parse::<u32>().ok());
    let owner = pid.and_then(|pid| server_user(source, pid)).ok_or("the server is not a process of this host")?;
    let is_changed = owner.run(|| edit(&path, user, line, acl_file.is_empty()))?;
    let is_changed = is_changed.map_err(|why| format!("{}: {why}", path.display()))?;
    let change = is_changed.then(|| format!("Changed {}: saved the user {user}.", path.display()));
    Ok(Configured { changes: Vec::from_iter(change), restart: None })
}

/// The user of this process, if it serves the source's address. The ID of a server behind a tunnel or in a container can
/// belong to another one here.
fn server_user(source: &Redis, pid: u32) -> Option<SystemUser> {
    let (url, user) = (Url::parse(source.spec.url.as_deref()?).ok()?, SystemUser::running(pid)?);
    let has_address = if url.has_host() {
        let port = format!(":{}", url.port().unwrap_or(DEFAULT_PORT));
        units::read(pid, "cmdline").split([' ', '\0']).any(|word| word.ends_with(&port))
    } else {
        url.to_file_path().is_ok_and(|socket| socket.metadata().is_ok_and(|socket| socket.uid() == user.uid))
    };
    // A container's paths and users are not this host's.
    let is_contained = process_status(pid, "NSpid").is_ok_and(|ids| ids.split_whitespace().count() > 1);
    let is_redis = units::runs(pid, &["redis-server", "valkey-server"]);
    (source.spec.has_local_url() && is_redis && has_address && !is_contained).then_some(user)
}

/// Returns whether the file changed.
fn edit(path: &Path, user: &str, line: &str, is_config_file: bool) -> Result<bool, String> {
    if line.contains(char::is_control) || !defines(line, user) {
        return Err("the server's definition of the user is not one line".into());
    }
    let before = look(path, FILE_BYTES_MAX)?;
    let text = unum_proto::text::decode(&before.bytes).map_err(|invalid| invalid.to_string())?;
    let (old, others): (Vec<&str>, Vec<&str>) = text.split_inclusive('\n').partition(|line| defines(line, user));
    // The server does not start with two definitions of a user, or with users in both kinds of file.
    let is_safe = |files: Files| files.definitions(user) == old.len() && !files.has_acl_file();
    if is_config_file && !Files::load(path).is_some_and(is_safe) {
        return Err("it includes or names another file that may define the user".into());
    }
    // The order of the rules in `ACL LIST` can change with a restart.
    if old.len() == 1 && words(old[0]) == words(line) {
        return Ok(false);
    }
    let kept = others.concat();
    let separator = if kept.is_empty() || kept.ends_with('\n') { "" } else { "\n" };
    replace(path, &before, format!("{kept}{separator}{line}\n").as_bytes()).map(|_| true)
}

fn defines(line: &str, user: &str) -> bool {
    let mut words = line.split_whitespace();
    words.next().is_some_and(|word| word.eq_ignore_ascii_case("user")) && words.next() == Some(user)
}

fn words(line: &str) -> BTreeSet<&str> {
    line.split_whitespace().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_line_of_the_user_changes() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("redis.conf");
        std::fs::write(&path, "# user unum\nuser unum off\nuser unum2 on\nport 1").unwrap();
        assert_eq!(edit(&path, "unum", "user unum on +a +b", true), Ok(true));
        assert_eq!(edit(&path, "unum", "user unum on +b +a", true), Ok(false));
        assert!(edit(&path, "unum", "user unum on\nport 2", true).unwrap_err().contains("not one line"));
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "# user unum\nuser unum2 on\nport 1\nuser unum on +a +b\n");
    }

    #[test]
    fn edit_that_could_prevent_a_start_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let (path, included) = (dir.path().join("redis.conf"), dir.path().join("users.conf"));
        std::fs::write(&included, "user unum off\n").unwrap();
        for text in [format!("include {}\n", included.display()), "aclfile users.acl\n".to_owned()] {
            std::fs::write(&path, &text).unwrap();
            assert!(edit(&path, "unum", "user unum on", true).unwrap_err().contains("another file"), "{text}");
            assert_eq!(std::fs::read_to_string(&path).unwrap(), text);
        }
    }
}
