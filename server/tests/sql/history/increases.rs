//! Stored increases equal those that `deltas()` computes from the samples, and follow the samples' lifetime.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use unum_catalog::Command;
use unum_catalog::access::ActiveRoles;
use unum_history::StoreKey;
use unum_history::derived::Content;
use unum_proto::stored::history_change::Kind;
use unum_proto::stored::history_step::Kind as Step;

use super::Replica;

const STATEMENTS: &str = "statements_summary(digest text, digest_text text, is_top_level bool, exec_count uint, \
                          sum_latency uint, first_seen time)";
const STATUS: &str = "status(name text, value text, number double, kind text)";

/// A database whose statements grow, appear, disappear and restart.
#[derive(Default)]
struct Database {
    started_s: i64,
    /// The executions, the latency and the start time, by statement.
    statements: BTreeMap<u64, (u64, u64, i64)>,
    absent_until_s: i64,
}

impl Database {
    fn run(&mut self, replica: &mut Replica, node: &str, random: &mut SmallRng) {
        let now_s = replica.now_s;
        if random.random_bool(0.02) {
            self.absent_until_s = now_s + 60 * random.random_range(1..70);
            replica.fixture.change(&format!("DROP NODE IF EXISTS '{node}'"));
        }
        if now_s < self.absent_until_s {
            return;
        }
        if random.random_bool(0.05) {
            (self.started_s, self.statements) = (now_s - 20, BTreeMap::new());
        }
        for statement in 0..5 {
            if random.random_bool(0.05) {
                self.statements.remove(&statement);
            } else if random.random() {
                let (count, latency, _) = self.statements.entry(statement).or_insert((0, 0, now_s - 5));
                *count += random.random_range(1..50);
                *latency += random.random_range(0..5000);
            }
        }
        // The two tables are not always collected together.
        if random.random_bool(0.8) {
            replica.push(node, STATUS, &format!("Uptime,{0},{0},counter", now_s - self.started_s));
        }
        if random.random_bool(0.7) {
            let row = |(number, (count, latency, since)): (&u64, &(u64, u64, i64))| match number {
                0 => format!(",other,1,{count},{latency},;"),
                1 => format!("d1,text {},1,{count},{latency},{since};", now_s / 1000),
                _ => format!("d{number},same,{},{count},{latency},;", number % 2),
            };
            let rows: String = self.statements.iter().map(row).collect();
            match now_s < 90 * 60 {
                true => replica.push(node, STATEMENTS, &rows),
                false => replica.push(node, &STATEMENTS.replace(')', ", sum_errors uint)"), &rows.replace(';', ",1;")),
            }
        }
    }
}

pub(super) fn simulate(nodes: usize, samples: u64, derived_from: u64, random: &mut SmallRng) -> Replica {
    let mut replica = Replica::new();
    let mut databases: Vec<Database> = (0..nodes).map(|_| Database::default()).collect();
    for sample in 1..=samples {
        for (number, database) in databases.iter_mut().enumerate() {
            database.run(&mut replica, &format!("db/n{number}"), random);
        }
        if [17, 61].contains(&sample) {
            replica.lose_sample();
            continue;
        }
        replica.sample();
        if sample >= derived_from && sample % 31 != 0 {
            replica.derive_sample();
            replica.maintain_derived();
        }
    }
    replica
}

/// Pairs of queries with equal results. The second uses only `deltas()`, except for the rows of idle buckets.
fn questions(from: u64, to: u64, step: u64) -> Vec<(String, String)> {
    let range = format!("'statements_summary', {from}, {to}");
    let labels = "node_id, digest, digest_text, is_top_level";
    let rows = format!(
        "SELECT {labels}, exec_count, sum_latency, sum_errors, previous_sample_id, sample_id, sampled_at, status, \
         interval_s, delta_kind, is_lower_bound FROM deltas({range})"
    );
    let status = format!("SELECT node_id, sample_id, number, delta_kind FROM deltas('status', {from}, {to})");
    let rates = format!("SELECT * FROM rates({range}, {step}) WHERE digest IN ('d1', 'd4')");
    let totals = (
        format!(
            "SELECT {labels}, exec_count, sum_latency, sum_errors, first_sample_id, last_sample_id, is_lower_bound > 0, \
             peak_rate, peak_average FROM totals({range}, {step})"
        ),
        format!(
            "SELECT {labels}, SUM(exec_count), SUM(sum_latency), SUM(sum_errors), MIN(sample_id), MAX(sample_id), \
             SUM(is_lower_bound) > 0, MAX(sum_latency / interval_s), MAX(sum_latency * 1e0 / NULLIF(exec_count, 0)) \
             FROM deltas({range}) GROUP BY {labels}, (sample_id - 1) DIV {step}"
        ),
    );
    let by_node = (
        format!(
            "SELECT node_id, is_top_level, sample_id, sum_latency FROM node_totals({range}) WHERE last_sample_id > 0"
        ),
        format!("SELECT node_id, is_top_level, sample_id, SUM(sum_latency) FROM deltas({range}) GROUP BY 1, 2, 3"),
    );
    [rows, status, rates].map(|sql| (sql.clone(), sql)).into_iter().chain([totals, by_node]).collect()
}

pub(super) async fn sorted_rows(replica: &mut Replica, sql: &str) -> Vec<String> {
    let mut rows: Vec<String> = replica.query(sql).await.split("; ").map(str::to_owned).collect();
    rows.sort();
    rows
}

/// Checks that results read from the derived files equal those computed after all derived files are discarded.
async fn check_against_computation(mut replica: Replica, ranges: &[(u64, u64, u64)]) {
    let (mut answers, files) = (Vec::new(), replica.store.derived().len());
    for (sql, oracle) in ranges.iter().flat_map(|(from, to, step)| questions(*from, *to, *step)) {
        answers.push((sorted_rows(&mut replica, &sql).await, sql, oracle));
    }
    assert_eq!(replica.store.derived().len(), files, "a query has discarded a file");
    replica.store.derived().iter().for_each(|file| file.discard());
    for (stored, sql, oracle) in answers {
        let computed = sorted_rows(&mut replica, &oracle).await;
        let difference = stored.iter().zip(&computed).find(|(stored, computed)| stored != computed);
        assert_eq!((difference, stored.len()), (None, computed.len()), "{sql}");
    }
}

fn has_file(replica: &Replica, content: Content) -> bool {
    replica.store.derived().iter().any(|file| file.header().content == content)
}

/// `UNUM_SEED` selects another workload.
pub(super) fn seeded() -> SmallRng {
    SmallRng::seed_from_u64(std::env::var("UNUM_SEED").map_or(73, |seed| seed.parse().unwrap()))
}

#[tokio::test]
async fn increases_stored_with_each_sample_equal_those_computed_at_query_time() {
    let mut random = seeded();
    let replica = simulate(18, 130, 1, &mut random);
    assert!(has_file(&replica, Content::Increases) && has_file(&replica, Content::IncreasesAndTotals));
    let mut ranges = vec![(1, 130, 60), (59, 63, 1)];
    ranges.extend(
        (0..2).map(|_| (random.random_range(18..60), random.random_range(62..130), random.random_range(2..90))),
    );
    check_against_computation(replica, &ranges).await;
}

#[tokio::test]
async fn increases_backfilled_for_existing_history_equal_those_computed_at_query_time() {
    let replica = simulate(2, 725, 724, &mut seeded());
    assert!(has_file(&replica, Content::Totals));
    check_against_computation(replica, &[(1, 725, 1000), (2, 723, 120)]).await;
}

/// Adds `count` samples, with a statement whose execution count grows by one per sample.
pub(super) fn add_samples(replica: &mut Replica, count: u64) {
    for _ in 0..count {
        let executions = replica.now_s / 60;
        replica.push("db/a", STATEMENTS, &format!("d,hunter2,1,{executions},0,"));
        replica.sample();
        replica.derive_sample();
    }
    replica.maintain_derived();
}

fn derived_paths(replica: &Replica) -> Vec<PathBuf> {
    replica.store.directory().join("derived").read_dir().unwrap().map(|entry| entry.unwrap().path()).collect()
}

const TOTAL: &str = "SELECT digest_text, exec_count FROM totals('statements_summary', 1, 6)";

#[tokio::test]
async fn queries_read_the_derived_files_instead_of_the_row_versions() {
    let mut replica = Replica::new();
    add_samples(&mut replica, 8);
    // This caches the indexes, which list the nodes.
    replica.check("SELECT COUNT(*) FROM readings('statements_summary', 1, 8)", "8").await;
    for entry in replica.store.directory().read_dir().unwrap().flatten().filter(|entry| entry.path().is_file()) {
        fs::write(entry.path(), "").unwrap();
    }
    for function in ["deltas", "totals", "node_totals"] {
        replica.check(&format!("SELECT SUM(exec_count) FROM {function}('statements_summary', 2, 8)"), "6").await;
    }
    replica.fails("SELECT first_seen FROM deltas('statements_summary', 2, 8)", "corrupt").await;
}

#[tokio::test]
async fn damaged_derived_files_change_no_result_and_are_rebuilt() {
    let (mut replica, mut random) = (Replica::new(), seeded());
    add_samples(&mut replica, 6);
    for round in 0..12 {
        for path in derived_paths(&replica) {
            let mut bytes = fs::read(&path).unwrap();
            let position = random.random_range(bytes.len() / 2..bytes.len().max(1));
            match round % 3 {
                0 if position < bytes.len() => bytes[position] ^= 1,
                1 => bytes.truncate(position),
                _ => bytes.clear(),
            }
            fs::write(&path, bytes).unwrap();
        }
        if round % 2 == 0 {
            let directory = replica.store.directory().to_owned();
            replica.open_store(&directory, None);
        }
        replica.check(TOTAL, "hunter2,5").await;
        assert!(!has_file(&replica, Content::IncreasesAndTotals));
        replica.maintain_derived();
        assert!(has_file(&replica, Content::IncreasesAndTotals));
    }
}

#[tokio::test]
async fn derived_files_are_encrypted_and_survive_a_restart() {
    for key in [None, Some(StoreKey::drawn())] {
        let (mut replica, directory) = (Replica::new(), tempfile::tempdir().unwrap());
        replica.open_store(directory.path(), key.as_ref());
        add_samples(&mut replica, 7);
        replica.open_store(directory.path(), key.as_ref());
        replica.check(TOTAL, "hunter2,5").await;
        assert_eq!(replica.store.derived().len(), 2);
        for path in derived_paths(&replica) {
            assert_eq!(String::from_utf8_lossy(&fs::read(path).unwrap()).contains("hunter2"), key.is_none());
        }
    }
}

#[tokio::test]
async fn expiry_and_purge_delete_derived_files() {
    let mut replica = Replica::new();
    add_samples(&mut replica, 67);
    let oldest = |replica: &Replica| replica.store.derived().iter().map(|file| file.header().block()).min();
    assert_eq!((oldest(&replica), derived_paths(&replica).len()), (Some(0), 3));
    replica.apply(Command::StepHistory { at_us: replica.now_us(), step: Step::ExpireThrough(0) });
    replica.maintain_derived();
    assert_eq!((oldest(&replica), derived_paths(&replica).len()), (Some(1), 2));
    replica.check("SELECT exec_count FROM totals('statements_summary', 61, 67)", "6").await;

    fs::copy(&derived_paths(&replica)[0], replica.store.directory().join("derived/copied.derived")).unwrap();
    replica.change_history(Kind::Purge("statements_summary".into()));
    replica.maintain_derived();
    assert_eq!(derived_paths(&replica), [] as [PathBuf; 0]);
    add_samples(&mut replica, 2);
    replica.check("SELECT exec_count FROM totals('statements_summary', 61, 69)", "1").await;
}

#[tokio::test]
async fn totals_function_does_not_expose_columns_without_a_grant() {
    let mut replica = Replica::new();
    for rows in ["e,secret,1,1", "e,secret,3,9", "e,other,6,20"] {
        replica.push("db/a", "wait_events(wait_event text, wait_class text, wait_count uint, wait_s double)", rows);
        replica.sample();
        replica.derive_sample();
    }
    replica.fixture.change("CREATE USER ann");
    replica.fixture.ask_as("ann", &ActiveRoles::All);
    for function in ["totals", "rates", "node_totals"] {
        replica.fails(&format!("SELECT * FROM {function}('wait_events', 1, 3)"), "may not read").await;
    }
    replica.fixture.change("GRANT SELECT (wait_event, wait_count) ON cluster_wait_events TO ann");
    replica.fixture.ask_as("ann", &ActiveRoles::All);
    replica.check("SELECT wait_count, peak_rate, peak_average FROM totals('wait_events', 1, 3)", "5,,").await;
    replica.fails("SELECT wait_class FROM totals('wait_events', 1, 3)", "wait_class").await;
}
