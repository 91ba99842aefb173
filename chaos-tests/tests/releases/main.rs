//! The compatibility guarantees: the data of every release opens, and programs for the last release keep working.

// Test helpers may unwrap, like the tests themselves.
#![allow(clippy::unwrap_used)]

mod directories;
mod format_1;
mod interface;
mod levels;
mod manual;
mod resumed;
mod scripts;
mod settings;
mod statements;
