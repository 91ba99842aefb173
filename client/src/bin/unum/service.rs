//! Continues a command that root started inside `unum-agent.service`, so that its checks agree with the agent.
//!
//! The command restarts twice. As root, it enters the service's namespaces and takes its user and groups. As that user,
//! it takes the service's environment, which the agent can alter and so must not reach a program that runs as root.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::Path;

use unum_agent::setup::Service;
use unum_sdk::Error;

use crate::output;
use crate::owner::{Inherit, other_owner, this_command, wrapped};

/// The process ID of the service that this command has joined, or 0 if the service is stopped.
const PID_VARIABLE: &str = "UNUM_SERVICE_PID";

/// The caller's working directory, which entering a mount namespace resets. Set only between the two restarts.
const DIRECTORY_VARIABLE: &str = "UNUM_CALLER_DIRECTORY";

/// Whether the service is running, if this command has joined it.
pub(crate) fn is_running() -> Option<bool> {
    std::env::var_os(PID_VARIABLE).map(|pid| pid != "0")
}

/// Adds the likely cause to the error of a command that has joined the service, if it names a file that the service hides.
pub(crate) fn explained(error: Error) -> Error {
    let mut paths = std::env::args_os().filter_map(|argument| temporary_path(&argument.to_string_lossy()));
    // A PostgreSQL URL names the socket's directory, and the sandbox has a /tmp and a /var/tmp of its own.
    let is_hidden = |path: &Path| !path.exists() || ["/tmp", "/var/tmp"].map(Path::new).contains(&path);
    match (error, paths.find(|path| is_running() == Some(true) && is_hidden(Path::new(path)))) {
        (Error::Refused(why), Some(path)) => Error::Refused(format!(
            "{why}. The sandbox of {} has its own /tmp and /var/tmp, so it cannot see {path}; use another directory, \
             such as /run or /etc",
            Service::UNIT
        )),
        (error, _) => error,
    }
}

/// The path in a temporary directory that an argument or its URL names.
fn temporary_path(argument: &str) -> Option<String> {
    let decoded = argument.replace("%2F", "/").replace("%2f", "/");
    let is_temporary =
        |part: &&str| ["/tmp", "/var/tmp"].iter().any(|directory| Path::new(part).starts_with(directory));
    decoded.split(['=', '&', '?', '@', ':']).find(is_temporary).map(str::to_owned)
}

/// Restarts the command in the service, if that uses `config` or, without one, owns `state_dir`. If the command could not
/// run there, warns and returns.
pub(crate) fn join(state_dir: &Path, config: Option<&Path>, inherit: Inherit) -> Result<(), Error> {
    let restarted = match (std::env::var(PID_VARIABLE).ok(), std::env::var_os(DIRECTORY_VARIABLE)) {
        (Some(pid), Some(directory)) => take_environment(&pid, &directory, state_dir, inherit),
        (Some(_), None) => Ok(()),
        (None, _) => match find(state_dir, config) {
            Ok(service) => service.map_or(Ok(()), |service| enter(&service, state_dir, inherit)),
            Err(why) => {
                output::warn(&format!("the checks run outside {}: {why}", Service::UNIT));
                Ok(())
            }
        },
    };
    restarted.map_err(|error| Error::Refused(format!("cannot join {}: {error}", Service::UNIT)))
}

fn find(state_dir: &Path, config: Option<&Path>) -> Result<Option<Service>, String> {
    let is_used = |service: &Service| match config {
        Some(path) => service.has_argument(path),
        None => other_owner(state_dir).is_some_and(|owner| owner.uid() == service.uid),
    };
    let Some(service) = Service::find()?.filter(is_used) else { return Ok(None) };
    require(&service, ("-x", "run"), &std::env::current_exe().map_err(|error| error.to_string())?)?;
    if config.is_none() {
        require(&service, ("-w", "write to"), &std::path::absolute(state_dir).map_err(|error| error.to_string())?)?;
    }
    Ok(Some(service))
}

/// Fails unless `test FLAG PATH` succeeds in the service.
fn require(service: &Service, (flag, verb): (&str, &str), path: &Path) -> Result<(), String> {
    let tested = wrapped(&service.wrapper(), Path::new("test"), Inherit::Known).arg(flag).arg(path).output();
    let tested = tested.map_err(|error| format!("cannot run setpriv: {error}"))?;
    match String::from_utf8_lossy(&tested.stderr).trim() {
        _ if tested.status.success() => Ok(()),
        "" => Err(format!("it cannot {verb} {}", path.display())),
        printed => Err(printed.to_owned()),
    }
}

/// Returns only if it fails.
fn enter(service: &Service, state_dir: &Path, inherit: Inherit) -> io::Result<()> {
    let mut command = this_command(&service.wrapper(), &std::path::absolute(state_dir)?, inherit)?;
    command.env(PID_VARIABLE, service.pid.unwrap_or(0).to_string());
    if service.pid.is_some() {
        command.env(DIRECTORY_VARIABLE, std::env::current_dir().unwrap_or_else(|_| "/".into()));
    } else {
        output::note(&format!(
            "{} is stopped, so the checks lack its sandbox and credentials; once it runs, use `sudo unum agent --check`",
            Service::UNIT
        ));
        let path = std::env::args_os().find_map(|argument| temporary_path(&argument.to_string_lossy()));
        if let Some(path) = path.filter(|_| service.has_private_tmp) {
            output::warn(&format!(
                "the sandbox of {} has its own /tmp and /var/tmp, so the agent will not see {path}; use another \
                 directory, such as /run or /etc",
                Service::UNIT
            ));
        }
    }
    Err(command.exec())
}

/// Restarts the command with the service's variables. Of the caller's, only Unum's own remain.
fn take_environment(pid: &str, directory: &OsStr, state_dir: &Path, inherit: Inherit) -> io::Result<()> {
    if let Err(error) = std::env::set_current_dir(directory) {
        tracing::debug!(%error, "the service cannot use the working directory, so relative paths start at /");
    }
    // These would act as the command's arguments.
    let withheld: &[&str] = match inherit {
        Inherit::Known => &["UNUM_ENROLL", "UNUM_DB_PASSWORD", "UNUM_COLLECTOR_PASSWORD"],
        Inherit::AllButAdmin => &["UNUM_ENROLL"],
    };
    let environ = match std::fs::read(format!("/proc/{pid}/environ")) {
        Ok(environ) => environ,
        // The service has just exited, or has capabilities that this process lacks.
        Err(error) => {
            output::warn(&format!("the checks lack the environment of {}: {error}", Service::UNIT));
            return Ok(());
        }
    };
    let mut command = this_command(&[], state_dir, inherit)?;
    command.env_clear().envs(variables(&environ, withheld));
    let is_own = |name: &OsString| name.as_bytes().starts_with(b"UNUM_") || name == "RUST_LOG";
    command.envs(std::env::vars_os().filter(|(name, _)| is_own(name))).env_remove(DIRECTORY_VARIABLE);
    Err(command.exec())
}

/// Parses the contents of `/proc/PID/environ`.
fn variables(environ: &[u8], withheld: &[&str]) -> Vec<(OsString, OsString)> {
    let mut variables = Vec::new();
    for entry in environ.split(|byte| *byte == 0) {
        let Some(at) = entry.iter().position(|byte| *byte == b'=') else { continue };
        let (name, value) = (&entry[..at], &entry[at + 1..]);
        if !withheld.iter().any(|other| other.as_bytes() == name) {
            variables.push((OsStr::from_bytes(name).to_owned(), OsStr::from_bytes(value).to_owned()));
        }
    }
    variables
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn temporary_paths_are_found_in_options_and_urls() {
        for (argument, expected) in [
            ("mysql://unum@localhost?socket=%2Fvar%2Ftmp%2Fmysql.sock&a=b", Some("/var/tmp/mysql.sock")),
            ("--password-file=/tmp/password", Some("/tmp/password")),
            ("/srv/tmp/password", None),
        ] {
            assert_eq!(temporary_path(argument).as_deref(), expected);
        }
    }

    #[test]
    fn service_variables_keep_equals_signs_and_omit_withheld_names() {
        let found = variables(b"A=b=c\0UNUM_ENROLL=token\0EMPTY=\0", &["UNUM_ENROLL"]);
        let expected = [("A", "b=c"), ("EMPTY", "")].map(|(name, value)| (OsString::from(name), OsString::from(value)));
        assert_eq!(found, expected);
    }
}
