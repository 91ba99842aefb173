//! The host name of an agent in a container, whose own name changes whenever it is replaced.

use std::io::ErrorKind;
use std::path::Path;

use unum_agent::setup::system_host_name;
use unum_proto::io_error::explain_at;
use unum_sdk::Error;
use unum_sdk::certs::private_files::write;

/// The first container's host name, in the state directory.
const NAME_FILE: &str = "host.name";

/// Whether Kubernetes, Docker or Podman runs this process.
fn is_container() -> bool {
    std::env::var_os("KUBERNETES_SERVICE_HOST").is_some()
        || ["/.dockerenv", "/run/.containerenv"].iter().any(|marker| Path::new(marker).exists())
}

/// The system's host name or, in a container, the first one that used `state_dir`.
///
/// A machine keeps no name, because its clones would share it.
pub(crate) fn host_name(state_dir: &Path) -> Result<String, Error> {
    if is_container() { first_name(state_dir, system_host_name()) } else { Ok(system_host_name()) }
}

fn first_name(state_dir: &Path, current: String) -> Result<String, Error> {
    let path = state_dir.join(NAME_FILE);
    match std::fs::read_to_string(&path) {
        Ok(name) => Ok(name.trim().to_owned()),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            write(state_dir, &[(NAME_FILE, format!("{current}\n"))]).map_err(Error::Refused)?;
            Ok(current)
        }
        Err(error) => Err(Error::Refused(format!("cannot read {}: {}", path.display(), explain_at(&path, &error)))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_containers_get_the_name_of_the_first() {
        let state_dir = tempfile::tempdir().unwrap();
        for current in ["agent-x7k2p", "agent-9fq4d"] {
            assert_eq!(first_name(state_dir.path(), current.to_owned()).unwrap(), "agent-x7k2p");
        }
    }
}
