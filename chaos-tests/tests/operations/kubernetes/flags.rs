//! The flags that the pod template relies on: environment variables, several `--join` addresses and `--id auto`.

use std::net::TcpListener;
use std::path::Path;

use tokio::net::TcpSocket;
use unum_chaos_tests::harness::cluster::{Cluster, Process, binary, run, until};
use unum_client::Change;

/// The arguments of `env` that run `unumd serve` in `directory`.
fn serve(directory: &Path, variables: &str, flags: &str) -> anyhow::Result<Vec<String>> {
    let (directory, unumd) = (directory.display().to_string(), binary("unumd")?.display().to_string());
    let words = ["-C", &directory].into_iter().chain(variables.split_whitespace()).chain([unumd.as_str(), "serve"]);
    Ok(words.chain(flags.split_whitespace()).map(str::to_owned).collect())
}

/// Every case fails before it listens, with a message that shows which values were in effect.
#[test]
#[ignore = "area tier"]
fn command_line_overrides_the_environment_which_overrides_the_config_file() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let file = "[replica]\nid = 1\ndata_dir = 'd'\ncerts = 'from-file'\ninitial_cluster = '1=localhost:1'\n";
    std::fs::write(directory.path().join("f.toml"), file)?;
    std::fs::write(directory.path().join("open.toml"), "[replica]\ninsecure = true\nlisten = '0.0.0.0:0'\n")?;
    let auto = "--id auto --data-dir d --join localhost:1 --advertise localhost:2";
    for (variables, flags, code, expected) in [
        ("UNUMD_CONFIG=f.toml", "", 78, "from-file"),
        ("UNUMD_CERTS=", "--config f.toml", 78, "from-file"),
        ("UNUMD_CERTS=from-env", "--config f.toml", 78, "from-env"),
        ("UNUMD_CERTS=from-env", "--config f.toml --certs from-flag", 78, "from-flag"),
        // A flag also overrides conflicting flags from lower-precedence sources (command line, then environment, then
        // file).
        ("UNUMD_INSECURE=true", "--config f.toml --certs from-flag", 78, "from-flag"),
        ("UNUMD_JOIN=localhost:1,no-port", "--config f.toml", 78, "--join: \"no-port\""),
        ("UNUMD_ID=1 UNUMD_DATA_DIR=d UNUMD_INSECURE=false", "--config open.toml", 78, "authentication is disabled"),
        ("UNUMD_ID=1 UNUMD_DATA_DIR=d UNUM_CERTS=mine", "--listen 0.0.0.0:0", 78, "authentication is disabled"),
        ("UNUMD_SINGLE=yes", "--data-dir d", 64, "UNUMD_SINGLE: use true or false"),
        ("UNUMD_LISTEN=nonsense", "--single --data-dir d", 64, "read from UNUMD_LISTEN"),
        ("UNUMD_LOG_FORMAT=nonsense", "--single --data-dir d", 64, "--log-format"),
        ("", "--id 1 --data-dir d --join localhost:1 --initial-cluster 1=localhost:2", 64, "cannot be used with"),
        ("", "--id 1 --data-dir d --authority ca", 78, "--authority requires --id auto"),
        ("", "--id auto --data-dir d", 78, "--id auto requires --join and --advertise"),
        ("UNUMD_CERTS=c", auto, 78, "--certs cannot be used with --id auto"),
        ("UNUMD_AUTHORITY=ca", auto, 78, "no CA found in directory ca"),
        ("UNUMD_LISTEN=0.0.0.0:0", auto, 78, "authentication is disabled"),
    ] {
        let args = serve(directory.path(), variables, flags)?;
        let output = run(Path::new("env"), &args.iter().map(String::as_str).collect::<Vec<_>>(), "")?;
        assert!(output.code == Some(code) && output.stderr.contains(expected), "{variables} {flags}: {output:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn joining_skips_dead_addresses_and_removes_an_old_member_only_after_it_stops_listening() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    // This address is reserved and refuses connections.
    let socket = TcpSocket::new_v4()?;
    socket.bind("127.0.0.1:0".parse()?)?;
    let (dead, live) = (socket.local_addr()?, &cluster.member(1).addr);
    let start = |name: &str, flags: String| {
        let flags =
            format!("{flags} --data-dir {name} --join {dead},{live} --listen 127.0.0.1:0 --http-listen 127.0.0.1:0");
        Process::spawn(Path::new("env"), &serve(cluster.dir(), "", &flags)?, &cluster.dir().join(format!("{name}.log")))
    };
    let has_member = async |id: u64| client.status().await.unwrap().members.iter().any(|member| member.id == id.into());

    let fixed = start("fixed", format!("--id 7 --advertise {dead}"))?;
    until("replica 7 has joined", async || has_member(7).await.then_some(()))
        .await
        .inspect_err(|_| eprintln!("{}", fixed.log()))?;

    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?.to_string();
    client.change(Change::add_member(8.into(), &address)?).await?;
    let auto = start("auto", format!("--id auto --advertise {address}"))?;
    until("the listener is noticed", async || auto.log().contains("a process is listening there").then_some(()))
        .await?;
    assert!(has_member(8).await);
    drop(listener);
    until("replica 8 is removed", async || (!has_member(8).await).then_some(())).await
}
