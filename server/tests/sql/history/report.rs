//! The workload report over a range that is long enough for preselection and slices.

use async_trait::async_trait;
use serde_json::{Value as Json, json};
use tokio::sync::Mutex;
use unum_proto::model::{ResultFooter, ResultHeader};
use unum_report::model::Status;
use unum_report::{Failure, Nodes, Record, Reference, Request, Rows, Screening, Sql, Timestamp};
use unum_sdk::QueryResult;
use unum_sql::running::{Running, scope};
use unum_sql::{Error, Named};

use super::{Replica, START_US};

const MINUTES: u64 = 280;
const REFERENCE_MINUTES: u64 = 30;
const SECOND_NS: u64 = 1_000_000_000;

const STATEMENTS: &str = "statements_summary(digest text, digest_text text, stmt_type text, exec_count uint, \
    sum_latency uint, sum_errors uint, schema_name text, is_top_level bool, is_monitoring bool, sum_result_rows uint, \
    sum_rows_examined uint, sum_blocks_hit uint, sum_blocks_read uint, summary_begin_time time)";
const SESSIONS: &str = "session_samples(digest text, wait_class text, wait_event text, samples uint, db_time_s double)";
const STATUS: &str = "status(name text, metric text, kind text, number double)";
const LOCKS: &str = "lock_waits(waiting_id uint, blocking_id uint, object text, seconds double, waiting_query text, blocking_query text)";

struct Server<'a> {
    replica: Mutex<&'a mut Replica>,
    queries: Mutex<Vec<String>>,
}

impl<'a> Server<'a> {
    fn new(replica: &'a mut Replica) -> Self {
        Self { replica: Mutex::new(replica), queries: Mutex::default() }
    }
}

#[async_trait]
impl Sql for Server<'_> {
    async fn select(&self, sql: &str) -> Result<Rows, Failure> {
        self.queries.lock().await.push(sql.to_owned());
        let mut replica = self.replica.lock().await;
        replica.fixture.answer_once("SET last_known = 1", &[]).await.unwrap();
        let run = async { (replica.fixture.answer_once(sql, &[]).await, unum_sql::warnings::taken()) };
        let (answer, warnings) = scope(Running::default(), run).await;
        let answer = answer.map_err(|error| match error {
            Error::Unknown(Named::Table | Named::Column, _) => Failure::Missing,
            error => Failure::Failed(error.to_string()),
        })?;
        let mut records = Vec::new();
        for batch in answer.unwrap().batches {
            let header = ResultHeader { revision: 0, replica: 1_u64.into(), nodes_up: 0, nodes_total: 0 };
            let footer = ResultFooter::default();
            let result = QueryResult::from_batch(header, footer, batch);
            for row in result.rows() {
                let names = result.schema.fields().iter().map(|field| field.name());
                records.push(Record(names.map(|name| (name.clone(), row.get(name).unwrap())).collect()));
            }
        }
        Ok(Rows { records, warnings: [replica.fixture.diagnostics(), &warnings].concat() })
    }
}

/// Pushes the tables of one minute, which the sample `minute + 1` stores.
fn push_minute(replica: &mut Replica, minute: u64) {
    let since = |start: u64, increase: u64| if minute >= start { increase } else { 0 };
    let statements = [
        ("steady", "SELECT", 600 * minute, 30 * minute, 0),
        ("slowed", "SELECT", 100 * minute, minute + since(230, 90), 0),
        ("failing", "SELECT", 100 * minute, 0, since(130, 40)),
        ("altered", "ALTER", since(100, 1) + since(200, 1), 0, 0),
        ("retried", "ALTER", since(150, 1) + since(250, 1), 0, since(250, 1)),
    ];
    let rows = statements.map(|(name, kind, executions, seconds, errors)| {
        format!("{name},{kind} {name},{kind},{executions},{},{errors},shop,1,0,,,,,", seconds * SECOND_NS)
    });
    replica.push("mysql/a", STATEMENTS, &rows.join(";"));
    replica.push("mysql/a", SESSIONS, &format!("steady,lock,row,{0},{0}", since(270, 50)));
    replica.push("mysql/a", STATUS, &format!("Questions,Questions,counter,{}", 60 * minute.min(100)));
    // Session 1 holds a lock across two slices. Session 2 blocks others, but waits itself.
    let waits = match minute {
        265..=275 => format!("2,1,t,{0},q,q; 3,2,t,{0},q,q; {minute},1,t,1,q,q", 1000 + minute),
        _ => format!("4,{},t,{minute},q,q", 1000 + minute),
    };
    replica.push("mysql/a", LOCKS, &waits);
    replica.push("mysql/a", "config(key text, value text)", &format!("level,{}", minute / 10));
}

#[tokio::test]
async fn incident_continues_until_a_reading_shows_its_end() {
    for is_read in [false, true] {
        let mut replica = Replica::new();
        for minute in 0..12_u64 {
            let waited_s = 200 * minute.saturating_sub(8);
            replica.push(
                "mysql/a",
                SESSIONS,
                &format!("steady,lock,row,{waited_s},{waited_s}; steady,cpu,,{minute},{minute}"),
            );
            replica.sample();
        }
        // A sample that someone asks for can precede the node's next push.
        if is_read {
            replica.push("mysql/a", SESSIONS, "steady,lock,row,600,600; steady,cpu,,12,12");
        }
        replica.sample();

        let request = Request { from: at(7), to: at(13), nodes: Nodes::default(), reference: Reference::Preceding };
        let report = json!(unum_report::collect(&Server::new(&mut replica), &request, &mut |_| {}).await.unwrap());
        let finding = &report["findings"][0];
        assert_eq!((&finding["kind"], &finding["is_ongoing"]), (&json!("lock_waits"), &json!(!is_read)), "{finding}");
    }
}

/// Reports on an old agent's prose, and a current agent's prose and rows of problems.
async fn report_of_problems(columns: &str, problems: &str) -> Json {
    let mut replica = Replica::new();
    for _ in 0..4 {
        for node in ["mysql/new", "mysql/old"] {
            replica.push(node, "sources(source text, unavailable text)", "mysql,io_stats: in prose");
        }
        replica.push("mysql/new", &format!("source_problems({columns})"), problems);
        replica.sample();
    }
    let request = Request { from: at(1), to: at(3), nodes: Nodes::default(), reference: Reference::Preceding };
    let server = Server::new(&mut replica);
    json!(unum_report::collect(&server, &request, &mut |_| {}).await.unwrap())
}

#[tokio::test]
async fn report_reads_rows_of_problems_and_says_if_it_cannot() {
    let failures = |report: &Json| {
        let caveats = report["caveats"].as_array().unwrap().iter();
        caveats.filter(|caveat| caveat["subject"] == "Not collected" && caveat["status"] == "failed").count()
    };
    let columns = "source text, table_name text, code text, cause text, remedy text, is_optional bool";
    let rows = "mysql,io_stats,missing_privilege,denied,grant it,1; mysql,config,read_only_account,denied,,1; \
                mysql,table_definitions,never_collected,triggers,,1";
    let report = report_of_problems(columns, rows).await;
    let expected = json!([["mysql/new", "io_stats: denied; grant it"], ["mysql/old", "io_stats: in prose"]]);
    assert_eq!((project(&report["blind_spots"], &["/node", "/message"]), failures(&report)), (expected, 0));

    let report = report_of_problems("ticket text", "a").await;
    assert_eq!(
        (project(&report["blind_spots"], &["/message"]), failures(&report)),
        (json!([["io_stats: in prose"]]), 1)
    );
}

#[tokio::test]
async fn continuous_screening_reads_each_interval_once_and_finds_the_same_incidents() {
    let (mut replica, screening, mut kinds) = (Replica::new(), Screening::default(), Vec::new());
    for minute in 0..=13 {
        push_minute(&mut replica, 217 + minute);
        replica.push("mysql/a", LOCKS, "");
        replica.sample();
        replica.derive_sample();
        let Some(start) = minute.checked_sub(6).filter(|start| *start >= 4) else { continue };
        let reference = Reference::Range(at(start - 4), at(start));
        let request = Request { from: at(start), to: at(minute), nodes: Nodes::default(), reference };
        let server = Server::new(&mut replica);
        let diagnose =
            |screening| unum_report::diagnose_selected(&server, &request, at(minute - 3), &|_| true, screening);
        let remembered = diagnose(Some(&screening)).await.unwrap();
        let queries = std::mem::take(&mut *server.queries.lock().await);
        let screened: Vec<_> = queries.iter().filter(|sql| sql.contains("AS node, t.* FROM")).collect();
        if minute > 10 {
            let latest = format!("node_totals('statements_summary', {minute}, {})", minute + 1);
            assert!(screened.iter().any(|sql| sql.contains(&latest)), "{screened:#?}");
            assert!(!queries.iter().any(|sql| sql.contains("AS avg_")), "{queries:#?}");
        }
        if minute >= 12 {
            assert_eq!(json!(remembered.findings), json!(diagnose(None).await.unwrap().findings));
            kinds.push(project(&json!(remembered.findings), &["/kind"]));
        }
    }
    assert_eq!(json!(kinds), json!([[], [["slower_statement"]]]));
}

async fn report(replica: &mut Replica) -> Json {
    let (from, to) = (at(REFERENCE_MINUTES), at(MINUTES));
    let request = Request { from, to, nodes: Nodes::default(), reference: Reference::Preceding };
    let server = Server::new(replica);
    let report = unum_report::collect(&server, &request, &mut |_| {}).await.unwrap();
    assert!(!report.has(Status::Failed), "{report:#?}");
    json!(report)
}

fn at(minute: u64) -> Timestamp {
    Timestamp(START_US).plus(60.0 * minute as f64)
}

/// The values at some JSON pointers in each row, with numbers rounded to integers.
fn project(rows: &Json, pointers: &[&str]) -> Json {
    let rounded = |value: &Json| value.as_f64().map_or_else(|| value.clone(), |number| json!(number.round() as i64));
    let row = |row: &Json| pointers.iter().map(|pointer| rounded(row.pointer(pointer).unwrap())).collect::<Json>();
    rows.as_array().unwrap().iter().map(row).collect()
}

#[tokio::test]
#[ignore = "area tier"]
async fn long_range_report_finds_short_incidents() {
    let mut replica = Replica::new();
    for minute in 0..=MINUTES {
        push_minute(&mut replica, minute);
        replica.sample();
    }
    let report = report(&mut replica).await;
    let sections = report["sections"].as_array().unwrap();
    let tables = || sections.iter().flat_map(|section| section["tables"].as_array().unwrap());
    let table = |id: &str| tables().find(|table| table["id"] == id).unwrap();
    let rows = |id: &str, pointers: &[&str]| project(&table(id)["rows"], pointers);

    assert_eq!(
        project(&report["findings"], &["/kind", "/db_time_s", "/onset/to"]),
        json!([["failing_statement", null, at(130)], ["slower_statement", 90, at(230)], ["lock_waits", 50, at(270)]])
    );
    assert!(table("regressions")["sql"].as_str().unwrap().contains("digest IN ('slowed')"));
    assert_eq!(rows("statement_errors", &["/errors", "/percent"]), json!([[40, 40], [1, 100]]));
    assert_eq!(rows("schema_changes", &["/seen_at", "/executions"]), json!([[at(200), 2], [at(150), 1]]));
    let top = rows("top_statements", &["/digest", "/db_time_s", "/per_second", "/reference_per_second"]);
    assert_eq!(top[0], json!(["steady", 30 * (MINUTES - REFERENCE_MINUTES), 10, 10]));

    let holders = rows("lock_holders", &["/blocking_id", "/waiters", "/longest_s", "/seen_at"]);
    assert_eq!([&holders[0], &holders[19]], [&json!([1, 12, 1275, at(265)]), &json!([1251, 1, 251, at(251)])]);
    let changes: Json = (0..20).map(|age| json!([at(MINUTES - 10 * age)])).collect();
    assert_eq!(rows("settings", &["/seen_at"]), changes);
    assert_eq!([&table("settings")["is_truncated"], &table("lock_holders")["is_truncated"]], [true; 2]);
    let requests = &sections[1]["charts"][1]["series"][0]["values"];
    assert_eq!([&requests[0], &requests[83]], [1.0, 0.0]);
}
