//! The classification of MySQL's errors, and their remedies.

use crate::engines::remedies::{CA_AS_SERVER, mentions};
use crate::source::{Cause, Refusal, SourceError};

pub(in crate::engines) fn server_error(number: u16, text: impl Into<String>) -> SourceError {
    let refusal = match number {
        1045 | 1698 => Refusal::Login,
        1142 | 1143 | 1227 | 1370 | 8121 => Refusal::Privilege,
        1203 | 1226 => Refusal::AccountLimit,
        _ => Refusal::Other,
    };
    SourceError::new(Cause::Server { code: number.to_string(), refusal }, text)
}

fn number(why: &SourceError) -> Option<u16> {
    if let Cause::Server { code, .. } = &why.cause { code.parse().ok() } else { None }
}

pub(super) fn uses_system_user(why: &SourceError) -> bool {
    number(why) == Some(1698)
}

/// The client's host in "Access denied for user 'USER'@'HOST'", unless it contains a wildcard.
pub(super) fn client_host(why: &str) -> Option<&str> {
    let (host, _) = why.rsplit_once("'@'")?.1.split_once('\'')?;
    (!host.is_empty() && host.chars().all(|c| c.is_ascii_alphanumeric() || ".:-".contains(c))).then_some(host)
}

pub(super) fn remedy(why: &SourceError) -> Option<&'static str> {
    const PLUGINS: &[&str] = &["authentication plugin", "mysql_old_password", "mysql_clear_password"];
    let number = number(why);
    Some(match number {
        _ if uses_system_user(why) => {
            "the account uses socket authentication or does not exist, so use one that has a password"
        }
        Some(1045) => {
            "check the user name and the password, the account's host, and whether it needs ?ssl-mode=REQUIRED or a \
             client certificate"
        }
        _ if mentions(why, &["account is locked"]) => {
            "if it is the monitoring account, run ALTER USER … ACCOUNT UNLOCK"
        }
        Some(1819) => "set UNUM_DB_PASSWORD to a password that satisfies the server's policy",
        Some(1226) => "raise the monitoring account's limit with ALTER USER … WITH",
        Some(1820 | 1862) => "the password has expired, so run ALTER USER … IDENTIFIED BY",
        Some(1129) => "run mysqladmin flush-hosts",
        _ if matches!(number, Some(1251 | 1275 | 1524)) || mentions(why, PLUGINS) => {
            "use an account with the database's default password authentication"
        }
        Some(1130) => "create the account for the agent's host",
        Some(1044 | 1049) => "remove the database name from the URL",
        Some(3159) => "append ?ssl-mode=REQUIRED to the URL",
        _ if mentions(why, &["causedasendentity"]) => CA_AS_SERVER,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_classify_errors_in_any_language() {
        for (number, refusal) in
            [(1045, Refusal::Login), (1227, Refusal::Privilege), (1226, Refusal::AccountLimit), (1040, Refusal::Other)]
        {
            assert_eq!(server_error(number, "Zugriff verweigert").refusal(), Some(refusal));
        }
    }

    #[test]
    fn client_host_never_matches_other_hosts() {
        for (host, is_used) in [("10.0.0.7", true), ("::1", true), ("web-1", true), ("%", false), ("", false)] {
            let why = format!("Access denied for user 'unum'@'{host}' (using password: NO) (1045)");
            assert_eq!(client_host(&why), is_used.then_some(host));
        }
    }
}
