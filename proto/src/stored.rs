//! The generated commands and records that replicas store from feature level 2 on. Not a public API.
#![allow(missing_docs, clippy::all, clippy::pedantic, unused_qualifications)]

include!(concat!(env!("OUT_DIR"), "/unum.storage.rs"));
