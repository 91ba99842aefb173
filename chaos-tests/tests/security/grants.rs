//! Tests of authorization: on every replica, an authenticated user has exactly the granted privileges.

use std::time::Duration;

use unum_chaos_tests::counter::{counter, publisher};
use unum_chaos_tests::harness::cluster::{Authority, Cluster, until};
use unum_chaos_tests::harness::{assert_denied, assert_fails};
use unum_client::{BackupOptions, Change, Client, DataType, Error, NodeKey, Table};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// A client that authenticates as `name` at one replica.
fn user(cluster: &Cluster, authority: &Authority, name: &str, replica: u64) -> anyhow::Result<Client> {
    let certificates = authority.certificates(&format!("user/{name}"))?;
    let endpoint = cluster.member(replica).addr.clone();
    Ok(Client::builder([endpoint]).timeout(REQUEST_TIMEOUT).certificates(Some(certificates)).build()?)
}

async fn all(client: &Client, statements: &[&str]) -> anyhow::Result<()> {
    for sql in statements {
        client.query(sql).await.map_err(|error| anyhow::anyhow!("{sql}: {error}"))?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn grants_and_revocations_apply_at_every_replica() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(3).await?;
    let root = user(&cluster, &authority, "root", 1)?;
    publisher(&root, "a").push(counter(7)).await?;
    let node = publisher(&root, "a").node().key.clone();
    let (read, config) = ("SELECT * FROM cluster_node_infos", "SELECT * FROM cluster_config");

    // A certificate without a matching user has no privileges.
    for replica in 1..=3 {
        let ann = user(&cluster, &authority, "ann", replica)?;
        for sql in ["SELECT 1", read, "SHOW TABLES", "KILL 1", "SET CONFIG ALL log.level = 'info'"] {
            assert_denied(sql, ann.query(sql).await);
        }
        assert_denied("a backup", ann.backup(BackupOptions::default(), Vec::new()).await.map(drop));
    }
    all(&root, &["CREATE USER ann", "GRANT reader TO ann"]).await?;
    for replica in 1..=3 {
        // A grant made at one replica applies at all of them.
        let ann = user(&cluster, &authority, "ann", replica)?;
        all(&ann, &[read, "SHOW GRANTS", "SHOW PROCESSLIST", "SELECT * FROM nodes"]).await?;
        for sql in [
            config,
            "SELECT * FROM cluster_processlist",
            "SELECT * FROM cluster_audit_log",
            "SELECT * FROM information_schema.cluster_config",
            "SET CONFIG unum sql.result_rows_max = 10",
            "UPDATE cluster_config SET value = '10' WHERE `key` = 'sql.result_rows_max'",
            "DROP NODE 'test/a'",
            "DROP TABLE cluster_counter",
            "ALTER TABLE cluster_counter DROP COLUMN value",
            "RESET CONFIG ALL sql.result_rows_max",
            "DROP REPLICA 3",
            "CREATE USER eve",
            "GRANT admin TO ann",
            "ALTER USER root IDENTIFIED BY 'x'",
            "SET ROLE admin",
        ] {
            let answer = ann.query(sql).await;
            assert!(matches!(answer, Err(Error::NotPermitted(_) | Error::Statement(_))), "{sql}: {answer:?}");
        }
        assert_denied("a member", ann.change(Change::RemoveMember { id: 3.into(), force: true }).await);
        assert_denied("the leader", ann.change(Change::TransferLeader { to: None }).await);
        assert_denied("a node", ann.change(Change::RemoveNode { node: node.clone() }).await);
        assert_denied("a backup", ann.backup(BackupOptions::default().stale(true), Vec::new()).await.map(drop));
        assert_denied("a push", publisher(&ann, "a").push(counter(8)).await.map(drop));
    }

    all(&root, &["GRANT CONFIG ON TYPE unum, PUSH AS TYPE test, NODE_ADMIN TO ann"]).await?;
    let ann = user(&cluster, &authority, "ann", 2)?;
    all(&ann, &[config, "SET CONFIG unum sql.result_rows_max = 500000"]).await?;
    publisher(&ann, "b").push(counter(8)).await?;
    ann.change(Change::RemoveNode { node: NodeKey::parse(node.node_type.as_str(), "b")? }).await?;

    // Once REVOKE returns, it is effective on every replica.
    for replica in 1..=3 {
        all(&root, &["REVOKE reader FROM ann"]).await?;
        assert_denied(read, user(&cluster, &authority, "ann", replica)?.query(read).await);
        all(&root, &["GRANT reader TO ann"]).await?;
        all(&user(&cluster, &authority, "ann", replica)?, &[read]).await?;
    }
    all(&root, &["DROP USER ann"]).await?;
    assert_denied("a dropped user", ann.query("SELECT 1").await);

    // Inactive roles grant nothing, and settings cannot be probed without access.
    all(&root, &["CREATE USER op", "GRANT operator TO op", "CREATE USER powerless"]).await?;
    let op = user(&cluster, &authority, "op", 2)?;
    all(&op, &["SET ROLE NONE"]).await?;
    assert_denied("no active role has the privilege", op.query("DROP NODE IF EXISTS 'test/x'").await);
    assert_denied("no active role has the privilege", op.query("DROP REPLICA 9").await);
    all(&op, &["SET ROLE operator", "DROP NODE IF EXISTS 'test/x'"]).await?;
    let powerless = user(&cluster, &authority, "powerless", 3)?;
    for guess in ["SET CONFIG unum sql.result_rows_may = 1", "SET CONFIG unun a = 1", "SET CONFIG 'unum_9' a = 1"] {
        let denied = powerless.query(guess).await.unwrap_err();
        assert!(matches!(&denied, Error::NotPermitted(why) if !why.contains("did you mean")), "{guess}: {denied}");
    }

    // Denials appear in the audit log, which requires the AUDIT privilege.
    all(&root, &["CREATE USER auditor", "GRANT AUDIT TO auditor"]).await?;
    let auditor = user(&cluster, &authority, "auditor", 3)?;
    let told = "SELECT count(*) AS times FROM cluster_audit_log WHERE user = 'ann' AND outcome = 'refused'";
    until("the audit log records the denials", async || {
        let times = auditor.query(told).await.ok()?.rows().next()?.get::<i64>("times").ok()?;
        (times >= 1).then_some(())
    })
    .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn unprivileged_users_cannot_see_or_kill_other_queries() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let root = user(&cluster, &authority, "root", 1)?;
    all(&root, &["CREATE USER ann", "CREATE USER bob", "GRANT reader TO ann", "GRANT operator TO bob"]).await?;
    let sleeps = user(&cluster, &authority, "root", 1)?.with_timeout(Duration::from_secs(60));
    let sleeps = tokio::spawn(async move { sleeps.query("SELECT sleep(60)").await.map(drop) });
    let (ann, bob) = (user(&cluster, &authority, "ann", 1)?, user(&cluster, &authority, "bob", 1)?);
    let list = "SELECT id, user FROM information_schema.processlist WHERE info LIKE '%sleep(60)%' AND user = 'root'";
    let query =
        until("the database is not running", async || bob.query(list).await.ok()?.rows().next()?.get::<u64>("id").ok())
            .await?;
    assert_eq!(ann.query(list).await?.row_count(), 0);
    let none = ann.query(&format!("KILL {query}")).await.unwrap_err().to_string();
    assert!(none.contains("no running query has ID"), "{none}");
    assert!(!sleeps.is_finished());
    bob.query(&format!("KILL {query}")).await?;
    assert!(sleeps.await?.unwrap_err().to_string().contains("killed"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn password_works_at_every_replica_and_is_never_stored_or_logged() -> anyhow::Result<()> {
    const PASSWORD: &str = "correct-horse-Battery9";
    let (mut cluster, authority) = Cluster::start_secured(3).await?;
    let root = user(&cluster, &authority, "root", 1)?;
    all(&root, &[&format!("CREATE USER carl IDENTIFIED BY '{PASSWORD}'"), "GRANT reader TO carl"]).await?;
    let trusted_ca = authority.trust_only()?;
    let client = |password: &str| -> anyhow::Result<Client> {
        let client =
            Client::builder(cluster.endpoints()).timeout(REQUEST_TIMEOUT).certificates(Some(trusted_ca.clone()));
        Ok(client.password("carl", password).build()?)
    };
    let carl = client(PASSWORD)?;
    for _ in 0..3 {
        let shown = carl.query("SELECT current_user() AS me, count(*) AS nodes FROM nodes").await?;
        assert_eq!(shown.rows().next().expect("a row").get::<String>("me")?, "carl");
        // The session token is also valid at the next replica.
        carl.rotate();
    }
    assert_denied("settings", carl.query("SELECT * FROM cluster_config").await);
    assert_denied("another password", client("x")?.query("SELECT 1").await);
    let nobody =
        Client::builder(cluster.endpoints()).timeout(REQUEST_TIMEOUT).certificates(Some(trusted_ca.clone())).build()?;
    assert_denied("no password", nobody.query("SELECT 1").await);
    assert_denied("no password", nobody.status().await);

    let altered = root.query("ALTER USER carl IDENTIFIED BY 'another-1'").await?;
    assert!(altered.warnings.is_empty(), "{:?}", altered.warnings);
    let is_over = async || matches!(carl.query("SELECT 1").await, Err(Error::NotPermitted(_))).then_some(());
    until("the old password's token is rejected", is_over).await?;
    // An unquoted password is a syntax error, which must be logged without the password.
    assert_fails(root.query("CREATE USER x IDENTIFIED BY unquoted9secret").await, "Expected: a password in quotes");
    all(&client("another-1")?, &["SELECT 1", "ALTER USER CURRENT_USER() IDENTIFIED BY 'his-own-2'"]).await?;

    // Passwords appear in no data file or log.
    let dir = cluster.dir().to_owned();
    for replica in 1..=3 {
        cluster.stop(replica)?;
    }
    let mut looked_at = 0;
    let mut dirs = vec![dir];
    while let Some(dir) = dirs.pop() {
        for entry in std::fs::read_dir(dir)? {
            let path = entry?.path();
            if path.is_dir() {
                dirs.push(path);
                continue;
            }
            let bytes = std::fs::read(&path)?;
            looked_at += 1;
            for secret in [PASSWORD, "another-1", "his-own-2", "unquoted9secret"] {
                let found = bytes.windows(secret.len()).any(|part| part == secret.as_bytes());
                assert!(!found, "{secret} is in {}", path.display());
            }
        }
    }
    assert!(looked_at > 9, "{looked_at} files");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn revoked_client_loses_access_until_it_has_new_certificates() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(3).await?;
    let root = user(&cluster, &authority, "root", 1)?;
    let agent = |replica: u64| -> anyhow::Result<Client> {
        let certificates = authority.certificates("node/test/a")?;
        let endpoint = cluster.member(replica).addr.clone();
        Ok(Client::builder([endpoint]).timeout(REQUEST_TIMEOUT).certificates(Some(certificates)).build()?)
    };
    // Set up two publishers and a user before the revocation.
    let mut publishers = [publisher(&agent(2)?, "a"), publisher(&agent(3)?, "a")];
    publishers[0].push(counter(1)).await?;
    all(&root, &["CREATE USER ann", "GRANT reader TO ann"]).await?;
    let ann = user(&cluster, &authority, "ann", 2)?;
    all(&ann, &["SELECT 1", "SELECT * FROM nodes WHERE id = 'a'"]).await?;

    let began = std::time::Instant::now();
    all(&root, &["REVOKE CERTIFICATES OF 'node/test/a'", "REVOKE CERTIFICATES OF 'user/ann'"]).await?;
    let is_cut_off = async || matches!(ann.query("SELECT 1").await, Err(Error::NotPermitted(_))).then_some(());
    until("the user is disconnected", is_cut_off).await?;
    for publisher in &mut publishers {
        let is_cut_off = async || matches!(publisher.push(counter(2)).await, Err(Error::NotPermitted(_))).then_some(());
        until("the agent is disconnected", is_cut_off).await?;
    }
    println!("disconnected after {:?}", began.elapsed());
    assert_denied("a new connection", agent(1)?.status().await);
    all(&root, &["SELECT 1"]).await?;

    // Issue times have one-second resolution, so certificates from the same second are revoked too.
    until("new certificates are accepted", async || {
        authority.issue("node/test/a").ok()?;
        publisher(&agent(3).ok()?, "a").push(counter(3)).await.ok()
    })
    .await?;
    Ok(())
}

/// The user may read statement durations but not their text.
#[tokio::test(flavor = "multi_thread")]
async fn column_grants_hide_other_columns() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let root = user(&cluster, &authority, "root", 1)?;
    let table = Table::new("ran", &[("statement", DataType::Text, ""), ("took_ms", DataType::Int64, "")])?;
    let table = table.row(["SELECT 'secret'".into(), 7i64.into()]);
    publisher(&root, "a").push(vec![table.snapshot()]).await?;
    all(&root, &["CREATE USER ann", "CREATE ROLE watcher", "GRANT SELECT (took_ms) ON cluster_ran TO watcher"]).await?;
    all(&root, &["GRANT watcher TO ann"]).await?;
    let ann = user(&cluster, &authority, "ann", 1)?;
    let of_all = "SELECT * FROM cluster_ran";
    let by_node = "SELECT * FROM cluster_ran WHERE node_id = 'a'";
    // A plan cached for a more privileged user must not be reused.
    for _ in 0..3 {
        for sql in [
            of_all,
            by_node,
            "SELECT * FROM (SELECT * FROM cluster_ran) r",
            "WITH r AS (SELECT * FROM cluster_ran) SELECT * FROM r",
        ] {
            assert!(format!("{:?}", root.query(sql).await?.rows().next()).contains("secret"), "{sql}");
            let seen = ann.query(sql).await?;
            let names: Vec<&str> = seen.schema.fields().iter().map(|field| field.name().as_str()).collect();
            assert!(
                names.contains(&"took_ms") && names.contains(&"node_id") && !names.contains(&"statement"),
                "{names:?}"
            );
            let row = seen.rows().next().expect("one");
            assert_eq!(row.get::<i64>("took_ms")?, 7);
        }
    }
    for sql in [
        "SELECT statement FROM cluster_ran",
        "SELECT took_ms FROM cluster_ran WHERE statement LIKE '%secret%'",
        "SELECT took_ms FROM cluster_ran ORDER BY statement",
        "SELECT COUNT(*) FROM cluster_ran GROUP BY statement",
        "SELECT (SELECT MAX(statement) FROM cluster_ran)",
        "SELECT a.took_ms FROM cluster_ran a JOIN cluster_ran b USING (statement)",
        "EXPLAIN SELECT statement FROM cluster_ran",
        "SELECT statemen FROM cluster_ran",
    ] {
        let error = ann.query(sql).await.unwrap_err().to_string();
        assert!(!error.contains("secret") && !error.contains("did you mean statement"), "{sql}: {error}");
    }
    for sql in [
        "SHOW COLUMNS FROM cluster_ran",
        "SHOW CREATE TABLE cluster_ran",
        "SELECT * FROM information_schema.columns WHERE table_name = 'cluster_ran'",
    ] {
        let shown = ann.query(sql).await?;
        let told = shown.rows().map(|row| format!("{row:?}")).collect::<String>();
        assert!(!told.contains("statement"), "{sql}: {told}");
    }
    let roles = async |client: &Client| -> anyhow::Result<String> {
        Ok(client.query("SELECT CURRENT_ROLE() AS r").await?.rows().next().expect("one").get("r")?)
    };
    assert_eq!((roles(&ann).await?, roles(&root).await?), ("watcher".to_owned(), "NONE".to_owned()));
    all(&root, &["REVOKE SELECT (took_ms) ON cluster_ran FROM watcher"]).await?;
    assert_denied("a revoked column privilege", ann.query(of_all).await);
    Ok(())
}
