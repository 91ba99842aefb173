//! General remedies for errors of the operating system, of libraries and of the cluster.

use std::io::ErrorKind;

/// Fragments of messages, and the remedy for them. The first match applies.
pub(crate) type Remedies = &'static [(&'static [&'static str], &'static str)];

#[rustfmt::skip]
const GENERAL: Remedies = &[
    (&["not a regular file"], "specify one file, not a directory, pipe or device"),
    (&["valid UTF-8"], "use uncompressed UTF-8 text, converted with iconv if necessary"),
    (&["no certificate found", "contains no certificate"], "use a PEM file that has a BEGIN CERTIFICATE line"),
    (&["failed to lookup address"], "check the host name"),
    (&["exit status: 127"], "use a shell command that is installed, with its full path"),
    (&["exit status: 126"], "make the file executable with chmod +x, or read it with cat"),
    (&["command failed with", "command timed out"], "test the command in /bin/sh as the agent's user"),
    (&[" may not call unum."], "use a user's certificate, from `unum cert issue user/NAME`"),
    (&["is a built-in role"], "define your own with CREATE ROLE, or grant to the user directly"),
    (&["without holding it", "has privileges that"], "run it as a user with the admin role"),
    (&["has nothing to roll back"], "choose an applied change from SELECT * FROM config_changes"),
    (&["no other voter can take over"], "start or add another voter, and check it with `unum member list`"),
];

/// For a path that does not exist.
const PATHS: Remedies = &[
    (&["/certificate.pem"], "use a directory that `unum cert issue --out` created"),
    (&["{\"", "[{"], "this is data, not a path: save it to a file, or pipe it to `unum push --file -`"),
    (&["://"], "use a local path, not a URL: download or upload the file separately, for example with curl"),
    (&["~/", "$"], "~ and variables are not expanded here, so use an absolute path"),
    (&["SELECT ", "select "], "specify a path here, or run a statement with `unum sql -e`"),
    (&["*"], "wildcards are not expanded, so specify one file"),
];

#[rustfmt::skip]
const HTTP: Remedies = &[
    (&["status 401", "status 403"], "check the credentials, and any token in the URL"),
    (&["status 404", "status 405", "status 410"], "check the URL's path and port"),
    (&["status 400", "status 415", "status 422"], "check that the server expects this URL scheme and format"),
    (&["status 30"], "use the URL that it redirects to"),
    (&["status 429", "status 50"], "check that server's log, and try again"),
    (&["InvalidContentType"], "this port does not use TLS, so use http://"),
    (&["invalid peer certificate"], "configure the server's CA certificate, and use a host name that its certificate lists"),
    (&["invalid HTTP", "connection closed", "reset by peer"], "check the port, and whether it needs http:// or https://"),
    (&["valid Prometheus sample"], "check that the URL has the metrics path, usually /metrics"),
    (&["timed out", "no answer within"], "check the address and the firewall"),
];

#[rustfmt::skip]
const TOML: Remedies = &[
    (&["duplicate key"], "remove or merge the repeated key or section"),
    (&["map, expected a string", "sequence, expected a string"], "write one quoted string, without brackets or braces"),
    (&["expected a string", "must be quoted"], "put the value in quotes"),
    (&["expected path"], "write the file's path in quotes"),
    (&["expected a boolean", "invalid boolean"], "write true or false in lowercase, without quotes"),
    (&["expected a map", "expected struct"], "write a table, as in { name = \"value\" }"),
    (&[", expected u"], "write an integer in the key's unit, without quotes"),
    (&["expected `=`", "expected key"], "write TOML, as in key = \"value\", with # before comments"),
    (&["escape"], "put a value that has backslashes in single quotes"),
    (&["basic string", "literal string"], "close the quote on the same line"),
    (&["unclosed", "expected `]", "expected `}"], "add the closing bracket"),
    (&["expected `,`", "missing comma"], "separate the items with commas"),
    (&["expected newline", "invalid float", "invalid integer"], "write one key = value per line, with text in quotes"),
];

/// The remedy for a message of the TOML parser.
pub fn for_toml(message: &str) -> Option<&'static str> {
    first_match(TOML, message)
}

/// Appends a remedy to a message that has none. By convention, a remedy follows a semicolon.
pub fn add(message: String) -> String {
    match find(&message) {
        _ if message.starts_with("not permitted")
            && message.contains("; this requires ")
            && !message.contains("GRANT") =>
        {
            format!("{message}; ask an administrator to GRANT it")
        }
        Some(remedy) if !message.contains([';', '\n']) => format!("{message}; {remedy}"),
        _ => message,
    }
}

/// Appends a remedy to the error of an HTTP request, which may quote the response.
pub fn add_for_http(message: String) -> String {
    match first_match(HTTP, &message) {
        Some(remedy) => format!("{message}; {remedy}"),
        None => add(message),
    }
}

pub(crate) fn first_match(remedies: Remedies, message: &str) -> Option<&'static str> {
    remedies.iter().find(|(causes, _)| causes.iter().any(|cause| message.contains(cause))).map(|(_, remedy)| *remedy)
}

fn find(message: &str) -> Option<&'static str> {
    if message.ends_with("too short to send the request") {
        return Some("raise --timeout");
    }
    if message.starts_with("no replica reachable") {
        return Some("check that `unumd serve` is running, and pass its address with --endpoints HOST:PORT");
    }
    if message.starts_with("no answer within") {
        return Some("check that --endpoints has Unum's client port (7400 by default), and run `unum doctor`");
    }
    first_match(GENERAL, message).or_else(|| for_os_error(message))
}

fn for_os_error(message: &str) -> Option<&'static str> {
    let (code, _) = message.rsplit_once("(os error ")?.1.split_once(')')?;
    Some(match std::io::Error::from_raw_os_error(code.parse().ok()?).kind() {
        ErrorKind::NotFound if message.starts_with('@') => "write the path without @",
        ErrorKind::NotFound => first_match(PATHS, message).unwrap_or("check the path, and that its directory exists"),
        ErrorKind::PermissionDenied => "run the command as a user who has access, or change the permissions",
        ErrorKind::IsADirectory => "specify a file",
        ErrorKind::NotADirectory => "specify a directory",
        ErrorKind::AlreadyExists => "choose another path",
        ErrorKind::ReadOnlyFilesystem => "choose a path on a writable file system",
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => "free disk space, or choose another file system",
        ErrorKind::AddrInUse => "stop the process that uses the port, or choose another port",
        ErrorKind::AddrNotAvailable => "use an IP address of this host",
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
    fn remedy_is_appended_to_an_error_only_once() {
        let message = add(format!("cannot read /: {}", std::fs::read("/").unwrap_err()));
        assert!(message.ends_with("; specify a file"), "{message}");
        assert_eq!(add(message.clone()), message);
    }
}
