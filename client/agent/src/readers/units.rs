//! The systemd units of local database servers. The functions block on `/proc`.

/// The system service that a process belongs to, if its program has one of these names. A server in a container reports
/// an ID that means another process on this host.
pub(crate) fn of_process(pid: u32, programs: &[&str]) -> Option<String> {
    let cgroups = runs(pid, programs).then(|| read(pid, "cgroup"))?;
    service(&cgroups)
}

/// The service of the MySQL or MariaDB server, if the host runs exactly one. Such a server does not report its process
/// ID, and only its own user can read its PID file.
pub(crate) fn of_mysql() -> Option<String> {
    const PROGRAMS: [&str; 2] = ["mariadbd", "mysqld"];
    let entries = std::fs::read_dir("/proc").ok()?.flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let servers: Vec<u32> = pids.filter(|pid| runs(*pid, &PROGRAMS)).collect();
    let [pid] = servers[..] else { return None };
    // Another service, such as a process supervisor, has other output too.
    of_process(pid, &PROGRAMS).filter(|unit| unit.starts_with("mariadb") || unit.starts_with("mysql"))
}

pub(crate) fn restart_advice(unit: Option<&str>) -> String {
    match unit {
        Some(unit) => format!("To apply the settings, restart the server: sudo systemctl restart {unit}"),
        None => "To apply the settings, restart the server.".to_owned(),
    }
}

/// Whether the process runs a program with one of these names.
pub(crate) fn runs(pid: u32, programs: &[&str]) -> bool {
    programs.contains(&read(pid, "comm").trim())
}

/// A file of the process in `/proc`. Empty if the process has exited or is hidden.
pub(crate) fn read(pid: u32, name: &str) -> String {
    std::fs::read_to_string(format!("/proc/{pid}/{name}")).unwrap_or_default()
}

/// The system service in the text of `/proc/PID/cgroup`.
fn service(cgroups: &str) -> Option<String> {
    let mut names = cgroups.lines().filter_map(|line| line.split_once(":/system.slice/")?.1.rsplit('/').next());
    names.find(|name| name.ends_with(".service")).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_system_service_is_a_unit() {
        let debian = "0::/system.slice/system-postgresql.slice/postgresql@15-main.service\n";
        assert_eq!(service(debian).as_deref(), Some("postgresql@15-main.service"));
        for other in ["0::/user.slice/user-0.slice/user@0.service", "0::/system.slice/docker-1f.scope", "0::/"] {
            assert_eq!(service(other), None);
        }
    }
}
