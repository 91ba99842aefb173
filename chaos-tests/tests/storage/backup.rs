//! Tests of disaster recovery from a backup or from surviving data directories.

use std::time::Duration;

use unum_chaos_tests::counter::{counter, publisher, read_counter};
use unum_chaos_tests::harness::assert_unanswered;
use unum_chaos_tests::harness::cluster::{Cluster, Finished, Process, Setup, binary, run, until};
use unum_chaos_tests::harness::query::{last_change, reaches};
use unum_client::BackupOptions;
use unum_client::config::{ConfigEntry, ConfigOutcome, ConfigType, config_table};

fn unumd(args: &[&str]) -> anyhow::Result<Finished> {
    run(&binary("unumd")?, args, "")
}

/// Starts a replica of a new cluster at a stopped replica's addresses.
fn serve(cluster: &Cluster, at: u64, id: &str, data_dir: &str, entry: [&str; 2]) -> anyhow::Result<Process> {
    let member = cluster.member(at);
    let addresses = [
        "--mysql-listen",
        "none",
        "--listen",
        &member.addr,
        "--peer-listen",
        &member.peer_addr,
        "--http-listen",
        &member.http_addr,
    ];
    let args = [&["serve", "--id", id, "--data-dir", data_dir][..], &addresses, &entry].concat();
    let args: Vec<String> = args.into_iter().map(str::to_owned).collect();
    Process::spawn(&binary("unumd")?, &args, &cluster.dir().join(format!("new-{id}.log")))
}

async fn until_counts(cluster: &Cluster, at: u64, expected: i64) -> anyhow::Result<()> {
    let client = cluster.client(at)?;
    let count = async || read_counter(&client, "a").await.ok().filter(|value| *value == expected);
    until(&format!("the restored cluster's counter is {expected}"), count).await.map(drop)
}

/// Extracts the state hash from command output.
fn hash(text: &str) -> &str {
    let rest = text.split_once("state hash ").unwrap_or_else(|| panic!("no hash in {text}")).1;
    &rest[..16]
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn new_cluster_is_restored_from_a_backup() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    publisher(&cluster.client(1)?, "a").push(counter(7)).await?;
    let file = cluster.dir().join("backup").display().to_string();
    let saved = cluster.unum(&["backup", "save", &file])?;
    assert_eq!(saved.code, Some(0), "{saved:?}");
    let inspected = run(&binary("unum")?, &["backup", "inspect", &file], "")?;
    assert_eq!((inspected.code, &inspected.stdout), (Some(0), &saved.stdout), "{inspected:?}");
    // This later push must not be in the backup.
    publisher(&cluster.client(1)?, "a").push(counter(8)).await?;
    for id in 1..=3 {
        cluster.kill(id)?;
    }

    let members = format!("1={}", cluster.member(1).peer_addr);
    let old = cluster.member(1).data_dir.display().to_string();
    let new = cluster.dir().join("new").display().to_string();
    let restore = |to: &str| unumd(&["restore", &file, "--id", "1", "--data-dir", to, "--initial-cluster", &members]);
    let refused = restore(&old)?;
    assert!(
        refused.code == Some(78) && refused.stderr.contains("is not empty; specify a new data directory"),
        "{refused:?}"
    );
    let restored = restore(&format!("{new}/"))?;
    assert_eq!(restored.code, Some(0), "{restored:?}");
    let checked = unumd(&["check", "--data-dir", &new])?;
    let pipeline = r#"cat "$1" | "$0" restore - --id 1 --data-dir "$2.piped" --initial-cluster "$3""#;
    let piped = run("sh".as_ref(), &["-c", pipeline, &binary("unumd")?.to_string_lossy(), &file, &new, &members], "")?;
    assert_eq!([&restored, &checked, &piped].map(|ended| hash(&ended.stdout)), [hash(&saved.stdout); 3]);

    let _first = serve(&cluster, 1, "1", &new, ["--initial-cluster", &members])?;
    until_counts(&cluster, 1, 7).await?;
    let joins = cluster.dir().join("joins").display().to_string();
    let _second = serve(&cluster, 2, "4", &joins, ["--join", &cluster.member(1).addr])?;
    until_counts(&cluster, 2, 7).await?;
    publisher(&cluster.client(1)?, "a").push(counter(9)).await?;
    until_counts(&cluster, 2, 9).await?;

    // A replica with its old data directory cannot join the restored cluster.
    cluster.spawn(3)?;
    let stranger = async || cluster.log(3).contains("replica started").then_some(());
    until("the old replica has started", stranger).await?;
    assert_unanswered(read_counter(&cluster.client(3)?.with_timeout(Duration::from_secs(2)), "a").await);
    until_counts(&cluster, 1, 9).await
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_cluster_holds_a_configuration_change_until_it_is_resumed() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let settings = |hz: &str| config_table(["hz", "other"].map(|key| ConfigEntry::new(key, hz, ConfigType::Integer)));
    publisher(&client, "a").push(vec![settings("10")?]).await?;
    client.query("SET CONFIG test hz = 20 ENFORCE").await?;
    let change = last_change(&client).await?;
    let [file, new] = ["backup", "new"].map(|name| cluster.dir().join(name).display().to_string());
    assert_eq!(cluster.unum(&["backup", "save", &file])?.code, Some(0));
    cluster.kill(1)?;

    let members = format!("1={}", cluster.member(1).peer_addr);
    let restored = unumd(&["restore", &file, "--id", "1", "--data-dir", &new, "--initial-cluster", &members])?;
    let has = |part: &str| restored.stdout.contains(part);
    assert!(has(&format!("changes ({change})")) && has("RESUME CHANGE"), "{restored:?}");
    let _replica = serve(&cluster, 1, "1", &new, ["--initial-cluster", &members])?;
    let client = cluster.client(1)?;
    reaches(&client, "SELECT state FROM config_changes", &["held"]).await?;

    let mut node = publisher(&client, "a");
    node.push(vec![settings("50")?]).await?;
    let (applied, mut keys) = tokio::sync::mpsc::unbounded_channel::<String>();
    let _subscription = node.on_config(move |request| {
        applied.send(request.key).unwrap();
        async { ConfigOutcome::Applied }
    });
    // Without the hold, the earlier change would arrive first.
    client.query("SET CONFIG test other = 1 WAIT 30s").await?;
    client.query(&format!("RESUME CHANGE {change} WAIT 30s")).await?;
    assert_eq!([keys.try_recv()?, keys.try_recv()?], ["other", "hz"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_cluster_still_requires_authentication() -> anyhow::Result<()> {
    let mut cluster = Cluster::prepare_with(Setup { certificates: true, ..Setup::plain(1, "") })?;
    cluster.start_all().await?;
    let (header, backup) = cluster.client(1)?.backup(BackupOptions::default(), Vec::new()).await?;
    assert!(header.is_secured, "{header:?}");
    let (file, to) = (cluster.dir().join("backup"), cluster.dir().join("new"));
    std::fs::write(&file, backup)?;
    let (file, to) = (file.display().to_string(), to.display().to_string());
    for (more, is_secured) in [(&[][..], true), (&["--insecure"], false)] {
        let args = ["restore", &file, "--id", "1", "--data-dir", &to, "--initial-cluster", "1=127.0.0.1:7402"];
        let restored = unumd(&[&args, more].concat())?;
        assert!(restored.code == Some(0) && restored.stdout.contains("--certs DIR") == is_secured, "{restored:?}");
        std::fs::remove_dir_all(&to)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_backup_is_rejected_without_restoring() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let file = cluster.dir().join("backup");
    let name = file.display().to_string();
    assert_eq!(cluster.unum(&["backup", "save", &name])?.code, Some(0));
    let whole = std::fs::read(&file)?;
    let mut flipped = whole.clone();
    // Corrupt the header.
    flipped[20] ^= 1;
    let damages = [(&whole[..whole.len() - 8], "truncated in block"), (&flipped, "is damaged"), (b"", "too short")];
    for (damaged, told) in damages {
        std::fs::write(&file, damaged)?;
        let inspected = run(&binary("unum")?, &["backup", "inspect", &name], "")?;
        assert!(inspected.code == Some(1) && inspected.stderr.contains(told), "{inspected:?}");
        let to = cluster.dir().join("restored");
        let to_name = to.display().to_string();
        let restored = unumd(&["restore", &name, "--id", "1", "--data-dir", &to_name, "--initial-cluster", "1=a:1"])?;
        assert!(restored.code == Some(1) && restored.stderr.contains(told), "{restored:?}");
        assert!(!to.exists());
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_from_the_last_replica_keeps_all_acknowledged_writes() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let mut pushing = publisher(&cluster.client(1)?, "a");
    for value in 1..=20 {
        pushing.push(counter(value)).await?;
    }
    // One replica lags, one is permanently lost, and one has all writes.
    cluster.kill(2)?;
    pushing.push(counter(21)).await?;
    cluster.kill(3)?;
    cluster.kill(1)?;
    std::fs::remove_dir_all(&cluster.member(3).data_dir)?;
    let dirs = [1, 2].map(|id| cluster.member(id).data_dir.display().to_string());
    let to = cluster.dir().join("new").display().to_string();
    let members = format!("1={}", cluster.member(1).peer_addr);
    let found = ["--new-cluster", "--to", &to, "--id", "1", "--initial-cluster", &members];
    let recovered = unumd(&[&["recover", "--data-dir", &dirs[1], "--data-dir", &dirs[0]][..], &found].concat())?;
    assert_eq!(recovered.code, Some(0), "{recovered:?}");
    assert!(recovered.stdout.contains(&format!("most up-to-date directory: {}", dirs[0])), "{recovered:?}");
    let replica = serve(&cluster, 1, "1", &to, ["--initial-cluster", &members])?;
    until_counts(&cluster, 1, 21).await?;
    publisher(&cluster.client(1)?, "a").push(counter(22)).await?;
    until_counts(&cluster, 1, 22).await?;
    drop(replica);

    // Recovery rejects directories from different clusters.
    let again = cluster.dir().join("again").display().to_string();
    let found = ["--new-cluster", "--to", &again, "--id", "1", "--initial-cluster", &members];
    let refused = unumd(&[&["recover", "--data-dir", &dirs[0], "--data-dir", &to][..], &found].concat())?;
    assert!(
        refused.code == Some(1)
            && refused.stderr.contains("cannot create a new cluster: the directories belong to different clusters"),
        "{refused:?}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn replicas_that_rejoin_a_restored_cluster_get_their_settings() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(2).await?;
    let until_both_have = async |client: &unum_client::Client, value: &str, after: u64| {
        let sql = format!(
            "SELECT 1 FROM cluster_config WHERE `key` = 'sql.queries_max' AND value = '{value}' AND revision > {after}"
        );
        until("both replicas have the setting", async || {
            client.query(&sql).await.ok().filter(|rows| rows.row_count() == 2)
        })
        .await
    };
    let client = cluster.client(1)?;
    until_both_have(&client, "512", 0).await?;
    client.query("SET CONFIG unum sql.queries_max = 300 WAIT 30s").await?;
    let [file, first, second] =
        ["backup", "first", "second"].map(|name| cluster.dir().join(name).display().to_string());
    let (header, _) = client.backup(BackupOptions::default(), std::fs::File::create(&file)?).await?;
    (1..=2).try_for_each(|id| cluster.kill(id))?;

    let members = format!("1={}", cluster.member(1).peer_addr);
    let restored = unumd(&["restore", &file, "--id", "1", "--data-dir", &first, "--initial-cluster", &members])?;
    assert_eq!(restored.code, Some(0), "{restored:?}");
    let _first = serve(&cluster, 1, "1", &first, ["--initial-cluster", &members])?;
    let _second = serve(&cluster, 2, "2", &second, ["--join", &cluster.member(1).addr])?;
    until_both_have(&cluster.client(1)?, "300", header.revision).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_accepts_a_fresh_volume() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let file = cluster.dir().join("backup").display().to_string();
    let saved = cluster.unum(&["backup", "save", &file])?;
    let volume = cluster.dir().join("volume");
    // `.unfinished/sled` simulates the leftovers of an interrupted restore.
    for name in ["lost+found", ".unfinished/sled"] {
        std::fs::create_dir_all(volume.join(name))?;
    }
    let to = volume.display().to_string();
    let restored = unumd(&["restore", &file, "--id", "1", "--data-dir", &to, "--initial-cluster", "1=a:1"])?;
    assert_eq!(restored.code, Some(0), "{restored:?}");
    assert_eq!(hash(&unumd(&["check", "--data-dir", &to])?.stdout), hash(&saved.stdout));
    assert!(volume.join("lost+found").exists() && !volume.join(".unfinished").exists());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn member_of_a_replaced_cluster_exits_without_serving_even_if_the_new_cluster_is_slow() -> anyhow::Result<()> {
    let (mut cluster, _authority) = Cluster::start_secured(3).await?;
    (1..=3).try_for_each(|id| cluster.kill(id))?;
    let successor = cluster.recover(&[1, 2, 3])?;
    cluster.wait_until_answers(successor).await?;

    cluster.signal(successor, "STOP")?;
    cluster.spawn(2)?;
    let peer_addr = cluster.member(2).peer_addr.clone();
    until("replica 2 listens", async || tokio::net::TcpStream::connect(&peer_addr).await.ok()).await?;
    tokio::time::sleep(Duration::from_millis(700)).await;
    cluster.signal(successor, "CONT")?;

    let (code, log) = cluster.wait_until_ended(2).await?;
    let (_, last_run) = log.rsplit_once("open file limit").expect("every start logs this");
    assert_eq!((code, last_run.contains("replica started")), (Some(78), false), "{log}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn restoring_a_role_does_not_enable_authentication() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    client.query("CREATE ROLE auditors").await?;
    publisher(&client, "a").push(counter(1)).await?;
    let [file, to] = ["backup", "new"].map(|name| cluster.dir().join(name).display().to_string());
    std::fs::write(&file, client.backup(BackupOptions::default(), Vec::new()).await?.1)?;
    cluster.kill(1)?;

    let members = cluster.initial_cluster();
    let restored = unumd(&["restore", &file, "--id", "1", "--data-dir", &to, "--initial-cluster", &members])?;
    assert!(restored.code == Some(0) && !restored.stdout.contains("--certs"), "{restored:?}");
    let _replica = serve(&cluster, 1, "1", &to, ["--initial-cluster", &members])?;
    until_counts(&cluster, 1, 1).await
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_in_place_of_one_member_raises_an_alarm_and_leaves_the_original_running() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let [file, dir] = ["backup", "restored"].map(|name| cluster.dir().join(name).display().to_string());
    cluster.client(1)?.backup(BackupOptions::default(), std::fs::File::create(&file)?).await?;
    cluster.stop(3)?;
    let members = format!("3={}", cluster.member(3).peer_addr);
    let restored = unumd(&["restore", &file, "--id", "3", "--data-dir", &dir, "--initial-cluster", &members])?;
    assert_eq!(restored.code, Some(0), "{restored:?}");
    let _restored = serve(&cluster, 3, "3", &dir, ["--initial-cluster", &members])?;
    let client = cluster.client(3)?;
    let alarm = until("the restored replica raises old_cluster_running", async || {
        client.status().await.ok()?.alarms.into_iter().find(|alarm| alarm.starts_with("old_cluster_running"))
    })
    .await?;
    assert!(alarm.contains("unum member replace"), "{alarm}");
    publisher(&cluster.client(1)?, "a").push(counter(7)).await?;
    assert_eq!(read_counter(&cluster.client(2)?, "a").await?, 7);
    Ok(())
}
