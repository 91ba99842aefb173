//! The rendered file, and the commands that check it and put it in force.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use tokio::time::{Instant, sleep};
use unum_agent::config::command::Commands;
use unum_host::output_file::{OutputFile, Readers};
use unum_host::shared_file::look;
use unum_proto::io_error::explain_at;
use unum_proto::model::secrets::redacted;

use super::workers::{self, Workers};

const FILE_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// How much of a failed command's standard output is shown.
const EXCERPT_BYTES_MAX: usize = 512;

/// How often the program is asked for a new worker.
const WORKER_POLL_INTERVAL: Duration = Duration::from_millis(25);

#[derive(Debug, Clone, Args)]
pub(super) struct CommandArgs {
    /// Shell command that validates the new file. If it fails, the old file is restored.
    #[arg(long, value_name = "COMMAND", requires = "output")]
    check: Option<String>,
    /// Shell command that makes the program read the file. It is retried until it succeeds.
    #[arg(long, value_name = "COMMAND", requires = "output")]
    reload: Option<String>,
    /// Process ID file of a program that reloads by replacing its workers, as nginx and HAProxy do. A reload then
    /// counts only once a new worker runs, and the old rows are in force until the old workers have exited.
    #[arg(long, value_name = "FILE", requires = "reload")]
    pid_file: Option<PathBuf>,
    /// Timeout of the check, of the reload, and of the wait for a new worker.
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = humantime::parse_duration)]
    command_timeout: Duration,
}

#[derive(Debug)]
pub(super) struct Output {
    path: PathBuf,
    args: CommandArgs,
    allows_empty: bool,
    commands: Commands,
}

/// The file's contents, or `None` if it does not exist.
type Contents = Option<Vec<u8>>;

impl Output {
    /// Fails if the file cannot be read or replaced.
    pub(super) fn open(path: &Path, args: CommandArgs, allows_empty: bool) -> Result<Self, String> {
        let output = Self { path: path.to_owned(), args, allows_empty, commands: Commands::default() };
        output.read()?;
        output.create()?;
        output.workers()?;
        Ok(output)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Makes the file equal to `text` if that passes the check. Returns whether the file has changed.
    pub(super) async fn replace(&self, text: &str, has_no_rows: bool) -> Result<bool, String> {
        let old = self.read()?;
        if old.as_deref() == Some(text.as_bytes()) {
            return Ok(false);
        }
        if has_no_rows && !self.allows_empty && old.as_ref().is_some_and(|old| !old.is_empty()) {
            return Err("the result is empty, so the file is kept; to write it, pass --allow-empty".into());
        }

        self.write(text.as_bytes())?;
        match self.run("--check", self.args.check.as_deref()).await {
            Ok(()) => Ok(true),
            Err(why) => Err(self.restore(old, why)),
        }
    }

    /// Replaces the file and reloads. After a failure the old file is back, so that the next run tries again.
    pub(super) async fn replace_once(&self, text: &str, has_no_rows: bool) -> Result<(), String> {
        let old = self.read()?;
        if self.replace(text, has_no_rows).await? {
            self.reload().await.map_err(|why| self.restore(old, why))?;
        }
        Ok(())
    }

    /// Puts the file in force. Returns the workers that may still use an earlier one.
    pub(super) async fn reload(&self) -> Result<Workers, String> {
        let old = self.workers()?;
        self.run("--reload", self.args.reload.as_deref()).await?;
        let Some(pid_file) = &self.args.pid_file else { return Ok(old) };

        let started = Instant::now();
        while workers::list(pid_file)?.is_subset(&old) {
            if started.elapsed() > self.args.command_timeout {
                let (pid_file, time) = (pid_file.display(), humantime::format_duration(self.args.command_timeout));
                return Err(format!(
                    "the process in {pid_file} started no new worker within {time} of the reload; see its error log"
                ));
            }
            sleep(WORKER_POLL_INTERVAL).await;
        }
        Ok(old)
    }

    fn workers(&self) -> Result<Workers, String> {
        self.args.pid_file.as_deref().map_or(Ok(Workers::new()), workers::list)
    }

    async fn run(&self, option: &str, command: Option<&str>) -> Result<(), String> {
        let Some(command) = command else { return Ok(()) };
        let ended = self.commands.run(command, &[], Vec::new(), EXCERPT_BYTES_MAX, self.args.command_timeout).await;
        let ended = ended.map_err(|why| format!("{option}: {why}"))?;
        if ended.status.success() {
            return Ok(());
        }

        let output = String::from_utf8_lossy(&ended.output);
        let messages = [ended.error.as_str(), output.trim()];
        let message = messages.into_iter().find(|message| !message.is_empty()).unwrap_or("no output");
        Err(format!("{option} failed with {}: {}", ended.status, redacted(message, [])))
    }

    pub(super) fn read(&self) -> Result<Contents, String> {
        if matches!(self.path.try_exists(), Ok(false)) {
            return Ok(None);
        }
        let contents = look(&self.path, FILE_BYTES_MAX).map_err(|why| format!("{}: {why}", self.path.display()))?;
        Ok(Some(contents.bytes))
    }

    fn create(&self) -> Result<OutputFile, String> {
        OutputFile::create(&self.path, Readers::Usual).map_err(|error| self.unwritable(&error))
    }

    fn write(&self, bytes: &[u8]) -> Result<(), String> {
        if bytes.len() as u64 > FILE_BYTES_MAX {
            return Err(format!("the rendered file has {} bytes; the limit is {FILE_BYTES_MAX}", bytes.len()));
        }
        let mut file = self.create()?;
        file.write_all(bytes).and_then(|()| file.commit()).map_err(|error| self.unwritable(&error))
    }

    /// Undoes a change that has failed for the reason `why`, and returns the whole message.
    fn restore(&self, old: Contents, why: String) -> String {
        let restored = match old {
            Some(bytes) => self.write(&bytes),
            None => std::fs::remove_file(&self.path).map_err(|error| self.unwritable(&error)),
        };
        match restored {
            Ok(()) => format!("{why}; the file is unchanged"),
            Err(failure) => format!("{why}; the new file remains, because {failure}"),
        }
    }

    fn unwritable(&self, error: &std::io::Error) -> String {
        format!("{} cannot be written: {}", self.path.display(), explain_at(&self.path, error))
    }
}
