//! Tests of the MySQL protocol with Rust drivers and command-line clients.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use futures::future::try_join_all;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error, OptsBuilder, Row, SslOpts, Value};
use unum_chaos_tests::harness::cluster::{Cluster, Setup, run, until};
use unum_chaos_tests::harness::databases::{self, Database, Kind};
use unum_chaos_tests::harness::host::{skip, skip_unless};
use unum_chaos_tests::harness::terminal::Terminal;
use unum_chaos_tests::harness::third_party;
use unum_chaos_tests::harness::{assert_fails, source_path};
use unum_chaos_tests::sql_diff::tree::Dialect;
use unum_chaos_tests::sql_diff::{generate, tables, unum};
use unum_client::{NodeDescription, NodeKey};

/// Statements that thirty clients sent to MariaDB, with its response: `rows`, `done` or an error number. Those taken
/// only from a client's source code are marked `answered`.
const STATEMENTS: &str = include_str!("mysql_clients/statements.tsv");

/// Expected rejections, by error number and message prefix.
const REFUSED: [(u16, &str); 36] = [
    // System tables and variables specific to MySQL or MariaDB.
    (1049, "unknown schema mysql"),
    (1146, "unknown table mysql."),
    (1146, "unknown table performance_schema."),
    (1049, "unknown schema sys"),
    (1146, "unknown table information_schema.innodb_lock_waits"),
    (1146, "unknown table information_schema.index_statistics"),
    (1054, "unknown column time_ms"),
    (1054, "unknown column is_generated"),
    (1054, "unknown column table_name at line 1, column 119"),
    (1193, "unknown variable query_cache_size"),
    (1193, "unknown variable innodb_page_size"),
    (1305, "unknown function load_file"),
    // Tables and columns specific to the recorded server.
    (1146, "unknown table unum.slow_nodes"),
    (1146, "unknown table unum.column_stats"),
    // This table exists only after the first slow query.
    (1146, "unknown table unum.cluster_slow_query"),
    (1146, "unknown table unum.general_log"),
    (1146, "unknown table unum.user"),
    (1054, "unknown column cpu"),
    (1054, "unknown column ok"),
    (1054, "unknown column nodes.cpu"),
    (1054, "unknown column seq"),
    (1054, "unknown column up_since"),
    (1054, "unknown column qid"),
    // Unum has no MySQL replication or storage files.
    (1064, "SHOW SLAVE STATUS is not supported"),
    (1064, "SHOW MASTER STATUS is not supported"),
    (1064, "SHOW ENGINE INNODB STATUS is not supported"),
    (1064, "SHOW PROFILE is not supported"),
    (1064, "syntax error: Expected: an SQL statement, found: "),
    (1064, "HELP is not supported"),
    (1064, "CHECK is not supported"),
    (1290, "CALL is not supported"),
    (1064, "syntax error: Expected: = and a value, found: SQL_SELECT_LIMIT"),
    // EXPLAIN supports only DataFusion's plan format.
    (1064, "syntax error: Expected: end of statement, found: * at Line: 1, Column: 25"),
    (1064, "syntax error: Expected: fileformat, found: TRADITIONAL"),
    (1105, "EXPLAIN FORMAT=JSON is not supported"),
    // MySQL also rejects this under ONLY_FULL_GROUP_BY.
    (1055, "column information_schema.files.extra is neither in GROUP BY"),
];

fn at(addr: &str) -> anyhow::Result<OptsBuilder> {
    let (host, port) = addr.split_once(':').unwrap_or((addr, "7406"));
    Ok(OptsBuilder::default().ip_or_hostname(host).tcp_port(port.parse()?).user(Some("ann")))
}

fn code(error: &Error) -> u16 {
    match error {
        Error::Server(error) => error.code,
        other => panic!("{other}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn bound_parameters_round_trip() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut client = Conn::new(at(&cluster.member(1).mysql_addr)?).await?;
    let values = [
        Value::Int(i64::MIN),
        Value::UInt(u64::MAX),
        Value::Int(0),
        Value::Double(f64::MIN_POSITIVE),
        Value::Double(-1.5e300),
        Value::NULL,
        Value::from(""),
        Value::from("O'Reilly \\ \"quoted\" \0 ä🦀"),
        Value::from(vec![0_u8, 255, 128]),
    ];
    for value in &values {
        let row: Row = client.exec_first("SELECT ?, ? IS NULL", (value, value)).await?.expect("a row");
        assert_eq!(row.as_ref(0), Some(value), "{}", value.as_sql(true).chars().take(80).collect::<String>());
        assert_eq!(row.get::<bool, _>(1), Some(*value == Value::NULL));
    }
    let long = "ä🦀x".repeat(140_000);
    assert_eq!(client.exec_first::<String, _, _>("SELECT ?", (&long,)).await?.as_ref(), Some(&long));
    // The text and binary protocols return the same values.
    let sql = "SELECT true, 18446744073709551615, 1.50, 2e-7, CAST('2024-02-29 23:59:59.5' AS DATETIME(3)), DATE '0999-01-02', \
               CAST('-810:59:59' AS TIME), NULL, x'00ff', JSON_OBJECT('a', 1)";
    let text: (Option<String>, Option<String>, String, f64) =
        client.query_first(sql.split(", CAST").next().expect("a part")).await?.expect("a row");
    assert_eq!(text, (Some("1".into()), Some("18446744073709551615".into()), "1.50".into(), 2e-7));
    let prepared: Row = client.exec_first(sql, ()).await?.expect("a row");
    assert_eq!(prepared.as_ref(4), Some(&Value::Date(2024, 2, 29, 23, 59, 59, 500_000)), "{:?}", prepared.as_ref(4));
    assert_eq!(prepared.as_ref(5), Some(&Value::Date(999, 1, 2, 0, 0, 0, 0)));
    // TIME values are returned as strings.
    assert_eq!(prepared.as_ref(6), Some(&Value::from("-810:59:59")));
    assert_eq!(prepared.as_ref(8), Some(&Value::Bytes(vec![0, 255])));
    client.disconnect().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn bound_double_is_converted_to_an_integer_only_where_an_integer_is_required() -> anyhow::Result<()> {
    let cluster = third_party::cluster_with_a_node().await?;
    let mut client = Conn::new(at(&cluster.member(1).mysql_addr)?).await?;
    let three = "(SELECT 1 n UNION ALL SELECT 2 UNION ALL SELECT 3) t";
    for (sql, values, expected) in [
        ("SELECT 1 / ?".to_owned(), vec![1_048_576.0], Value::Double(9.536_743_164_062_5e-7)),
        ("SELECT ? * ?".to_owned(), vec![1e10, 1e10], Value::Double(1e20)),
        ("SELECT CAST(1 AS UNSIGNED) - ?".to_owned(), vec![2.0], Value::Double(-1.0)),
        ("SELECT 1 < ? * ?".to_owned(), vec![1e10, 1e10], Value::Int(1)),
        ("SELECT ROUND(1.256, ?)".to_owned(), vec![2.0], Value::from("1.26")),
        (format!("SELECT n FROM {three} WHERE n > ? ORDER BY n LIMIT ?, ?"), vec![1.0; 3], Value::Int(3)),
        (format!("SELECT n FROM {three} ORDER BY n LIMIT ? OFFSET ?"), vec![1.0; 2], Value::Int(2)),
        (format!("SELECT LEAD(n, ?) OVER (ORDER BY n) FROM {three} ORDER BY n"), vec![2.0], Value::Int(3)),
        (
            format!("SELECT COUNT(*) OVER (ORDER BY n ROWS ? PRECEDING) FROM {three} ORDER BY n DESC"),
            vec![1.0],
            Value::Int(2),
        ),
    ] {
        assert_eq!(client.exec_first::<Value, _, _>(&sql, values).await?, Some(expected), "{sql}");
    }
    client.exec_drop("SET max_execution_time = ?", (20_000.0,)).await?;
    assert_eq!(client.query_first("SELECT @@max_execution_time").await?, Some(20_000));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn cursors_field_lists_and_process_info_follow_the_protocol() -> anyhow::Result<()> {
    let cluster = third_party::cluster_with_a_node().await?;
    let (host, port) = cluster.member(1).mysql_addr.split_once(':').expect("a port");
    third_party::python(&source_path("chaos-tests/tests/clients/mysql_clients/commands.py"), &[host, port])
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn postgresql_reads_rows_through_mysql_fdw() -> anyhow::Result<()> {
    if databases::unavailable().inspect(|why| skip(why)).is_some()
        || skip_unless(&["test", "-f", "/usr/lib/postgresql/15/lib/mysql_fdw.so"])
    {
        return Ok(());
    }
    let cluster = third_party::cluster_with_a_node().await?;
    let (host, port) = cluster.member(1).mysql_addr.split_once(':').expect("a port");
    let postgres = Database::start(Kind::Postgres, &[]).await?;
    postgres.query(&format!(
        "CREATE EXTENSION mysql_fdw; \
         CREATE SERVER unum FOREIGN DATA WRAPPER mysql_fdw OPTIONS (host '{host}', port '{port}'); \
         CREATE USER MAPPING FOR postgres SERVER unum OPTIONS (username 'ann', password ''); \
         IMPORT FOREIGN SCHEMA unum LIMIT TO (nodes, replicas) FROM SERVER unum INTO public"
    ))?;
    assert_eq!(postgres.query("SELECT id, status FROM nodes WHERE node_type = 'unum'")?, "unum_1\tup");
    assert_eq!(postgres.query("SELECT count(*) FROM nodes")?, "1");
    // The subquery opens a second cursor on the same connection.
    assert_eq!(postgres.query("SELECT id, (SELECT max(r.id) FROM replicas r) FROM nodes")?, "unum_1\t1");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn sessions_follow_mysql_semantics() -> anyhow::Result<()> {
    let cluster = Cluster::start(3).await?;
    let mut client = Conn::new(at(&cluster.member(1).mysql_addr)?.db_name(Some("information_schema"))).await?;
    for (sql, expected) in [
        ("SELECT * FROM nope", 1146),
        ("SELECT nope FROM tables", 1054),
        ("SELECT * FROM nope.nope", 1049),
        ("USE nope", 1049),
        ("SELEC 1", 1064),
        (" ; ", 1065),
        ("SELECT nope(1)", 1305),
        ("SELECT @@nope", 1193),
        ("INSERT INTO tables VALUES (1)", 1290),
        ("KILL QUERY 99", 1094),
    ] {
        assert_eq!(code(&client.query_drop(sql).await.expect_err(sql)), expected, "{sql}");
    }
    let none = at(&cluster.member(1).mysql_addr)?.db_name(Some("nope"));
    let error = Conn::new(none).await.expect_err("no such schema");
    assert_eq!(code(&error), 1049);
    assert!(!error.to_string().contains("nope"), "the name can be a misplaced password: {error}");
    let password = at(&cluster.member(1).mysql_addr)?.pass(Some("secret"));
    assert_eq!(
        code(&Conn::new(password).await.expect_err("passwords are rejected when authentication is disabled")),
        1045
    );

    // A multi-statement query runs up to the first failure, and its SETs persist.
    let mut answered = client.query_iter("SET @a = 7; SELECT @a + 1; USE unum; SELECT nope").await?;
    answered.collect::<Row>().await?;
    assert_eq!(answered.collect::<i64>().await?, [8]);
    assert_eq!(answered.collect::<Row>().await?.len(), 0);
    assert_eq!(code(&answered.next().await.expect_err("no such column")), 1054);
    drop(answered);
    assert_eq!(client.query_first::<(String, i64), _>("SELECT DATABASE(), @a").await?, Some(("unum".into(), 7)));
    client.query_drop("SELECT 1 / 0").await?;
    assert_eq!(client.get_warnings(), 1);

    // Idle connections appear in the process list.
    let id = client.id();
    let idle = format!(
        "SELECT count(*) FROM information_schema.processlist WHERE id = {id} AND command = 'Sleep' AND db = 'unum' AND info IS NULL"
    );
    until("the idle connection is listed", async || {
        let mut beside = Conn::new(at(&cluster.member(1).mysql_addr).ok()?).await.ok()?;
        beside.query_first::<u64, _>(&idle).await.ok()?.filter(|found| *found == 1)
    })
    .await?;

    // On Ctrl-C, a client sends KILL QUERY over a second connection, which may reach any replica.
    assert_eq!(client.query_first::<u32, _>("SELECT CONNECTION_ID()").await?, Some(id));
    let mut other = Conn::new(at(&cluster.member(2).mysql_addr)?).await?;
    other.query_drop(format!("KILL QUERY {id}")).await?;
    let sleeps = tokio::spawn(async move {
        let ended = client.query_drop("SELECT SLEEP(60)").await;
        (client, ended)
    });
    let runs = format!("SELECT count(*) FROM cluster_processlist WHERE id = {id}");
    until("the statement runs", async || {
        let mut first = Conn::new(at(&cluster.member(1).mysql_addr).ok()?).await.ok()?;
        let found = first.query_first::<u64, _>(&runs).await.ok()??;
        (found > 0).then_some(())
    })
    .await?;
    other.query_drop(format!("KILL QUERY {id}")).await?;
    let (mut client, ended) = tokio::time::timeout(Duration::from_secs(10), sleeps).await??;
    assert_eq!(code(&ended.expect_err("the statement was killed")), 1317);
    assert_eq!(client.query_first::<i64, _>("SELECT 1").await?, Some(1));
    other.query_drop(format!("KILL {id}")).await?;
    assert!(client.query_drop("SELECT 1").await.unwrap_err().is_fatal(), "the connection must be closed");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn password_login_uses_tls() -> anyhow::Result<()> {
    let mut cluster = Cluster::prepare_with(Setup { certificates: true, ..Setup::plain(1, "") })?;
    cluster.start_all().await?;
    let root = cluster.client_of_all()?;
    root.query("CREATE USER ann IDENTIFIED BY 'correct horse'").await?;
    root.query("CREATE USER old IDENTIFIED WITH mysql_native_password BY 'battery staple'").await?;
    root.query("GRANT reader TO ann").await?;
    let tls = || SslOpts::default().with_danger_accept_invalid_certs(true).with_danger_skip_domain_validation(true);
    let open = async |user: &str, password: &str| {
        let opts = at(&cluster.member(1).mysql_addr)?.user(Some(user)).pass(Some(password)).ssl_opts(tls());
        anyhow::Ok(Conn::new(opts).await)
    };
    for (user, password) in [("ann", "correct horse"), ("ann", "correct horse"), ("old", "battery staple")] {
        let who = open(user, password).await??.query_first::<String, _>("SELECT CURRENT_USER()").await?;
        assert_eq!(who.as_deref(), Some(user));
    }
    for (user, password) in [("ann", "wrong"), ("old", "wrong"), ("nobody", "wrong"), ("root", "wrong"), ("ann", "")] {
        assert_eq!(code(&open(user, password).await?.expect_err(user)), 1045, "{user} {password}");
    }
    let error = open("ann", "").await?.expect_err("no password").to_string();
    assert!(error.contains("after -p and a space"), "{error}");
    let mut ann = open("ann", "correct horse").await??;
    let denied = ann.query_drop("CREATE USER eve").await.expect_err("the user has read-only privileges");
    assert_eq!(code(&denied), 1142);
    // Changing the password invalidates existing sessions.
    root.query("ALTER USER ann IDENTIFIED BY 'another one'").await?;
    assert_fails(ann.query_drop("SELECT id FROM nodes").await, "the password of ann has changed");
    assert_eq!(code(&open("ann", "correct horse").await?.expect_err("the password was changed")), 1045);
    open("ann", "another one").await??;
    Ok(())
}

/// The size of a large application's connection pool.
const MANY: usize = 500;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn hundreds_of_connections_are_served_and_fail_over() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let leader = cluster.leader(1).await?;
    // This many concurrent queries are slow on a busy machine.
    let patient = |addr: &str| at(addr).map(|opts| opts.setup(vec!["SET max_execution_time = 60000"]));
    let opts = patient(&cluster.member(leader).mysql_addr)?;
    let mut all = try_join_all((0..MANY).map(|_| Conn::new(opts.clone()))).await?;
    let asked = async |all: &mut Vec<Conn>| {
        try_join_all(all.iter_mut().map(|client| client.query_first::<u32, _>("SELECT CONNECTION_ID()"))).await
    };
    let ids = asked(&mut all).await?;
    assert_eq!(ids.into_iter().flatten().collect::<BTreeSet<_>>().len(), MANY);

    cluster.kill(leader)?;
    assert!(asked(&mut all).await.unwrap_err().is_fatal(), "the connections must be closed");
    // Like a connection pool, reconnect to the next replica.
    let opts = patient(&cluster.member(leader % 3 + 1).mysql_addr)?;
    until("another replica answers", async || {
        Conn::new(opts.clone()).await.ok()?.query_first::<u32, _>("SELECT 1").await.ok()?
    })
    .await?;
    let mut all = try_join_all((0..MANY).map(|_| Conn::new(opts.clone()))).await?;
    assert_eq!(asked(&mut all).await?.len(), MANY);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn mysql_and_mariadb_command_line_clients_work() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let (host, port) = cluster.member(1).mysql_addr.split_once(':').expect("a port");
    let mysql = third_party::clients_dir().join("mysql/bin/mysql");
    let clients: [(&Path, &[&[&str]]); 2] = [
        (Path::new("mariadb"), &[&[], &["--compress"]]),
        (&mysql, &[&[], &["--compression-algorithms=zlib"], &["--compression-algorithms=zstd"]]),
    ];
    for (client, ways) in clients {
        if run(client, &["--version"], "").is_err() {
            skip(&format!("{} is not installed; run .ci/install", client.display()));
            continue;
        }
        for way in ways {
            let ask = |more: &[&str]| {
                let args = [&["--no-defaults", "-h", host, "-P", port, "-u", "ann"], *way, more].concat();
                run(client, &args, "")
            };
            let asked = ask(&["-N", "-e", "USE unum; SELECT 7, REPEAT('x', 300); SHOW TABLES LIKE 'nodes'"])?;
            let expected = format!("7\t{}\nnodes\n", "x".repeat(300));
            assert_eq!((asked.code, asked.stdout), (Some(0), expected), "{way:?}: {}", asked.stderr);
            let wrong = ask(&["-e", "SELECT * FROM nope"])?;
            assert!(wrong.stderr.contains("ERROR 1146 (42S02)"), "{}", wrong.stderr);
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn interactive_client_can_cancel_a_query() -> anyhow::Result<()> {
    if Terminal::is_missing() || run(Path::new("mariadb"), &["--version"], "").is_err() {
        skip("the client of MariaDB is not installed");
        return Ok(());
    }
    let cluster = Cluster::start(1).await?;
    let (host, port) = cluster.member(1).mysql_addr.split_once(':').expect("a port");
    let typing =
        Terminal::start(&format!("mariadb --no-defaults -h {host} -P {port} -u ann unum"), "MySQL [unum]>").await?;
    typing.type_in("SELECT 6 * 7;", "Enter", "1 row in set").await?;
    typing.send("SELECT 'never', SLEEP(600);", "Enter")?;
    let client = cluster.client(1)?;
    let running = "SELECT id FROM information_schema.processlist WHERE info LIKE 'SELECT ''never''%'";
    until("the database is not running", async || {
        client.query(running).await.ok().filter(|asked| asked.row_count() == 1)
    })
    .await?;
    typing.type_in("", "C-c", "ERROR 1317 (70100)").await?;
    typing.type_in("SELECT 7 * 7;", "Enter", "49").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn mycli_runs_a_query_in_a_terminal() -> anyhow::Result<()> {
    if Terminal::is_missing() || run(Path::new("mycli"), &["--version"], "").map_or(true, |asked| asked.code != Some(0))
    {
        skip("mycli is not installed");
        return Ok(());
    }
    let cluster = Cluster::start(1).await?;
    let (host, port) = cluster.member(1).mysql_addr.split_once(':').expect("a port");
    // mycli writes its settings and history to `$HOME`.
    let home = cluster.dir().display();
    let typing = Terminal::start(&format!("env HOME={home} mycli -h {host} -P {port} -u ann unum"), "unum>").await?;
    typing.send("SELECT 6 * 7;", "Enter")?;
    typing.shows("42 │", 1).await
}

/// The last statement's warnings, except those about converted values, ignored transactions and nodes that are late on
/// a busy host.
async fn advice(client: &mut Conn) -> anyhow::Result<Vec<String>> {
    if client.get_warnings() == 0 {
        return Ok(Vec::new());
    }
    let warnings: Vec<(String, u16, String)> = client.query("SHOW WARNINGS").await?;
    let is_fact = |code: u16, text: &str| {
        matches!(code, 1292 | 1365) || text.starts_with("transactions are not supported") || text.starts_with("node ")
    };
    Ok(warnings.into_iter().filter(|(_, code, text)| !is_fact(*code, text)).map(|(.., text)| text).collect())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn differential_test_statements_get_no_advice() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut node = NodeDescription::new(NodeKey::parse("db", "n1")?);
    node.ttl_ms = 3_600_000;
    let snapshots = tables::all().iter().map(|table| unum::share(table, 0, 1)).collect::<anyhow::Result<_>>()?;
    cluster.client(1)?.publisher(node).push(snapshots).await?;
    let mut client = Conn::new(at(&cluster.member(1).mysql_addr)?).await?;
    for (kind, count) in [(generate::Kind::Expression, 300), (generate::Kind::Select, 100)] {
        let mut valid = 0;
        for case in (0..count).flat_map(|number| generate::cases(kind, 1, number)) {
            let sql = case.statement(Dialect::Unum);
            match client.query_drop(&sql).await {
                Ok(()) => valid += 1,
                // The generator also makes invalid statements.
                Err(Error::Server(_)) => continue,
                Err(error) => return Err(error.into()),
            }
            assert_eq!(advice(&mut client).await?, [""; 0], "{sql}");
        }
        assert!(valid > count / 2, "{kind:?}: only {valid} valid statements");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn recorded_client_statements_get_mysql_compatible_responses() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut client = Conn::new(at(&cluster.member(1).mysql_addr)?.db_name(Some("unum"))).await?;
    let mut other = Vec::new();
    for line in STATEMENTS.lines() {
        let (expected, statement) = line.split_once('\t').expect("two columns");
        let statement = statement.replace("\\n", "\n").replace("\\t", "\t");
        let answer = match statement.contains('?') && !statement.contains('\'') {
            // The original client prepared this statement.
            true => client.prep(&statement).await.map(|_| expected),
            false => match client.query_iter(&statement).await {
                Ok(answer) => {
                    let kind = if answer.columns_ref().is_empty() { "done" } else { "rows" };
                    answer.drop_result().await.map(|()| kind)
                }
                Err(error) => Err(error),
            },
        };
        if answer.is_ok() {
            assert_eq!(advice(&mut client).await?, [""; 0], "{statement}");
        }
        if statement.to_lowercase().contains("sql_mode") {
            // Reset the mode, because the next statement may come from another client.
            client.query_drop("SET sql_mode = DEFAULT").await?;
        }
        let is_as_there = match &answer {
            Ok(kind) => expected == "answered" || expected == *kind,
            Err(Error::Server(error)) => {
                expected == error.code.to_string()
                    || REFUSED.iter().any(|(code, begins)| *code == error.code && error.message.starts_with(begins))
            }
            Err(_) => false,
        };
        if !is_as_there {
            let shown: String = statement.chars().take(120).collect();
            other.push(format!("{shown}\n  {expected}, and here {answer:?}"));
        }
    }
    assert!(other.is_empty(), "{} of {}\n{}", other.len(), STATEMENTS.lines().count(), other.join("\n"));
    Ok(())
}
