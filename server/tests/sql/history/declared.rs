//! Keys and counters that are stored with their table.

use std::collections::BTreeMap;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use unum_catalog::access::ActiveRoles;
use unum_catalog::{Command, LivenessChange, NodeStatus, StampedPush};
use unum_proto::model::{NodeDescription, NodeKey, Push, TableDeclaration, TableSnapshot};
use unum_proto::stored::history_change;

use super::Replica;

const HTTP: &str = "http(code int, total uint, busy int)";

/// A program that counts requests by code.
pub(super) struct Process {
    node: NodeKey,
    pub(super) version: &'static str,
    epoch: u64,
    declaration: TableDeclaration,
    /// The number of further columns, which are all 0.
    padding: usize,
}

impl Process {
    pub(super) fn start(replica: &Replica, id: &str) -> Self {
        let node = NodeKey::parse("web", id).unwrap();
        let epoch = replica.fixture.state.last_epoch(&node) + 1;
        let [key, counters] = ["code", "total"].map(|name| vec![name.parse().unwrap()]);
        let declaration = TableDeclaration::new("http".parse().unwrap(), key, counters, &format!("{id} {epoch}"));
        Self { node, version: "", epoch, declaration: declaration.unwrap(), padding: 0 }
    }

    pub(super) fn push(&mut self, replica: &mut Replica, rows: &str) {
        let row = self.declaration.to_row();
        let declarations = TableSnapshot::new(TableDeclaration::schema().into(), vec![row], replica.now_us());
        let columns: String = (0..self.padding).map(|number| format!(", c{number} int")).collect();
        let padded = |row| format!("{row}{};", ",0".repeat(self.padding));
        let rows: String = rows.split_terminator(';').map(padded).collect();
        let tables = vec![replica.table(&HTTP.replace(')', &format!("{columns})")), &rows), declarations];
        let sequence = replica.fixture.state.revision + 1;
        let mut node = NodeDescription::new(self.node.clone());
        self.version.clone_into(&mut node.version);
        node.labels.insert("zone".into(), format!("z{}", self.node.id));
        let push = Push::new(node, self.epoch, sequence, tables).unwrap();
        replica.apply(Command::Pushes { received_at_us: replica.now_us(), pushes: vec![StampedPush::new(push)] });
        self.declaration.is_first = false;
    }

    pub(super) fn stop(mut self, replica: &mut Replica, rows: &str) {
        self.declaration.is_last = true;
        self.push(replica, rows);
    }
}

pub(super) fn remove(replica: &mut Replica, id: &str) {
    replica.apply(Command::RemoveNode { at_us: replica.now_us(), node: NodeKey::parse("web", id).unwrap() });
}

fn totals(from: u64, to: u64) -> String {
    format!("SELECT node_id, code, total, is_lower_bound FROM totals('http', {from}, {to}) ORDER BY 1, 2")
}

#[tokio::test]
async fn counters_start_at_zero_with_a_key_a_node_and_a_process() {
    let mut replica = Replica::new();
    let (mut a, mut b) = (Process::start(&replica, "a"), Process::start(&replica, "b"));
    a.push(&mut replica, "200,5,0");
    b.push(&mut replica, "200,100,0");
    replica.sample();
    a.push(&mut replica, "200,5,0; 500,40,0");
    b.stop(&mut replica, "200,100,0");
    Process::start(&replica, "b").push(&mut replica, "200,130,0");
    Process::start(&replica, "c").push(&mut replica, "200,70,0");
    replica.sample();
    let expected = "a,500,40,false; b,200,130,false; c,200,70,false";
    replica.check(&totals(1, 2), expected).await;
    replica.check_warnings(&[]);
    replica.check(&totals(1, 2).replace("2)", "2, NULL, 'code', 'total')"), expected).await;
    replica.check("SELECT SUM(total) FROM node_totals('http', 1, 2)", "240").await;
    // A column that only the query calls a counter has no known start.
    replica
        .check("SELECT COUNT(busy), MIN(is_lower_bound) FROM totals('http', 1, 2, NULL, 'code', 'busy')", "0,1")
        .await;
}

/// Between samples 1 and 2, `a` restarts twice, and `b` comes and goes.
fn recycled() -> Replica {
    let mut replica = Replica::new();
    let mut first = Process::start(&replica, "a");
    first.push(&mut replica, "200,10,1");
    replica.sample();
    first.stop(&mut replica, "200,22,2");
    Process::start(&replica, "a").stop(&mut replica, "200,30,3; 404,6,3");
    Process::start(&replica, "a").push(&mut replica, "200,18,4");
    Process::start(&replica, "b").stop(&mut replica, "200,120,5");
    remove(&mut replica, "b");
    replica.sample();
    replica.sample();
    replica
}

#[tokio::test]
async fn processes_that_no_sample_saw_are_counted_once() {
    let mut replica = recycled();
    for (sql, expected) in [
        (totals(1, 3).as_str(), "a,200,60,false; a,404,6,false; b,200,120,false"),
        (totals(2, 3).as_str(), ""),
        (
            "SELECT node_id, code, total, delta_kind FROM deltas('http', 1, 3) ORDER BY 1, 2",
            "a,200,60,restart; a,404,6,new; b,200,120,new",
        ),
        ("SELECT node_id, total, status, revision > 0 FROM deltas('http', 1, 3) WHERE busy = 5", "b,120,removed,1"),
        (
            "SELECT node_id, code, total, peak_rate FROM rates('http', 1, 2) WHERE code = 200 ORDER BY 1",
            "a,200,1.0,1.0; b,200,2.0,",
        ),
    ] {
        replica.check(sql, expected).await;
        replica.check_warnings(&[]);
    }
}

#[tokio::test]
async fn only_counter_functions_see_ended_processes() {
    let mut replica = recycled();
    for is_sealed in [false, true] {
        for (sql, expected) in [
            ("SELECT node_id, code, total FROM cluster_http AS OF SAMPLE 2", "a,200,18"),
            ("SELECT sample_id, node_id, total FROM history.http WHERE sample_id <= 2 ORDER BY 1", "1,a,10; 2,a,18"),
            ("SELECT sample_id, node_id, row_count FROM readings('http', 1, 2) ORDER BY 1", "1,a,1; 2,a,1"),
            ("SELECT change_type, total FROM changes('http', 1, 3) ORDER BY 1", "added,18; removed,10"),
            ("SELECT * FROM diff('http', 1, 2)", "web,a,changed,200,10,18,1,4"),
        ] {
            replica.check(sql, expected).await;
        }
        replica.check("SELECT SUM(total) FROM totals('http', 1, 3)", "186").await;
        let name = "http".parse().unwrap();
        let sample = replica.fixture.state.history().sample(2).unwrap().into();
        let records = replica.store.records(sample, &[name], &None, usize::MAX, &mut Default::default()).unwrap();
        let past = unum_catalog::State::of_sample(1, records).unwrap();
        let table = past.tables.values().next().unwrap();
        assert_eq!((table.schema.columns.len(), table.snapshots.len(), table.rows()), (3, 1, 1), "{is_sealed}");
        (0..60).for_each(|_| replica.sample());
    }
}

#[tokio::test]
async fn rates_of_all_nodes_add_up_during_a_deploy() {
    let mut replica = Replica::new();
    let mut old = Process::start(&replica, "old");
    old.push(&mut replica, "200,0,0");
    replica.sample();
    old.push(&mut replica, "200,600,0");
    replica.sample();
    // The service has ten requests a second. The old pod serves the first ten seconds of this minute.
    replica.now_s -= 50;
    old.stop(&mut replica, "200,700,0");
    remove(&mut replica, "old");
    replica.now_s += 50;
    let mut new = Process::start(&replica, "new");
    for total in [500, 1100] {
        new.push(&mut replica, &format!("200,{total},0"));
        replica.sample();
    }
    let sql = |step| {
        format!(
            "SELECT COUNT(*), ROUND(SUM(total), 6), MAX(is_lower_bound) FROM rates('http', 1, 4, {step}) GROUP BY bucket ORDER BY bucket"
        )
    };
    replica.check(&sql("1"), "1,10.0,0; 2,10.0,0; 1,10.0,0").await;
    replica.check(&sql("NULL"), "2,10.0,0").await;
}

#[tokio::test]
async fn crash_gives_a_lower_bound() {
    let mut replica = Replica::new();
    let [mut restarted, mut removed, mut silent] =
        ["restarted", "removed", "silent"].map(|id| Process::start(&replica, id));
    for process in [&mut restarted, &mut removed, &mut silent] {
        process.push(&mut replica, "200,10,0");
    }
    replica.sample();
    restarted.push(&mut replica, "200,15,0");
    Process::start(&replica, "restarted").push(&mut replica, "404,1,0");
    remove(&mut replica, "removed");
    let sequence = replica.fixture.state.nodes[&silent.node].sequence;
    let silences = vec![LivenessChange { node: silent.node, epoch: silent.epoch, sequence, status: NodeStatus::Stale }];
    replica.apply(Command::Silences { at_us: replica.now_us(), silences });
    Process::start(&replica, "empty").push(&mut replica, "");
    remove(&mut replica, "empty");
    replica.sample();
    let expected = "empty,,,true; removed,200,,true; restarted,200,5,true; restarted,404,1,true; silent,200,,true";
    replica.check(&totals(1, 2), expected).await;
}

#[tokio::test]
async fn silent_process_without_rows_gives_a_lower_bound_once() {
    let mut replica = Replica::new();
    let mut empty = Process::start(&replica, "empty");
    empty.push(&mut replica, "");
    replica.sample();
    let sequence = replica.fixture.state.nodes[&empty.node].sequence;
    let silences = vec![LivenessChange { node: empty.node, epoch: empty.epoch, sequence, status: NodeStatus::Stale }];
    replica.apply(Command::Silences { at_us: replica.now_us() - 1, silences });
    replica.sample();
    replica.sample();
    replica.check(&totals(1, 2), "empty,,,true").await;
    replica.check(&totals(2, 3), "").await;
    replica.check("SELECT COUNT(*) FROM cluster_http AS OF SAMPLE 2", "0").await;
}

#[tokio::test]
async fn counts_that_may_be_old_are_not_counted_again() {
    let mut replica = Replica::new();
    let [mut paused, mut registers, mut top] = ["paused", "registers", "top"].map(|id| Process::start(&replica, id));
    top.declaration.is_partial = true;
    for process in [&mut paused, &mut registers, &mut top] {
        process.push(&mut replica, "200,10,0");
    }
    replica.sample();
    remove(&mut replica, "paused");
    paused.epoch += 1;
    paused.push(&mut replica, "200,12,0");
    registers.epoch += 1;
    registers.push(&mut replica, "200,13,0");
    top.push(&mut replica, "200,14,0; 404,900,0");
    replica.push("web/undeclared", HTTP, "200,900,0");
    replica.sample();
    let expected = "paused,200,,true; registers,200,3,false; top,200,4,false; top,404,,true; undeclared,200,,true";
    replica.check(&totals(1, 2), expected).await;

    replica.fixture.change("DROP TABLE cluster_http");
    replica.sample();
    registers.push(&mut replica, "200,14,0");
    replica.sample();
    replica.check(&totals(3, 4), "registers,200,,true").await;
}

#[tokio::test]
async fn keys_outlast_their_table_until_its_history_is_gone() {
    let mut replica = recycled();
    let options = "SELECT * FROM information_schema.table_options";
    replica.fixture.change("DROP TABLE cluster_http");
    replica.sample();
    replica.check(options, "http,code,total,program,").await;
    replica.check("SELECT SUM(total) FROM totals('http', 1, 3)", "186").await;
    replica.change_history(history_change::Kind::Purge("http".into()));
    replica.check(options, "").await;
}

#[tokio::test]
async fn statement_names_counters_that_never_start_at_zero() {
    let mut replica = Replica::new();
    for rows in ["200,10,0", "200,15,0; 500,40,0"] {
        replica.push("web/a", HTTP, rows);
        replica.sample();
    }
    replica.fails(&totals(1, 2), "has no built-in counters").await;
    replica.fixture.change("ALTER TABLE cluster_http SET KEY (code) COUNTERS (total)");
    replica.check(&totals(1, 2), "a,200,5,false; a,500,,true").await;
    let options = "SELECT * FROM information_schema.table_options";
    replica.check(options, "http,code,total,statement,").await;

    replica.fixture.change("CREATE USER ann");
    for (grant, expected) in [("SELECT (total)", ""), ("SELECT (code)", "http,code,total,statement,")] {
        replica.fixture.change(&format!("GRANT {grant} ON cluster_http TO ann"));
        replica.fixture.ask_as("ann", &ActiveRoles::All);
        replica.check(options, expected).await;
    }
    replica.fixture.change("ALTER TABLE cluster_http SET KEY DEFAULT");
    replica.check(options, "").await;
}

/// A process with what it has counted, by code.
type Running = (Process, BTreeMap<u64, u64>);

fn rows_of(counts: &BTreeMap<u64, u64>) -> String {
    counts.iter().map(|(code, total)| format!("{code},{total},0")).collect::<Vec<_>>().join(";")
}

/// Serves random requests on nodes whose processes come and go. Returns the requests by node. The processes of nodes
/// 0 to 3 always stop cleanly.
fn simulate(replica: &mut Replica, samples: u64) -> BTreeMap<String, u64> {
    let mut random = SmallRng::seed_from_u64(125);
    let (mut running, mut served) = (BTreeMap::<String, Running>::new(), BTreeMap::new());
    for _ in 1..samples {
        for _ in 0..random.random_range(0..30) {
            let index = random.random_range(0..8);
            let id = format!("n{index}");
            let (mut process, mut counts) = running.remove(&id).unwrap_or_else(|| {
                let mut process = Process::start(replica, &id);
                process.push(replica, "");
                (process, BTreeMap::new())
            });
            let requests = random.random_range(0..5);
            *counts.entry(random.random_range(0..4)).or_default() += requests;
            *served.entry(id.clone()).or_default() += requests;
            match random.random_range(0..10) {
                0..=2 => process.stop(replica, &rows_of(&counts)),
                3 if index >= 4 => remove(replica, &id),
                4 if index >= 4 => {
                    let mut successor = Process::start(replica, &id);
                    successor.push(replica, "");
                    running.insert(id, (successor, BTreeMap::new()));
                    continue;
                }
                choice => {
                    process.epoch += u64::from(choice == 5);
                    process.push(replica, &rows_of(&counts));
                    running.insert(id, (process, counts));
                    continue;
                }
            }
            if replica.fixture.state.is_there(&NodeKey::parse("web", &id).unwrap()) && random.random() {
                remove(replica, &id);
            }
        }
        replica.sample();
    }
    served
}

#[tokio::test]
async fn totals_equal_the_requests_served_or_are_marked_and_lower() {
    const SAMPLES: u64 = 130;
    let mut replica = Replica::new();
    Process::start(&replica, "first").push(&mut replica, "");
    replica.sample();
    let served = simulate(&mut replica, SAMPLES);
    assert_eq!(served.len(), 8);
    // `node_totals` also has a row for an interval in which a node did not push, which is NULL and marked.
    for (function, rows) in [("totals", "TRUE"), ("node_totals", "total IS NOT NULL"), ("deltas", "TRUE")] {
        for (node, served) in &served {
            let sql = format!(
                "SELECT SUM(total), MAX(is_lower_bound) FROM {function}('http', 1, {SAMPLES}) \
                 WHERE node_id = '{node}' AND {rows}"
            );
            let answer = replica.query(&sql).await;
            let (total, is_lower_bound) = answer.split_once(',').unwrap();
            let total: u64 = total.parse().unwrap();
            match node.as_str() < "n4" {
                true => assert_eq!((total, is_lower_bound), (*served, "0"), "{sql}"),
                false => assert!(is_lower_bound == "1" && (served / 2..*served).contains(&total), "{sql}: {answer}"),
            }
        }
    }
}

#[tokio::test]
async fn reservation_keeps_the_owners_counters_and_drops_the_other_types_column() {
    let mut replica = Replica::new();
    let mut a = Process::start(&replica, "a");
    a.push(&mut replica, "200,1000000,0");
    replica.sample();
    replica.push("other/x", "http(code int, note text)", "1,hello");
    replica.fixture.change("ALTER TABLE cluster_http RESERVE FOR web FORCE");
    replica.sample();
    a.push(&mut replica, "200,1000010,0");
    replica.sample();
    replica.check(&totals(1, 3), "a,200,10,false").await;
    let columns = "SELECT COUNT(*) FROM information_schema.columns WHERE table_name = 'cluster_http' \
        AND column_name = 'note' AND table_schema <> 'history'";
    replica.check(columns, "0").await;
}

#[tokio::test]
async fn restarts_are_counted_in_a_table_of_the_greatest_width() {
    let mut replica = Replica::new();
    let start = |replica: &Replica| Process { padding: 509, ..Process::start(replica, "a") };
    let mut first = start(&replica);
    first.push(&mut replica, "200,10,0");
    replica.sample();
    first.stop(&mut replica, "200,300,0");
    start(&replica).stop(&mut replica, "200,300,0");
    start(&replica).push(&mut replica, "200,30,0");
    for _ in 0..60 {
        replica.sample();
    }
    replica.check(&totals(1, 61), "a,200,620,false").await;
    replica.check("SELECT total, c508 FROM cluster_http AS OF SAMPLE 2", "30,0").await;
}

#[tokio::test]
async fn misspelled_declaration_of_one_node_harms_no_other() {
    for (key, counter) in [("code", "totl"), ("cod", "total")] {
        let mut replica = Replica::new();
        let mut a = Process::start(&replica, "a");
        a.push(&mut replica, "200,5,0; 404,1,0");
        replica.sample();
        let mut b = Process::start(&replica, "b");
        (b.declaration.key, b.declaration.counters) = (vec![key.parse().unwrap()], vec![counter.parse().unwrap()]);
        b.push(&mut replica, "200,3,0");
        a.push(&mut replica, "200,12,0; 404,1,0");
        replica.sample();
        replica.check(&totals(1, 2), "a,200,7,false; b,200,3,false").await;
    }
}

/// Changes the table as an operator or another program might. The catalog refuses some of these statements.
fn disturb(replica: &mut Replica, random: &mut SmallRng) {
    let statement = match random.random_range(0..9) {
        0 | 1 => return replica.push("other/x", "http(code int, total uint)", "200,7"),
        2 => {
            let mut process = Process::start(replica, "keys_only");
            process.declaration.counters.clear();
            return process.push(replica, "");
        }
        3 => "RESERVE FOR web FORCE",
        4 => "UNRESERVE",
        5 => ["DROP COLUMN busy", "DROP COLUMN total", "DROP COLUMN code"][random.random_range(0..3)],
        6 => ["MODIFY total DOUBLE", "MODIFY total BIGINT", "MODIFY code TEXT"][random.random_range(0..3)],
        7 => "SET KEY (code) COUNTERS (total)",
        _ => "SET KEY DEFAULT",
    };
    let _outcome = replica.fixture.try_change(&format!("ALTER TABLE cluster_http {statement}"));
}

/// In every range of samples, a node's exact total is what it served, and a lower bound is not more than that.
#[tokio::test]
async fn no_disturbance_makes_a_total_wrong() {
    const SAMPLES: usize = 12;
    let (mut exact, mut bounded) = (0, 0);
    for seed in 0..12 {
        let mut random = SmallRng::seed_from_u64(seed);
        let (mut replica, padding) = (Replica::new(), if seed % 4 == 0 { 509 } else { 0 });
        let start = |replica: &mut Replica, id: &str| {
            let mut process = Process { padding, ..Process::start(replica, id) };
            process.push(replica, "");
            (process, BTreeMap::new())
        };
        let mut running: Vec<Running> = ["a", "b", "c"].map(|id| start(&mut replica, id)).into();
        let mut served = vec![[0; 3]];
        for _ in 0..SAMPLES {
            let mut sums = served[served.len() - 1];
            for _ in 0..random.random_range(0..8) {
                let index = random.random_range(0..3);
                let (mut process, mut counts) = running.remove(index);
                let (id, requests) = (process.node.id.to_string(), random.random_range(1..1000));
                *counts.entry(random.random_range(0..3)).or_default() += requests;
                sums[index] += requests;
                let next = match random.random_range(0..12) {
                    0 | 1 => {
                        process.stop(&mut replica, &rows_of(&counts));
                        start(&mut replica, &id)
                    }
                    2 => start(&mut replica, &id),
                    _ => {
                        process.push(&mut replica, &rows_of(&counts));
                        (process, counts)
                    }
                };
                running.insert(index, next);
                if random.random_ratio(1, 4) {
                    disturb(&mut replica, &mut random);
                }
            }
            replica.sample();
            served.push(sums);
        }
        for (from, to) in (1..SAMPLES).map(|from| (from, from + 1)).chain([(1, SAMPLES), (3, 9)]) {
            let sql = format!(
                "SELECT node_id, CAST(COALESCE(SUM(total), 0) AS SIGNED), MAX(is_lower_bound) \
                 FROM totals('http', {from}, {to}, NULL, 'code', 'total') GROUP BY 1"
            );
            // A range without one of the columns has no answer.
            let Ok(answer) = replica.try_query(&sql, &[]).await else { continue };
            for (index, id) in ["a,", "b,", "c,"].into_iter().enumerate() {
                let row = answer.split("; ").find_map(|row| row.strip_prefix(id)).unwrap_or("0,0");
                let (total, is_lower_bound) = row.split_once(',').unwrap();
                let (total, truth) = (total.parse::<u64>().unwrap(), served[to][index] - served[from][index]);
                let is_exact = is_lower_bound == "0";
                assert!(total == truth || (total < truth && !is_exact), "seed {seed}, {sql}: {id} {row}, not {truth}");
                *if is_exact { &mut exact } else { &mut bounded } += 1;
            }
        }
    }
    assert!(exact > 150 && bounded > 30, "{exact} exact totals and {bounded} lower bounds");
}
