//! Tests of webhooks and `unumd test-alert` against a recording receiver.

use serde_json::Value;
use unum_chaos_tests::findings::{evaluate, rows, without_builtin_rules};
use unum_chaos_tests::harness::cluster::{Cluster, binary, run, until};
use unum_chaos_tests::webhook_receiver::Receiver;
use unum_client::{DataType, NodeDescription, NodeKey, Table};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn webhooks_get_each_burst_once_across_failover() -> anyhow::Result<()> {
    let receiver = Receiver::start().await?;
    let sections = [("hang", ""), ("json", ""), ("small", ""), ("chat", "format = 'slack'\nmin_severity = 'critical'")];
    let config = sections.map(|(name, keys)| receiver.section(name, keys)).concat();
    let mut cluster =
        Cluster::start_with(3, &format!("{config}[alerts]\nconsole_url = 'https://unum.example/'")).await?;
    let client = without_builtin_rules(&cluster).await?;
    let table = Table::new("jobs", &[("n", DataType::Int64, ""), ("note", DataType::Text, "")])?;
    let table = (0..20i64).fold(table, |table, n| table.row([n.into(), "<!channel> hunter2".into()]));
    let mut node = NodeDescription::new(NodeKey::parse("test", "a")?);
    node.ttl_ms = 600_000;
    client.publisher(node).push(vec![table.snapshot()]).await?;
    for severity in ["critical", "info", "warning"] {
        let select = "SELECT node_type, node_id, n AS item, note AS value, NULL AS reference FROM cluster_jobs";
        client.query(&format!("CREATE RULE is_{severity} SEVERITY {severity} AS {select}")).await?;
    }
    evaluate(&client).await?;
    let receives = async |name: &str, count: usize| {
        let alerts = async || Some(receiver.alerts(name, "is_warning")).filter(|alerts| alerts.len() >= count);
        until(&format!("{name} has {count} alerts"), alerts).await
    };
    let firing = receives("json", 20).await?;
    let link =
        format!("https://unum.example/#/overview?finding={}", firing[0]["annotations"]["finding_id"].as_str().unwrap());
    assert_eq!(firing[0]["generatorURL"], link);
    // Alarms, such as the one for the hanging webhook, cause further messages.
    let about = |name: &str, rule: &str| {
        Vec::from_iter(receiver.messages(name).into_iter().filter(|message| message.to_string().contains(rule)))
    };
    assert_eq!(["is_critical", "is_warning", "is_info"].map(|rule| about("json", rule).len()), [1, 1, 0]);
    // Delivery to `small` takes several requests, during which the progress of the other webhooks is committed.
    assert_eq!(receives("small", 20).await?, firing);
    let chat = about("chat", "is_");
    let text = chat[0]["text"].as_str().unwrap();
    assert!(
        text.contains(": 20 firing\n*CRITICAL* `is_critical on test/a: 0 = &lt;!channel&gt; hunter2` <https:"),
        "{text}"
    );

    let leader = cluster.leader(1).await?;
    cluster.kill(leader)?;
    client.query("DROP RULE is_warning").await?;
    let all = receives("json", 40).await?;
    let ids = |alerts: &[Value]| Vec::from_iter(alerts.iter().map(|alert| alert["id"].clone()));
    assert_eq!(ids(&all[20..]), ids(&firing));
    assert!(all[20..].iter().all(|alert| alert["status"] == "resolved"));
    assert_eq!((receiver.alerts("json", "is_critical").len(), about("chat", "is_")), (20, chat));

    // A purge resolves the remaining alerts without repeating their values.
    client.query("DROP TABLE cluster_jobs").await?;
    client.query("PURGE HISTORY OF cluster_jobs").await?;
    assert_eq!(rows(&client, "SELECT COUNT(*) FROM inspection.findings").await?, ["0"]);
    let last = until("the chat has the resolutions", async || about("chat", "is_").get(1).cloned()).await?.to_string();
    assert!(last.contains(": 20 resolved") && !last.contains("hunter2"), "{last}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn test_alert_reports_each_destination_and_hides_its_url() -> anyhow::Result<()> {
    let (receiver, dir) = (Receiver::start().await?, tempfile::tempdir()?);
    let [config, url_file] = ["unumd.toml", "url"].map(|name| dir.path().join(name).display().to_string());
    std::fs::write(&url_file, format!("\u{feff}{}/chat \r\n", receiver.url))?;
    let working = format!("[[webhook]]\nname = 'a'\nurl_file = '{url_file}'\nmin_severity = 'critical'\n");
    let secret = format!("{}/missing/s3cr3t-token", receiver.url);
    for (text, code, expected) in [
        (working.clone(), 0, "ok      webhook a\n"),
        (format!("[[webhook]]\nname = 'b'\nurl = '{secret}'\n{working}"), 1, "FAILED  webhook b: status 404"),
        (format!("[[webhook]]\nname = 'b'\nurl_file = '{secret}'"), 78, "url_file must be a path"),
        (format!("[[webhook]]\nname = 'b'\nulr = '{secret}'"), 78, "unknown field `ulr`"),
        ("[[webhook]]\nname = 'b'\nurl_file = 'chat/s3cr3t'".to_owned(), 1, "url_file (name hidden"),
        (format!("{working}bearer_token_file = 's3cr3t'"), 1, "bearer_token_file (name hidden"),
        (format!("{working}user = 'a'\npassword_file = 's3cr3t'"), 1, "password_file (name hidden"),
        (receiver.section("bot", ""), 1, "FAILED  webhook bot: the alert may have been dropped"),
        (format!("webhook = '{secret}'"), 78, "invalid type"),
        ("[[webhook]]\npassword = 's3cr3t'".to_owned(), 78, "unknown field `password`"),
        (String::new(), 78, "has no alert destination"),
    ] {
        std::fs::write(&config, text)?;
        let finished = run(&binary("unumd")?, &["test-alert", "--config", &config], "")?;
        let output = finished.stdout + &finished.stderr;
        assert_eq!(finished.code, Some(code), "{output}");
        assert!(output.contains(expected) && !output.contains("s3cr3t"), "{output}");
    }
    assert_eq!(receiver.alerts("chat", "unum_test").len(), 2);
    Ok(())
}
