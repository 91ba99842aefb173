//! Data directory loss, and recovery of a new cluster from the surviving directories.

use std::path::{Path, PathBuf};

use anyhow::Context;

use super::{Cluster, Finished, run};
use crate::harness::host::sh;

impl Cluster {
    /// Copies a stopped replica's data directory, and returns the copy.
    pub fn copy_directory(&self, id: u64) -> anyhow::Result<PathBuf> {
        let copy = self.dir().join(format!("{id}.saved"));
        sh("cp", &["-a", &self.member(id).data_dir.to_string_lossy(), &copy.to_string_lossy()])?;
        Ok(copy)
    }

    /// Restores a stopped replica's data directory from `copy`. To mimic a disk snapshot, the original `LOCK` file
    /// stays in place, because replicas use that file to detect a copied directory.
    pub fn roll_back(&self, id: u64, copy: &Path) -> anyhow::Result<()> {
        let script =
            r#"cd "$2"; find . -mindepth 1 -maxdepth 1 ! -name LOCK -exec rm -r {} +; rm "$1/LOCK"; cp -a "$1/." ."#;
        sh("sh", &["-ec", script, "sh", &copy.to_string_lossy(), &self.member(id).data_dir.to_string_lossy()])
    }

    /// Deletes the data of a stopped replica.
    pub fn wipe(&mut self, id: u64) -> anyhow::Result<()> {
        // A wiped initial member has to join like any other replica.
        self.recovered_id = self.recovered_id.filter(|first| *first != id);
        self.member(id).wipe()
    }

    /// Runs an offline `unumd` command, passing the key file if there is one.
    pub fn run_offline(&self, args: &[&str]) -> anyhow::Result<Finished> {
        let key_file = self.key_file().map(|path| path.to_string_lossy().into_owned());
        let opened = key_file.iter().flat_map(|path| ["--key-file", path]);
        run(&self.program()?, &args.iter().copied().chain(opened).collect::<Vec<_>>(), "")
    }

    /// Runs `unumd recover` on the survivors' directories to create a one-member cluster at the first survivor's
    /// address. All replicas must be stopped. Returns the new ID.
    pub fn recover(&mut self, survivors: &[u64]) -> anyhow::Result<u64> {
        let first = *survivors.first().context("a directory is left")?;
        let (new, place) = (self.new_id(), self.member(first).peer_addr.clone());
        let to = self.dir().join(format!("{new}.recovered")).to_string_lossy().into_owned();
        let (id, members) = (new.to_string(), format!("{new}={place}"));
        let mut args = vec!["recover"];
        let dirs: Vec<_> =
            survivors.iter().map(|id| self.member(*id).data_dir.to_string_lossy().into_owned()).collect();
        dirs.iter().for_each(|dir| args.extend(["--data-dir", dir]));
        args.extend(["--new-cluster", "--to", &to, "--id", &id, "--initial-cluster", &members]);
        let recovered = self.run_offline(&args)?;
        anyhow::ensure!(recovered.code == Some(0), "{recovered:?}");
        let position = self.position(first);
        let member = &mut self.members[position];
        member.wipe()?;
        for entry in std::fs::read_dir(&to)? {
            let path = entry?.path();
            std::fs::rename(&path, member.data_dir.join(path.file_name().context("entries have names")?))?;
        }
        member.id = new;
        self.recovered_id = Some(new);
        self.spawn(new)?;
        Ok(new)
    }
}
