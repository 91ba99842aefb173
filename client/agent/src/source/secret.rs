//! The places from which a source reads its password.

use std::env::VarError;
use std::fmt;
use std::path::PathBuf;

use serde::Deserialize;
use unum_proto::io_error::{HIDDEN_NAME, may_be_secret};

/// Where to read a secret. Secrets are never passed as command-line arguments.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Secret {
    /// The first line of a file.
    File(PathBuf),
    /// An environment variable.
    Env(String),
    /// A credential that systemd gives the service (`LoadCredential=`).
    Credential(String),
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "the file {}", path.display()),
            Self::Env(name) => write!(f, "the variable {name}"),
            Self::Credential(name) => write!(f, "the credential {name}"),
        }
    }
}

/// Size limit for a secret.
const SECRET_BYTES_MAX: u64 = 4096;

impl Secret {
    /// Reads the current value on a blocking thread.
    pub(crate) async fn now(self) -> Result<String, String> {
        let remedy = match self {
            Self::Env(_) => {
                "env takes a variable's name without $ or braces: export it where the agent starts \
                 (with systemd, in its EnvironmentFile)"
            }
            Self::Credential(_) => {
                "add LoadCredential= to the agent's systemd unit, or use password = { file = \"PATH\" }"
            }
            Self::File(_) => {
                "specify the absolute path of a file that contains the password and that \
                 the agent's user can read (~ and variables are not expanded)"
            }
        };
        let read = tokio::task::spawn_blocking(move || self.read()).await.map_err(|e| e.to_string())?;
        read.map_err(|why| format!("{why}; {remedy}"))
    }

    /// Errors never include the value, nor a missing location that may be the value: other users can read them.
    fn read(&self) -> Result<String, String> {
        let file = match self {
            Self::Env(name) => {
                let is_conventional =
                    name.chars().all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || "_${}".contains(c));
                return std::env::var(name).map_err(|e| match e {
                    VarError::NotUnicode(_) => format!("{self:?}: its value is not UTF-8"),
                    VarError::NotPresent if is_conventional => format!("{self:?}: {e}"),
                    VarError::NotPresent => format!("the variable {HIDDEN_NAME}: {e}"),
                });
            }
            Self::File(path) => std::fs::File::open(path).map_err(|e| match may_be_secret(path, &e) {
                true => format!("the file {HIDDEN_NAME}: {e}"),
                false => format!("{self:?}: {e}"),
            })?,
            Self::Credential(name) => std::env::var_os("CREDENTIALS_DIRECTORY")
                .ok_or_else(|| "CREDENTIALS_DIRECTORY is not set".to_owned())
                .and_then(|directory| {
                    std::fs::File::open(PathBuf::from(directory).join(name)).map_err(|e| e.to_string())
                })
                .map_err(|why| format!("the credential {HIDDEN_NAME}: {why}"))?,
        };
        let text = unum_proto::text::read(std::io::Read::take(file, SECRET_BYTES_MAX))
            .map_err(|e| format!("{self:?}: {e}"))?;
        Ok(text.lines().next().unwrap_or_default().to_owned())
    }
}
