//! Where the values of a history table's columns come from.

use unum_proto::model::DataType;

const STATUS_COMMENT: &str = "Status of the node at the sample: up, stale, stopped or down";

/// Where the values of a result column come from. Numbers are positions in `HistoryTable::stored`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// A column of the new row, or of the old row if the row was removed.
    Stored(usize),
    Old(usize),
    New(usize),
    /// The increase of the counter at this index in `Counters::counters`.
    Increase(usize),
    /// Like `Increase`, but per second.
    Rate(usize),
    NodeType,
    NodeId,
    Status,
    /// `Status`, for a table that has its own column of that name.
    NodeStatus,
    CollectedAt,
    ReceivedAt,
    Revision,
    RowCount,
    SampleId,
    SampledAt,
    PreviousSampleId,
    Interval,
    ChangeType,
    DeltaKind,
    IsLowerBound,
    Bucket,
    Covered,
    FirstSampleId,
    LastSampleId,
    PeakRate,
    PeakAverage,
}

impl Origin {
    /// The provenance columns that `cluster_T` adds. Each is omitted if the pushed table has a column of the same name.
    pub(super) const PROVENANCE: [Self; 6] =
        [Self::NodeType, Self::NodeId, Self::Status, Self::CollectedAt, Self::ReceivedAt, Self::Revision];

    /// The name, type and description of a column that is not stored.
    pub(super) fn definition(self) -> Option<(&'static str, DataType, &'static str)> {
        use DataType::{Bool, Float64, Text, Timestamp, UInt64};
        Some(match self {
            Self::Stored(_) | Self::Old(_) | Self::New(_) | Self::Increase(_) | Self::Rate(_) => return None,
            Self::NodeType => ("node_type", Text, "Type of the node that pushed the row"),
            Self::NodeId => ("node_id", Text, "ID of the node that pushed the row"),
            Self::Status => ("status", Text, STATUS_COMMENT),
            Self::NodeStatus => ("node_status", Text, STATUS_COMMENT),
            Self::CollectedAt => ("collected_at", Timestamp, "Time at which the node collected the row (node clock)"),
            Self::ReceivedAt => ("received_at", Timestamp, "Time at which the leader received the row (leader clock)"),
            Self::Revision => ("revision", UInt64, "Revision at which the row became visible"),
            Self::RowCount => ("row_count", UInt64, "Number of the node's rows"),
            Self::SampleId => ("sample_id", UInt64, "Sample ID"),
            Self::SampledAt => ("sampled_at", Timestamp, "Time of the sample (leader clock)"),
            Self::PreviousSampleId => ("previous_sample_id", UInt64, "Sample at the start of the interval"),
            Self::Interval => ("interval_s", Float64, "Seconds between the two readings (node clock)"),
            Self::ChangeType => ("change_type", Text, "Type of change: added, removed or changed"),
            Self::DeltaKind => ("delta_kind", Text, "How the increase was determined"),
            Self::IsLowerBound => ("is_lower_bound", Bool, "Whether the true increase may be larger"),
            Self::Bucket => ("bucket", Timestamp, "Start of the bucket (leader clock)"),
            Self::Covered => ("interval_s", Float64, "Seconds that the node's readings cover in the bucket"),
            Self::FirstSampleId => ("first_sample_id", UInt64, "First sample of the bucket with an increase"),
            Self::LastSampleId => ("last_sample_id", UInt64, "Last sample of the bucket with an increase"),
            Self::PeakRate => ("peak_rate", Float64, "Highest increase per second of the main counter in one interval"),
            Self::PeakAverage => ("peak_average", Float64, "Highest time per event in one interval"),
        })
    }
}
