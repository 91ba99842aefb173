//! Harmless rollouts under steady load. None may be rolled back, and at most one in ten may pause.

use anyhow::ensure;

use super::fleet::{Fleet, Layout, guarded, harmless_key};
use super::settings::running;
use super::verdicts::until_verdict;
use crate::harness::databases::Kind;
use crate::harness::host::print_line;
use crate::harness::query::first;
use crate::harness::rollouts::until_state;
use crate::trials::session::Session;
use crate::trials::trial::{Trial, case};
use crate::violation::Violation;

pub(in crate::trials) const TRIAL: Trial = Trial {
    name: "config-harmless",
    about: "harmless rollouts under steady load complete without a pause",
    cases: &[
        case!(Area 300 two_on_redis),
        case!(Manual 1200 ten_on_postgres),
        case!(Manual 1200 ten_on_mysql),
        case!(Manual 1200 ten_on_redis),
    ],
};

async fn two_on_redis(_: u64) -> anyhow::Result<()> {
    run(Layout::of(Kind::Redis, 2, 0), 2).await
}

async fn ten_on_postgres(_: u64) -> anyhow::Result<()> {
    run(Layout::of(Kind::Postgres, 2, 1), 10).await
}

async fn ten_on_mysql(_: u64) -> anyhow::Result<()> {
    run(Layout::of(Kind::Mysql, 2, 0), 10).await
}

async fn ten_on_redis(_: u64) -> anyhow::Result<()> {
    run(Layout::of(Kind::Redis, 2, 1), 10).await
}

async fn run(layout: Layout, count: usize) -> anyhow::Result<()> {
    let (fleet, key, mut paused) = (Fleet::start(layout).await?, harmless_key(layout.kind), 0_usize);
    fleet.until_baseline().await?;
    for value in (200..200 + count).map(|value| value.to_string()) {
        let statement = format!("SET CONFIG db {}", guarded(&format!("`{key}` = {value}")));
        let id: u64 = first(&fleet.client, &statement, "change_id").await?;
        let mut state = until_state(&fleet.client, id, &["paused", "untested"]).await?;
        print_line(&format!("{key} = {value}: {state}"));
        if state.starts_with("paused") || state.starts_with("untested") {
            paused += 1;
            state = until_verdict(&fleet.client, id).await?;
        }
        if state.starts_with("paused") {
            fleet.client.query(&format!("CANCEL CHANGE {id}")).await?;
            continue;
        }
        ensure!(state.starts_with("completed"), "a harmless rollout is {state}");
        for server in &fleet.servers {
            let values = running(layout.kind, &mut Session::of_admin(layout.kind, server.port).await?).await?;
            let found = values.get(key);
            Violation::Lost
                .ensure(found == Some(&value), || format!("{key} = {value} is {state}, but is {found:?}"))?;
        }
    }
    print_line(&format!("{} of {count} rollouts completed without a pause", count - paused));
    ensure!(paused <= count.div_ceil(10), "too many rollouts paused");
    Ok(())
}
