//! The letter of each kind of record, which starts its key and is part of its hash.

pub(super) const NODE: u8 = b'n';
pub(super) const SCHEMA: u8 = b's';
pub(super) const SNAPSHOT: u8 = b't';
pub(super) const CONFIG: u8 = b'c';
pub(super) const TARGET_DETAILS: u8 = b'g';
pub(super) const CHANGE_KEY: u8 = b'k';
pub(super) const PUBLISHER: u8 = b'p';
pub(super) const PUBLISHER_IDENTITY: u8 = b'w';
pub(super) const UNUSED: u8 = b'u';
pub(super) const PIECE: u8 = b'r';
pub(super) const UNFINISHED: u8 = b'f';
pub(super) const ACCOUNT: u8 = b'a';
pub(super) const REVOKED: u8 = b'x';
pub(super) const TOKEN: u8 = b'e';
pub(super) const LEVEL: u8 = b'l';
pub(super) const REFUSALS: u8 = b'q';
pub(super) const VIEW: u8 = b'v';
pub(super) const COLLECTOR: u8 = b'd';
pub(super) const KILL: u8 = b'z';
pub(super) const ROLLOUT: u8 = b'o';
pub(crate) const HISTORY: u8 = b'h';
pub(crate) const RULES: u8 = b'i';

// The kinds of `record_map` have capital letters.
pub(crate) const TYPE_VALUE: u8 = b'T';
pub(crate) const DECLARATIONS: u8 = b'D';
pub(crate) const OMITTED_COLUMNS: u8 = b'O';
pub(crate) const FENCES: u8 = b'F';
pub(crate) const TABLE_OPTIONS: u8 = b'K';
pub(crate) const PRODUCER: u8 = b'P';
pub(crate) const ENDED_ROWS: u8 = b'E';
pub(crate) const PACE: u8 = b'A';
pub(crate) const DECLARED_TYPES: u8 = b'Y';
pub(crate) const APPENDED: u8 = b'L';
