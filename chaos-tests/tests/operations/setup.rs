//! Test that the files and instructions from `unum setup` produce a working cluster.

use std::path::{Path, PathBuf};

use unum_chaos_tests::harness::cluster::{Finished, Process, binary, ports, run, until};
use unum_chaos_tests::harness::host::skip_unless;

/// Runs `unum` with its profiles under `home`.
fn unum(home: &Path, args: &[&str]) -> anyhow::Result<Finished> {
    let program = binary("unum")?.display().to_string();
    let config = format!("XDG_CONFIG_HOME={}", home.display());
    run(Path::new("env"), &[&[config.as_str(), "UNUM_PASSWORD=a b", &program], args].concat(), "")
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_starts_from_the_files_of_unum_setup() -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    let (home, out) = (dir.path().join("home"), dir.path().join("cluster"));
    let out_text = out.display().to_string();
    let hosts =
        (0..3).map(|_| Ok(format!("127.0.0.1:{}", ports::free_in_a_row(7)?))).collect::<anyhow::Result<Vec<_>>>()?;
    let setup = ["setup", "--replicas", &hosts.join(","), "--out", &out_text];
    let done = unum(&home, &setup)?;
    assert_eq!(done.code, Some(0), "{done:?}");
    assert_eq!(done.stdout.matches("`unumd serve --config unumd.toml --data-dir data`").count(), 3, "{done:?}");
    // Setup does not overwrite existing output.
    let again = unum(&home, &setup)?;
    assert!(again.code == Some(1) && again.stderr.contains("--out"), "{again:?}");

    let mut replicas = Vec::new();
    for id in 1..=3 {
        let folder = out.join(format!("replica-{id}"));
        // Start as the systemd unit does, but with a local data directory.
        let (at, program) = (folder.display().to_string(), binary("unumd")?.display().to_string());
        let words = ["-C", &at, &program, "serve", "--config", "unumd.toml", "--data-dir", "data"].map(str::to_owned);
        replicas.push(Process::spawn(&PathBuf::from("env"), &words, &folder.join("log"))?);
    }
    let founded = until("the cluster is not bootstrapped", async || {
        unum(&home, &["init"]).ok().filter(|done| done.code == Some(0))
    });
    let founded = founded.await?;
    assert!(founded.stdout.contains("bootstrapped with replicas 1, 2, 3"));
    assert!(founded.stderr.contains("no default login"), "{founded:?}");
    let asked = |user: &str| unum(&home, &["sql", "--format", "csv", "--user", user, "-e", "SELECT current_user()"]);
    let made =
        unum(&home, &["sql", "--bail", "-e", "CREATE USER bob IDENTIFIED BY 'a b'", "-e", "GRANT reader TO bob"])?;
    assert_eq!(made.code, Some(0), "{made:?}");
    // A password user is not authenticated as the owner of the profile's certificate.
    assert!(asked("bob")?.stdout.contains("bob"), "{:?}", asked("bob")?);
    assert_eq!(asked("ann")?.code, Some(4));
    // An existing cluster gets its administrator only if it can be the one that the endpoints describe.
    let too_many = format!("{},127.0.0.1:{}", hosts.join(","), ports::free_in_a_row(1)?);
    let smaller = unum(&home, &["init", "--admin", "dba", "--profile", "default", "--endpoints", &too_many])?;
    assert!(smaller.code == Some(1) && smaller.stderr.contains("already belongs to cluster"), "{smaller:?}");
    let matching = unum(&home, &["init", "--admin", "dba"])?;
    assert!(matching.stdout.contains("log in as dba"), "{matching:?}");
    let wrong = unum(&home, &["status", "--profile", "other"])?;
    assert!(wrong.code == Some(2) && wrong.stderr.contains("profiles/other"), "{wrong:?}");

    // The agent's environment file is complete except for the token.
    let environment = std::fs::read_to_string(out.join("agent/unum-agent.env"))?;
    let active: Vec<_> = environment.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
    assert_eq!(active, [&format!("UNUM_ENDPOINTS={}", hosts.join(",")), "UNUM_CERTS=/var/lib/unum-agent/certs"]);
    Ok(())
}

#[test]
#[ignore = "area tier"]
fn systemd_units_are_unprivileged_and_hardened() -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    let out = dir.path().join("cluster");
    let done = unum(dir.path(), &["setup", "--replicas", "127.0.0.1", "--out", &out.display().to_string()])?;
    assert_eq!(done.code, Some(0), "{done:?}");
    let can_analyze = !skip_unless(&["systemd-analyze", "--version"]);
    for (unit, user) in [("replica-1/unumd.service", "unum"), ("agent/unum-agent.service", "unum-agent")] {
        let unit = out.join(unit);
        assert!(std::fs::read_to_string(&unit)?.contains(&format!("\nUser={user}\n")), "{unit:?}");
        if can_analyze {
            // The threshold is in tenths of the exposure level.
            let args = ["security", "--offline=true", "--threshold=30", &unit.display().to_string()];
            let analysis = run(Path::new("systemd-analyze"), &args, "")?;
            assert_eq!(analysis.code, Some(0), "{analysis:?}");
        }
    }
    Ok(())
}
