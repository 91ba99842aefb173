//! The compatibility guarantees: data and programs of every release keep working.

// Test helpers may unwrap, like the tests themselves.
#![allow(clippy::unwrap_used)]

mod directories;
mod finalize;
mod format_1;
mod interface;
mod resumed;
mod scripts;
mod sdk_36a310a;
mod sdk_6fbfcfe;
mod sdk_99fde63;
mod settings;
mod statements;
