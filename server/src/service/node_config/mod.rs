//! The node-facing side of configuration changes, kill requests and collectors. Their statements are in
//! `service::mutation`.

mod collectors;
mod isolation;
pub mod kills;
pub mod nodes;

pub(crate) use collectors::{CollectorWatch, NodeCollectors};
pub use kills::KillService;
pub use nodes::{ConfigService, WatchCursor};
