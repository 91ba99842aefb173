//! Terminal driver: sends keystrokes to a program in a real terminal and reads the screen.

use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::ensure;

use crate::harness::cluster::until;
use crate::harness::host::skip;

/// A private tmux session, killed on drop.
#[derive(Debug)]
pub struct Terminal {
    socket: String,
    prompt: String,
}

impl Terminal {
    /// Returns `true` and reports a skip if tmux is not installed.
    pub fn is_missing() -> bool {
        let is_missing = Command::new("tmux").arg("-V").output().is_err();
        if is_missing {
            skip("there is no tmux");
        }
        is_missing
    }

    /// Starts a shell command, and waits until `prompt` appears.
    pub async fn start(command: &str, prompt: &str) -> anyhow::Result<Self> {
        static STARTED: AtomicU32 = AtomicU32::new(0);
        let number = STARTED.fetch_add(1, Ordering::Relaxed);
        let terminal = Self { socket: format!("unum-test-{}-{number}", std::process::id()), prompt: prompt.to_owned() };
        terminal.tmux(&["new-session", "-d", "-s", "p", "-x", "160", "-y", "50", command])?;
        terminal.shows(prompt, 1).await?;
        Ok(terminal)
    }

    fn tmux(&self, args: &[&str]) -> anyhow::Result<String> {
        let output = Command::new("tmux").args(["-L", &self.socket, "-f", "/dev/null"]).args(args).output()?;
        ensure!(output.status.success(), "tmux {args:?}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Types `text` and presses `key`.
    pub fn send(&self, text: &str, key: &str) -> anyhow::Result<()> {
        // tmux treats a trailing semicolon as its own command separator.
        self.tmux(&["send-keys", "-t", "p", "-l", &text.replace(';', "\\;")])?;
        self.tmux(&["send-keys", "-t", "p", key])?;
        Ok(())
    }

    /// Types `text` and `key`, then waits for a new occurrence of `expected`. Also waits for the next prompt unless the
    /// input continues.
    pub async fn type_in(&self, text: &str, key: &str, expected: &str) -> anyhow::Result<()> {
        let before = self.screen()?.matches(expected).count();
        self.send(text, key)?;
        self.shows(expected, before + 1).await.map_err(|error| error.context(format!("{text:?} was typed")))?;
        let line_goes_on = key == "Tab" || expected.trim_start() == "->";
        if !line_goes_on {
            let at_prompt = async || self.screen().ok()?.lines().next_back()?.ends_with(&self.prompt).then_some(());
            until("the next prompt appears", at_prompt)
                .await
                .map_err(|error| error.context(self.screen().unwrap_or_default()))?;
        }
        Ok(())
    }

    /// Waits until `expected` appears at least `times` times.
    pub async fn shows(&self, expected: &str, times: usize) -> anyhow::Result<()> {
        let shown = async || (self.screen().ok()?.matches(expected).count() >= times).then_some(());
        let what = format!("the screen shows {expected:?}");
        until(&what, shown).await.map_err(|error| error.context(self.screen().unwrap_or_default()))
    }

    /// The screen and scrollback, without blank lines.
    pub fn screen(&self) -> anyhow::Result<String> {
        // `-J` joins wrapped lines.
        let all = self.tmux(&["capture-pane", "-J", "-t", "p", "-p", "-S", "-"])?;
        Ok(all.lines().map(str::trim_end).filter(|line| !line.is_empty()).collect::<Vec<_>>().join("\n"))
    }

    /// Whether the program has exited.
    pub fn has_ended(&self) -> bool {
        self.tmux(&["has-session", "-t", "p"]).is_err()
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // The tmux server may have exited with its program.
        let _ = self.tmux(&["kill-server"]);
    }
}
