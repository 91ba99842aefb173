//! The classification of PostgreSQL's errors, and their remedies.

use crate::engines::remedies::mentions;
use crate::source::{Cause, Refusal, SourceError};

pub(super) fn server_error(state: &str, text: String) -> SourceError {
    let refusal = match state {
        "28P01" => Refusal::Login,
        "42501" => Refusal::Privilege,
        // The limits of the server, a database and a role share this SQLSTATE.
        "53300" if text.contains("for role") => Refusal::AccountLimit,
        _ => Refusal::Other,
    };
    SourceError::new(Cause::Server { code: state.to_owned(), refusal }, text)
}

pub(super) fn uses_system_user(why: &SourceError) -> bool {
    mentions(why, &["peer authentication", "ident authentication"])
}

/// How to let a user log in with a password, if `pg_hba.conf` selected the ident or peer method.
pub(super) fn allow_password(why: &str, user: &str) -> String {
    let method = if mentions(why, &["peer authentication"]) { "peer" } else { "ident" };
    format!(
        "pg_hba.conf selects the method {method}, which checks the system user and ignores passwords. Above the \
         matching {method} line, add a copy for only {user} with the method scram-sha-256, and run SELECT pg_reload_conf()"
    )
}

pub(super) fn remedy(why: &SourceError) -> Option<String> {
    let has = |phrases: &[&str]| mentions(why, phrases);
    let remedy = match why {
        _ if has(&["sasl authentication failed"]) => {
            "a pooler rejected the login, so use PostgreSQL's own port, or check the password and its auth_file"
        }
        _ if uses_system_user(why) => return Some(allow_password(why, "this user")),
        _ if has(&["password authentication failed"]) => {
            "check the user name and the password. If they are right, see the server's log: the role may have no \
             password, an expired one needs ALTER ROLE … VALID UNTIL, and an MD5 one must be set again with \
             password_encryption = 'scram-sha-256'"
        }
        _ if has(&["pam authentication", "ldap authentication", "radius authentication"]) => {
            "pg_hba.conf selects an external service, so use that service's password, or add an earlier scram-sha-256 \
             line for only this host and user, and reload"
        }
        _ if why.starts_with("database ") && has(&["does not exist"]) => {
            "end the URL with an existing database, such as /postgres"
        }
        _ if has(&["not permitted to log in"]) => "use a monitoring role that has LOGIN (ALTER ROLE … LOGIN)",
        _ if has(&["pg_hba.conf rejects", "unsupported authentication"]) => {
            "the first matching line of pg_hba.conf applies, so add an earlier scram-sha-256 line for only this host \
             and user, and reload"
        }
        _ if has(&["channel binding"]) => "channel_binding=require needs sslmode=require and a SCRAM password",
        _ if has(&["pg_hba.conf"]) => {
            "check the user name, and if pg_hba.conf has no line for this host and user, add a scram-sha-256 line \
             for only them. An edited pg_hba.conf applies only after SELECT pg_reload_conf()"
        }
        _ if has(&["permission denied for database"]) => {
            "run GRANT CONNECT ON DATABASE for this user, or end the URL with another database"
        }
        _ if has(&["unsupported startup parameter"]) => "connect to PostgreSQL directly, not to a pooler",
        _ => return None,
    };
    Some(remedy.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sqlstates_classify_errors() {
        for (state, text, refusal) in [
            ("28P01", "Zugriff verweigert", Refusal::Login),
            ("42501", "Zugriff verweigert", Refusal::Privilege),
            ("53300", "sorry, too many clients already", Refusal::Other),
            ("53300", "too many connections for role \"unum\"", Refusal::AccountLimit),
        ] {
            assert_eq!(server_error(state, text.into()).refusal(), Some(refusal));
        }
    }
}
