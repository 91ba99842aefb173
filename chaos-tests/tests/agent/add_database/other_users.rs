//! The agent has a user of its own, as in its systemd service.

use std::os::unix::fs::MetadataExt;
use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use unum_chaos_tests::harness::cluster::{Process, binary, until};
use unum_chaos_tests::harness::databases::{Database, Kind};
use unum_chaos_tests::harness::host::{missing, sh, skip};
use unum_chaos_tests::harness::namespace::Namespace;

use super::Host;

/// The UID of an agent's user. No other test uses it.
const AGENT_USER: u32 = 65_432;

/// The environment, the arguments and the standard input's name of each process that the agent's user can inspect.
fn visible_to_agent_user() -> Result<String> {
    let script = r#"for p in /proc/[0-9]*; do
        [ -O $p ] && grep -qa database $p/cmdline && cat $p/environ $p/cmdline && readlink $p/fd/0; done"#;
    let mut shell = Command::new("setpriv");
    // The script also finds its own shell, so that must not have the variables of the test run.
    shell.env_clear().args([format!("--reuid={AGENT_USER}"), format!("--regid={AGENT_USER}")]);
    Ok(String::from_utf8_lossy(&shell.args(["--clear-groups", "sh", "-c", script]).output()?.stdout).into_owned())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn agent_user_never_gets_the_credentials_of_root() -> Result<()> {
    if let Some(why) = missing(true, &[]) {
        skip(&why);
        return Ok(());
    }
    let Some(database) = Database::start_current(Kind::Redis, &[]).await? else { return Ok(()) };
    database.query("CONFIG SET requirepass hush")?;
    let host = Host::start().await?;
    let state = host.state.path();
    std::os::unix::fs::chown(state, Some(AGENT_USER), Some(AGENT_USER))?;
    // The agent's user may be unable to reach the build directory.
    let program = state.join("unum");
    sh("install", &["-m755", binary("unum")?.to_str().unwrap(), program.to_str().unwrap()])?;
    let input = host.cluster.dir().join("hush");
    std::fs::write(&input, "hush\n")?;
    let command = |password: &str| -> Result<Command> {
        let mut command = Command::new(&program);
        command.args(["database", "add", &format!("redis://127.0.0.1:{}", database.port), "--admin", "default"]);
        command.env_clear().env("UNUM_STATE_DIR", state).env("UNUM_ENDPOINTS", &host.cluster.member(1).addr);
        command.envs(["UNUM_ADMIN_PASSWORD", "PGPASSWORD", "MYSQL_PWD", "ANY_NAME"].map(|name| (name, password)));
        command.stdin(std::fs::File::open(&input)?).stdout(Stdio::piped()).stderr(Stdio::piped());
        Ok(command)
    };
    let rejected = command("wrong")?.output()?;
    let error = String::from_utf8_lossy(&rejected.stderr);
    ensure!(rejected.status.code() == Some(1) && error.contains("cannot log in as default"), "{rejected:?}");

    // The command waits for this lock once it runs as the agent's user.
    let lock = std::fs::File::open(state)?;
    lock.lock()?;
    let running = command("hush")?.spawn()?;
    let visible = until("the command runs as the agent's user", async || {
        visible_to_agent_user().ok().filter(|text| text.contains("--admin"))
    })
    .await;
    drop(lock);
    let added = running.wait_with_output()?;
    let visible = visible?;
    ensure!(!visible.contains("hush"), "{visible}");
    ensure!(added.status.success() && added.stdout.is_empty(), "{added:?}");

    // The agent's user could have changed the entry's URL, so root does not send it a password unattended.
    let url = format!("redis://unum@127.0.0.1:{}", database.port);
    let listed = host.succeeds(&format!("database list --config {}", state.join("agent.toml").display()), "")?;
    for (node, is_accepted) in [(listed.split(' ').next().unwrap(), false), (url.as_str(), true)] {
        let mut allow = Command::new(&program);
        allow.args(["database", "allow", node, "kill", "--admin", "default"]).env_clear();
        let output = allow.env("UNUM_STATE_DIR", state).env("UNUM_ADMIN_PASSWORD", "hush").output()?;
        let expected = if is_accepted { "+client|kill" } else { url.as_str() };
        let is_explained = String::from_utf8_lossy(&output.stderr).contains(expected);
        ensure!(output.status.success() == is_accepted && is_explained && output.stdout.is_empty(), "{output:?}");
    }
    for entry in state.read_dir()? {
        let path = entry?.path();
        assert!(path == program || path.metadata()?.uid() == AGENT_USER, "{path:?}");
    }
    Ok(())
}

/// As under systemd, the agent can read neither the server's PID file nor its sockets.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn process_of_another_users_mariadb_is_found() -> Result<()> {
    const USERS: [u32; 2] = [65_430, 65_431];
    if let Some(why) = missing(true, &[]) {
        skip(&why);
        return Ok(());
    }
    let Some(mut database) = Database::start_current(Kind::Mariadb, &[]).await? else { return Ok(()) };
    database.stop()?;
    let host = Host::start().await?;
    let (state, port) = (host.state.path().display().to_string(), database.port);
    sh("install", &["-m755", binary("unum")?.to_str().unwrap(), &state])?;
    let spawn = |user: u32, directory: &str, command: String| {
        sh("chown", &["-R", &user.to_string(), directory])?;
        let words = format!("--reuid={user} --regid={user} --clear-groups {command}");
        let log = host.cluster.dir().join(format!("{user}.log"));
        Process::spawn("setpriv".as_ref(), &Vec::from_iter(words.split(' ').map(str::to_owned)), &log)
    };
    let (data, address) = (database.path("data"), format!("--bind-address=127.0.0.1 --port={port}"));
    let server = format!("mariadbd --no-defaults --datadir={data} --tmpdir={data} --socket={data}/socket {address}");
    let _server = spawn(USERS[0], &database.path(""), server)?;
    let file = format!(
        "endpoints = {:?}\nstate_dir = '{state}'\n[[node]]\ntype = 'db'\nid = 'n'\ninterval = '1s'\n\
         [[node.source]]\nkind = 'mysql'\ninterval = '1s'\nurl = 'mysql://root@127.0.0.1:{port}'\n",
        host.cluster.endpoints()
    );
    std::fs::write(format!("{state}/agent.toml"), file)?;
    let _agent = spawn(USERS[1], &state, format!("{state}/unum agent --config {state}/agent.toml"))?;
    host.awaits("SELECT 1 FROM cluster_node_infos WHERE node_id = 'n' AND process_memory > 20e6").await
}

/// Starts a process that has its own `/var/tmp`, and a `systemctl` that names it as the service. Then runs the arguments.
const BESIDE_SERVICE: &str = r#"set -e
mount -t tmpfs -o mode=755 tmpfs /run
mkdir -p /run/systemd/system /run/bin
unshare --mount sh -c 'mount -t tmpfs tmpfs /var/tmp
    exec setpriv --reuid=nobody --regid=nogroup --clear-groups sleep 60' > /dev/null 2>&1 &
trap "kill $!" EXIT
until grep -qs sleep /proc/$!/comm; do kill -0 $!; sleep 0.1; done
echo "case \$4 in User) echo nobody ;; MainPID) echo $! ;; esac" | sed '1i #!/bin/sh' > /run/bin/systemctl
chmod +x /run/bin/systemctl
PATH=/run/bin:$PATH "$@""#;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn file_that_the_service_cannot_see_is_explained() -> Result<()> {
    if let Some(why) = Namespace::unavailable() {
        skip(&why);
        return Ok(());
    }
    let Some(database) = Database::start_current(Kind::Redis, &[]).await? else { return Ok(()) };
    database.query("ACL SETUSER unum on >hush +@all")?;
    let (host, hidden) = (Host::start().await?, tempfile::tempdir_in("/var/tmp")?);
    let (state, namespace) = (host.state.path(), Namespace::new(&["mount"])?);
    sh("install", &["-m755", binary("unum")?.to_str().unwrap(), state.to_str().unwrap()])?;
    for (directory, is_visible) in [(hidden.path(), false), (state, true)] {
        let file = directory.join("password");
        std::fs::write(&file, "hush")?;
        sh("chown", &["-R", "nobody:nogroup", directory.to_str().unwrap(), state.to_str().unwrap()])?;
        let mut add = namespace.command("sh");
        add.args(["-c", BESIDE_SERVICE, "sh"]).arg(state.join("unum"));
        add.args(["database", "add", &format!("redis://unum@127.0.0.1:{}", database.port), "--password-file"])
            .arg(file);
        let output = add.env("UNUM_STATE_DIR", state).env("UNUM_ENDPOINTS", &host.cluster.member(1).addr).output()?;
        let is_explained = String::from_utf8_lossy(&output.stderr).contains("has its own /tmp and /var/tmp");
        ensure!(output.status.success() == is_visible && is_explained != is_visible, "{output:?}");
    }
    Ok(())
}
