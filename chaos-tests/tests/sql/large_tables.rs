//! The plans that only large tables get: split aggregates, bounded ranks and indexed subqueries.
//!
//! Each expected result is computed here from the same rows.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use unum_chaos_tests::counter::publisher;
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::Cluster;
use unum_chaos_tests::harness::query::texts;
use unum_client::{Client, DataType, Table, Value};

/// Enough for three parts of a split aggregate.
const NODES: i64 = 18;
const ROWS_PER_NODE: i64 = 7000;

struct Request {
    node: String,
    /// Distinct in all rows.
    id: i64,
    route: i64,
    size: Option<i64>,
}

fn requests() -> Vec<Request> {
    let request = |id: i64| Request {
        node: format!("n{:02}", id / ROWS_PER_NODE),
        id,
        route: id * id / 1000 % 37,
        size: (id % 11 > 0).then_some(id * 7919 % 10_007),
    };
    (0..NODES * ROWS_PER_NODE).map(request).collect()
}

async fn start(all: &[Request]) -> anyhow::Result<(Cluster, Client)> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?.with_timeout(Duration::from_secs(120));
    let columns = ["id", "route", "size"].map(|name| (name, DataType::Int64, ""));
    for rows in all.chunk_by(|a, b| a.node == b.node) {
        let table = rows.iter().fold(Table::new("requests", &columns)?, |table, row| {
            table.row([row.id.into(), row.route.into(), row.size.map_or(Value::Null, Value::from)])
        });
        let refused = publisher(&client, &rows[0].node).push(vec![table.snapshot()]).await?.refused;
        assert!(refused.is_empty(), "{refused:?}");
    }
    Ok((cluster, client))
}

fn grouped<K: Ord>(all: &[Request], key: impl Fn(&Request) -> K) -> BTreeMap<K, Vec<&Request>> {
    let mut groups = BTreeMap::<K, Vec<_>>::new();
    all.iter().for_each(|row| groups.entry(key(row)).or_default().push(row));
    groups
}

fn sizes<'a>(rows: &'a [&Request]) -> impl Iterator<Item = i64> + Clone + 'a {
    rows.iter().filter_map(|row| row.size)
}

async fn assert_count(client: &Client, from: &str, expected: usize) -> anyhow::Result<()> {
    let sql = format!("SELECT CONCAT(COUNT(*)) FROM {from}");
    assert_eq!(texts(client, &sql).await?, [expected.to_string()], "{sql}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn split_aggregates_give_the_results_of_one_thread() -> anyhow::Result<()> {
    let all = requests();
    let (_cluster, client) = start(&all).await?;

    let mut routes: Vec<_> = grouped(&all, |row| row.route).into_values().collect();
    // Without ORDER BY, groups come in the order of their first rows.
    routes.sort_by_key(|rows| rows[0].id);
    let summary = |rows: &Vec<&Request>| {
        let (sum, max) = (sizes(rows).sum::<i64>(), sizes(rows).max().unwrap());
        format!("{} {} {} {sum} {max}", rows[0].route, rows.len(), sizes(rows).count())
    };
    let sql = "SELECT CONCAT_WS(' ', route, COUNT(*), COUNT(size), SUM(size), MAX(size)) FROM cluster_requests GROUP BY route";
    // The second run uses the cached plan.
    for _ in 0..2 {
        assert_eq!(texts(&client, sql).await?, routes.iter().map(summary).collect::<Vec<_>>());
    }

    let large = all.iter().filter(|row| row.size > Some(9000)).count();
    assert_count(&client, "cluster_requests WHERE size > 9000", large).await?;
    assert_count(&client, "cluster_requests WHERE size < 0", 0).await?;
    assert_count(&client, "(SELECT id FROM cluster_requests LIMIT 100000) t", 100_000).await?;
    assert_count(&client, "(SELECT 1 FROM cluster_requests GROUP BY id HAVING COUNT(*) = 1) t", all.len()).await?;
    assert_count(&client, "(SELECT 1 FROM cluster_requests GROUP BY route WITH ROLLUP) t", routes.len() + 1).await?;
    let few = "(SELECT 3 AS route UNION ALL SELECT 5 UNION ALL SELECT 99) f";
    let matching = all.iter().filter(|row| [3, 5].contains(&row.route)).count();
    assert_count(&client, &format!("{few} JOIN cluster_requests r ON r.route = f.route"), matching).await?;
    assert_count(&client, &format!("{few} LEFT JOIN cluster_requests r ON r.route = f.route"), matching + 1).await?;

    let last = NODES * ROWS_PER_NODE - 1;
    let warned = client.query(&format!("SELECT SUM(1 / (id - {last})) FROM cluster_requests")).await?;
    assert!(format!("{:?}", warned.warnings).contains("Division by 0"), "{:?}", warned.warnings);
    let overflow = format!("SELECT MAX(id + {}) FROM cluster_requests", i64::MAX - last + 1);
    assert_fails(client.query(&overflow).await, "out of range");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn bounded_ranks_and_indexed_subqueries_omit_no_row() -> anyhow::Result<()> {
    let all = requests();
    let (_cluster, client) = start(&all).await?;
    let (nodes, routes) = (grouped(&all, |row| row.node.clone()), grouped(&all, |row| row.route));

    let ranked = |function: &str| {
        format!("(SELECT id, {function}() OVER (PARTITION BY route ORDER BY size DESC) AS n FROM cluster_requests) t")
    };
    let with_size = |rows: &[&Request], size: Option<i64>| rows.iter().filter(|row| row.size == size).count();
    let highest = routes.values().map(|rows| with_size(rows, sizes(rows).max())).sum();
    let second = routes.values().map(|rows| with_size(rows, BTreeSet::from_iter(sizes(rows)).into_iter().nth_back(1)));
    for (from, expected) in [
        (ranked("ROW_NUMBER") + " WHERE n <= 3", 3 * routes.len()),
        (ranked("ROW_NUMBER") + " WHERE 3 > n AND id >= 0", 2 * routes.len()),
        (ranked("ROW_NUMBER") + " WHERE n < 1", 0),
        (ranked("RANK") + " WHERE n = 1", highest),
        (ranked("DENSE_RANK") + " WHERE n = 2", second.sum()),
    ] {
        assert_count(&client, &from, expected).await?;
    }
    let plan = client.query(&format!("EXPLAIN SELECT id FROM {} WHERE n = 1", ranked("RANK"))).await?;
    assert!(format!("{:?}", plan.batches()).contains("PartitionedTopK"), "{:?}", plan.batches());

    let is_largest = |rows: &Vec<&Request>| with_size(rows, sizes(rows).max());
    let largest = "cluster_requests r WHERE size = (SELECT MAX(size) FROM cluster_requests s WHERE";
    assert_count(&client, &format!("{largest} s.node_id = r.node_id)"), nodes.values().map(is_largest).sum()).await?;
    assert_count(&client, &format!("{largest} r.route = s.route)"), highest).await?;
    let pairs = grouped(&all, |row| (row.node.clone(), row.route));
    let both = format!("{largest} s.route = r.route AND s.node_id = r.node_id)");
    assert_count(&client, &both, pairs.values().map(is_largest).sum()).await?;

    // A NULL or an unknown key finds no row.
    let alone =
        "cluster_requests r WHERE id < 40 AND (SELECT COUNT(*) FROM cluster_requests s WHERE s.route = r.size) = 0";
    let expected = all[..40].iter().filter(|row| row.size.is_none_or(|size| !routes.contains_key(&size))).count();
    assert_count(&client, alone, expected).await?;
    let absent = "cluster_requests WHERE size NOT IN (SELECT route FROM cluster_requests)";
    let expected = all.iter().filter(|row| row.size.is_some_and(|size| !routes.contains_key(&size))).count();
    assert_count(&client, absent, expected).await
}

#[tokio::test(flavor = "multi_thread")]
async fn windows_number_the_rows_of_each_partition_in_order() -> anyhow::Result<()> {
    let all = requests();
    let (_cluster, client) = start(&all).await?;
    let by_size = grouped(&all, |row| row.size);

    // The rows of a partition come from many batches, and NULL is the last partition.
    let share = "SELECT CONCAT(id, ' ', SUM(route) OVER (PARTITION BY size)) FROM cluster_requests LIMIT 20000";
    let with_total = |rows: &Vec<&Request>| {
        let total: i64 = rows.iter().map(|row| row.route).sum();
        Vec::from_iter(rows.iter().map(|row| format!("{} {total}", row.id)))
    };
    let expected = by_size.values().skip(1).flat_map(with_total).take(20_000);
    assert!(texts(&client, share).await? == Vec::from_iter(expected));

    // Below another sort, the totals need no sort of their own. A UNION's branches belong to the same partitions.
    let both = "(SELECT id, route, size FROM cluster_requests UNION ALL SELECT -1, 1000, NULL) t";
    let totals = format!(
        "SELECT CONCAT_WS(' ', id, SUM(route) OVER w, SUM(route * 1e0) OVER w, COUNT(size) OVER w) FROM {both}
        WINDOW w AS (PARTITION BY size) ORDER BY id LIMIT 1, 500"
    );
    let with_totals = |row: &Request| {
        let rows = &by_size[&row.size];
        let total = rows.iter().map(|row| row.route).sum::<i64>() + if row.size.is_none() { 1000 } else { 0 };
        format!("{} {total} {total} {}", row.id, sizes(rows).count())
    };
    assert_eq!(texts(&client, &totals).await?, Vec::from_iter(all[..500].iter().map(with_totals)));
    let plan = client.query(&format!("EXPLAIN {totals}")).await?;
    assert!(format!("{:?}", plan.batches()).contains("Hashed WindowAggExec"), "{:?}", plan.batches());

    // These depend on the order of the window's rows, which MySQL returns by partition.
    let windowed = "SELECT id, SUM(route) OVER (PARTITION BY route) AS total FROM cluster_requests WHERE id % 1000 = 7";
    let by_route = grouped(&all, |row| row.route);
    let ids = Vec::from_iter(by_route.values().flatten().map(|row| row.id).filter(|id| id % 1000 == 7));
    let id_texts = Vec::from_iter(ids.iter().map(i64::to_string));
    let listed = format!("SELECT GROUP_CONCAT(id + 0 * total) FROM ({windowed}) t");
    assert_eq!(texts(&client, &listed).await?, [id_texts.join(",")]);
    let groups = format!("SELECT CONCAT(id + 0 * MAX(total)) FROM ({windowed}) t GROUP BY id");
    assert_eq!(texts(&client, &groups).await?, id_texts);
    let limited = format!("SELECT CONCAT(SUM(id + 0 * total)) FROM ({windowed} LIMIT 50) t");
    assert_eq!(texts(&client, &limited).await?, [ids[..50].iter().sum::<i64>().to_string()]);

    // The long keys differ only at their end. Equal ones keep the table's order.
    let ranked = "SELECT CONCAT(id, ' ', n) FROM (SELECT id, ROW_NUMBER() OVER (PARTITION BY node_id, route
        ORDER BY CONCAT('a long common prefix ', size % 10) DESC) AS n FROM cluster_requests) t WHERE";
    let mut expected = Vec::new();
    for mut rows in grouped(&all, |row| (row.node.clone(), row.route)).into_values() {
        rows.sort_by_key(|row| Reverse(row.size.map(|size| size % 10)));
        expected.extend(rows.iter().zip(1..=3).map(|(row, rank)| format!("{} {rank}", row.id)));
    }
    assert!(texts(&client, &format!("{ranked} n + 0 <= 3")).await? == expected);

    // Only a bounded rank fits this limit, because it drops rows as it reads.
    client.query("SET query_memory_bytes_max = 4000000").await?;
    assert!(texts(&client, &format!("{ranked} n <= 3")).await? == expected);
    assert_fails(client.query(&format!("{ranked} n + 0 <= 3")).await, "query_memory_bytes_max");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn parts_with_wide_keys_stay_within_the_memory_limit() -> anyhow::Result<()> {
    let (_cluster, client) = start(&requests()).await?;
    // The groups fit the default limit once, but not once per part.
    let groups =
        "(SELECT 1 FROM cluster_requests GROUP BY CONCAT(id % 15000, REPEAT('x', 4000)) HAVING COUNT(*) > 1) t";
    assert_count(&client, groups, 15_000).await
}
