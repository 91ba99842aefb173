//! Publishers of one client, whose small deltas share a stream.

use futures::FutureExt;
use futures::future::join_all;
use unum_chaos_tests::counter::counter;
use unum_chaos_tests::harness::cluster::Cluster;
use unum_client::{Ack, Client, Error, NodeDescription, NodeKey, Publisher};

async fn push_all(publishers: &mut [Publisher], value: i64) -> Vec<Result<Ack, Error>> {
    join_all(publishers.iter_mut().map(|publisher| publisher.push(counter(value)))).await
}

fn failed(results: &[Result<Ack, Error>]) -> Vec<usize> {
    (0..results.len()).filter(|number| results[*number].is_err()).collect()
}

#[tokio::test]
async fn publishers_that_share_a_client_each_get_the_outcome_of_their_own_push() -> anyhow::Result<()> {
    let (mut cluster, authority) = Cluster::start_secured(1).await?;
    let client = |user: &str| -> anyhow::Result<Client> {
        let certificates = Some(authority.certificates(user)?);
        Ok(Client::builder([cluster.member(1).addr.clone()]).certificates(certificates).build()?)
    };
    let (root, ann) = (client("user/root")?, client("user/ann")?);
    root.query("CREATE USER ann").await?;
    root.query("GRANT PUSH AS TYPE db, PUSH AS TYPE other TO ann").await?;
    let key = |number: usize| NodeKey::parse(if number == 7 { "other" } else { "db" }, &format!("n{number}")).unwrap();
    let mut publishers: Vec<_> = (0..20).map(|number| ann.publisher(NodeDescription::new(key(number)))).collect();
    for value in 1..=3 {
        assert!(push_all(&mut publishers, value).await.iter().all(Result::is_ok));
    }

    // The reply to a cancelled push must not be mistaken for the reply to a later push.
    root.publisher(NodeDescription::new(key(3))).taking_over().register().await?;
    assert!(publishers[0].push(counter(-1)).now_or_never().is_none());
    let results = push_all(&mut publishers, 4).await;
    assert_eq!(failed(&results), [3]);
    assert!(matches!(&results[3], Err(Error::Refused(why)) if why.contains("db/n3")), "{results:?}");

    // A denied push ends the shared stream. The later pushes on that stream were already running, so their retries are
    // duplicates.
    root.query("REVOKE PUSH AS TYPE other FROM ann").await?;
    let results = push_all(&mut publishers, 5).await;
    assert_eq!(failed(&results), [3, 7]);
    assert!(matches!(results[7], Err(Error::NotPermitted(_))), "{results:?}");
    assert!(results[8..].iter().flatten().any(|ack| ack.duplicate), "{results:?}");

    for value in 6..=7 {
        assert_eq!(failed(&push_all(&mut publishers, value).await), [3, 7]);
    }
    cluster.kill(1)?;
    cluster.spawn(1)?;
    cluster.wait_until_answers(1).await?;
    for value in 8..=9 {
        assert_eq!(failed(&push_all(&mut publishers, value).await), [3, 7]);
    }
    assert_eq!(root.query("SELECT node_id FROM cluster_counter WHERE value = 9").await?.row_count(), 18);
    Ok(())
}
