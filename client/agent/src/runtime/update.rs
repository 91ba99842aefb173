//! The result of one collection by a feed.

use std::time::Instant;

use unum_sdk::TableSnapshot;

/// The result of one collection by a feed.
#[derive(Debug, Clone, Default)]
pub struct FeedUpdate {
    /// Tables to push.
    pub tables: Vec<TableSnapshot>,
    /// Tables that cannot be read, and why.
    pub failed: Vec<(String, String)>,
    /// Tables that have not changed since the last push. One is pushed again only if it was rejected or unreadable, or
    /// if it is `config` and the feature level has risen.
    pub unchanged: Vec<TableSnapshot>,
    /// Tables that the feed no longer publishes. Their rejections are forgotten.
    pub withdrawn: Vec<String>,
    /// Errors from reading the host. `None` if this feed does not read it.
    pub unread: Option<Vec<String>>,
    /// Pairs of a source's index and all of its current outages.
    pub outages: Vec<(usize, Vec<Outage>)>,
    /// The version that the node's database reports.
    pub version: Option<String>,
}

/// A table that a source cannot read. Its rows become stale after the node's TTL.
#[derive(Debug, Clone)]
pub struct Outage {
    /// Empty for the database as a whole.
    pub table: String,
    pub why: String,
    /// The start of the first failed poll. None if no poll has succeeded: the stored rows may then have any age.
    pub since: Option<Instant>,
}
