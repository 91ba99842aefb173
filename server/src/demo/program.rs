//! A web service that publishes a table and a setting, like the program in the README.

use serde::{Deserialize, Serialize};
use unum_node::{Error, Node, Setting};

#[derive(Serialize, Deserialize)]
struct Queue {
    name: &'static str,
    depth: u64,
}

pub(super) fn start(endpoints: &[String]) -> Result<Node, Error> {
    let mut readings = 0_u64;
    let queues = move || {
        let swing = readings * 7 % 20;
        readings += 1;
        [Queue { name: "mail", depth: 12 + swing }, Queue { name: "reports", depth: 3 + swing / 4 }]
    };
    let level = Setting::one_of("info", ["debug", "info", "warn"]).description("Lowest level that is logged");
    Node::builder(endpoints, "web", "web_demo").table("queues", queues).setting("log.level", level).start()
}
