//! Runs `examples.txt`, and generates the manual's list of causes.

use std::collections::{BTreeSet, HashMap};
use std::fmt::Write;

use super::*;
use crate::diagnosis::case::{Evidence, History, Query};
use crate::model::{Link, Source};
use crate::range::{Sample, Samples};
use crate::{Cell, Record, Timestamp};

const NODE: &str = "db/a";

fn minute(number: f64) -> Timestamp {
    Timestamp(0).plus(86_400.0 + 60.0 * number)
}

fn record(text: &str) -> Record {
    let cell = |pair: &str| {
        let (name, value) = pair.split_once('=').expect(pair);
        let cell = match value.strip_prefix('@') {
            Some(number) => Cell::Time(minute(number.parse().unwrap())),
            None => value
                .parse()
                .ok()
                .filter(|_| !["code", "old_value", "new_value"].contains(&name))
                .map_or_else(|| Cell::Text(value.into()), Cell::Number),
        };
        (name.to_owned(), cell)
    };
    let defaults = "interval_s=100; sample_id=33; exec_count=100; digest=d; digest_text=UPDATE t SET a = ?";
    Record(defaults.split("; ").chain(text.split("; ")).map(cell).collect())
}

/// The rows of an example that answer a query.
fn rows(lines: &[&str], query: &Query) -> Vec<Record> {
    let is_usual = ["', 1, 3)", "BETWEEN 2 AND 3 ", "BETWEEN 1 AND 1 "].iter().any(|range| query.sql.contains(range));
    let prefix = match query.node.as_str() {
        _ if query.subject == "Topology" => "",
        NODE => "",
        _ => "peer ",
    };
    let label = format!("{prefix}{}{}: ", if is_usual { "usual " } else { "" }, query.subject);
    let is_selected = |row: &Record| {
        !["Settings", "Status values"].contains(&query.subject) || query.sql.contains(row.string("name"))
    };
    lines.iter().filter_map(|line| line.strip_prefix(&label)).map(record).filter(is_selected).collect()
}

fn trial(cause: &Cause, engine: &str, class: Class, lines: &[&str], status: Status) -> Trial {
    let samples = Samples((1..=33).map(|id| Sample { id, at: minute(id as f64) }).collect());
    let (reference, range) = (samples.span(1, 3).unwrap(), samples.span(30, 33).unwrap());
    let claim = Link::new(NODE, String::new(), String::new()).about("UPDATE t SET a = ?");
    let is_steady = lines.contains(&"The symptom is steady.");
    let symptom =
        Symptom { digest: Some("d".into()), cost_s: Some(100.0), is_steady, ..Symptom::new(class, range, claim) };
    let mut history = History { samples: &samples, range, reference, has_problem_rows: false, results: HashMap::new() };
    loop {
        let query = match cause.try_on(Case::new(&history, &RefCell::default(), NODE, range), &symptom) {
            Err(Stop::Pending(query)) => query,
            outcome => return outcome.unwrap(),
        };
        for marker in ["history.", "totals('", "deltas('", "changes('"] {
            for rest in query.sql.split(marker).skip(1) {
                let table = rest.trim_start_matches('`').split(['`', '\'', ' ', '\n']).next().unwrap();
                let is_optional = ["memory_consumers", "table_definitions"].contains(&table);
                assert!(is_optional || crate::TABLES.contains(&table), "add {table} to TABLES");
            }
        }
        let rows =
            if query.subject == "Sources" { vec![record(&format!("kind={engine}"))] } else { rows(lines, &query) };
        let source = Source {
            sql: query.sql.clone(),
            status,
            message: (status != Status::Ok).then(|| "why".into()),
            warnings: Vec::new(),
            is_truncated: false,
        };
        history.results.insert(query.sql, Evidence { node: query.node, source, rows });
    }
}

fn classes() -> BTreeSet<Class> {
    CAUSES.iter().flat_map(|cause| cause.symptoms).copied().collect()
}

/// Each example's lines, starting with its heading.
fn examples() -> impl Iterator<Item = Vec<&'static str>> {
    include_str!("examples.txt").split("\n== ").skip(1).map(|example| example.lines().collect())
}

/// The cause and the runner-up of an example, with further rows.
fn diagnose(example: &[&str], further: &[&str]) -> (Option<Candidate>, Option<Candidate>) {
    let [engine, class, _] = example[0].split(' ').collect::<Vec<_>>()[..] else { panic!("{example:?}") };
    let class = classes().into_iter().find(|own| format!("{own:?}") == class).expect(class);
    let lines = [further, example].concat();
    let supported = CAUSES.iter().filter_map(|cause| match trial(cause, engine, class, &lines, Status::Ok) {
        Trial::Supported(explanation) => Some(Candidate { cause, explanation }),
        _ => None,
    });
    ranking::choose(supported.collect())
}

#[test]
fn every_example_incident_is_diagnosed_with_its_expected_cause() {
    let (mut untested, mut failures): (BTreeSet<_>, _) = (CAUSES.iter().map(|cause| cause.id).collect(), Vec::new());
    for lines in examples() {
        let (cause, runner_up) = diagnose(&lines, &[]);
        let mut id = cause.as_ref().map_or("none", |one| one.cause.id).to_owned();
        let expected = lines[0].rsplit(' ').next().unwrap();
        if expected.contains('/') {
            write!(id, "/{}", runner_up.as_ref().map_or("none", |one| one.cause.id)).unwrap();
        }
        let text = cause.map_or(String::new(), |Candidate { explanation, .. }| {
            let (grade, Explanation { chain, details, steps, .. }) = (explanation.grade(), explanation);
            let claims: Vec<_> = chain.into_iter().chain(details).map(|link| (link.text, link.statement)).collect();
            format!("{} {claims:?} {steps:?}", grade.name())
        });
        let holds = |line: &&str| match line.split_at_checked(2) {
            Some(("+ ", part)) => text.contains(part),
            Some(("- ", part)) => !text.contains(part),
            _ => true,
        };
        if id != expected || !lines.iter().all(holds) {
            failures.push(format!("{}: got {id}: {text}", lines[0]));
        }
        untested.retain(|id| expected.split('/').all(|own| own != *id));
    }
    assert!(failures.is_empty() && untested.is_empty(), "{}\nwithout an example: {untested:?}", failures.join("\n"));
}

/// Rows that have nothing to do with any example. `{minute}` is their time, and `{age}` their age in seconds.
const BYSTANDERS: &[&str] = &[
    "Changed settings: node=db/a; setting=work_mem; old_value=4MB; new_value=8MB; seen_at=@{minute}",
    "Changed settings: node=db/a; setting=sort_buffer_size; old_value=262144; new_value=524288; seen_at=@{minute}",
    "Changed settings: node=db/a; setting=innodb_lock_wait_timeout; old_value=50; new_value=90; seen_at=@{minute}",
    "Changed settings: node=db/a; setting=max_connections; old_value=100; new_value=200; seen_at=@{minute}",
    "Changed settings: node=db/a; setting=max_wal_size; old_value=1GB; new_value=4GB; seen_at=@{minute}",
    "Changed settings: node=db/a; setting=log_min_duration_statement; old_value=-1; new_value=1s; seen_at=@{minute}",
    "Changed settings: node=db/a; setting=maxmemory-samples; old_value=5; new_value=3; seen_at=@{minute}",
    "Changed settings: node=db/a; setting=max_error_count; old_value=1024; new_value=64; seen_at=@{minute}",
    "Statements: digest=z; exec_count=1; digest_text=CREATE INDEX by_name ON audit (name)",
    "Statements: digest=z; exec_count=1; digest_text=DROP TABLE audit",
    "Statements: digest=z; exec_count=1; digest_text=ALTER TABLE audit DROP COLUMN a",
    "Statements: digest=z; exec_count=1; digest_text=ALTER TABLE t ADD COLUMN note text",
    "Statements: digest=z; exec_count=1; digest_text=REVOKE SELECT ON audit FROM intern",
    "Statements: digest=z; exec_count=1; digest_text=ALTER ROLE intern SET application_name TO ?",
    "Events: node_type=unum; kind=deploy; message=web 7.1; time=@{minute}",
    "Transactions: session_id=99; seconds={age}; started_at=@{minute}; isolation=READ COMMITTED; state=idle in transaction",
];

#[test]
fn bystander_changes_neither_the_culprit_nor_the_advice() {
    let verdict = |example: &[&str], further: &[&str]| {
        diagnose(example, further).0.map(|Candidate { cause, explanation }| {
            let Link { text, statement, .. } = explanation.culprit().clone();
            (
                cause.id,
                text,
                statement,
                explanation.steps.into_iter().filter_map(|step| step.action).collect::<Vec<_>>(),
            )
        })
    };
    let mut failures = Vec::new();
    for example in examples() {
        let expected = verdict(&example, &[]);
        // The examples' rows answer a query whatever its range, so only a row's own time places it after the onset.
        for row in BYSTANDERS {
            for (minute, age) in
                [("29", "2400"), ("32", "60")].into_iter().take(1 + usize::from(row.contains("{minute}")))
            {
                let row = row.replace("{minute}", minute).replace("{age}", age);
                let found = verdict(&example, &[&row]);
                if found != expected {
                    failures.push(format!("{} with {row}: {found:?}", example[0]));
                }
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn causes_are_not_confirmed_without_evidence_or_ruled_out_without_access() {
    for engine in ["mysql", "postgres", "redis", "tidb"] {
        for (cause, class) in CAUSES.iter().flat_map(|cause| cause.symptoms.iter().map(move |class| (cause, *class))) {
            assert!(!matches!(trial(cause, engine, class, &[], Status::Ok), Trial::Supported(_)), "{}", cause.id);
            for status in [Status::Withheld, Status::Failed, Status::NoData] {
                assert!(
                    matches!(trial(cause, engine, class, &[], status), Trial::NotChecked(_) | Trial::Inapplicable),
                    "{}",
                    cause.id
                );
            }
        }
    }
}

#[test]
fn manual_lists_every_cause() {
    const INTRODUCTION: &str = "# Causes

<!-- Generated from client/report/src/diagnosis/causes by its tests, with UNUM_DOCS_UPDATE=1. -->

For each [symptom](REPORT.md#symptoms), Unum tests all of these causes, and [ranks](../design/ranking.md) those that \
the evidence supports. The order of this list breaks ties. MySQL includes MariaDB, and Redis includes Valkey.

| `cause.id` | Evidence | Explains | Engines |
|---|---|---|---|
";
    let root = std::path::Path::new(".");
    let files = std::fs::read_dir(root.join("src/diagnosis/causes")).unwrap();
    let code: String = files.map(|file| std::fs::read_to_string(file.unwrap().path()).unwrap()).collect();
    let mut page = INTRODUCTION.to_owned();
    for Cause { id, title, symptoms, engines, .. } in CAUSES {
        let definition = code.split("\n\n").find(|part| part.contains(&format!("id: \"{id}\""))).unwrap();
        let comment = definition.lines().filter_map(|line| line.strip_prefix("/// ")).collect::<Vec<_>>().join(" ");
        assert!(!comment.is_empty(), "{id} has no doc comment");
        let kinds: BTreeSet<_> = symptoms.iter().map(|class| format!("`{}`", class.kind())).collect();
        let names = engines.iter().map(|engine| match engine {
            Engine::Mysql => "MySQL",
            Engine::Postgres => "PostgreSQL",
            Engine::Redis => "Redis",
            Engine::Tidb => "TiDB",
            Engine::Other => "Others",
        });
        let engines = if engines.is_empty() { "All".into() } else { names.collect::<Vec<_>>().join(", ") };
        let kinds = Vec::from_iter(kinds).join(", ");
        writeln!(page, "| <a id=\"{id}\"></a>`{id}` | **{title}.** {comment} | {kinds} | {engines} |").unwrap();
    }
    let path = root.join("../../docs/databases/CAUSES.md");
    if std::env::var_os("UNUM_DOCS_UPDATE").is_some() {
        std::fs::write(&path, &page).unwrap();
    }
    assert!(
        std::fs::read_to_string(path).unwrap() == page,
        "docs/databases/CAUSES.md is outdated; set UNUM_DOCS_UPDATE=1"
    );
}
