//! The items of `unum_storage` that releases up to 0.4.0 exported. Add none.

#![allow(deprecated)]

pub use unum_storage::{
    Batch, DataDir, DirectoryId, Durability, Engine, Error, Identity, MemoryEngine, Pairs, Place, SledEngine, Store,
    StoreId, StoreKey, Tree, peek_high_water,
};

pub mod format {
    pub use unum_storage::format::raise;
}

pub mod keys {
    pub use unum_storage::keys::{
        CONTRADICTED, FORMAT, FOUNDERS, HAD_PREFIX, IDENTITY, INITIAL_LEVEL, LAST_PURGED, ORIGINAL, PEER_PREFIX, PLACE,
        PREDECESSOR, SAVED, SECURED, SUCCESSOR, VOTE, WANTED, had, log_end, log_entry, log_index, parse_had,
        parse_peer, peer, prefix_end, saved_piece, sent_alarms,
    };
}
