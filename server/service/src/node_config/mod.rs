//! The node-facing side of configuration changes, kill requests and collectors. Their statements are in
//! `mutation`.

mod collectors;
mod isolation;
pub(crate) mod kills;
pub(crate) mod nodes;

pub use collectors::{CollectorWatch, NodeCollectors};
pub use kills::KillService;
pub use nodes::{ConfigService, WatchCursor};
