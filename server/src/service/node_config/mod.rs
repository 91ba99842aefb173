//! The node-facing side of configuration changes, kill requests and collectors. Their statements are in
//! `service::mutation`.

mod collectors;
mod isolation;
pub(crate) mod kills;
pub(crate) mod nodes;

pub(crate) use collectors::{CollectorWatch, NodeCollectors};
pub(crate) use kills::KillService;
pub(crate) use nodes::{ConfigService, WatchCursor};
