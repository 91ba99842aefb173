//! Operating system errors with their remedies. Internal to Unum; no stability guarantee.

use std::io::{Error, ErrorKind};
use std::path::Path;

/// The error's message, and a remedy if its kind has one.
pub fn explain(error: &Error) -> String {
    remedy(error).map_or_else(|| error.to_string(), |remedy| format!("{error}; {remedy}"))
}

/// Like [`explain`], for a path that the user wrote. The result does not include the path.
pub fn explain_at(path: impl AsRef<Path>, error: &Error) -> String {
    match path_remedy(path.as_ref(), error) {
        Some(remedy) => format!("{error}; {remedy}"),
        None => error.to_string(),
    }
}

/// Replaces a secret's location in an error, if the location may be the secret itself.
pub const HIDDEN_NAME: &str = "(name hidden, since it may be the secret itself)";

/// Whether a secret's file, which failed to open with `error`, may have been specified as the secret itself.
pub fn may_be_secret(path: &Path, error: &Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidFilename)
        && !["/", "~", ".", "..", "$HOME"].iter().any(|start| path.starts_with(start))
}

/// Like [`remedy`], but also recognizes an unexpanded ~ or variable.
pub fn path_remedy(path: &Path, error: &Error) -> Option<&'static str> {
    let path = path.to_string_lossy();
    Some(match error.kind() {
        kind if kind != ErrorKind::NotFound => return remedy(error),
        _ if path.starts_with('~') || path.contains('$') => {
            "~ and variables are not expanded here, so use an absolute path"
        }
        _ => return remedy(error),
    })
}

/// The remedy for the error's kind.
pub fn remedy(error: &Error) -> Option<&'static str> {
    Some(match error.kind() {
        ErrorKind::NotFound => "check the path, and that its directory exists",
        ErrorKind::PermissionDenied => {
            "if the path is Unum's own, use its service account or correct the owner; otherwise keep the owner, and \
             give this user access through a group or an ACL"
        }
        ErrorKind::IsADirectory => "specify a file",
        ErrorKind::NotADirectory => "specify a directory",
        ErrorKind::AlreadyExists => "choose another path",
        ErrorKind::ReadOnlyFilesystem => "choose a path on a writable file system",
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => "free disk space, or choose another file system",
        ErrorKind::ConnectionRefused => "check the address, and that the server is running",
        ErrorKind::TimedOut | ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable => {
            "check the address and the firewall"
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_bare_name_may_be_a_secret() {
        for (path, expected) in [("hunter2", true), ("aGk/aGk=", true), (".x", true), ("/a", false), ("./a", false)] {
            assert_eq!(may_be_secret(Path::new(path), &ErrorKind::NotFound.into()), expected, "{path}");
            assert!(!may_be_secret(Path::new(path), &ErrorKind::PermissionDenied.into()));
        }
    }

    #[test]
    fn files_of_other_programs_keep_their_owner() {
        assert!(explain(&ErrorKind::PermissionDenied.into()).contains("otherwise keep the owner"));
    }

    #[test]
    fn only_a_missing_path_gets_a_remedy_for_its_spelling() {
        assert!(explain_at("~/a", &ErrorKind::NotFound.into()).ends_with("use an absolute path"));
        assert!(explain_at("~/a", &ErrorKind::IsADirectory.into()).ends_with("; specify a file"));
        assert_eq!(explain_at("~/a", &Error::other("cause")), "cause");
    }
}
