//! Certificates that a replica with `--id auto` issues to itself from the CA in `--authority`.
//!
//! They are issued at every start and kept in the temporary directory, so the volume holds no private keys.

use std::path::{Path, PathBuf};

use anyhow::Context;
use tempfile::TempDir;
use unum_proto::model::{Address, ReplicaId, Who};
use unum_sdk::certs::authority;
use unum_sdk::{Certificates, Invalid};

use super::AutoFlags;

/// The validity of a replica's certificate, in days. The replica renews the certificate while it runs.
const REPLICA_DAYS: u16 = 365;
const ADMIN_DAYS: u16 = 1;

/// Issues the replica and admin certificates for `--id auto`. Issues nothing if authentication is disabled.
#[derive(Debug)]
pub(super) struct Credentials {
    /// The CA, and the directory for the replica's certificates.
    directories: Option<(PathBuf, TempDir)>,
    hosts: Vec<String>,
}

impl Credentials {
    pub(super) fn new(AutoFlags { authority, cert_hosts }: AutoFlags, address: &Address) -> anyhow::Result<Self> {
        let hosts: Vec<_> = std::iter::once(address.host()).chain(cert_hosts).collect();
        let Some(authority) = authority else { return Ok(Self { directories: None, hosts }) };
        // Issue a throwaway certificate, so that an unusable CA or host name is reported before any membership change.
        issue(&authority, Who::Replica(1.into()), hosts.clone(), ADMIN_DAYS, temporary_directory()?.path())?;
        Ok(Self { directories: Some((authority, temporary_directory()?)), hosts })
    }

    /// Returns the directory with the certificates of replica `id`.
    pub(super) fn issue_replica(&self, id: ReplicaId) -> anyhow::Result<Option<PathBuf>> {
        let Some((authority, out)) = &self.directories else { return Ok(None) };
        issue(authority, Who::Replica(id), self.hosts.clone(), REPLICA_DAYS, out.path())?;
        Ok(Some(out.path().to_owned()))
    }

    /// Returns a certificate for membership changes. Its key exists only in memory afterwards.
    pub(super) fn issue_admin(&self) -> anyhow::Result<Option<Certificates>> {
        let Some((authority, _)) = &self.directories else { return Ok(None) };
        let out = temporary_directory()?;
        issue(authority, "user/root".parse()?, Vec::new(), ADMIN_DAYS, out.path())?;
        Ok(Some(Certificates::read(out.path())?))
    }
}

fn issue(authority: &Path, who: Who, hosts: Vec<String>, days: u16, out: &Path) -> Result<(), Invalid> {
    authority::issue(who, out, hosts, authority, days)
        .map_err(|why| Invalid::new(format!("cannot issue a certificate: {why}"), "check --authority and --cert-hosts"))
}

fn temporary_directory() -> anyhow::Result<TempDir> {
    TempDir::with_prefix("unumd-certs-").context("cannot create a directory for certificates; check TMPDIR")
}
