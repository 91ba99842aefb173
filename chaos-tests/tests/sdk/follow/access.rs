//! Users who follow the same text.

use anyhow::Result;
use serde_json::json;
use unum_chaos_tests::counter::{counter, publisher};
use unum_chaos_tests::harness::cluster::{Cluster, WAIT_TIMEOUT, until};
use unum_client::config::{ConfigEntry, ConfigType, config_table};

use super::{COUNTER, fails_with, reaches};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn users_see_only_their_own_rows_and_lose_only_their_own_access() -> Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let root = cluster.client(1)?;
    let mut node = publisher(&root, "a");
    node.push(counter(1)).await?;
    let mut clients = Vec::new();
    for user in ["ann", "bob"] {
        root.query(&format!("CREATE USER {user}")).await?;
        root.query(&format!("GRANT SELECT ON cluster_counter TO {user}")).await?;
        root.query(&format!("GRANT PUSH AS TYPE '{user}' TO {user}")).await?;
        clients.push(cluster.client_as(authority.certificates(&format!("user/{user}"))?)?);
        publisher(&root, user).push(vec![config_table([ConfigEntry::new("owner", user, ConfigType::Text)])?]).await?;
    }
    let [ann, bob] = &clients[..] else { unreachable!() };

    // Ann's follower opens the shared result. Bob's is a watch, because that would not retry after an error.
    let of_ann = ann.follow(COUNTER);
    reaches(&of_ann, json!([{"value": 1}])).await?;
    let mut of_bob = bob.watch_on_change(COUNTER, []).await?;
    until("both are counted", async || cluster.metric(1, "unum_live_followers").filter(|count| *count == 2.0)).await?;
    assert_eq!(cluster.metric(1, "unum_live_queries"), Some(1.0));

    root.query("CREATE VIEW me AS SELECT CURRENT_USER() AS name").await?;
    for sql in [
        "SELECT CURRENT_USER() AS name",
        "SELECT name FROM me",
        "SELECT DISTINCT user AS name FROM information_schema.processlist",
    ] {
        let followers = [(ann.follow(sql), "ann"), (bob.follow(sql), "bob")];
        for (follower, name) in &followers {
            let first: unum_client::LiveResult<serde_json::Value> = follower.wait_for_result(WAIT_TIMEOUT).await?;
            assert_eq!(*first.rows, [json!({"name": name})], "{sql}");
        }
    }

    root.query("REVOKE SELECT ON cluster_counter FROM ann").await?;
    let revision = node.push(counter(2)).await?.revision;
    fails_with(&of_ann, "ann may not read").await?;
    while of_bob.next().await?.revision < revision {}
    assert_eq!(*of_ann.get().unwrap().rows, [json!({"value": 1})]);

    let mut settings = Vec::new();
    for (client, user) in [(ann, "ann"), (bob, "bob")] {
        root.query(&format!("GRANT CONFIG ON NODE 'test/{user}' TO {user}")).await?;
        let follower = client.follow("SELECT node_id FROM cluster_config ORDER BY 1");
        assert_eq!(json!(*follower.wait_for_result(WAIT_TIMEOUT).await?.rows), json!([{"node_id": user}]));
        settings.push(follower);
    }
    root.query("GRANT CONFIG ON NODE 'test/ann' TO bob").await?;
    reaches(&settings[1], json!([{"node_id": "ann"}, {"node_id": "bob"}])).await?;
    root.query("DROP USER bob").await?;
    fails_with(&settings[1], "unknown user bob").await?;
    reaches(&settings[0], json!([{"node_id": "ann"}])).await
}
