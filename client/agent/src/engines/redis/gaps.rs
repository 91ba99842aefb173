//! Remedies for commands that the server refuses.

use ::redis::RedisError;

use super::{Info, field};
use crate::source::Missing;

/// Data that is missing because the server refused a command.
pub(super) fn refused(table: &'static str, error: &RedisError, why: String, remedy: String) -> Missing {
    if error.code() == Some("NOPERM") { Missing::denied(table, why, remedy) } else { Missing::new(table, why, remedy) }
}

/// Whether the server lacks the command. It reports a renamed or disabled one in the same way.
pub(super) fn is_unknown_command(why: &str) -> bool {
    let why = why.to_lowercase();
    why.starts_with("err unknown command") || why.starts_with("err unknown subcommand")
}

/// If the server is a Sentinel, says so and names the servers to monitor instead.
pub(super) fn sentinel(info: &Info<'_>) -> Option<String> {
    info.get("redis_mode").or_else(|| info.get("server_mode")).filter(|mode| *mode == "sentinel")?;
    let mut primaries = info.0.iter().filter(|(name, _)| name.starts_with("master"));
    let example = primaries.find_map(|(_, fields)| field(fields, ',', "address")).unwrap_or("HOST:6379");
    Some(format!(
        "this is Redis Sentinel, which holds no data; add each server that it watches, as in redis://{example}"
    ))
}

/// The remedy for a table whose command the server lacks.
pub(super) fn unknown_command(info: &Info<'_>) -> String {
    sentinel(info).unwrap_or_else(|| {
        "rename-command, a provider or a proxy disables the command, so list only the other tables in tables = […] \
         in agent.toml, or restrict the command with an ACL instead"
            .into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sentinel_is_distinguished_from_a_disabled_command() {
        assert!(is_unknown_command("ERR unknown command 'CONFIG', with args beginning with: 'GET' '*'"));
        let sentinel = "redis_mode:sentinel\r\nmaster0:name=m,status=ok,address=127.0.0.1:6380,slaves=0,sentinels=1";
        assert!(unknown_command(&Info::of(sentinel)).ends_with("redis://127.0.0.1:6380"));
        assert!(unknown_command(&Info::of("redis_mode:standalone")).starts_with("rename-command"));
    }
}
