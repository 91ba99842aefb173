//! Linux namespaces that give a process a different view of the host. They are removed when the test ends.

use std::io::Read;
use std::process::{Child, Command, Stdio};

use anyhow::Context;

use crate::harness::host::{missing, sh};

/// A set of namespaces, kept alive by a sleeping process.
#[derive(Debug)]
pub struct Namespace {
    holder: Child,
    kinds: &'static [&'static str],
}

impl Namespace {
    /// Names the missing prerequisite, if any.
    pub fn unavailable() -> Option<String> {
        missing(true, &["unshare", "nsenter", "mount"])
    }

    /// Creates namespaces of the given kinds, such as `mount` and `net`.
    pub fn new(kinds: &'static [&'static str]) -> anyhow::Result<Self> {
        let mut holder = Command::new("unshare");
        holder.args(kinds.iter().map(|kind| format!("--{kind}")));
        if kinds.contains(&"mount") {
            holder.args(["--propagation", "private"]);
        }
        holder.args(["sh", "-c", "echo made; exec sleep infinity"]);
        let mut holder = holder.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().context("cannot start unshare")?;
        let made = holder.stdout.take().context("a pipe")?.read_exact(&mut [0; 4]);
        let namespace = Self { holder, kinds };
        made.context("unshare has no namespace")?;
        Ok(namespace)
    }

    /// The `nsenter` prefix for running a command here.
    pub fn enter(&self) -> Vec<String> {
        let target = ["--target".to_owned(), self.holder.id().to_string(), "--".to_owned()];
        let kinds = self.kinds.iter().map(|kind| format!("--{kind}"));
        std::iter::once("nsenter".to_owned()).chain(kinds).chain(target).collect()
    }

    /// Builds a command that runs in the namespaces.
    pub fn command(&self, program: &str) -> Command {
        let words = self.enter();
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).arg(program);
        command
    }

    /// Runs a program in the namespaces, and fails if it does.
    pub fn sh(&self, words: &[&str]) -> anyhow::Result<()> {
        let enter = self.enter();
        let args: Vec<&str> = enter[1..].iter().map(String::as_str).chain(words.iter().copied()).collect();
        sh(&enter[0], &args)
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        // Ignore the results: the `holder` process only sleeps, so it can always be killed.
        let _ = self.holder.kill();
        let _ = self.holder.wait();
    }
}
