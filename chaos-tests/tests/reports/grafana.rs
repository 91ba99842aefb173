//! Runs the queries of `deploy/grafana/fleet.json` over the MySQL protocol, as the user of docs/databases/GRAFANA.md.
//!
//! Grafana is not involved: the test expands its macros and variables.

use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use unum_chaos_tests::harness::cluster::{Cluster, run, until};
use unum_chaos_tests::harness::databases::{Database, Kind};
use unum_chaos_tests::harness::manual::{Page, Shell, read, root};

const WAITING_SESSIONS: usize = 3;

/// A MySQL connection with the settings of the documented data source.
struct DataSource {
    arguments: String,
}

impl DataSource {
    /// The header and rows of a query with `nodes` selected.
    fn query(&self, sql: &str, nodes: &str) -> Result<Vec<Vec<String>>> {
        let now_s = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
        let (from, to) = (format!("FROM_UNIXTIME({})", now_s - 3600), format!("FROM_UNIXTIME({})", now_s + 1));
        let mut sql = sql
            .replace("$__timeFrom()", &from)
            .replace("$__timeTo()", &to)
            .replace("$__timeGroupAlias(sampled_at, $__interval)", "UNIX_TIMESTAMP(sampled_at) DIV 1 * 1 AS \"time\"")
            .replace("$__interval", "1s")
            .replace("${type:sqlstring}", "'postgres'")
            .replace("${node:sqlstring}", nodes);
        for column in ["sampled_at", "created_at"] {
            sql = sql.replace(&format!("$__timeFilter({column})"), &format!("{column} BETWEEN {from} AND {to}"));
        }
        ensure!(!sql.contains('$'), "unknown macro in {sql}");
        let done = run(Path::new("mariadb"), &self.arguments.split(' ').collect::<Vec<_>>(), &sql)?;
        ensure!(done.code == Some(0), "{sql}: {done:?}");
        Ok(done.stdout.lines().map(|line| line.split('\t').map(str::to_owned).collect()).collect())
    }
}

/// Grafana needs a sorted `time`, a series name and a number.
fn assert_time_series(title: &str, result: &[Vec<String>]) {
    assert_eq!(result[0], ["time", "metric", "value"], "{title}");
    assert!(result[1..].is_sorted_by_key(|row| &row[0]), "{title}: {result:?}");
    assert!(result[1..].iter().all(|row| row[0] != "NULL" && row[1] != "NULL"), "{title}: {result:?}");
    assert!(result[1..].iter().any(|row| row[2].parse::<f64>().is_ok()), "{title}: {result:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn fleet_dashboard_shows_a_lock_queue_in_postgres() -> Result<()> {
    let Some(primary) = Database::start_current(Kind::Postgres, &[]).await? else { return Ok(()) };
    primary.query("CREATE EXTENSION IF NOT EXISTS pg_stat_statements; CREATE TABLE orders AS SELECT 1 AS id")?;
    let _standby = primary.replica().await?;
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let (client, certs) = (cluster.client(1)?, authority.issue("user/root")?);
    let mut shell = Shell::start()?;
    let agent = format!(
        "[[node]]\ntype = 'postgres'\nid = 'pg_1'\n[[node.source]]\nkind = 'postgres'\ninterval = '1s'\n\
         url = 'postgres://postgres@127.0.0.1:{}/postgres'",
        primary.port
    );
    shell.run(&format!("export UNUM_ENDPOINTS={} UNUM_CERTS='{}'", cluster.member(1).addr, certs.display()))?;
    shell.run(&format!("echo \"{agent}\" >agent.toml; unum agent --config agent.toml >agent.log 2>&1 &"))?;

    let page = Page::parse(&read(&root()?.join("docs/databases/GRAFANA.md"))?);
    let mut examples = page.blocks.iter().filter(|block| block.language == "sql").map(|block| &block.text);
    shell.output(&format!("unum sql <<'END'\n{}END", examples.next().context("the page creates no user")?))?;
    let address = cluster.member(1).mysql_addr.replace(':', " -P ");
    let ca = certs.join("replicas-authority.pem");
    let arguments = format!("--no-defaults --batch -h {address} -u grafana -pPASSWORD --ssl-ca={} unum", ca.display());
    let source = DataSource { arguments };

    // One session gets the lock, and the others wait.
    let lock = "BEGIN; LOCK TABLE orders; SELECT pg_sleep(600)";
    let _sessions = (0..=WAITING_SESSIONS).map(|_| primary.begin(lock)).collect::<Result<Vec<_>>>()?;
    until("the settings", async || client.query("SET CONFIG postgres work_mem = '8MB'").await.ok()).await?;
    let rule = "CREATE RULE always SEVERITY CRITICAL AS SELECT node_type, id AS node_id, 'x' AS item, 1 AS value, \
                0 AS reference FROM nodes WHERE id = 'pg_1'";
    client.query(rule).await?;

    let dashboard: Value = serde_json::from_str(&read(&root()?.join("deploy/grafana/fleet.json"))?)?;
    let list = |pointer: &str| dashboard.pointer(pointer).and_then(Value::as_array).context("not a list");
    for panel in list("/panels")? {
        let (title, target) = (panel["title"].as_str().context("no title")?, &panel["targets"][0]);
        let sql = target["rawSql"].as_str().context("no query")?;
        let is_expected = |row: &Vec<String>| match title {
            "Nodes up" => row[0] == "1",
            "Nodes stale or down" => row[0] == "0",
            "Critical findings" => row[0] != "0",
            "Blocked sessions" => row[0] == WAITING_SESSIONS.to_string(),
            "Active sessions by wait" => {
                row[1] == "lock" && row[2].parse().is_ok_and(|load: f64| load.round() == WAITING_SESSIONS as f64)
            }
            "Top statements" => row[0].contains("txid_current"),
            _ if target["format"] == "time_series" => row[1] == "postgres/pg_1" && row[2] != "NULL",
            _ => row.contains(&"postgres/pg_1".to_owned()),
        };
        let result = until(title, async || {
            let result = source.query(sql, "'pg_1'").ok().filter(|result| result.iter().skip(1).any(is_expected));
            if result.is_none() {
                primary.query("SELECT txid_current()").ok()?;
                client.query("CREATE SAMPLE").await.ok()?;
            }
            result
        });
        let result = result.await.with_context(|| format!("{:?}{}", source.query(sql, "'pg_1'"), shell.logs()))?;
        if target["format"] == "time_series" {
            assert_time_series(title, &result);
        }
        let others = source.query(sql, "'other'")?;
        assert!(title == "Nodes stale or down" || !others.iter().skip(1).any(is_expected), "{title}: {others:?}");
    }
    let variables = list("/templating/list")?.iter().filter(|variable| variable["type"] == "query");
    let values = variables.map(|variable| Ok(source.query(variable["query"].as_str().unwrap(), "")?[1..].concat()));
    assert_eq!(values.collect::<Result<Vec<_>>>()?, [["postgres"], ["pg_1"]]);
    let changes = source.query(list("/annotations/list")?[0]["target"]["rawSql"].as_str().unwrap(), "'pg_1'")?;
    assert!(changes[0] == ["time", "text"] && changes[1][1].contains("work_mem"), "{changes:?}");
    let rules = "SELECT name FROM inspection.rules";
    assert_eq!(source.query(rules, "")?[1..].len(), client.query(rules).await?.rows().count(), "hidden rules");
    for example in examples {
        assert_time_series(example, &source.query(example, "")?);
    }
    Ok(())
}
