//! The web console, in a browser.

mod browser;
mod console_api;
