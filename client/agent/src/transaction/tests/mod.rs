//! The state machine on a database in memory.

mod agent;
mod crashes;
mod server;

use unum_sdk::NodeKey;

use self::agent::{Agent, change, guarded, rollback, text};
use self::server::Crash;
use super::Transactions;

/// The step at which the server has the first running value of a change, and nothing else.
const AFTER_SET: usize = 7;

#[tokio::test]
async fn rollback_restores_side_effects_temporary_values_and_entries_after_an_agent_restart() {
    let mut agent = Agent::new();
    let before = agent.state();
    let updates = change(1, &[("super_read_only", "on"), ("sync", "100")]);
    assert_eq!(agent.texts(&updates).await, ["applied", "applied"]);
    let after = agent.state();
    assert_eq!((after.0["read_only"].as_str(), after.1["sync"].as_str()), ("on", "100"));

    agent.restart();
    agent.server.world().evicted_keys = 12;
    let undo = rollback(&updates, &after.0, false);
    let results = agent.apply(&undo).await;
    assert_eq!(text(&results[1]), "applied: 12 keys were evicted since the change, and are lost");
    assert_eq!((results[1].details.canonical.as_deref(), results[1].details.is_verified), (Some("0"), true));
    assert_eq!(agent.state(), before);

    assert_eq!(agent.texts(&rollback(&undo, &before.0, false)).await, ["applied", "applied"]);
    assert_eq!(agent.state(), after, "a rollback can be rolled back");
}

#[tokio::test]
async fn rollback_restores_the_record_of_its_own_cluster() {
    let mut agent = Agent::new();
    let of_cluster = |id: u64, value| {
        let mut updates = change(1, &[("plain", value)]);
        updates[0].cluster = std::num::NonZero::new(id).map(Into::into);
        updates
    };
    agent.apply(&of_cluster(1, "2")).await;
    agent.restart();
    let before = agent.state();
    let reused_id = of_cluster(2, "3");
    agent.apply(&reused_id).await;
    agent.apply(&rollback(&reused_id, &before.0, false)).await;
    assert_eq!(agent.state(), before);
}

#[tokio::test]
async fn enforcing_a_value_keeps_the_first_record() {
    let mut agent = Agent::new();
    let before = agent.state();
    let mut updates = change(1, &[("plain", "2")]);
    agent.apply(&updates).await;
    agent.server.world().run_with("plain", "3");
    updates[0].request.attempt = 2;
    assert_eq!(agent.texts(&updates).await, ["applied"]);
    agent.apply(&rollback(&updates, &before.0, false)).await;
    assert_eq!(agent.state(), before);
}

#[tokio::test]
async fn rollback_leaves_a_side_effect_that_somebody_has_changed_since() {
    let mut agent = Agent::new();
    let (former, updates) = (agent.state().0, change(1, &[("super_read_only", "on")]));
    agent.apply(&updates).await;
    agent.server.world().run_with("read_only", "partly");
    let expected = "applied: not restored, because somebody else may have set them: read_only";
    assert_eq!(agent.texts(&rollback(&updates, &former, false)).await, [expected]);
    assert_eq!(agent.state().0["read_only"], "partly");
}

#[tokio::test]
async fn recovery_needs_no_cluster_and_long_after_the_crash_restores_only_the_requested_keys() {
    let mut agent = Agent::new();
    agent.server.world().crashes.insert(AFTER_SET, Crash::Agent);
    assert!(agent.try_apply(&change(1, &[("plain", "2")])).await.is_none());
    assert_eq!(agent.state().0["plain"], "2");
    agent.server.world().run_with("read_only", "on");
    agent.machine.journal.records[0].age_beyond_attribution();
    agent.machine.recover(&agent.server).await;
    let running = agent.state().0;
    assert_eq!((running["plain"].as_str(), running["read_only"].as_str()), ("1", "on"));
}

#[tokio::test]
async fn rollback_that_cannot_restore_fails_with_the_difference_and_can_be_repeated() {
    let mut agent = Agent::new();
    let (before, updates) = (agent.state(), change(1, &[("plain", "2")]));
    agent.apply(&updates).await;
    agent.server.world().denied.push("plain".into());
    let undo = rollback(&updates, &before.0, false);
    assert_eq!(agent.texts(&undo).await, ["failed: the value of plain is 2 instead of 1 (permission denied)"]);
    agent.server.world().denied.clear();
    assert_eq!(agent.texts(&undo).await, ["applied"]);
    assert_eq!(agent.state(), before);
}

#[tokio::test]
async fn repeated_request_is_not_rejected_while_its_unreported_attempt_is_in_effect() {
    let mut agent = Agent::new();
    let (before, updates) = (agent.state(), guarded(change(1, &[("plain", "2")])));
    agent.apply(&updates).await;
    agent.server.world().pending_edits.push("ssl".into());
    let texts = agent.texts(&updates).await;
    assert!(texts[0].starts_with("rejected: the reload would also activate edits of ssl"), "{texts:?}");
    assert_eq!(agent.state(), before);

    let unguarded = change(2, &[("plain", "2")]);
    assert!(texts[0].starts_with(&agent.texts(&unguarded).await[0]));
    assert_eq!(agent.state(), before);
}

#[tokio::test]
async fn complaint_that_the_change_did_not_cause_only_leaves_it_unverified() {
    let mut agent = Agent::new();
    agent.server.world().standing_complaints.push("invalid line".into());
    let results = agent.apply(&change(1, &[("plain", "2")])).await;
    assert_eq!((text(&results[0]).as_str(), results[0].details.is_verified), ("applied", false));
    let expected = "rejected: the server logged: could not load the certificate, so the previous value was restored";
    assert_eq!(agent.texts(&change(2, &[("ssl", "on")])).await, [expected]);
}

#[tokio::test]
async fn change_that_keeps_crashing_the_database_is_rejected() {
    let mut agent = Agent::new();
    let updates = change(1, &[("plain", "2")]);
    for _ in 0..5 {
        // Recover first, so that the steps below are those of the new attempt.
        agent.machine.recover(&agent.server).await;
        let step = agent.server.world().steps + AFTER_SET;
        agent.server.world().crashes.insert(step, Crash::Database);
        assert!(agent.try_apply(&updates).await.is_none());
        agent.revive_database();
    }
    let expected = "rejected: the database or the agent stopped 5 times while applying the change";
    assert_eq!(agent.texts(&updates).await, [expected]);
    assert_eq!(agent.state().0["plain"], "1");
}

#[tokio::test]
async fn rollback_without_a_record_does_nothing_or_is_unverified() {
    let mut agent = Agent::new();
    let (before, updates) = (agent.state(), change(1, &[("plain", "2")]));
    agent.server.world().is_up = false;
    assert!(agent.try_apply(&updates).await.is_none(), "a change waits for its database");
    assert_eq!(text(&agent.try_apply(&rollback(&updates, &before.0, true)).await.unwrap()[0]), "applied");

    let results = agent.apply(&rollback(&updates, &before.0, false)).await;
    assert_eq!((text(&results[0]).as_str(), results[0].details.is_verified), ("applied", false));
}

#[tokio::test]
async fn secrets_are_not_stored_so_only_the_same_process_can_revert_them() {
    let mut agent = Agent::new();
    agent.apply(&guarded(change(1, &[("password", "psst")]))).await;
    assert_eq!(text(&agent.revert(1).await), "applied");
    agent.apply(&guarded(change(2, &[("password", "psst")]))).await;
    let disk = String::from_utf8(agent.server.world().disk.clone()).unwrap();
    assert!(!disk.contains("hush") && !disk.contains("psst"), "{disk}");
    agent.restart();
    let outcome = text(&agent.revert(2).await);
    assert!(outcome.starts_with("failed: the earlier value of password") && !outcome.contains("psst"), "{outcome}");
}

#[tokio::test]
async fn records_survive_in_a_private_file_and_an_unusable_directory_only_leaves_a_change_unverified() {
    use std::os::unix::fs::PermissionsExt;

    let (dir, server) = (tempfile::tempdir().unwrap(), Agent::new().server);
    let node = NodeKey::parse("db", "1").unwrap();
    let open = |dir: &std::path::Path| Transactions::open(Some(dir), &node, "a", std::time::Duration::MAX, |_| false);
    open(dir.path()).apply(&server, &guarded(change(1, &[("plain", "2")]))).await;
    let file = dir.path().read_dir().unwrap().next().unwrap().unwrap().path();
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);

    let restarted = open(dir.path());
    assert_eq!(restarted.unconfirmed()[0].keys, ["plain"]);
    restarted.revert(&server, 1.into()).await;
    assert_eq!(server.world().running["plain"], "1");
    assert!(open(dir.path()).unconfirmed()[0].is_expired);

    let results = open(&file).apply(&server, &change(2, &[("plain", "3")])).await.annotated();
    assert_eq!((text(&results[0]).as_str(), results[0].details.is_verified), ("applied", false));
}
