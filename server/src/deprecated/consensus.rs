//! The items of `unum_raft` that releases up to 0.4.0 exported. Add none.

#![allow(deprecated)]

pub use unum_raft::{
    Alarm, AlarmKind, BarrierError, CompactionBounds, Content, Contents, DurableState, Failure, Fingerprint, Group,
    Had, KnownMember, Leader, Member, Members, NodeUpdates, Options, PendingSamples, Progress, ProposeError,
    ReadBarrier, ReportError, Role, RoundError, RoundSource, Route, StartError, StateReader, Stop, StopReason, Tasks,
    Timing, listed, seed, wanted_settings,
};

pub mod format_1 {
    pub use unum_raft::format_1::{Imported, is_directory, read};
}

pub mod test_util {
    pub use unum_raft::test_util::group_of_one;
}

pub mod transport {
    pub use unum_raft::transport::{
        BootstrapClient, BootstrapRequest, Channels, Destination, FounderClient, Founding, HistoryFile, Inventory,
        Kill, Network, PeerClient, PeerError, Peers, REPLICA_MESSAGE_BYTES_MAX, Report, ReportAnswer, To,
        stores_from_wire, stores_to_wire, wiped,
    };

    pub mod error {
        pub use unum_raft::transport::error::InboundError;
    }

    pub mod inbound {
        pub use unum_raft::transport::inbound::Inbound;
    }

    pub mod stop {
        pub use unum_raft::transport::stop::to_status;
    }
}
