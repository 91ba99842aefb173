//! Publishes a setting and applies `SET CONFIG web log.level = 'debug'`, until Ctrl-C.
//!
//! `UNUM_ENDPOINTS=127.0.0.1:7400 cargo run --example config_handler`

#![allow(clippy::print_stdout)]

use std::time::Duration;

use tokio::sync::watch;
use unum_client::config::{ConfigEntry, ConfigOutcome, ConfigType, config_table, push_requests};
use unum_client::{Client, NodeDescription, NodeKey};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let endpoints = std::env::var("UNUM_ENDPOINTS").unwrap_or_else(|_| "127.0.0.1:7400".into());
    let client = Client::connect(endpoints.split(',')).await?;
    let mut publisher = client.publisher(NodeDescription::new(NodeKey::parse("web", "web_1")?));
    let (set_level, level) = watch::channel("info".to_owned());
    let (requester, mut requests) = push_requests();

    // The handler runs until the subscription is dropped.
    let _subscription = publisher.on_config(move |request| {
        let (set_level, requester) = (set_level.clone(), requester.clone());
        async move {
            if !["debug", "info", "warn"].contains(&request.value.as_str()) {
                return ConfigOutcome::Rejected("use debug, info or warn".into());
            }
            set_level.send_replace(request.value);
            // Publish first, so that a client that sees the outcome also sees the new value.
            requester.request_push().await;
            ConfigOutcome::Applied
        }
    });

    let mut ticks = tokio::time::interval(Duration::from_secs(1));
    let mut interrupt = std::pin::pin!(tokio::signal::ctrl_c());
    loop {
        let request = tokio::select! {
            _ = ticks.tick() => None,
            request = requests.next() => Some(request),
            result = &mut interrupt => break result?,
        };
        let entry = ConfigEntry::new("log.level", level.borrow().clone(), ConfigType::Text);
        publisher.push(vec![config_table([entry])?]).await?;
        if let Some(request) = request {
            request.done();
        }
    }
    publisher.release().await?;
    Ok(())
}
