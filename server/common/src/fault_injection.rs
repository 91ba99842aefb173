//! Fault injection: deliberate bugs that the chaos tests must detect.
//!
//! They are compiled into debug builds, and into release builds only with the Cargo feature `planted-bugs`.
//! `UNUM_PLANTED_BUG` then enables one bug for the process. Each bug is a plausible one-line mistake.

/// A bug that can be injected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bug {
    /// A linearizable read skips the read barrier.
    SkipBarrier,
    /// A read reuses a ReadIndex round that finished before it arrived.
    ReuseRound,
    /// The leader serves reads without confirming its leadership.
    TrustOwnLead,
    /// A write is acknowledged before it is durable.
    AckBeforeSync,
    /// A defragmented store is activated before it is synced.
    SwapUnsynced,
    /// The vote is not stored.
    ForgetVote,
    /// The last purged log id is not stored.
    LoseLastPurged,
    /// The log is purged without persisting the Raft snapshot that covers it.
    PurgeAhead,
    /// A push that was applied is applied again.
    DropDedup,
    /// A push from an older epoch is accepted.
    AcceptOldEpoch,
    /// A forwarded push is attributed to the leader instead of its node.
    StampRelay,
    /// In every fifth push of a node, only the first table is applied.
    HalfPush,
    /// Every fifth push of a node is refused.
    RefuseLegal,
    /// Installing a Raft snapshot keeps rows that the snapshot lacks.
    Resurrect,
    /// Replicas apply the same entry to different states.
    Diverge,
    /// A configuration change ignores its `IF REVISION` condition.
    IgnoreRevision,
    /// A refusal that feature level 1 stores as text is reworded.
    RewordRefusal,
    /// A delta is applied to whatever rows are stored.
    WrongBase,
    /// A rollout starts its third stage together with the second.
    SkipStage,
    /// A live query ignores some changes.
    SkipRun,
    /// The retry of a write of rows is evaluated again.
    EvaluateRetry,
}

/// The environment variable that selects the bug.
#[cfg(any(debug_assertions, feature = "planted-bugs"))]
pub const VARIABLE: &str = "UNUM_PLANTED_BUG";

#[cfg(any(debug_assertions, feature = "planted-bugs"))]
impl Bug {
    const ALL: [(&'static str, Self); 21] = [
        ("skip-barrier", Self::SkipBarrier),
        ("reuse-round", Self::ReuseRound),
        ("trust-own-lead", Self::TrustOwnLead),
        ("ack-before-sync", Self::AckBeforeSync),
        ("swap-unsynced", Self::SwapUnsynced),
        ("forget-vote", Self::ForgetVote),
        ("lose-last-purged", Self::LoseLastPurged),
        ("purge-ahead", Self::PurgeAhead),
        ("drop-dedup", Self::DropDedup),
        ("accept-old-epoch", Self::AcceptOldEpoch),
        ("stamp-relay", Self::StampRelay),
        ("half-push", Self::HalfPush),
        ("refuse-legal", Self::RefuseLegal),
        ("resurrect", Self::Resurrect),
        ("diverge", Self::Diverge),
        ("ignore-revision", Self::IgnoreRevision),
        ("reword-refusal", Self::RewordRefusal),
        ("wrong-base", Self::WrongBase),
        ("skip-stage", Self::SkipStage),
        ("skip-run", Self::SkipRun),
        ("evaluate-retry", Self::EvaluateRetry),
    ];
}

/// Whether this process has the bug.
#[cfg(any(debug_assertions, feature = "planted-bugs"))]
pub fn planted(bug: Bug) -> bool {
    static PLANTED: std::sync::OnceLock<Option<Bug>> = std::sync::OnceLock::new();
    let planted = PLANTED.get_or_init(|| {
        let name = std::env::var(VARIABLE).ok()?;
        let known = Bug::ALL.iter().find(|(known, _)| *known == name);
        Some(known.unwrap_or_else(|| panic!("invalid {VARIABLE} value {name:?}; expected one of {:?}", Bug::ALL)).1)
    });
    *planted == Some(bug)
}

/// Always false: this build contains no injected bugs.
#[cfg(not(any(debug_assertions, feature = "planted-bugs")))]
pub const fn planted(_: Bug) -> bool {
    false
}

/// Panics if `UNUM_PLANTED_PANIC` is set to `place`, in builds that contain the planted bugs.
pub fn panic_if_planted(place: &str) {
    static PLACE: std::sync::OnceLock<Option<String>> = std::sync::OnceLock::new();
    if cfg!(any(debug_assertions, feature = "planted-bugs")) {
        let planted = PLACE.get_or_init(|| std::env::var("UNUM_PLANTED_PANIC").ok());
        assert!(planted.as_deref() != Some(place), "planted panic in {place}");
    }
}
