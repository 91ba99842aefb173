//! Self-test of the chaos tests: scenarios must detect bugs planted in the server.
//!
//! This trial covers the bugs that are found in seconds without root. `unum-chaos planted` covers all of them.

use super::trial::{Trial, cannot_run, case};
use crate::scenarios::planted::{Planted, control};

pub(super) const TRIAL: Trial = Trial {
    name: "planted",
    about: "chaos scenarios detect bugs planted in the server",
    cases: &[
        case!(Manual 60 control_run_passes_without_a_bug),
        case!(Gate 90 skip_barrier),
        case!(Manual 90 reuse_round),
        case!(Manual 90 half_push),
        case!(Manual 90 stamp_relay),
        case!(Manual 90 accept_old_epoch),
        case!(Manual 90 drop_dedup),
        case!(Manual 90 refuse_legal),
        case!(Area 150 skip_run),
        case!(Manual 90 wrong_base),
    ],
};

fn planted(bug: &str) -> anyhow::Result<&'static Planted> {
    let planted = Planted::named(bug).into_iter().next().expect("a bug of that name");
    cannot_run(planted.unavailable())?;
    Ok(planted)
}

async fn is_found(bug: &str, seed: u64) -> anyhow::Result<()> {
    let planted = planted(bug)?;
    let caught = planted.detect(seed).await?;
    anyhow::ensure!(caught.is_some(), "{bug} was not found within {} s", planted.within.as_secs());
    Ok(())
}

async fn control_run_passes_without_a_bug(seed: u64) -> anyhow::Result<()> {
    control(planted("skip-barrier")?.scenario(), seed).await
}

async fn skip_barrier(seed: u64) -> anyhow::Result<()> {
    is_found("skip-barrier", seed).await
}

async fn reuse_round(seed: u64) -> anyhow::Result<()> {
    is_found("reuse-round", seed).await
}

async fn half_push(seed: u64) -> anyhow::Result<()> {
    is_found("half-push", seed).await
}

async fn stamp_relay(seed: u64) -> anyhow::Result<()> {
    is_found("stamp-relay", seed).await
}

async fn accept_old_epoch(seed: u64) -> anyhow::Result<()> {
    is_found("accept-old-epoch", seed).await
}

async fn drop_dedup(seed: u64) -> anyhow::Result<()> {
    is_found("drop-dedup", seed).await
}

async fn skip_run(seed: u64) -> anyhow::Result<()> {
    is_found("skip-run", seed).await
}

async fn wrong_base(seed: u64) -> anyhow::Result<()> {
    is_found("wrong-base", seed).await
}

async fn refuse_legal(seed: u64) -> anyhow::Result<()> {
    is_found("refuse-legal", seed).await
}
