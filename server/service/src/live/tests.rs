//! Drives the feeds with real queries, on states and a clock that the test controls.

use std::time::Duration;

use futures::FutureExt;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use unum_catalog::{Command, LivenessChange, NodeStatus, StampedPush, State};
use unum_proto::model::{DataType, Kept, NodeDescription, NodeKey, Principal, Push, TableSnapshot, Value};
use unum_sdk::Table;
use unum_sql::tables::tracking::Trace;

use super::budget::Budget;
use super::delta::Delta;
use super::feeds::Feeds;
use super::mailbox::{Mailbox, Update};
use super::run::Run;
use super::version::Retired;
use super::*;
use crate::cpu_time::CpuMeter;

/// Writes a piece for each row, and then the form.
static PLAIN: Encoding = Encoding {
    name: "plain",
    encode: |content, pieces| {
        content.delta.changes().try_for_each(|_| pieces.push(b"row"))?;
        Ok(format!("{:?}", content.form).into_bytes())
    },
    open: None,
    finish: |start, _| start.to_vec(),
};

struct Rig {
    queries: Arc<QueryService>,
    quotas: Quotas,
    feeds: Feeds,
    state: State,
    now: Instant,
    _dir: tempfile::TempDir,
}

fn request(sql: &str) -> (Query, Requester) {
    let requester = Requester { who: Principal::Anybody, host: "h".to_owned(), connection: None, keeps_session: false };
    (Query::new(sql.to_owned(), 60_000).unwrap(), requester)
}

fn key(node: u32) -> NodeKey {
    NodeKey::parse("t", &format!("n{node}")).unwrap()
}

fn table(name: &str, rows: &[(&str, i64, f64)]) -> TableSnapshot {
    let columns = [("service", DataType::Text, ""), ("port", DataType::Int64, ""), ("cpu", DataType::Float64, "")];
    let row =
        |table: Table, &(service, port, cpu): &(&str, i64, f64)| table.row([service.into(), port.into(), cpu.into()]);
    rows.iter().fold(Table::new(name, &columns).unwrap(), row).snapshot()
}

fn texts(rows: &arrow::array::RecordBatch) -> Vec<String> {
    let values = |row| Vec::from_iter(rows.columns().iter().map(|column| unum_sdk::result::value(column, row)));
    (0..rows.num_rows()).map(|row| format!("{:?}", values(row))).collect()
}

fn take(mailbox: &Mailbox) -> Option<Update> {
    mailbox.take().now_or_never().map(Result::unwrap)
}

impl Rig {
    async fn new() -> Self {
        let (queries, _dir) = QueryService::for_test().await;
        let quotas = Quotas::new(1.into());
        let now = Instant::now();
        let feeds = Feeds::new(Arc::default(), now, Arc::clone(&quotas.feeds));
        Self { queries, quotas, feeds, state: State::default(), now, _dir }
    }

    fn apply(&mut self, command: Command) {
        self.state.apply(self.state.revision + 1, command);
        self.feeds.advance(Arc::new(self.state.clone()), self.now);
    }

    fn push(&mut self, node: u32, table: TableSnapshot) {
        let description = NodeDescription { ttl_ms: 3_600_000, ..NodeDescription::new(key(node)) };
        let push = Push::new(description, self.state.revision + 1, 1, vec![table]).unwrap();
        self.apply(Command::Pushes {
            received_at_us: unum_common::clock::now_us(),
            pushes: vec![StampedPush::new(push)],
        });
    }

    fn mark_stale(&mut self, node: u32) {
        let epoch = self.state.nodes[&key(node)].epoch;
        let silences = vec![LivenessChange { node: key(node), epoch, sequence: 1, status: NodeStatus::Stale }];
        self.apply(Command::Silences { at_us: 0, silences });
    }

    fn join(&mut self, sql: &str) -> Arc<Mailbox> {
        self.join_from("h", sql)
    }

    fn join_from(&mut self, host: &str, sql: &str) -> Arc<Mailbox> {
        self.join_with(host, sql, None)
    }

    fn join_with(&mut self, host: &str, sql: &str, interval: Option<Interval>) -> Arc<Mailbox> {
        let (query, mut requester) = request(sql);
        requester.host = host.to_owned();
        let listed = self.queries.list_follower(&query, &requester, interval.is_some());
        let member = Member::new(query, requester, interval, listed, &self.quotas).unwrap();
        let mailbox = member.mailbox();
        self.feeds.join(member, self.now);
        mailbox
    }

    async fn finish(&mut self, run: Run) {
        let feed = run.feed;
        let outcome = run.execute(Arc::clone(&self.queries), Arc::clone(&self.quotas.result_bytes)).await;
        self.feeds.finish(feed, outcome, self.now);
    }

    /// Lets time pass, and returns the number of runs that were then due.
    async fn runs_after(&mut self, ms: u64) -> usize {
        self.now += Duration::from_millis(ms);
        self.feeds.sweep(self.now);
        let mut runs = 0;
        loop {
            while let Some(run) = self.feeds.next_run(self.now) {
                self.finish(run).await;
                runs += 1;
            }
            // Wait for the budget, but not for the intervals of watches.
            let is_soon = |at: &Instant| *at < self.now + Duration::from_secs(1);
            let Some(wake_at) = self.feeds.wake_at(self.now).filter(is_soon) else { return runs };
            self.now = wake_at;
        }
    }

    async fn query(&self, sql: &str) -> Vec<String> {
        let (query, requester) = request(sql);
        let (cpu, state) = (CpuMeter::default(), Arc::new(self.state.clone()));
        let result = self.queries.execute_traced(query, requester, &cpu, state, &Trace::default()).await;
        let (_, mut parts) = result.unwrap().head().await.unwrap();
        result::collect(&mut parts).await.unwrap().0.iter().flat_map(texts).collect()
    }
}

#[tokio::test]
async fn followers_share_a_run_that_only_a_relevant_change_repeats() {
    let mut rig = Rig::new().await;
    rig.push(1, table("a", &[("web", 80, 0.1), ("db", 1, 0.1)]));
    rig.push(2, table("a", &[("db", 2, 0.1)]));
    let mailboxes: Vec<_> = (0..100).map(|_| rig.join("SELECT port FROM cluster_a WHERE service = 'web'")).collect();
    assert_eq!(rig.runs_after(0).await, 1);
    assert!(mailboxes.iter().all(|mailbox| take(mailbox).is_some()));

    // Another column, another row of the same node, another node and another table.
    rig.push(1, table("a", &[("web", 80, 0.9), ("db", 3, 0.1)]));
    rig.push(2, table("a", &[("db", 4, 0.1), ("db", 5, 0.1)]));
    rig.push(1, table("b", &[("web", 81, 0.1)]));
    assert_eq!(rig.runs_after(9000).await, 0);
    assert!(take(&mailboxes[0]).is_none());
    assert_eq!(rig.runs_after(1000).await, 0);
    assert_eq!(take(&mailboxes[0]).unwrap().position.revision, rig.state.revision);

    rig.mark_stale(2);
    assert_eq!(rig.runs_after(0).await, 0);
    assert_eq!(rig.runs_after(10_000).await, 1, "the node counts catch up");
    rig.mark_stale(1);
    assert_eq!(rig.runs_after(0).await, 1, "a warning about the result's own rows does not wait");
    assert_eq!(take(&mailboxes[99]).unwrap().version.summary.footer.warnings.len(), 2);

    drop(mailboxes);
    rig.runs_after(1000).await;
    assert!(rig.feeds.is_empty());
}

#[tokio::test]
async fn result_equals_the_query_after_every_random_change() {
    const QUERIES: [&str; 11] = [
        "SELECT node_id, port FROM cluster_a WHERE service = 'x' AND status = 'up'",
        "SELECT cpu FROM cluster_a WHERE port = 1",
        "SELECT COUNT(*) FROM cluster_a",
        "SELECT COUNT(*) FROM cluster_a WHERE status = 'up'",
        "SELECT MAX(revision) FROM cluster_a WHERE node_id = 'n1'",
        "SELECT port FROM cluster_a WHERE service = 'x' UNION ALL SELECT -port FROM cluster_a WHERE service = '1' ORDER BY 1",
        "SELECT COUNT(b.port) FROM cluster_a a LEFT JOIN cluster_b b ON a.node_id = b.node_id AND b.service = 'x'",
        "SELECT (SELECT SUM(port) FROM cluster_b WHERE service = 'y') AS total",
        "SELECT (SELECT port FROM cluster_b b WHERE b.service = a.service ORDER BY port DESC LIMIT 1) FROM cluster_a a WHERE node_id = 'n0'",
        "SELECT port FROM cluster_events WHERE service = 'x'",
        "SELECT id FROM nodes WHERE status = 'stale'",
    ];
    let mut random = SmallRng::seed_from_u64(127);
    let mut rig = Rig::new().await;
    // Enough nodes for the maps to have several levels.
    (0..80).for_each(|node| rig.push(node, table("a", &[("z", 9, 0.0)])));
    ["b", "events"].into_iter().for_each(|name| rig.push(0, table(name, &[])));
    let mailboxes = QUERIES.map(|sql| rig.join(sql));
    let mut held = QUERIES.map(|_| Vec::new());
    let mut runs = 0;
    for step in 0..60 {
        let mut overlapping = None;
        for _ in 0..random.random_range(1..3) {
            overlapping = overlapping.or_else(|| rig.feeds.next_run(rig.now));
            let mut pick = |count: usize| random.random_range(0..count);
            let node = [0, 1, 79][pick(3)];
            let rows: Vec<_> =
                (0..pick(3)).map(|_| (["x", "y"][pick(2)], pick(3) as i64, [0.0, -0.0, 1.5][pick(3)])).collect();
            match pick(10) {
                0 => rig.mark_stale(node),
                6 => rig.mark_stale(2 + step),
                1 => rig.apply(Command::RemoveNode { at_us: 0, node: key(node) }),
                2 => rig.push(node, table("events", &rows).added(Kept { rows: 2, ..Kept::ALL })),
                // A number in a column of text, and a new column that moves the provenance columns.
                3 => {
                    let columns = [("service", DataType::Int64, ""), (&format!("c{}", step / 30), DataType::Bool, "")];
                    rig.push(node, Table::new("a", &columns).unwrap().row([Value::Int64(1), true.into()]).snapshot());
                }
                4 | 5 => rig.push(node, table("b", &rows)),
                _ => rig.push(node, table("a", &rows)),
            }
        }
        if let Some(run) = overlapping {
            rig.finish(run).await;
        }
        runs += rig.runs_after(0).await;
        for ((sql, mailbox), held) in QUERIES.iter().zip(&mailboxes).zip(&mut held) {
            if let Some(update) = take(mailbox) {
                *held = texts(&update.version.rows);
            }
            assert_eq!(*held, rig.query(sql).await, "step {step}: {sql}");
        }
    }
    assert!(runs < 420, "{runs} of 660 possible runs");
}

#[tokio::test]
async fn first_result_is_not_from_a_run_that_started_before_the_follower_arrived() {
    let mut rig = Rig::new().await;
    rig.push(1, table("a", &[("web", 1, 0.0)]));
    for sql in ["SELECT port FROM cluster_a", "SELECT NOW(6)", "SELECT port FROM cluster_b"] {
        let early = rig.join(sql);
        let run = rig.feeds.next_run(rig.now).unwrap();
        rig.push(1, table(if sql.ends_with('b') { "b" } else { "a" }, &[("web", 2, 0.0)]));
        let late = rig.join(sql);
        rig.finish(run).await;
        assert!(early.take().now_or_never().is_some() && take(&late).is_none(), "{sql}");
        assert_eq!(rig.runs_after(0).await, 1, "{sql}");
        assert_eq!(take(&late).unwrap().position.revision, rig.state.revision);
    }
}

#[tokio::test]
async fn untracked_inputs_keep_a_timer_and_a_connection_id_is_not_shared() {
    let mut rig = Rig::new().await;
    let _timed = ["SELECT NOW()", "SELECT UNIX_TIMESTAMP()", "SELECT RAND()", "SELECT id FROM replicas"]
        .map(|sql| rig.join(sql));
    let own = [(); 2].map(|()| rig.join("SELECT CONNECTION_ID()"));
    rig.runs_after(0).await;
    assert_ne!(take(&own[0]).unwrap().version.hash, take(&own[1]).unwrap().version.hash);
    assert_eq!(rig.runs_after(900).await, 0);
    assert_eq!(rig.runs_after(100).await, 4);
}

#[tokio::test]
async fn watch_runs_once_per_interval_and_only_after_a_change_but_at_once_for_a_new_member() {
    let mut rig = Rig::new().await;
    let (sql, interval) = ("SELECT port FROM cluster_a", Interval::from_ms(Some(5000)).ok());
    rig.push(1, table("a", &[("web", 1, 0.0)]));
    let (watcher, follower) = (rig.join_with("h", sql, interval), rig.join(sql));
    assert_eq!(rig.runs_after(0).await, 2, "another interval is another feed");
    let first = take(&watcher).unwrap().version.hash;
    drop(follower);

    rig.push(1, table("a", &[("web", 2, 0.0)]));
    assert_eq!(rig.runs_after(2000).await, 0);
    rig.push(1, table("a", &[("web", 3, 0.0)]));
    assert_eq!(rig.runs_after(3000).await, 1);
    assert_ne!(take(&watcher).unwrap().version.hash, first);
    assert_eq!(rig.runs_after(6000).await, 0);

    rig.push(1, table("a", &[("web", 4, 0.0)]));
    assert_eq!(rig.runs_after(0).await, 1);
    rig.push(1, table("a", &[("web", 5, 0.0)]));
    let later = rig.join_with("h", sql, interval);
    assert_eq!(rig.runs_after(0).await, 1);
    assert_eq!(take(&later).unwrap().position.revision, rig.state.revision);
}

#[tokio::test]
async fn idle_watch_gets_progress_only_after_a_read_barrier() {
    let mut rig = Rig::new().await;
    let watcher = rig.join_with("h", "SELECT 1", Interval::from_ms(Some(1000)).ok());
    rig.now += Duration::from_millis(100);
    rig.runs_after(0).await;
    take(&watcher).unwrap();

    rig.runs_after(2000).await;
    assert!(take(&watcher).is_none());
    rig.feeds.confirm(rig.now);
    rig.runs_after(0).await;
    assert!(take(&watcher).is_some());
}

#[tokio::test]
async fn slow_follower_finishes_its_batch_and_then_skips_to_the_latest_result() {
    let mut rig = Rig::new().await;
    let mut follower =
        Follower::new(rig.join("SELECT port FROM cluster_a"), rig.queries.group().cluster_id(), None, &PLAIN);
    for (port, pieces) in
        [(1, &["row"][..]), (2, &[]), (3, &["Snapshot", "row", "Snapshot"]), (4, &["row", "row", "Changes"])]
    {
        rig.push(1, table("a", &[("web", port, 0.0)]));
        assert_eq!(rig.runs_after(0).await, 1);
        for piece in pieces {
            assert_eq!(follower.next_piece().await.unwrap(), *piece, "{port}");
        }
    }
}

#[tokio::test]
async fn versions_that_stalled_followers_hold_are_dropped_beyond_a_limit() {
    let mut rig = Rig::new().await;
    let mailbox = rig.join("SELECT 1");
    rig.runs_after(0).await;
    let model = take(&mailbox).unwrap().version;
    let mut retired = Retired::default();
    let held = [(); 3].map(|()| {
        let summary = encoding::Summary { footer: model.summary.footer.clone(), ..model.summary };
        let large =
            version::Version::after(None, (model.rows.schema_ref(), &[]), summary, &|_| model.memory.another(30 << 20))
                .unwrap();
        let held = Arc::downgrade(&large);
        retired.add(large);
        held
    });
    assert_eq!(held.map(|held| held.upgrade().is_some()), [false, true, true]);
}

#[tokio::test]
async fn limit_refuses_new_queries_but_neither_new_followers_nor_growth() {
    let mut rig = Rig::new().await;
    rig.push(1, table("a", &[]));
    let first = rig.join("SELECT port FROM cluster_a");
    rig.runs_after(0).await;
    let used = take(&first).unwrap().version.memory.amount;
    for (quota, rest, limit) in [
        (Arc::clone(&rig.quotas.feeds), 6143, "6144 distinct live queries for one user"),
        (Arc::clone(&rig.quotas.result_bytes), (96 << 20) - used, "100663296 bytes of followed results for one user"),
    ] {
        let _full = quota.reserve(&Arc::from("h"), rest).unwrap();
        let refused = rig.join("SELECT cpu FROM cluster_a");
        let shared = rig.join("SELECT port FROM cluster_a");
        rig.runs_after(0).await;
        let error = refused.take().await.unwrap_err().to_string();
        assert!(error.contains(limit), "{error}");
        assert!(take(&shared).is_some() && quota.reserve(&Arc::from("other"), 1).is_ok());
    }
    let _full = rig.quotas.result_bytes.reserve(&Arc::from("h"), (96 << 20) - used).unwrap();
    rig.push(1, table("a", &[("web", 1, 0.0); 100]));
    rig.runs_after(0).await;
    assert_eq!(take(&first).unwrap().version.rows.num_rows(), 100);
}

#[tokio::test]
async fn slow_runs_are_limited_for_each_user_and_delay_no_quick_one() {
    let mut rig = Rig::new().await;
    let slow: Vec<_> = (0..20).map(|number| rig.join(&format!("SELECT SLEEP(60), {number}"))).collect();
    let runs: Vec<_> = (0..20).filter_map(|second| rig.feeds.next_run(rig.now + Duration::from_secs(second))).collect();
    rig.now += Duration::from_secs(20);
    rig.feeds.sweep(rig.now);
    let (cancelled, running): (Vec<_>, Vec<_>) = runs.into_iter().partition(|run| run.abandoned.is_cancelled());
    assert_eq!((cancelled.len(), running.len()), (12, 8));
    for run in cancelled {
        rig.finish(run).await;
    }

    let quick = [rig.join("SELECT 1"), rig.join_from("other", "SELECT 2")];
    assert_eq!(rig.runs_after(0).await, 2);
    assert!(quick.iter().all(|mailbox| take(mailbox).is_some()));
    assert!(slow.iter().all(|mailbox| take(mailbox).is_none()));
    drop(slow);
    rig.feeds.sweep(rig.now);
    assert!(running.iter().all(|run| run.abandoned.is_cancelled()));
}

#[tokio::test]
async fn pause_during_a_run_is_not_charged_to_the_feed() {
    let mut rig = Rig::new().await;
    rig.push(1, table("endpoints", &[("a", 1, 0.0)]));
    let mailbox = rig.join("SELECT port FROM cluster_endpoints");
    rig.runs_after(0).await;
    rig.push(1, table("endpoints", &[("a", 2, 0.0)]));
    let run = rig.feeds.next_run(rig.now).unwrap();
    rig.now += Duration::from_secs(20);
    rig.finish(run).await;
    assert!(take(&mailbox).is_some());
    assert!(rig.feeds.wake_at(rig.now).unwrap() - rig.now < Duration::from_secs(2));
}

#[tokio::test]
async fn results_about_nodes_are_repeated_when_another_node_becomes_overdue() {
    let mut rig = Rig::new().await;
    rig.push(1, table("endpoints", &[("a", 1, 0.0)]));
    let _followers = ["SELECT port FROM cluster_endpoints", "SELECT 1"].map(|sql| rig.join(sql));
    assert_eq!(rig.runs_after(0).await, 2);
    for (overdue, runs) in [(0, 0), (1, 1), (1, 0), (0, 0), (2, 1)] {
        rig.feeds.observe_overdue(|_| overdue, rig.now);
        assert_eq!(rig.runs_after(250).await, runs);
    }
}

#[tokio::test]
async fn volatile_subqueries_and_server_variables_keep_a_timer() {
    for sql in [
        "SELECT (SELECT RAND())",
        "SELECT (SELECT UUID() FROM cluster_endpoints i WHERE i.port = o.port LIMIT 1) FROM cluster_endpoints o",
        "SELECT port FROM cluster_endpoints o WHERE port > (SELECT (SELECT RAND() + o.cpu))",
        "SELECT (SELECT NOW() FROM cluster_endpoints i WHERE i.port >= o.port LIMIT 1) FROM cluster_endpoints o",
        "SELECT @@global.result_rows_max",
    ] {
        let mut rig = Rig::new().await;
        rig.push(1, table("endpoints", &[("a", 1, 0.0)]));
        let mailbox = rig.join(sql);
        rig.runs_after(0).await;
        assert!(take(&mailbox).is_some(), "{sql}");
        assert!(rig.runs_after(1000).await > 0, "{sql}");
    }
}

#[test]
fn resting_feeds_share_half_a_thread_equally() {
    let start = Instant::now();
    let mut budget = Budget::new(start);
    budget.charge(1, Duration::from_millis(1000), start);
    budget.charge(2, Duration::from_millis(10), start);
    for (ms, feed) in [(39, None), (40, Some(2)), (2019, None), (2020, Some(1))] {
        assert_eq!(budget.release(start + Duration::from_millis(ms)), feed, "{ms} ms");
    }
}

#[test]
fn delta_turns_the_old_rows_into_the_new_ones() {
    let mut random = SmallRng::seed_from_u64(127);
    for _ in 0..500 {
        let [old, new] = [(); 2].map(|()| {
            let values = (0..random.random_range(0..8)).map(|_| random.random_range(0..4_i64));
            let column: arrow::array::ArrayRef = Arc::new(arrow::array::Int64Array::from_iter_values(values));
            arrow::array::RecordBatch::try_from_iter([("n", column)]).unwrap()
        });
        let delta = Delta::between(&old, &new, &unum_sdk::multiset::keys(&new).unwrap()).unwrap();
        let mut rows = texts(&old);
        for (earlier, ((count, index), row)) in delta.changes().zip(texts(&delta.rows)).enumerate() {
            match count {
                1 => rows.insert(index as usize, row),
                _ => assert_eq!(rows.remove(index as usize - earlier), row),
            }
        }
        assert_eq!(rows, texts(&new));
    }
}
