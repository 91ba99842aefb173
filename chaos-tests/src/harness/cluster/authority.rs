//! The CA and certificates of a secured test cluster, created as an operator would create them.

use std::path::{Path, PathBuf};

use unum_client::Certificates;

use super::{binary, run};

/// Whose certificates the tests' own clients have.
const OPERATOR: &str = "user/root";

/// Who signs. It is a directory.
#[derive(Debug, Clone)]
pub struct Authority(PathBuf);

impl Authority {
    /// A new one.
    pub fn make(dir: &Path) -> anyhow::Result<Self> {
        let this = Self(dir.to_owned());
        this.unum(&["init"])?;
        Ok(this)
    }

    /// The directory with the certificates of `replica/ID`, `node/TYPE/ID` or `user/NAME`, which are made, or renewed.
    pub fn issue(&self, who: &str) -> anyhow::Result<PathBuf> {
        let out = self.dir_of(who);
        let host: &[_] = if who.starts_with("replica/") { &["--host", "127.0.0.1"] } else { &[] };
        self.unum(&[&["issue", who, "--out", &out.to_string_lossy()], host].concat())?;
        Ok(out)
    }

    /// The same, made anew for so many days.
    pub fn issue_for(&self, who: &str, days: u16) -> anyhow::Result<()> {
        self.unum(&["issue", who, "--out", &self.dir_of(who).to_string_lossy(), "--days", &days.to_string()])
    }

    /// Where they are.
    pub fn dir_of(&self, who: &str) -> PathBuf {
        self.0.join(who.replace('/', "-"))
    }

    /// The certificates of somebody, made if there are none yet.
    pub fn certificates(&self, who: &str) -> anyhow::Result<Certificates> {
        let dir = self.dir_of(who);
        if !dir.exists() {
            self.issue(who)?;
        }
        Ok(Certificates::read(&dir)?)
    }

    /// What somebody has who shows who he is by a password: whom he believes.
    pub fn believed(&self) -> anyhow::Result<Certificates> {
        let dir = self.0.join("believed");
        std::fs::create_dir_all(&dir)?;
        std::fs::copy(self.0.join("replicas-authority.pem"), dir.join("replicas-authority.pem"))?;
        Ok(Certificates::read(&dir)?)
    }

    /// Those of the tests' own clients.
    pub fn operator(&self) -> anyhow::Result<Certificates> {
        self.certificates(OPERATOR)
    }

    fn unum(&self, args: &[&str]) -> anyhow::Result<()> {
        let done = run(&binary("unum")?, &[&["cert"], args, &["--authority", &self.0.to_string_lossy()]].concat(), "")?;
        anyhow::ensure!(done.code == Some(0), "{done:?}");
        Ok(())
    }
}
