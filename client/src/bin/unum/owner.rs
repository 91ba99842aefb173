//! Continues a command that root started as the owner of the agent's state directory, without root's credentials.

use std::ffi::OsStr;
use std::fs::Metadata;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode};

use unum_agent::setup::{ADMIN_PASSWORD_VARIABLE, Administrator};
use unum_sdk::Error;

/// Set in a process whose environment has been filtered.
const FILTERED_VARIABLE: &str = "UNUM_ENVIRONMENT_FILTERED";

/// Set in a process whose standard input is the channel to the root process.
const CHANNEL_VARIABLE: &str = "UNUM_ROOT_CHANNEL";

/// The variables besides Unum's own that `unum database` depends on.
const SYSTEM_VARIABLES: [&str; 12] = [
    "CREDENTIALS_DIRECTORY",
    "HOME",
    "LD_LIBRARY_PATH",
    "PATH",
    "PGSSLMODE",
    "PGSSLROOTCERT",
    "RUST_BACKTRACE",
    "RUST_LOG",
    "SSL_CERT_DIR",
    "SSL_CERT_FILE",
    "TMPDIR",
    "TZ",
];

/// Which of root's environment variables the owner's process gets.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Inherit {
    /// Only those that Unum reads. Any other may hold a password, as `PGPASSWORD` and `SUDO_COMMAND` can.
    Known,
    /// All but the administrator's password, because an agent's sources and commands may read any variable.
    AllButAdmin,
}

impl Inherit {
    fn includes(self, name: &str) -> bool {
        match self {
            Self::Known => {
                SYSTEM_VARIABLES.contains(&name) || (name.starts_with("UNUM_") && !name.starts_with("UNUM_ADMIN"))
            }
            Self::AllButAdmin => name != ADMIN_PASSWORD_VARIABLE,
        }
    }
}

pub(crate) fn other_owner(state_dir: &Path) -> Option<Metadata> {
    state_dir.metadata().ok().filter(|owner| owner.uid() != 0 && rustix::process::geteuid().is_root())
}

/// Whether [`become_owner`] would change the user of a process that may hold the administrator's password.
pub(crate) fn must_keep_admin(state_dir: &Path) -> bool {
    other_owner(state_dir).is_some() && std::env::var_os(CHANNEL_VARIABLE).is_none()
}

/// Runs `program` with a filtered environment, after the words of `wrapper`.
pub(crate) fn wrapped(wrapper: &[String], program: &Path, inherit: Inherit) -> Command {
    let words: Vec<&OsStr> = wrapper.iter().map(OsStr::new).chain([program.as_os_str()]).collect();
    let mut command = Command::new(words[0]);
    command.args(&words[1..]).env_clear();
    command.envs(std::env::vars_os().filter(|(name, _)| inherit.includes(&name.to_string_lossy())));
    command
}

/// The current command, [`wrapped`].
pub(crate) fn this_command(wrapper: &[String], state_dir: &Path, inherit: Inherit) -> io::Result<Command> {
    let mut command = wrapped(wrapper, &std::env::current_exe()?, inherit);
    command.args(std::env::args_os().skip(1));
    command.env("UNUM_STATE_DIR", state_dir).env(FILTERED_VARIABLE, "1");
    Ok(command)
}

/// If run as root, re-executes the command as the owner of the state directory. The agent can then read the files that
/// the command creates.
pub(crate) fn become_owner(state_dir: &Path, inherit: Inherit) -> Result<(), Error> {
    let Some(owner) = other_owner(state_dir) else { return Ok(()) };
    // The user changes before the memory is replaced, so a process with withheld variables first restarts as root.
    let is_filtered = std::env::var_os(FILTERED_VARIABLE).is_some()
        || std::env::vars_os().all(|(name, _)| inherit.includes(&name.to_string_lossy()));
    let error = match this_command(&[], state_dir, inherit) {
        Ok(mut command) if is_filtered => command.uid(owner.uid()).gid(owner.gid()).exec(),
        Ok(mut command) => command.exec(),
        Err(error) => error,
    };
    Err(Error::Refused(format!(
        "cannot run as the owner of {}: {error}; install unum where that user can run it",
        state_dir.display()
    )))
}

/// Repeats the command in a child process, which becomes the owner, and acts for it as the database's administrator.
/// Returns the child's exit code.
pub(crate) async fn serve_child(state_dir: &Path, administrator: &Administrator) -> Result<ExitCode, Error> {
    let failed = |error: io::Error| Error::Refused(format!("cannot run a process for the agent's user: {error}"));
    let (ours, theirs) = UnixStream::pair().map_err(failed)?;
    let mut command = this_command(&[], state_dir, Inherit::Known).map_err(failed)?;
    let mut child = command.env(CHANNEL_VARIABLE, "1").stdin(OwnedFd::from(theirs)).spawn().map_err(failed)?;
    // The command holds a copy of the child's end, which would keep the channel open.
    drop(command);
    let served = administrator.serve(ours, other_owner(state_dir).as_ref()).await;
    let status = child.wait().map_err(failed)?;
    served?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    code.map(ExitCode::from).ok_or_else(|| failed(io::Error::other(status.to_string())))
}

/// The channel to the root process, if this is the child of [`serve_child`].
pub(crate) fn root_process() -> Result<Option<UnixStream>, Error> {
    let channel = std::env::var_os(CHANNEL_VARIABLE).map(|_| io::stdin().as_fd().try_clone_to_owned()).transpose();
    let channel = channel.map_err(|error| Error::Refused(format!("cannot use standard input: {error}")))?;
    Ok(channel.map(UnixStream::from))
}
