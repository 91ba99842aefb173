//! The files that `unum database` shares with an agent that was started without `--config` or a node name.

use std::fs::{File, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use unum_sdk::Error;

use crate::connection::Connection;

/// The agent's configuration file, in the state directory.
pub(crate) const CONFIG_FILE: &str = "agent.toml";

/// Holds a [`RunningAgent`], and is locked while that agent runs.
const LOCK_FILE: &str = "agent.lock";

/// The connection settings of a running agent. They are saved for other commands, which cannot see the agent's flags
/// and environment.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct RunningAgent {
    pub endpoints: Vec<String>,
    pub certs: Option<PathBuf>,
}

fn failed(path: &Path, error: io::Error) -> Error {
    Error::Refused(format!("{}: {error}; run the command as the agent's user", path.display()))
}

impl RunningAgent {
    pub(crate) fn of(connection: &Connection) -> Self {
        let certs = connection.certs.clone().map(|dir| std::path::absolute(&dir).unwrap_or(dir));
        Self { endpoints: connection.endpoints.clone(), certs }
    }

    /// Writes these settings to the lock file and locks it. Other commands see the agent as running until the returned
    /// file is closed.
    pub(crate) fn announce(&self, state_dir: &Path) -> Result<File, Error> {
        if Self::find(state_dir)?.is_some() {
            let why = format!(
                "an agent is already running in {}; stop it, or choose another --state-dir",
                state_dir.display()
            );
            return Err(Error::Refused(why));
        }
        let path = state_dir.join(LOCK_FILE);
        let announce = || {
            let mut file = tempfile::NamedTempFile::new_in(state_dir)?;
            file.write_all(&serde_json::to_vec(self)?)?;
            file.as_file().lock()?;
            Ok(file.persist(&path)?)
        };
        announce().map_err(|error| failed(&path, error))
    }

    pub(crate) fn find(state_dir: &Path) -> Result<Option<Self>, Error> {
        let path = state_dir.join(LOCK_FILE);
        let found = File::open(&path).and_then(|file| match file.try_lock_shared() {
            Ok(()) => Ok(None),
            Err(TryLockError::WouldBlock) => Ok(Some(serde_json::from_reader(io::BufReader::new(file))?)),
            Err(TryLockError::Error(error)) => Err(error),
        });
        found
            .or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(None) } else { Err(failed(&path, error)) })
    }
}
