//! Enables the same dependency features for `unumd` and `unum`. The crate has no code.
//!
//! `cargo install` resolves features for one package at a time. A single difference in a crate such as `ring` would
//! make it compile Arrow, tonic and the SDK once for each program, and differently from the tested build.
