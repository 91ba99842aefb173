//! Debian's PgBouncer in transaction mode, in front of a test's PostgreSQL server.

use std::path::Path;

use unum_chaos_tests::harness::cluster::{Process, ports, until};
use unum_chaos_tests::harness::databases::Database;
use unum_chaos_tests::harness::host::{is_root, skip_unless};

const PROGRAM: &str = "/usr/sbin/pgbouncer";

/// Whether PgBouncer is not installed. The test is then reported as skipped.
pub(super) fn is_missing() -> bool {
    skip_unless(&[PROGRAM, "--version"])
}

/// Returns the process and its port. It trusts `users`, and `more` has further lines of its settings.
pub(super) async fn start(
    server: &Database,
    databases: &[String],
    users: &[&str],
    more: &str,
) -> anyhow::Result<(Process, u16)> {
    let (port, [ini, auth_file, log]) =
        (ports::free()?, ["pgbouncer.ini", "users", "pgbouncer.log"].map(|name| server.path(name)));
    std::fs::write(&auth_file, users.iter().map(|user| format!("\"{user}\" \"\"\n")).collect::<String>())?;
    let databases: String =
        databases.iter().map(|name| format!("{name} = host=127.0.0.1 port={}\n", server.port)).collect();
    let settings = format!(
        "[databases]\n{databases}[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\n\
         auth_type = trust\nauth_file = {auth_file}\npool_mode = transaction\n{more}\n{}",
        if is_root() { "user = nobody\n" } else { "" }
    );
    std::fs::write(&ini, settings)?;
    let process = Process::spawn(Path::new(PROGRAM), &[ini], Path::new(&log))?;
    until("PgBouncer listens", async || std::net::TcpStream::connect(("127.0.0.1", port)).ok()).await?;
    Ok((process, port))
}
