//! Views with grants, cached plans, changing tables and limits. `chaos-tests` compares their semantics with MySQL's.

use std::sync::Arc;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use unum_catalog::State;
use unum_catalog::access::ActiveRoles;
use unum_client::{DataType, Table};
use unum_proto::model::{FeatureLevel, Value};

use crate::fixture::{Fixture, LIMITS};

/// The rows as CSV, or the error.
async fn text(fixture: &mut Fixture, sql: &str) -> String {
    match fixture.answer(sql).await {
        Ok(answer) => answer.map(|answer| answer.lines().trim_end().to_owned()).unwrap_or_default(),
        Err(error) => format!("error: {error}"),
    }
}

/// Runs statements and checks their rows. An expectation that starts with `!` is a part of the error.
async fn check(fixture: &mut Fixture, cases: &[(&str, &str)]) {
    for (sql, expected) in cases {
        let actual = text(fixture, sql).await;
        match expected.strip_prefix('!') {
            Some(part) => assert!(actual.starts_with("error: ") && actual.contains(part), "{sql}: {actual}"),
            None => assert_eq!(actual, *expected, "{sql}"),
        }
    }
}

/// Pushes one row, in which each column has its position as its value.
fn push(fixture: &mut Fixture, table: &str, columns: &[&str]) {
    let schema: Vec<_> = columns.iter().map(|name| (*name, DataType::Int64, "")).collect();
    let row = (1..=columns.len() as i64).map(Value::Int64);
    fixture.push("app", "a", Table::new(table, &schema).unwrap().row(row).snapshot());
}

#[tokio::test]
async fn a_view_from_before_level_6_keeps_its_meaning() {
    let mut state = State::default();
    state.raise_level_offline(FeatureLevel::V5, 0);
    let mut fixture = Fixture::of(state, LIMITS);
    let select = "SELECT COUNT(*) FROM (SELECT ANY_VALUE(n) FROM (SELECT 1 AS n UNION ALL SELECT 2) t) q";
    check(&mut fixture, &[(&format!("CREATE VIEW earlier AS {select}"), "")]).await;
    Arc::make_mut(&mut fixture.state).raise_level_offline(FeatureLevel::V6, 0);
    let create = format!("CREATE VIEW later AS {select}");
    check(&mut fixture, &[(&create, ""), ("SELECT * FROM earlier", "1"), ("SELECT * FROM later", "2")]).await;
}

#[tokio::test]
async fn a_view_runs_with_the_grants_of_its_reader() {
    let mut fixture = Fixture::new(LIMITS);
    push(&mut fixture, "pay", &["id", "salary"]);
    fixture.configure("tidb", "log.level", "info");
    fixture.configure("tikv", "log.level", "warn");
    for sql in ["CREATE USER ann", "GRANT SELECT (id) ON cluster_pay, CONFIG ON TYPE tikv TO ann", "CREATE USER bob"] {
        fixture.change(sql);
    }
    let views = "SELECT table_name FROM information_schema.tables WHERE table_type = 'VIEW'";
    check(
        &mut fixture,
        &[
            ("CREATE VIEW ids AS SELECT id FROM cluster_pay", ""),
            ("CREATE VIEW star AS SELECT * FROM cluster_pay", ""),
            ("CREATE VIEW rich AS SELECT id FROM cluster_pay WHERE salary > 1", ""),
            ("CREATE VIEW outer_rich AS SELECT * FROM rich", ""),
            ("CREATE VIEW levels AS SELECT value FROM cluster_config ORDER BY 1", ""),
            ("CREATE VIEW me AS SELECT CURRENT_USER() AS who", ""),
            // Run these queries once to put their plans in the cache.
            ("SELECT * FROM ids", "1"),
            ("SELECT id FROM star", "1"),
            ("SELECT * FROM outer_rich", "1"),
            ("SELECT * FROM levels", "info\nwarn"),
            ("SELECT * FROM me", "tester"),
        ],
    )
    .await;
    fixture.ask_as("ann", &ActiveRoles::All);
    check(
        &mut fixture,
        &[
            ("SELECT * FROM ids", "1"),
            ("SELECT id FROM star", "!ann may not read cluster_pay"),
            ("SELECT * FROM outer_rich", "!ann may not read cluster_pay"),
            ("SHOW CREATE VIEW rich", "!ann may not read cluster_pay"),
            ("DESC star", "!ann may not read cluster_pay"),
            ("SELECT * FROM levels", "warn"),
            ("SELECT * FROM me", "ann"),
            (views, "ids\nlevels\nme"),
            ("SELECT table_name FROM information_schema.views", "ids\nlevels\nme"),
            ("SELECT COUNT(*) FROM information_schema.columns WHERE column_name = 'salary'", "0"),
        ],
    )
    .await;
    fixture.ask_as("bob", &ActiveRoles::All);
    check(&mut fixture, &[("SELECT * FROM ids", "!bob may not read cluster_pay"), (views, "me")]).await;
}

#[tokio::test]
async fn cached_plans_reflect_changes_to_views_and_their_tables() {
    let mut fixture = Fixture::new(LIMITS);
    push(&mut fixture, "t", &["a"]);
    let read = "SELECT * FROM top WHERE node_id = 'a'";
    check(
        &mut fixture,
        &[
            ("CREATE VIEW base AS SELECT a, node_id FROM cluster_t", ""),
            ("CREATE VIEW top AS SELECT * FROM base", ""),
            (read, "1,a"),
            ("SELECT * FROM top WHERE node_id = 'b'", ""),
            ("CREATE OR REPLACE VIEW base AS SELECT a + 1 AS a, node_id FROM cluster_t", ""),
            (read, "2,a"),
            ("CREATE OR REPLACE VIEW base AS SELECT * FROM top", "!view base would read itself"),
            ("DROP VIEW base", ""),
            (read, "!view top is invalid (unknown table unum.base"),
            ("CREATE VIEW base AS SELECT * FROM cluster_t", ""),
            ("CREATE VIEW clash AS SELECT *, 9 AS b FROM cluster_t", ""),
            ("CREATE VIEW united AS SELECT * FROM cluster_t UNION ALL SELECT * FROM base", ""),
            ("USE information_schema", ""),
            ("CREATE VIEW unum.listed AS SELECT schema_name FROM schemata WHERE schema_name = 'unum'", ""),
            ("SELECT a FROM unum.top", "1"),
            ("CREATE VIEW elsewhere AS SELECT 1", "!use unum.elsewhere"),
            ("USE unum", ""),
            ("SELECT * FROM listed", "unum"),
            (read, "1,a"),
        ],
    )
    .await;
    assert!(fixture.answer(read).await.unwrap().unwrap().was_kept);
    let columns = text(&mut fixture, "DESC base").await;
    push(&mut fixture, "t", &["a", "b"]);
    check(
        &mut fixture,
        &[
            (read, "1,a"),
            ("DESC base", &columns),
            ("SELECT b FROM base", "!unknown column b"),
            ("SELECT a, b FROM clash", "1,9"),
            ("SELECT COUNT(*) FROM united", "2"),
        ],
    )
    .await;
}

#[tokio::test]
async fn a_result_warns_of_stale_nodes_behind_a_view() {
    let mut fixture = Fixture::new(LIMITS);
    fixture.silence("tikv", "tikv_2");
    fixture.answer("CREATE VIEW v AS SELECT node_id FROM cluster_load").await.unwrap();
    let direct = fixture.answer("SELECT node_id FROM cluster_load").await.unwrap().unwrap().nodes;
    assert_eq!(fixture.answer("SELECT * FROM v").await.unwrap().unwrap().nodes, direct);
    assert!(fixture.warnings().concat().contains("tikv/tikv_2 is down"), "{:?}", fixture.warnings());
}

#[tokio::test]
async fn a_push_cannot_replace_a_view() {
    let mut fixture = Fixture::new(LIMITS);
    check(
        &mut fixture,
        &[
            ("CREATE VIEW v AS SELECT 'view'", ""),
            ("CREATE VIEW nodes AS SELECT 1", "!reserved"),
            ("CREATE VIEW cluster_x AS SELECT 1", "!reserved"),
            ("CREATE VIEW events AS SELECT 1", "!events is a table"),
            ("CREATE VIEW lock_waits AS SELECT 1", "!lock_waits is a table"),
        ],
    )
    .await;
    push(&mut fixture, "v", &["a"]);
    check(
        &mut fixture,
        &[
            ("SELECT * FROM v", "view"),
            ("SELECT a FROM cluster_v", "1"),
            ("SHOW FULL TABLES LIKE 'v'", "v,VIEW"),
            ("CREATE OR REPLACE VIEW v AS SELECT a FROM cluster_v", ""),
            ("SELECT * FROM v", "1"),
            ("DROP VIEW v", ""),
            ("SELECT * FROM v", ""),
            ("SHOW FULL TABLES LIKE 'v'", "v,BASE TABLE"),
        ],
    )
    .await;
}

#[tokio::test]
async fn statement_complexity_limits_include_the_expanded_views() {
    let mut fixture = Fixture::new(LIMITS);
    let times = |table: &str| (0..40).map(|n| format!("{table} t{n}")).collect::<Vec<_>>().join(", ");
    let terms = format!("CREATE VIEW terms AS SELECT 1 AS a WHERE 1 IN ({}1)", "1,".repeat(6_000));
    check(
        &mut fixture,
        &[
            ("CREATE VIEW one AS SELECT 1 AS a", ""),
            (&format!("CREATE VIEW forty AS SELECT 1 AS a FROM {}", times("one")), ""),
            (&format!("SELECT 1 FROM {}", times("unum.forty")), "!more than 1000 tables"),
            (&format!("CREATE VIEW many AS SELECT 1 FROM {}", times("forty")), "!more than 1000 tables"),
            (&terms, ""),
            (
                &terms.replace("VIEW terms", "VIEW more").replace(" WHERE", " FROM terms WHERE"),
                "!with its views expanded",
            ),
            (&format!("CREATE VIEW long AS SELECT '{}' AS a", "x".repeat(17_000)), "!the limit is 16384"),
            ("CREATE SQL SECURITY DEFINER VIEW v AS SELECT 1", "!specify SQL SECURITY INVOKER"),
            ("CREATE DEFINER = root VIEW v AS SELECT 1", "!specify SQL SECURITY INVOKER"),
            ("CREATE VIEW v AS SELECT 1; SELECT 2", "!2 statements"),
            ("CREATE OR REPLACE TABLE x (a INT)", "!is not supported"),
        ],
    )
    .await;
}

/// The stored text, and the output of `SHOW CREATE VIEW`, must mean what the original SELECT meant.
#[tokio::test]
async fn any_string_literal_round_trips_through_a_view_definition() {
    const PIECES: [&str; 16] =
        ["a", "ä", " ", "\n", "''", "\"\"", "`", "\\\\", "\\n", "\\0", "\\%", "\\'", "-- ", "/*", "*/", "@"];
    let (mut fixture, mut random) = (Fixture::new(LIMITS), StdRng::seed_from_u64(57));
    for _ in 0..40 {
        let body: String = (0..random.random_range(0..8)).map(|_| *PIECES.choose(&mut random).unwrap()).collect();
        let quote = ["'", "\""].choose(&mut random).unwrap();
        let select = format!("SELECT /* x */ HEX({quote}{body}{quote}) AS `a``b` -- y");
        let expected = text(&mut fixture, &select).await;
        assert!(!expected.starts_with("error"), "{select}: {expected}");
        check(&mut fixture, &[(&format!("CREATE VIEW v AS {select}"), ""), ("SELECT `a``b` FROM v", &expected)]).await;
        let shown = fixture.answer("SHOW CREATE VIEW v").await.unwrap().unwrap().batches[0].column(1).clone();
        let shown = arrow::util::display::array_value_to_string(&shown, 0).unwrap();
        check(&mut fixture, &[("DROP VIEW v", ""), (&shown, ""), ("SELECT * FROM v", &expected), ("DROP VIEW v", "")])
            .await;
    }
}

#[tokio::test]
async fn unknown_column_error_lists_only_the_columns_of_the_view() {
    let mut fixture = Fixture::new(LIMITS);
    push(&mut fixture, "pay", &["id", "salary"]);
    let cases = [
        ("CREATE VIEW ids AS SELECT id FROM cluster_pay", ""),
        ("SELECT salary FROM ids", "!column 8; use one of the columns id"),
    ];
    check(&mut fixture, &cases).await;
}
