//! What `CONFIG` on one node type lets a team do besides changing its settings.

use anyhow::Result;
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::Cluster;
use unum_chaos_tests::harness::query::{first, reaches, texts};
use unum_chaos_tests::harness::rollouts::sample_quickly;
use unum_client::{NodeDescription, NodeKey};

const SELECT: &str = "SELECT node_type, id AS node_id, NULL AS item, 1 AS value, 0 AS reference FROM nodes";

fn create(head: &str, condition: &str) -> String {
    format!("CREATE OR REPLACE RULE {head} SEVERITY WARNING AS {SELECT} WHERE {condition}")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn team_has_the_rules_and_events_of_its_own_type_only() -> Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let (root, team) = (cluster.client(1)?, cluster.client_as(authority.certificates("user/team")?)?);
    sample_quickly(&root, &["node_down"]).await?;
    for node_type in ["web", "db"] {
        let mut node = NodeDescription::new(NodeKey::parse(node_type, "a")?);
        (node.version, node.ttl_ms) = ("1.0".into(), 600_000);
        root.publisher(node).push(Vec::new()).await?;
    }
    for sql in ["CREATE USER team", "GRANT CONFIG ON TYPE web TO team", &create("of_db ON TYPE db", "node_type = 'db'")]
    {
        root.query(sql).await?;
    }

    // Events
    team.query("RECORD EVENT 'own type' KIND 'deploy' ON TYPE web").await?;
    team.query("RECORD EVENT 'own node' ON NODE 'web/a'").await?;
    for target in ["", "ON TYPE db", "ON NODE 'db/a'"] {
        assert_fails(team.query(&format!("RECORD EVENT 'foreign' {target}")).await, "team may not");
        root.query(&format!("RECORD EVENT 'foreign' {target}")).await?;
    }
    let alternatives = "requires CONFIG ON TYPE db, or PUSH AS TYPE db, or NODE_ADMIN";
    assert_fails(team.query("RECORD EVENT 'foreign' ON TYPE db").await, alternatives);
    assert_fails(root.query("RECORD EVENT 'typo' ON TYPE wbe").await, "unknown node type wbe");
    let changes = texts(&team, "SELECT description FROM inspection.service_changes ORDER BY time").await?;
    assert_eq!(changes, ["version 1.0", "deploy: own type", "note: own node"]);

    // Rules
    root.query("GRANT SELECT ON nodes TO team").await?;
    team.query(&create("own ON TYPE web", "node_type = 'web'")).await?;
    reaches(&root, "SELECT rule FROM inspection.findings WHERE state = 'firing' ORDER BY 1", &["of_db", "own"]).await?;
    let finding = async |rule| {
        first::<u64>(&root, &format!("SELECT id FROM inspection.findings WHERE rule = '{rule}'"), "id").await
    };
    team.query(&format!("ACKNOWLEDGE FINDING {}", finding("own").await?)).await?;
    for sql in [
        create("untyped", "FALSE"),
        create("foreign ON TYPE db", "FALSE"),
        create("of_db ON TYPE web", "FALSE"),
        create("node_down ON TYPE web", "FALSE"),
        "DROP RULE of_db".to_owned(),
        "ALTER RULE node_down DISABLE".to_owned(),
        "RESTORE DEFAULT RULES".to_owned(),
        format!("ACKNOWLEDGE FINDING {}", finding("of_db").await?),
    ] {
        assert_fails(team.query(&sql).await, "team may not change rules");
    }

    // A finding on another team's node could stop that team's rollout.
    team.query(&create("wide ON TYPE web", "node_type = 'db'")).await?;
    let status = "SELECT CONCAT(status, ': ', LEFT(message, 50)) FROM inspection.rules WHERE name = 'wide'";
    reaches(&root, status, &["error: the rule is for type web, but has a row of type db"]).await?;
    assert_eq!(texts(&root, "SELECT rule FROM inspection.findings WHERE rule = 'wide'").await?, [""; 0]);

    let statement = texts(&team, "SELECT create_statement FROM inspection.rules WHERE name = 'own'").await?;
    for sql in [statement[0].as_str(), "ALTER RULE own DISABLE", "DROP RULE own", "DROP RULE IF EXISTS own"] {
        team.query(sql).await?;
    }
    for number in 1..20 {
        team.query(&create(&format!("r{number} ON TYPE web"), "FALSE")).await?;
    }
    assert_fails(team.query(&create("r20 ON TYPE web", "FALSE")).await, "type web has 20 rules");
    Ok(())
}
