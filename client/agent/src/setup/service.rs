//! The agent's systemd service, as root sees it.

use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::Command;

use crate::readers::system_user::{SystemUser, process_status};

/// The group that may read the databases' log files on Debian, and the journal.
const LOG_GROUP: &str = "adm";

/// The identity of the service.
#[derive(Debug)]
pub struct Service {
    /// The ID of its user.
    pub uid: u32,
    /// Its main process, unless it is stopped.
    pub pid: Option<u32>,
    /// Whether it has its own `/tmp` and `/var/tmp`.
    pub has_private_tmp: bool,
    user: String,
    /// Names or IDs. The first is the primary group.
    groups: Vec<String>,
}

/// Runs a program, and returns what it printed.
fn output(program: &str, arguments: &[&str]) -> Result<String, String> {
    let output = Command::new(program).args(arguments).output();
    let output = output.map_err(|error| format!("cannot run {program}: {error}"))?;
    if !output.status.success() {
        return Err(format!("{program} failed: {}", String::from_utf8_lossy(&output.stderr).trim()));
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

impl Service {
    /// The name of the unit.
    pub const UNIT: &'static str = "unum-agent.service";

    /// Returns `None` unless this process is root, and systemd has the unit with another user.
    pub fn find() -> Result<Option<Self>, String> {
        if !rustix::process::geteuid().is_root() || !Path::new("/run/systemd/system").exists() {
            return Ok(None);
        }
        let property = |name: &str| output("systemctl", &["show", "--value", "--property", name, Self::UNIT]);
        let user = property("User")?;
        if user.is_empty() {
            return Ok(None);
        }
        let uid = output("id", &["-u", &user])?.parse::<u32>().map_err(|_| format!("the user {user} has no ID"))?;
        // A command that joined it would be root with all capabilities, in an environment that the agent can alter.
        if uid == 0 {
            return Ok(None);
        }
        // A process that systemd is still setting up has root's groups. The ID of a stopped service is 0.
        let has_user = |pid: &u32| SystemUser::running(*pid).is_some_and(|running| running.uid == uid);
        let pid = property("MainPID")?.parse::<u32>().ok().filter(has_user);
        let groups = match pid {
            // A running process lacks the groups that its user has gained since.
            Some(pid) => [process_status(pid, "Gid")?, process_status(pid, "Groups")?],
            None => [output("id", &["-G", &user])?, property("SupplementaryGroups")?],
        };
        let groups = groups.join(" ").split_whitespace().map(str::to_owned).collect();
        Ok(Some(Self { uid, pid, has_private_tmp: property("PrivateTmp")? != "no", user, groups }))
    }

    /// Whether the service is running with this file on its command line.
    pub fn has_argument(&self, path: &Path) -> bool {
        let command_line = self.pid.and_then(|pid| std::fs::read(format!("/proc/{pid}/cmdline")).ok());
        let (Some(command_line), Ok(path)) = (command_line, std::path::absolute(path)) else { return false };
        command_line.split(|byte| matches!(*byte, 0 | b'=')).any(|word| word == path.as_os_str().as_bytes())
    }

    /// The words that make root run a command with the service's user, groups and, if it is running, namespaces.
    pub fn wrapper(&self) -> Vec<String> {
        let (uid, groups) = (self.uid, self.groups.join(","));
        let group = self.groups.first().map_or("", String::as_str);
        // The service may control its mounts, so nsenter changes the user itself, before it runs a program from them.
        let become_user = match self.pid {
            Some(pid) => format!("-- nsenter --target={pid} --mount --net --setuid={uid}"),
            None => format!("--reuid={uid}"),
        };
        let words = format!("setpriv --regid={group} --groups={groups} --no-new-privs {become_user} --");
        words.split_whitespace().map(str::to_owned).collect()
    }

    /// Lets the service read the system's logs. Describes the change, unless its user already has the group.
    pub(super) fn allow_logs(&self) -> Result<Option<String>, String> {
        let user = self.user.as_str();
        if output("id", &["-Gn", user])?.split_whitespace().any(|group| group == LOG_GROUP) {
            return Ok(None);
        }
        output("usermod", &["--append", "--groups", LOG_GROUP, user])?;
        let mut change = format!("Changed the user {user}: added the group {LOG_GROUP}, which may read system logs.");
        if self.pid.is_some() {
            output("systemctl", &["restart", Self::UNIT]).map_err(|why| format!("{change} Then {why}"))?;
            change += &format!(" Restarted {}.", Self::UNIT);
        }
        Ok(Some(change))
    }
}
