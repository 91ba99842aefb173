//! The node-facing side of configuration changes and kill requests. Their statements are in `service::mutation`.

pub mod kills;
pub mod nodes;

pub use kills::KillService;
pub use nodes::{ConfigService, WatchCursor};
