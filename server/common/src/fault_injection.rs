//! Fault injection: deliberate bugs that the chaos tests must detect.
//!
//! They are compiled into debug builds, and into release builds only with the Cargo feature `planted-bugs`.
//! `UNUM_PLANTED_BUG` then enables one bug for the process. Each bug is a plausible one-line mistake.

/// A bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bug {
    /// A linearizable read takes the state that is there.
    SkipBarrier,
    /// A read joins a round that was answered before it came.
    ReuseRound,
    /// The leader confirms its lead with nobody.
    TrustOwnLead,
    /// A sync ends before the disk has it.
    AckBeforeSync,
    /// A store that was written anew takes over before the disk has it.
    SwapUnsynced,
    /// The vote is not stored.
    ForgetVote,
    /// A purge does not store up to where.
    LoseLastPurged,
    /// What a raft snapshot has is not in the records when the log is purged up to it.
    PurgeAhead,
    /// A push that was applied is applied again.
    DropDedup,
    /// A push of an older epoch is taken.
    AcceptOldEpoch,
    /// A push that was relayed is the relay's.
    StampRelay,
    /// Of every fifth push of a node the first table is applied, the others are not.
    HalfPush,
    /// Every fifth push of a node is refused.
    RefuseLegal,
    /// Rows that a raft snapshot does not have stay.
    Resurrect,
    /// Replicas apply the same entry to different states.
    Diverge,
    /// A change of configuration does not look at what it builds on.
    IgnoreRevision,
    /// A refusal that feature level 1 stores as text is reworded.
    RewordRefusal,
    /// A command of the newest feature level is written before the upgrade is finalized.
    UngatedCommand,
    /// A delta is applied to whatever rows are stored.
    WrongBase,
}

/// The variable that names the bug.
#[cfg(any(debug_assertions, feature = "planted-bugs"))]
pub const VARIABLE: &str = "UNUM_PLANTED_BUG";

#[cfg(any(debug_assertions, feature = "planted-bugs"))]
impl Bug {
    const ALL: [(&'static str, Self); 19] = [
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
        ("ungated-command", Self::UngatedCommand),
        ("wrong-base", Self::WrongBase),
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

/// Whether this process has the bug: never.
#[cfg(not(any(debug_assertions, feature = "planted-bugs")))]
pub const fn planted(_: Bug) -> bool {
    false
}

/// Panics if `UNUM_PLANTED_PANIC` is set to `place`, in builds that contain the planted bugs.
#[doc(hidden)]
pub fn panic_if_planted(place: &str) {
    static PLACE: std::sync::OnceLock<Option<String>> = std::sync::OnceLock::new();
    if cfg!(any(debug_assertions, feature = "planted-bugs")) {
        let planted = PLACE.get_or_init(|| std::env::var("UNUM_PLANTED_PANIC").ok());
        assert!(planted.as_deref() != Some(place), "planted panic in {place}");
    }
}
