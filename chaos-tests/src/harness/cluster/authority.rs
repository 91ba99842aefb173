//! The CA and certificates of a secured test cluster, created as an operator would create them.

use std::path::{Path, PathBuf};

use unum_client::Certificates;

use super::binaries::binary;
use super::process::run;

/// The identity of the harness's clients.
const OPERATOR: &str = "user/root";

/// A test CA, stored in a directory.
#[derive(Debug, Clone)]
pub struct Authority(PathBuf);

impl Authority {
    /// Creates a CA in `dir`.
    pub fn make(dir: &Path) -> anyhow::Result<Self> {
        let this = Self(dir.to_owned());
        this.unum(&["init"])?;
        Ok(this)
    }

    /// Issues or renews the certificate of `replica/ID`, `node/TYPE/ID` or `user/NAME`, and returns its directory.
    pub fn issue(&self, who: &str) -> anyhow::Result<PathBuf> {
        let out = self.dir_of(who);
        let host: &[_] = if who.starts_with("replica/") { &["--host", "127.0.0.1"] } else { &[] };
        self.unum(&[&["issue", who, "--out", &out.to_string_lossy()], host].concat())?;
        Ok(out)
    }

    /// Issues a certificate that is valid for `days` days.
    pub fn issue_for(&self, who: &str, days: u16) -> anyhow::Result<()> {
        self.unum(&["issue", who, "--out", &self.dir_of(who).to_string_lossy(), "--days", &days.to_string()])
    }

    /// The directory of the certificates of `who`.
    pub fn dir_of(&self, who: &str) -> PathBuf {
        self.0.join(who.replace('/', "-"))
    }

    /// Loads the certificates of `who`, issuing them if needed.
    pub fn certificates(&self, who: &str) -> anyhow::Result<Certificates> {
        let dir = self.dir_of(who);
        if !dir.exists() {
            self.issue(who)?;
        }
        Ok(Certificates::read(&dir)?)
    }

    /// Only the trusted CA, for clients that authenticate with a password.
    pub fn trust_only(&self) -> anyhow::Result<Certificates> {
        Ok(Certificates::read(&self.trust_dir()?)?)
    }

    /// A directory with only the CA's certificate.
    pub fn trust_dir(&self) -> anyhow::Result<PathBuf> {
        let dir = self.0.join("trust");
        std::fs::create_dir_all(&dir)?;
        std::fs::copy(self.0.join("replicas-authority.pem"), dir.join("replicas-authority.pem"))?;
        Ok(dir)
    }

    /// The certificates of the harness's clients.
    pub fn operator(&self) -> anyhow::Result<Certificates> {
        self.certificates(OPERATOR)
    }

    fn unum(&self, args: &[&str]) -> anyhow::Result<()> {
        let done = run(&binary("unum")?, &[&["cert"], args, &["--authority", &self.0.to_string_lossy()]].concat(), "")?;
        anyhow::ensure!(done.code == Some(0), "{done:?}");
        Ok(())
    }
}
