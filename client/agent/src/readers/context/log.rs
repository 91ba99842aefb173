//! Decides which log a source follows, reads it after each poll, and saves the position.

use std::path::PathBuf;

use unum_host::Program;
use unum_proto::schemas::evidence::LOG;

use super::{Context, run_blocking};
use crate::readers::logs::{Location, Log, LogFormat, LogReader, Saved};
use crate::source::SourceSpec;
use crate::source::{Missing, now_us};

/// Allows for cached log settings, and for logs whose times are whole seconds.
const MOVE_MARGIN_US: i64 = 2_000_000;

/// What is known about the log, in order of precedence.
#[derive(Debug, Default)]
pub(super) struct KnownLogs {
    /// What the server stated last, and when.
    stated: Option<(Log, i64)>,
    /// What an earlier agent followed. It applies until the server answers.
    remembered: Option<Log>,
    configured: Option<Log>,
}

impl KnownLogs {
    fn current(&self) -> Option<&Log> {
        self.stated.as_ref().map(|(log, _)| log).or(self.remembered.as_ref()).or(self.configured.as_ref())
    }
}

#[derive(Debug, Default)]
pub(super) struct Following {
    reader: Option<LogReader>,
    is_restored: bool,
    /// The content of the state directory.
    saved: Option<Saved>,
    has_failed_to_save: bool,
}

impl SourceSpec {
    /// Whether the configuration specifies where the log is.
    pub(crate) fn names_log(&self) -> bool {
        self.error_log.is_some() || self.journal_unit.is_some()
    }

    pub(crate) fn log_location(&self, format: &LogFormat) -> Option<Location> {
        let files = self.error_log.clone().map(|path| Location::of(path, format));
        files.or_else(|| self.journal_unit.clone().map(Location::Journal))
    }
}

impl Context {
    /// Follows `error_log` or `journal_unit`, if one is set, even if the database never answers.
    pub(crate) fn follow_configured(&self, format: &'static LogFormat) {
        self.state().logs.configured = self.spec().log_location(format).map(|location| Log::new(location, format));
    }

    /// Follows the log file or directory that the server named.
    pub(crate) fn follow(&self, path: PathBuf, format: &'static LogFormat) {
        self.follow_log(Log::new(Location::of(path, format), format));
    }

    /// Sets the log that is read after each poll, even while the database is down.
    pub(crate) fn follow_log(&self, log: Log) {
        let mut state = self.state();
        if let Some((before, at_us)) = state.logs.stated.take()
            && !before.is_same_stream(&log)
        {
            // Older errors in the new log were counted in the previous one, or belong to another server.
            state.evidence.count_since(at_us - MOVE_MARGIN_US);
        }
        state.logs.stated = Some((log, now_us()));
    }

    /// The log file or directory that is followed.
    pub(crate) fn log_path(&self) -> Option<PathBuf> {
        match &self.state().logs.current()?.location {
            Location::Files(files) => Some(files.path.clone()),
            Location::Journal(_) => None,
        }
    }

    /// Whether the log's location is known, even if it cannot be read.
    pub(crate) fn knows_log(&self) -> bool {
        self.state().logs.current().is_some()
    }

    /// Sets the time zone of the log.
    pub(crate) fn set_utc_offset(&self, seconds: i32) {
        self.state().evidence.utc_offset_s = Some(seconds);
    }

    /// The log to read after a poll. `has_answered` is whether the server completed that poll.
    pub(super) async fn current_log(&self, has_answered: bool) -> Option<Log> {
        let mut following = self.0.following.lock().await;
        if !std::mem::replace(&mut following.is_restored, true) {
            following.saved = self.load().await;
            if let Some(saved) = &following.saved {
                let mut state = self.state();
                state.logs.remembered = saved.log(self.0.logging.formats);
                state.evidence.utc_offset_s = state.evidence.utc_offset_s.or(saved.utc_offset_s);
            }
        }
        let mut state = self.state();
        if has_answered {
            state.logs.remembered = None;
        }
        state.logs.current().cloned()
    }

    /// Returns whether the log was read, and what is missing from it.
    pub(super) async fn read_log(&self, program: &Program, log: Log) -> (bool, Option<Missing>) {
        let format = log.format;
        let needs_messages = format.templates.is_empty() && self.state().evidence.catalog.is_none();
        if needs_messages {
            self.load_messages(self.0.logging.packaged_messages).await;
        }
        if let Some(time_us) = self.servers().changed_at_us() {
            self.state().evidence.count_since(time_us);
        }
        let mut following = self.0.following.lock().await;
        let Following { reader, saved, .. } = &mut *following;
        reader.take_if(|reader| !reader.switch_to(&log));
        let reader = reader.get_or_insert_with(|| {
            LogReader::new(program, log.clone(), saved.as_ref().and_then(|saved| saved.position_in(&log)))
        });
        let add = |record, is_backlog| self.state().evidence.add(record, format, is_backlog);
        let result = match reader.read(self.0.log_time_max, add).await {
            Ok(()) => (true, reader.gap()),
            Err(why) => {
                let remedy = "error_log or journal_unit selects the log, and docs/databases/EVIDENCE.md lists the \
                              server's log settings";
                (false, Some(Missing::new(LOG.name, why, remedy)))
            }
        };
        let utc_offset_s = self.state().evidence.utc_offset_s;
        let progress = Saved::new(self.0.log_owner.clone(), log, utc_offset_s, reader.position());
        self.save(progress, &mut following).await;
        result
    }

    async fn load(&self) -> Option<Saved> {
        let directory = self.0.state_dir.clone()?;
        let loaded = run_blocking(&self.0.using_state_dir, move || Saved::load(&directory)).await;
        match loaded.unwrap_or_else(|| Err("timed out".to_owned())) {
            Ok(saved) => saved.filter(|saved| saved.owner == self.0.log_owner),
            Err(why) => {
                tracing::warn!(why, "cannot load the log position; errors logged since the last run are not counted");
                None
            }
        }
    }

    async fn save(&self, progress: Saved, following: &mut Following) {
        let is_changed = following.saved.as_ref() != Some(&progress);
        let Some(directory) = self.0.state_dir.clone().filter(|_| is_changed) else { return };
        let stored = run_blocking(&self.0.using_state_dir, move || progress.store(&directory).map(|()| progress)).await;
        match stored.unwrap_or_else(|| Err("timed out".to_owned())) {
            Ok(progress) => (following.saved, following.has_failed_to_save) = (Some(progress), false),
            Err(why) => {
                if !std::mem::replace(&mut following.has_failed_to_save, true) {
                    tracing::warn!(why, "cannot save the log position; a restart may repeat or miss errors");
                }
            }
        }
    }
}
