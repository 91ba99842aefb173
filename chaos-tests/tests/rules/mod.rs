//! Rules, findings and alerts.

mod alertmanager;
mod findings;
mod webhooks;
