//! WATCH through the SDK, `unum sql` and server-sent events: changes, failover, lost access, limits and `KILL`.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value as Json, json};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::time::timeout;
use unum_chaos_tests::counter::{counter, publisher};
use unum_chaos_tests::harness::cluster::{Cluster, Process, WAIT_TIMEOUT, binary, run, until};
use unum_chaos_tests::harness::http::{Body, Http, Response};
use unum_chaos_tests::harness::terminal::Terminal;
use unum_chaos_tests::violation::Violation;
use unum_client::{Client, DataType, Error, ErrorCode, Table, TableSnapshot, Watch, WatchBatch};

const FAST: Duration = Duration::from_millis(100);
const COUNTER: &str = "SELECT value FROM cluster_counter";

/// A watch on a query with a `value` column, and the result accumulated from its batches.
struct Watcher {
    watch: Watch,
    revision: u64,
    values: BTreeMap<i64, i64>,
}

impl Watcher {
    async fn start(client: &Client, sql: &str) -> Result<Self> {
        Ok(Self { watch: client.watch_with(sql, [], FAST).await?, revision: 0, values: BTreeMap::new() })
    }

    fn apply(&mut self, batch: &WatchBatch) -> Result<()> {
        Violation::Stale.ensure(batch.revision >= self.revision, || format!("after {}: {batch:?}", self.revision))?;
        self.revision = batch.revision;
        for (count, row) in batch.changes() {
            *self.values.entry(row.get("value")?).or_default() += count;
        }
        self.values.retain(|_, count| *count != 0);
        Ok(())
    }

    /// Applies batches until `revision` is reached, and checks that the result has exactly the `(value, count)` pairs
    /// in `values`. Returns the last batch.
    async fn expect(&mut self, revision: u64, values: &[(i64, i64)]) -> Result<WatchBatch> {
        loop {
            let batch = timeout(WAIT_TIMEOUT, self.watch.next()).await??;
            self.apply(&batch)?;
            if batch.revision >= revision {
                let is_equal = self.values == values.iter().copied().collect();
                Violation::WrongRows.ensure(is_equal, || format!("{:?} instead of {values:?}", self.values))?;
                return Ok(batch);
            }
        }
    }

    /// Applies batches until the watch fails.
    async fn failure(&mut self) -> Result<Error> {
        let failure = async {
            loop {
                match self.watch.next().await {
                    Ok(batch) => self.apply(&batch)?,
                    Err(error) => return Ok(error),
                }
            }
        };
        timeout(WAIT_TIMEOUT, failure).await.context("the watch did not end")?
    }
}

/// A response of `/v1/watch` or `/v1/follow`.
pub(crate) struct Events(Body);

#[derive(Debug, Default)]
pub(crate) struct Event {
    pub(crate) name: String,
    pub(crate) id: String,
    pub(crate) data: Json,
}

impl Events {
    /// Returns the response's status line and headers, and its body.
    pub(crate) async fn request(
        cluster: &Cluster,
        replica: u64,
        target: &str,
        last_id: &str,
        body: &str,
    ) -> Result<(Response, Self)> {
        let http = Http::new(&cluster.member(replica).http_addr).with("Host", "localhost");
        let http = http.with("Accept", "text/event-stream").with("Last-Event-ID", last_id);
        let (head, body) = timeout(WAIT_TIMEOUT, http.open(target, body)).await??;
        Ok((head, Self(body)))
    }

    async fn open(cluster: &Cluster, replica: u64, sql: &str, last_id: &str) -> Result<Self> {
        let body = json!({"sql": sql, "interval_ms": 100}).to_string();
        let (head, events) = Self::request(cluster, replica, "POST /v1/watch", last_id, &body).await?;
        ensure!(
            head.status == 200
                && head.header("content-type").is_some_and(|media| media.starts_with("text/event-stream")),
            "{head}"
        );
        Ok(events)
    }

    async fn line(&mut self) -> Result<Option<String>> {
        timeout(WAIT_TIMEOUT, self.0.line()).await?
    }

    pub(crate) async fn next(&mut self) -> Result<Event> {
        let mut event = Event::default();
        loop {
            let line = self.line().await?.context("the stream ended")?;
            match line.split_once(": ") {
                Some(("event", name)) => name.clone_into(&mut event.name),
                Some(("id", id)) => id.clone_into(&mut event.id),
                Some(("data", data)) => event.data = serde_json::from_str(data)?,
                _ => {
                    ensure!(line.is_empty(), "unexpected line {line:?}");
                    return Ok(event);
                }
            }
        }
    }

    pub(crate) async fn next_but_progress(&mut self) -> Result<Event> {
        let event = async {
            loop {
                let event = self.next().await?;
                if event.name != "progress" {
                    return Ok(event);
                }
            }
        };
        timeout(WAIT_TIMEOUT, event).await.context("only progress events arrived")?
    }

    /// Returns the problem document of the final event.
    pub(crate) async fn failure(mut self) -> Result<Json> {
        let event = self.next_but_progress().await?;
        ensure!(event.name == "error" && self.line().await?.is_none(), "{event:?}");
        Ok(event.data)
    }
}

fn numbers(values: &[i64]) -> Result<Vec<TableSnapshot>> {
    let table = Table::new("counter", &[("value", DataType::Int64, "")])?;
    Ok(vec![values.iter().fold(table, |table, value| table.row([(*value).into()])).snapshot()])
}

/// The IDs of the watches in the serving replica's process list.
async fn listed(client: &Client) -> Result<Vec<u64>> {
    let result = client.query("SELECT id FROM information_schema.processlist WHERE command = 'Watch'").await?;
    result.rows().map(|row| Ok(row.get("id")?)).collect()
}

async fn until_no_watch(client: &Client) -> Result<()> {
    until("no watch is listed", async || listed(client).await.ok()?.is_empty().then_some(())).await
}

#[tokio::test(flavor = "multi_thread")]
async fn applying_all_watch_batches_reproduces_the_query_result() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let mut node = publisher(&client, "a");
    let revision = node.push(numbers(&[1, 1, 2, 9])?).await?.revision;
    let sql = "SELECT value, NULL AS nothing, value / 3 AS third FROM cluster_counter WHERE value < ?";
    let watch = client.watch_with(sql, [9.into()], FAST).await?;
    let mut watcher = Watcher { watch, revision: 0, values: BTreeMap::new() };
    let first = watcher.expect(revision, &[(1, 2), (2, 1)]).await?;
    assert_eq!((first.result()?.row_count(), first.rows.nodes_total), (3, 1));
    assert_eq!(watcher.expect(revision, &[(1, 2), (2, 1)]).await?.counts, [0; 0], "an idle watch reports progress");

    let revision = node.push(numbers(&[2, 1, 3])?).await?.revision;
    assert_eq!(watcher.expect(revision, &[(1, 1), (2, 1), (3, 1)]).await?.counts, [-1, 1]);
    let revision = node.push(numbers(&[])?).await?.revision;
    assert_eq!(watcher.expect(revision, &[]).await?.result()?.row_count(), 0);

    // A query that reads the clock changes without a push.
    let mut clock = client.watch_with("SELECT NOW(6) AS now", [], FAST).await?;
    assert_eq!((clock.next().await?.counts, clock.next().await?.counts), (vec![1], vec![-1, 1]));
    drop((watcher, clock));

    // This result is large enough to span several gRPC messages, and several chunks of one server-sent event.
    node.push(numbers(&(0..10_000).collect::<Vec<_>>())?).await?;
    let large = "SELECT value, REPEAT('x', 200) AS text FROM cluster_counter";
    assert_eq!(client.watch(large).await?.next().await?.counts, vec![1; 10_000]);
    let event = Events::open(&cluster, 1, large, "").await?.next().await?;
    assert_eq!(event.data["changes"].as_array().map(Vec::len), Some(10_000));
    until_no_watch(&client).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_survives_the_loss_of_the_leader_and_of_its_replica() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    cluster.make_leader(2).await?;
    let mut node = publisher(&cluster.client(3)?, "a");
    let revision = node.push(counter(1)).await?.revision;
    let mut watcher = Watcher::start(&cluster.client_of_all()?, COUNTER).await?;
    assert_eq!(watcher.expect(revision, &[(1, 1)]).await?.rows.replica, 1.into());
    let log = tempfile::NamedTempFile::new()?;
    let example =
        [format!("UNUM_ENDPOINTS={}", cluster.endpoints().join(",")), binary("examples/watch")?.display().to_string()];
    let example = Process::spawn(Path::new("env"), &example, log.path())?;
    until("the example lists the node", async || example.log().contains("+1 a is ").then_some(())).await?;

    cluster.kill(2)?;
    let revision = node.push(counter(2)).await?.revision;
    watcher.expect(revision, &[(2, 1)]).await?;
    cluster.spawn(2)?;
    cluster.wait_until_answers(2).await?;

    // The result changes while the watch's replica hangs, so the next replica sends a snapshot.
    let serving = u64::from(watcher.expect(revision, &[(2, 1)]).await?.rows.replica);
    cluster.signal(serving, "STOP")?;
    let mut other = publisher(&cluster.client(serving % 3 + 1)?, "b");
    let revision = other.push(counter(7)).await?.revision;
    cluster.kill(serving)?;
    let batch = watcher.expect(revision, &[(2, 1), (7, 1)]).await?;
    assert_eq!(batch.counts, [1], "the snapshot becomes a difference");
    until("the example fails over", async || example.log().contains("+1 b is ").then_some(())).await?;
    cluster.spawn(serving)?;
    cluster.wait_until_answers(serving).await?;

    // Open streams do not delay a shutdown.
    let serving = u64::from(batch.rows.replica);
    let mut events = Events::open(&cluster, serving, COUNTER, "").await?;
    assert_eq!(events.next().await?.name, "snapshot");
    assert_eq!(cluster.stop(serving)?, Some(0));
    let revision = publisher(&cluster.client_of_all()?, "c").push(counter(7)).await?.revision;
    watcher.expect(revision, &[(2, 1), (7, 2)]).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn a_replica_without_a_quorum_ends_its_watches() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let mut node = publisher(&cluster.client(1)?, "a");
    let revision = node.push(counter(1)).await?.revision;
    let client = cluster.client(1)?.with_timeout(Duration::from_secs(3));
    client.query("SET consistency = 'stale'").await?;
    let mut watcher = Watcher::start(&client, COUNTER).await?;
    watcher.expect(revision, &[(1, 1)]).await?;
    let mut events = Events::open(&cluster, 1, COUNTER, "").await?;
    events.next().await?;

    cluster.signal(2, "STOP")?;
    cluster.signal(3, "STOP")?;
    let failure = watcher.failure().await?;
    assert!(matches!(failure, Error::Deadline { .. }), "{failure}");
    assert_eq!(events.failure().await?["status"], 503);

    cluster.signal(2, "CONT")?;
    cluster.signal(3, "CONT")?;
    let revision = node.push(counter(2)).await?.revision;
    watcher.expect(revision, &[(2, 1)]).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn watch_event_stream_resumes_on_another_replica() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let mut node = publisher(&cluster.client_of_all()?, "a");
    let revision = node.push(numbers(&[1, 1])?).await?.revision;
    let sql = "SELECT value, 'a\r\n\nid: b' AS text FROM cluster_counter";
    let change = |diff: i64, value: i64| json!({"diff": diff, "row": {"value": value, "text": "a\r\n\nid: b"}});
    let mut events = Events::open(&cluster, 1, sql, "").await?;
    let first = events.next().await?;
    assert_eq!((first.name.as_str(), &first.data["changes"]), ("snapshot", &json!([change(2, 1)])));
    assert_eq!(first.data["columns"], json!([{"name": "value", "type": "BIGINT"}, {"name": "text", "type": "TEXT"}]));
    assert!(first.data["revision"].as_u64() >= Some(revision) && first.data["row_count"] == 2, "{first:?}");

    node.push(numbers(&[1, 2])?).await?;
    let second = events.next_but_progress().await?;
    assert_eq!((second.name.as_str(), &second.data["changes"]), ("changes", &json!([change(-1, 1), change(1, 2)])));
    assert_eq!(Events::open(&cluster, 2, sql, &second.id).await?.next().await?.name, "progress");
    let outdated = Events::open(&cluster, 3, sql, &first.id).await?.next().await?;
    assert_eq!((outdated.name.as_str(), &outdated.data["row_count"]), ("snapshot", &json!(2)));

    let [own, seen, hash] = second.id.split('-').collect::<Vec<_>>()[..] else { panic!("{second:?}") };
    for (target, last_id, expected) in [
        ("sql=SELECT+1", "nonsense".to_owned(), "invalid resume token"),
        ("sql=SELECT+1", format!("0000000000000001-{seen}-{hash}"), "is from cluster 0000000000000001"),
        ("sql=SELECT+1", format!("{own}-99999999-{hash}"), "has seen revision 99999999"),
        ("sql=SELECT+1&interval_ms=0", String::new(), "use 100 to 60000 ms"),
        ("sql=SELECT+1&format=csv", String::new(), "only JSON events"),
        ("sql=SELECT+nothing", String::new(), "nothing"),
    ] {
        let (head, mut body) = Events::request(&cluster, 1, &format!("GET /v1/watch?{target}"), &last_id, "").await?;
        let problem = body.line().await?.unwrap_or_default();
        assert!(head.status == 400 && problem.contains(expected), "{target} {last_id}: {head}{problem}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn lost_access_ends_an_idle_watch() -> Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let root = cluster.client(1)?;
    let revision = publisher(&root, "a").push(counter(1)).await?.revision;
    for (user, has_password, statement) in [
        ("ann", true, "REVOKE reader FROM ann"),
        ("bob", true, "ALTER USER bob IDENTIFIED BY 'another long password'"),
        ("cat", true, "DROP USER cat"),
        ("dan", false, "REVOKE CERTIFICATES OF 'user/dan'"),
    ] {
        root.query(&format!("CREATE USER {user} IDENTIFIED BY 'correct horse battery'")).await?;
        root.query(&format!("GRANT reader TO {user}")).await?;
        let builder = Client::builder(cluster.endpoints());
        let client = match has_password {
            true => {
                builder.certificates(Some(authority.trust_only()?)).password(user, "correct horse battery").build()?
            }
            false => builder.certificates(Some(authority.certificates(&format!("user/{user}"))?)).build()?,
        };
        let mut watcher = Watcher::start(&client, COUNTER).await?;
        watcher.expect(revision, &[(1, 1)]).await?;

        // Users can neither see nor kill the watches of others.
        let own = listed(&client).await?;
        let _of_root = root.watch(COUNTER).await?;
        let foreign =
            listed(&root).await?.into_iter().find(|id| !own.contains(id)).context("root's watch is listed")?;
        assert_eq!((own.len(), &listed(&client).await?), (1, &own));
        client.query(&format!("KILL {foreign}")).await.unwrap_err();

        let revoked_at = root.query(statement).await?.revision;
        let failure = watcher.failure().await?;
        assert_eq!(failure.code(), ErrorCode::PermissionDenied, "{statement}: {failure}");
        // Only password logins are guaranteed no batch after the revocation. With a revoked certificate, the connection
        // closes within about two seconds.
        assert!(!has_password || watcher.revision < revoked_at, "{statement}: a batch at {}", watcher.revision);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schema_change_ends_only_the_watches_whose_columns_change() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let mut node = publisher(&client, "a");
    node.push(counter(1)).await?;
    client.query("CREATE VIEW latest AS SELECT value FROM cluster_counter").await?;
    let (mut named, mut viewed) =
        (Watcher::start(&client, COUNTER).await?, Watcher::start(&client, "SELECT * FROM latest").await?);
    let mut all = Watcher::start(&client, "SELECT * FROM cluster_counter").await?;
    let mut events = Events::open(&cluster, 1, "SELECT * FROM cluster_counter WHERE value < 0", "").await?;
    assert_eq!(events.next().await?.data["changes"], json!([]));

    let wider = Table::new("counter", &[("value", DataType::Int64, ""), ("unit", DataType::Text, "")])?;
    let revision = node.push(vec![wider.row([2.into(), "jobs".into()]).snapshot()]).await?.revision;
    named.expect(revision, &[(2, 1)]).await?;
    viewed.expect(revision, &[(2, 1)]).await?;
    assert_eq!(all.failure().await?.code(), ErrorCode::SchemaChanged);
    assert_eq!(all.failure().await?.code(), ErrorCode::SchemaChanged, "resuming must notice it, too");
    assert_eq!(events.failure().await?["code"], 1412);

    client.query("CREATE SAMPLE").await?;
    client.query("CREATE OR REPLACE VIEW latest AS SELECT value FROM history.counter").await?;
    assert!(viewed.failure().await?.to_string().contains("cannot read the history"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn only_selects_of_current_data_within_the_limits_can_be_watched() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let mut node = publisher(&client, "a");
    node.push(counter(1)).await?;
    for sql in [
        "CREATE SAMPLE",
        "CREATE VIEW past AS SELECT value FROM history.counter",
        "CREATE VIEW outer_view AS SELECT * FROM past",
        "CREATE VIEW first_sample AS SELECT value FROM cluster_counter AS OF SAMPLE 1",
        "CREATE VIEW changed AS SELECT value FROM changes('counter', 1, NOW(6))",
    ] {
        client.query(sql).await?;
    }
    for (sql, expected) in [
        ("DROP VIEW outer_view", "only a SELECT"),
        ("SHOW CONFIG", "only a SELECT"),
        ("EXPLAIN SELECT 1", "only a SELECT"),
        ("SET @a = 1", "only a SELECT"),
        ("", "only a SELECT"),
        ("WATCH SELECT 1", "without the word WATCH"),
        ("SELECT 1; DROP VIEW outer_view", "2 statements"),
        ("SELECT * FROM nothing", "unknown table"),
        ("SELECT 1 FROM nodes WHERE 1 IN (SELECT value FROM HISTORY.counter)", "cannot read the history"),
        ("SELECT * FROM cluster_counter AS OF SAMPLE 1", "cannot read the history"),
        ("SELECT * FROM changes('counter', NOW() - INTERVAL 1 HOUR, NOW())", "cannot read the history"),
        ("SELECT * FROM first_sample", "cannot read the history"),
        ("SELECT * FROM changed", "cannot read the history"),
        ("SELECT * FROM outer_view", "cannot read the history"),
    ] {
        let failure = client.watch(sql).await.unwrap_err();
        assert!(matches!(&failure, Error::Statement(why) if why.message.contains(expected)), "{sql}: {failure}");
    }
    client.watch("/* a */ (WITH changes AS (SELECT 1) SELECT * FROM changes)").await?;
    for interval in [Duration::ZERO, Duration::from_millis(99), Duration::from_secs(61), Duration::MAX] {
        assert!(client.watch_with(COUNTER, [], interval).await.unwrap_err().to_string().contains("out of range"));
    }

    // A result that outgrows a limit ends its watch.
    let mut rows = Watcher::start(&client, "SELECT a.value FROM cluster_counter a, cluster_counter b").await?;
    let mut bytes = Watcher::start(&client, "SELECT value, REPEAT('x', value * 2000) FROM cluster_counter").await?;
    node.push(numbers(&(0..=100).collect::<Vec<_>>())?).await?;
    for (failure, limit) in [(rows.failure().await?, "10000 rows"), (bytes.failure().await?, "8388608 bytes")] {
        assert!(failure.code() == ErrorCode::LimitExceeded && failure.to_string().contains(limit), "{failure}");
    }
    until_no_watch(&client).await?;

    // One connection carries only 256 streams.
    let _watches = futures::future::try_join_all((0..300).map(|_| client.watch(COUNTER))).await?;
    client.query(COUNTER).await?;
    let is_shared = || {
        (cluster.metric(1, "unum_live_followers"), cluster.metric(1, "unum_live_queries")) == (Some(300.0), Some(1.0))
    };
    until("equal watches share one feed", async || is_shared().then_some(())).await?;

    let peer = Client::builder([cluster.member(1).peer_addr.clone()]).build()?;
    for error in [peer.watch(COUNTER).await.unwrap_err(), peer.history_blocks().await.unwrap_err()] {
        assert!(matches!(&error, Error::Refused(why) if why.contains("may be a peer port")), "{error}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn watches_are_listed_and_can_be_killed_from_any_replica() -> Result<()> {
    let cluster = Cluster::start_with(3, "[sql]\nredact_statements = 0\n").await?;
    let (client, other) = (cluster.client_of_all()?, cluster.client(2)?);
    let mut node = publisher(&client, "a");
    let revision = node.push(counter(0)).await?.revision;
    let find = async |condition: &str| {
        let sql = format!("SELECT id FROM cluster_processlist WHERE command = 'Watch' AND {condition}");
        until(&sql, async || other.query(&sql).await.ok()?.rows().next()?.get::<u64>("id").ok()).await
    };

    let mut idle = Watcher::start(&client, COUNTER).await?;
    idle.expect(revision, &[(0, 1)]).await?;
    other.query(&format!("KILL QUERY {}", find(&format!("info = '{COUNTER}'")).await?)).await?;
    assert_eq!(idle.failure().await?.code(), ErrorCode::Killed, "a killed watch must not fail over");

    // A watch is throttled to a longer interval if its query computes for most of the requested interval.
    let costly = "SELECT value, SLEEP(value), (SELECT COUNT(*) FROM information_schema.columns a, \
        information_schema.tables b WHERE LOWER(CONCAT(a.column_name, b.table_name)) LIKE '%x%') FROM cluster_counter";
    let mut slow = Watcher::start(&client, costly).await?;
    let id = find("info LIKE '%SLEEP%' AND state = 'throttled'").await?;
    node.push(counter(600)).await?;
    other.query(&format!("KILL {id}")).await?;
    assert_eq!(slow.failure().await?.code(), ErrorCode::Killed);

    let mut events = Events::open(&cluster, 3, "SELECT 'for events', 'mysql://root:hunter2@db'", "").await?;
    events.next().await?;
    let id = find("node_id = 'unum_3' AND info NOT LIKE '%hunter2%'").await?;
    other.query(&format!("KILL {id}")).await?;
    assert_eq!(events.failure().await?["code"], 1317);
    Ok(())
}

/// Replaces the number after each `before` with `R`.
fn without_revisions(text: &str, before: &str) -> String {
    let mut pieces = text.split(before);
    let first = pieces.next().unwrap_or_default().to_owned();
    pieces.fold(first, |text, piece| match piece.trim_start_matches(|c: char| c.is_ascii_digit()) {
        rest if rest.len() < piece.len() => format!("{text}{before}R{rest}"),
        rest => format!("{text}{before}{rest}"),
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_prints_changes_in_every_format() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let mut node = publisher(&client, "a");
    node.push(counter(-71)).await?;
    let (unum, statement) = (binary("unum")?, format!("watch every 100ms {COUNTER}"));
    let args = |format: &str| {
        ["sql", "--endpoints", &cluster.member(1).addr, "--format", format, "-e", &statement].map(str::to_owned)
    };
    let json = |diff: i64, value: i64| format!(r#"{{"watch_revision":R,"watch_diff":{diff},"value":{value}}}"#);
    let (first, removed, added) = (json(1, -71), json(-1, -71), json(1, -72));
    let footer = "+1 -1 · 1 row · replica 1 · revision R · 1 of 1 nodes up\n";
    let csv = "watch_revision,watch_diff,value\nR,1,-71\nR,-1,-71\nR,1,-72\n";
    let cases = [
        ("csv", "\n", csv.to_owned()),
        ("csv-safe", "\n", csv.to_owned()),
        ("tsv", "\n", csv.replace(',', "\t")),
        ("ndjson", "revision\":", format!("{first}\n{removed}\n{added}\n")),
        ("json", "revision\":", format!("[{first}]\n[{removed},{added}]\n")),
        (
            "table",
            "revision ",
            format!("│         -1 ┆   -71 │\n│          1 ┆   -72 │\n└────────────┴───────┘\n{footer}"),
        ),
        ("vertical", "revision ", format!("watch_diff: 1\n     value: -72\n{footer}")),
        ("markdown", "revision ", "|          1 |   -72 |\n\n".to_owned()),
    ];
    let mut processes = Vec::new();
    for (format, ..) in &cases {
        processes.push(Process::spawn(&unum, &args(format), &cluster.dir().join(format))?);
    }
    until("all print the result", async || processes.iter().all(|one| one.log().contains("-71")).then_some(())).await?;
    let mut piped =
        tokio::process::Command::new(&unum).args(args("csv")).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
    BufReader::new(piped.stdout.take().context("a pipe")?).lines().next_line().await?;

    node.push(counter(-72)).await?;
    assert_eq!(timeout(WAIT_TIMEOUT, piped.wait()).await??.code(), Some(0), "a closed pipe ends the watch");
    for ((format, before, expected), process) in cases.into_iter().zip(processes) {
        let is_printed = async || without_revisions(&process.log(), before).ends_with(&expected).then_some(());
        until(&format!("{format} ends with {expected}"), is_printed).await.with_context(|| process.log())?;
    }
    until_no_watch(&client).await?;

    let refused = run(&unum, &["sql", "--endpoints", &cluster.member(1).addr], "-- first\nWATCH SHOW TABLES;")?;
    assert!(refused.code == Some(1) && refused.stderr.contains("only a SELECT"), "{refused:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn ctrl_c_ends_a_watch() -> Result<()> {
    if Terminal::is_missing() {
        return Ok(());
    }
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let mut node = publisher(&client, "a");
    node.push(counter(1)).await?;
    let (home, unum, endpoint) = (cluster.dir().display(), binary("unum")?, &cluster.member(1).addr);
    let command = format!("env XDG_STATE_HOME={home} {} sql --no-rc --endpoints {endpoint}", unum.display());
    let terminal = Terminal::start(&command, "unum>").await?;
    terminal.send(&format!("WATCH {COUNTER};"), "Enter")?;
    terminal.shows("+1 -0 · 1 row", 1).await?;
    node.push(counter(2)).await?;
    terminal.shows("+1 -1 · 1 row", 1).await?;
    terminal.type_in("", "C-c", "cancelled").await?;
    until_no_watch(&client).await?;
    terminal.type_in("SELECT 6 * 7000;", "Enter", "42000").await?;

    let terminal = Terminal::start(&format!("{command} -e 'WATCH {COUNTER}'"), "nodes up").await?;
    terminal.send("", "C-c")?;
    until("the command ends", async || terminal.has_ended().then_some(())).await
}
