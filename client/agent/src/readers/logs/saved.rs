//! The file in which a source keeps its log's settings and position across restarts of the agent.

use std::io::ErrorKind;
use std::path::Path;

use serde::{Deserialize, Serialize};
use unum_host::tail::Bookmark;

use super::{Location, Log, LogFormat, LogSettings};

const FILE: &str = "log.json";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Position {
    Files(Bookmark),
    /// The cursor of the last entry that was read.
    Journal(String),
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Saved {
    /// The parts of the source's configuration that select the log. The rest applies only while they are unchanged.
    pub owner: String,
    pub utc_offset_s: Option<i32>,
    location: Location,
    format: String,
    settings: LogSettings,
    position: Option<Position>,
}

impl Saved {
    pub(crate) fn new(owner: String, log: Log, utc_offset_s: Option<i32>, position: Option<Position>) -> Self {
        let Log { location, format, settings } = log;
        Self { owner, utc_offset_s, location, format: format.name.to_owned(), settings, position }
    }

    /// `None` if another version of the agent saved a format that this one lacks.
    pub(crate) fn log(&self, formats: &[&'static LogFormat]) -> Option<Log> {
        let format = formats.iter().copied().find(|format| format.name == self.format)?;
        Some(Log { location: self.location.clone(), format, settings: self.settings.clone() })
    }

    pub(crate) fn position_in(&self, log: &Log) -> Option<Position> {
        self.position.clone().filter(|_| self.log(&[log.format]).is_some_and(|own| own.is_same_stream(log)))
    }

    pub(crate) fn load(directory: &Path) -> Result<Option<Self>, String> {
        let path = directory.join(FILE);
        let loaded = match std::fs::read(&path) {
            Ok(bytes) => serde_json::from_slice::<Self>(&bytes).map(Some).map_err(std::io::Error::from),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        };
        loaded.map_err(|error| format!("{}: {error}", path.display()))
    }

    /// Replaces the file atomically. It is not synced, because a sync in every poll would slow the database's disk.
    pub(crate) fn store(&self, directory: &Path) -> Result<(), String> {
        let (path, draft) = (directory.join(FILE), directory.join(format!("{FILE}.new")));
        let write = || -> std::io::Result<()> {
            std::fs::create_dir_all(directory)?;
            std::fs::write(&draft, serde_json::to_vec(self)?)?;
            std::fs::rename(&draft, &path)
        };
        write().map_err(|error| format!("{}: {error}", path.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engines;
    use crate::source::Kind;

    #[test]
    fn a_saved_position_applies_only_to_its_own_log() {
        let formats = engines::of(Kind::Postgres).logging().formats;
        let (stderr, csv) = (formats[0], formats[1]);
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join("source");
        assert_eq!(Saved::load(&directory), Ok(None));
        let journal = |unit: &str| Location::Journal(unit.to_owned());
        let settings = LogSettings { line_prefix: Some("%m ".into()), ..LogSettings::default() };
        let log = Log { location: journal("a"), format: stderr, settings };
        let position = Some(Position::Journal("s=1".into()));
        Saved::new("owner".into(), log.clone(), Some(60), position.clone()).store(&directory).unwrap();

        let saved = Saved::load(&directory).unwrap().unwrap();
        assert_eq!((saved.log(formats).unwrap().settings, saved.position_in(&log)), (log.settings, position));
        for other in [Log::new(journal("b"), stderr), Log::new(journal("a"), csv)] {
            assert_eq!(saved.position_in(&other), None);
        }
        std::fs::write(directory.join(FILE), "").unwrap();
        assert!(Saved::load(&directory).unwrap_err().contains(FILE));
    }
}
