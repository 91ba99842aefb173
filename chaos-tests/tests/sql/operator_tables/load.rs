//! `unum load`.

use anyhow::Result;
use unum_chaos_tests::harness::cluster::Cluster;

use super::shown;

const OWNERS: &str = "CREATE TABLE owners (node_id VARCHAR(9) PRIMARY KEY, team TEXT, tier INT NOT NULL DEFAULT 3, \
                      paged BOOLEAN, since DATETIME)";

/// Returns the output, or the error's.
fn load(cluster: &Cluster, name: &str, contents: &[u8], options: &[&str]) -> Result<Result<String, String>> {
    let path = cluster.dir().join(name);
    std::fs::write(&path, contents)?;
    let finished =
        cluster.unum(&[&["load", "--table", "owners", "--file", &path.to_string_lossy()], options].concat())?;
    Ok(if finished.code == Some(0) { Ok(finished.stdout) } else { Err(finished.stderr) })
}

#[tokio::test(flavor = "multi_thread")]
async fn file_is_loaded_whole_or_not_at_all() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    assert!(load(&cluster, "a.csv", b"node_id\na\n", &[])?.unwrap_err().contains("CREATE TABLE"));
    client.query(OWNERS).await?;
    let rows = async || shown(&client, "SELECT node_id, team, tier, paged, DATE(since) FROM owners").await;

    let spreadsheet =
        "\u{feff}Node ID;Team;Tier;Paged;Since\r\n007;\"a;'b\\\";;TRUE;2024-02-29\r\n1.10;null;1;false;\r\n";
    load(&cluster, "a.csv", spreadsheet.as_bytes(), &[])?.unwrap();
    assert_eq!(rows().await?, "007,a;'b\\,3,true,2024-02-29 1.10,null,1,false,NULL");
    assert!(load(&cluster, "a.csv", spreadsheet.as_bytes(), &["--replace"])?.unwrap().contains("is unchanged"));

    load(&cluster, "a.json", br#"[{"node_id": "007", "tier": 2}, {"node_id": "x", "tier": 4}]"#, &[])?.unwrap();
    let expected = "007,a;'b\\,2,true,2024-02-29 1.10,null,1,false,NULL x,NULL,4,NULL,NULL";
    assert_eq!(rows().await?, expected);

    let too_many = format!("node_id\n{}", String::from_iter((0..10_001).map(|number| format!("n{number}\n"))));
    for (contents, why) in [
        ("", "the input is empty"),
        ("node_id,tier\na,1\nb,high\n", "line 3"),
        ("node_id,tier\na,1\nmuch_too_long,2\n", "row 2: 'much_too_long' is too long"),
        ("node_id,tier\na,1\nb,2\na,3\n", "rows 1 and 3 have the same key"),
        ("node_id,tier\na,1\nb,2\nTotal,3\n", "a totals row"),
        ("Owners\n\nnode_id,tier\na,1\nb,2\n", "--skip-lines 2"),
        ("node_id,teem\na,b\n", "teem"),
        ("team,tier\na,1\n", "node_id"),
        (&too_many, "10000"),
    ] {
        let error = load(&cluster, "a.csv", contents.as_bytes(), &["--replace"])?.unwrap_err();
        assert!(error.contains(why), "{error}");
        assert_eq!(rows().await?, expected, "{why}");
    }

    load(&cluster, "a.csv", b"Owners\n\nnode_id,team\nx,db\n", &["--replace", "--skip-lines", "2"])?.unwrap();
    assert_eq!(rows().await?, "x,db,3,NULL,NULL");
    load(&cluster, "a.csv", b"node_id,team\n", &["--replace"])?.unwrap();
    assert_eq!(rows().await?, "");
    Ok(())
}
