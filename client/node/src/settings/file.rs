//! The file that keeps a node's last values, for a start during an outage. The Python SDK has the same format.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::Change;

const FORMAT: u32 = 1;
const BYTES_MAX: u64 = 16 << 20;

/// The error for an intact file that another program needs.
const FOREIGN: ErrorKind = ErrorKind::Unsupported;

#[derive(Serialize, Deserialize)]
struct Contents {
    format: u32,
    node_type: String,
    values: BTreeMap<String, String>,
}

/// All methods block.
#[derive(Debug, Clone)]
pub(crate) struct SettingsFile {
    pub(crate) path: PathBuf,
    pub(crate) node_type: String,
}

impl SettingsFile {
    /// The file in the state directory that the environment names, if any. A program that is pointed at another cluster
    /// does not start with this one's values.
    pub(crate) fn default_path(node_type: &str, endpoints: &[String]) -> Option<PathBuf> {
        let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty());
        // systemd lists several directories like a PATH.
        let of_systemd = || std::env::split_paths(&variable("STATE_DIRECTORY")?).next();
        let directory = variable("UNUM_STATE_DIR").map(PathBuf::from).or_else(of_systemd)?;

        let mut endpoints: Vec<_> = endpoints.iter().map(|endpoint| endpoint.trim()).collect();
        endpoints.sort();
        let hash: String = Sha256::digest(endpoints.join("\n"))[..8].iter().map(|byte| format!("{byte:02x}")).collect();
        Some(directory.join(format!("unum-settings-{node_type}-{hash}.json")))
    }

    /// Returns `None` if the file does not exist.
    pub(super) fn read(&self) -> io::Result<Option<BTreeMap<String, String>>> {
        let found = match self.path.metadata() {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            found => found?,
        };
        if !found.is_file() || found.len() > BYTES_MAX {
            return Err(io::Error::new(FOREIGN, format!("it is not a regular file of up to {BYTES_MAX} bytes")));
        }
        let text = unum_proto::text::read_file(&self.path)?;
        let Contents { format, node_type, values } = serde_json::from_str(&text)
            .map_err(|error| io::Error::new(if error.is_data() { FOREIGN } else { ErrorKind::InvalidData }, error))?;
        if format != FORMAT {
            return Err(io::Error::new(FOREIGN, format!("it has the unknown format {format}")));
        }
        if node_type != self.node_type {
            return Err(io::Error::new(FOREIGN, format!("it belongs to node type {node_type:?}")));
        }
        Ok(Some(values))
    }

    /// Other keys keep their values, because the deploy that dropped them may be rolled back.
    pub(super) fn update(&self, changes: Vec<Change>) -> io::Result<()> {
        let known = match self.read() {
            Ok(known) => known,
            Err(error) if error.kind() != ErrorKind::InvalidData => return Err(error),
            Err(error) => {
                tracing::warn!(file = %self.path.display(), %error, "replacing a damaged settings file");
                None
            }
        };
        let mut values = known.clone().unwrap_or_default();
        for (key, value) in changes {
            match value {
                Some(value) => values.insert(key, value),
                None => values.remove(&key),
            };
        }
        if known.as_ref() == Some(&values) {
            return Ok(());
        }
        let contents = Contents { format: FORMAT, node_type: self.node_type.clone(), values };
        // A symbolic link may lead to the volume that outlives the container.
        let path = self.path.read_link().map_or_else(|_| self.path.clone(), |target| self.path.with_file_name(target));
        // Several processes can share the file.
        let new = path.with_extension(format!("{:016x}.new", rand::random::<u64>()));
        let replaced = create(&new, &serde_json::to_vec_pretty(&contents)?).and_then(|()| std::fs::rename(&new, &path));
        if replaced.is_err() {
            // It may not exist, and the first error is the one to report.
            let _ = std::fs::remove_file(&new);
        }
        replaced
    }
}

fn create(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut file = options.write(true).create_new(true).open(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn update_keeps_other_keys_replaces_damage_and_spares_foreign_files() {
        let dir = tempfile::tempdir().unwrap();
        let file = SettingsFile { path: dir.path().join("settings.json"), node_type: "web".into() };
        let own = r#"{"format": 1, "node_type": "web", "values": {"old": "1"}}"#;
        for (text, keys) in [
            (format!("\u{feff}{own}\r\n"), Some("new old")),
            (own[..20].to_owned(), Some("new")),
            (own.replace("web", "mail"), None),
            (own.replace(": 1", ": 2"), None),
            (r#"{"name": "package"}"#.to_owned(), None),
        ] {
            std::fs::write(&file.path, &text).unwrap();
            let updated = file.update(vec![("new".into(), Some("2".into()))]).ok();
            let read = updated.map(|()| Vec::from_iter(file.read().unwrap().unwrap().into_keys()).join(" "));
            assert_eq!(read.as_deref(), keys, "{text}");
            assert_eq!(std::fs::read_to_string(&file.path).unwrap() == text, keys.is_none());
        }
    }
}
