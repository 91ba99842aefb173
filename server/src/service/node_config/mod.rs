//! The node-facing side of configuration changes. The statements that create them are in `service::mutation::config`.

pub mod nodes;

pub use nodes::{ConfigService, WatchCursor};
