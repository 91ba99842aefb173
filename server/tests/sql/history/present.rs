//! A program's counters up to the present, by version, and at any push interval.

use unum_catalog::access::ActiveRoles;
use unum_catalog::{Command, LivenessChange, NodeStatus};
use unum_proto::model::{FeatureLevel, NodeKey};

use super::declared::{Process, remove};
use super::{LIMITS, Replica, START_US};

/// A replica whose clock reaches the real present after `minutes`.
fn replica_before(minutes: i64) -> Replica {
    let now_s = (unum_common::clock::now_us() - START_US) / 1_000_000;
    Replica { now_s: now_s - 60 * minutes, ..Replica::new() }
}

fn start(replica: &Replica, id: &str, version: &'static str) -> Process {
    let mut process = Process::start(replica, id);
    process.version = version;
    process
}

#[tokio::test]
async fn range_that_ends_now_has_the_counts_since_the_last_sample() {
    let mut replica = replica_before(3);
    let mut a = Process::start(&replica, "a");
    a.push(&mut replica, "200,10,0");
    replica.sample();
    a.push(&mut replica, "200,15,0");
    replica.sample();
    a.push(&mut replica, "200,17,0; 500,172,0");
    Process::start(&replica, "gone").stop(&mut replica, "200,1000,0");
    remove(&mut replica, "gone");

    for function in ["totals", "deltas", "node_totals", "totals_by_version"] {
        for (end, expected) in
            [("NOW()", "1179"), ("NOW() + INTERVAL 1 DAY", "1179"), ("NOW() - INTERVAL 30 SECOND", "5"), ("2", "5")]
        {
            replica.check(&format!("SELECT SUM(total) FROM {function}('http', 1, {end})"), expected).await;
            replica.check_warnings(&[]);
        }
    }
    let recent =
        "SELECT node_id, code, total, sample_id FROM totals('http', NOW() - INTERVAL 5 SECOND, NOW()) ORDER BY 1, 2";
    replica.check(recent, "a,200,2,3; a,500,172,3; gone,200,1000,3").await;
    replica.check("SELECT total FROM totals('http', 1, NOW()) WHERE node_id = 'gone'", "1000").await;
    replica.check("SELECT MAX(sample_id) FROM information_schema.history_samples", "2").await;

    // The real sample counts nothing twice.
    replica.sample();
    replica.check("SELECT SUM(total) FROM totals('http', 1, NOW())", "1179").await;
}

#[tokio::test]
async fn table_that_no_sample_has_yet_and_named_counters_reach_the_present() {
    let mut replica = replica_before(1);
    replica.push("app/a", "jobs(name text, done int)", "mail,5");
    replica.sample();
    replica.push("app/a", "jobs(name text, done int)", "mail,8");
    Process::start(&replica, "a").push(&mut replica, "200,7,0");
    replica.check("SELECT total FROM totals('http', 1, NOW())", "7").await;
    replica.check("SELECT done FROM totals('jobs', 1, NOW(), NULL, 'name', 'done')", "3").await;
}

#[tokio::test]
async fn counts_belong_to_the_version_that_counted_them() {
    let mut replica = replica_before(70);
    let (mut first, mut other) = (start(&replica, "a", "1.0"), start(&replica, "b", "1.0"));
    first.push(&mut replica, "200,10,0");
    other.push(&mut replica, "");
    replica.sample();
    // No sample sees version 2.0 run.
    first.stop(&mut replica, "200,12,0");
    start(&replica, "a", "2.0").stop(&mut replica, "200,3,0; 500,28,0");
    let mut last = start(&replica, "a", "1.0");
    last.push(&mut replica, "200,4,0");
    other.push(&mut replica, "404,1,0; 200,5,0");

    let sql =
        "SELECT version, labels->>'$.zone', code, total FROM totals_by_version('http', 1, NOW()) ORDER BY 1, 2, 3";
    for samples in [0, 1, 65] {
        (0..samples).for_each(|_| replica.sample());
        replica.check(sql, "1.0,za,200,6; 1.0,zb,200,5; 1.0,zb,404,1; 2.0,za,200,3; 2.0,za,500,28").await;
        replica.check("SELECT total FROM totals('http', 1, NOW()) WHERE node_id = 'a' AND code = 200", "9").await;
    }
    let rates = "SELECT version, ROUND(60 * SUM(total)) FROM rates_by_version('http', 1, 2) WHERE node_id = 'a' GROUP BY 1 ORDER BY 1";
    replica.check(rates, "1.0,6.0; 2.0,31.0").await;
    replica
        .check("SELECT node_id, code, total, busy FROM cluster_http AS OF SAMPLE 2 WHERE node_id = 'a'", "a,200,4,0")
        .await;
    let changes = "SELECT node_type, kind, description, node_id FROM inspection.service_changes";
    let expected =
        "web,version,version 1.0,a; web,version,version 2.0 replaces 1.0,a; web,version,version 1.0 replaces 2.0,a";
    replica.check(changes, expected).await;

    replica.fixture.change("CREATE USER ann");
    replica.fixture.change("GRANT SELECT ON cluster_http TO ann");
    replica.fixture.ask_as("ann", &ActiveRoles::All);
    replica.fails(sql, "SELECT ON nodes").await;
    replica.check(changes, "").await;
}

#[tokio::test]
async fn versions_need_declared_counters_and_level_6() {
    let sql = "SELECT version, total FROM totals_by_version('http', 1, 3) ORDER BY 1";
    let mut replica = Replica::at(FeatureLevel::V5, LIMITS);
    let mut process = start(&replica, "a", "1.0");
    for total in [1, 3] {
        process.push(&mut replica, &format!("200,{total},0"));
        replica.push("app/a", "jobs(done int)", "1");
        replica.sample();
    }
    replica.fails(&sql.replace('3', "2"), "level 6").await;

    replica.apply(Command::SetLevel { at_us: replica.now_us(), level: FeatureLevel::V6 });
    process.push(&mut replica, "200,10,0");
    replica.sample();
    replica.check(sql, ",2; 1.0,7").await;
    replica.fixture.change("ALTER TABLE cluster_jobs SET KEY () COUNTERS (done)");
    replica.fails("SELECT * FROM totals_by_version('jobs', 1, 3)", "that a program declares").await;
}

/// Three nodes serve one request a second each, and push in turn, at every third sample.
fn rare_pushes() -> Replica {
    let mut replica = Replica::new();
    let mut processes = ["a", "b", "c"].map(|id| Process::start(&replica, id));
    processes.iter_mut().for_each(|process| process.push(&mut replica, "200,0,0"));
    replica.sample();
    for minute in 1..=70 {
        processes[minute % 3].push(&mut replica, &format!("200,{},0", 60 * minute));
        replica.sample();
    }
    replica
}

#[tokio::test]
async fn rates_of_nodes_that_push_rarely_add_up_in_every_bucket() {
    let mut replica = rare_pushes();
    for (range, buckets) in [("1, 71", 70), ("5, 20", 15), ("1, 71, 2", 36), ("1, 71, '1s'", 70)] {
        let sums =
            format!("SELECT SUM(total) AS s, MAX(is_lower_bound) AS b FROM rates('http', {range}) GROUP BY bucket");
        replica
            .check(&format!("SELECT COUNT(s), MIN(s), MAX(s), MAX(b) FROM ({sums}) t"), &format!("{buckets},3.0,3.0,0"))
            .await;
    }
    // Only the buckets with a push cover any time.
    replica.check("SELECT SUM(interval_s) FROM rates('http', 1, 10) WHERE node_id = 'a'", "540.0").await;
}

#[tokio::test]
async fn silent_node_has_no_rate_after_its_last_push() {
    let mut replica = rare_pushes();
    let node = &replica.fixture.state.nodes[&NodeKey::parse("web", "a").unwrap()];
    let (epoch, sequence, node) = (node.epoch, node.sequence, node.description.key.clone());
    let silences = vec![LivenessChange { node, epoch, sequence, status: NodeStatus::Stale }];
    replica.apply(Command::Silences { at_us: replica.now_us(), silences });
    (0..2).for_each(|_| replica.sample());
    let sql = "SELECT sample_id, total FROM rates('http', 67, 73) WHERE node_id = 'a' ORDER BY 1";
    replica.check(sql, "68,1.0; 69,1.0; 70,1.0; 71,; 72,; 73,").await;
}
