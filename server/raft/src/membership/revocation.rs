//! The quorum check before a replica's certificates are revoked.
//!
//! Revocation extends to the certificates that the replica signed. A TLS handshake with each voter shows both that it
//! is running and who signed its certificate, whatever version it runs.

use std::time::Duration;

use futures::future::join_all;
use tokio::net::TcpStream;
use unum_proto::model::{ReplicaId, Who};
use unum_proto::pki::tls::Certificates;

use super::{Member, Role, listed};
use crate::group::Group;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);

impl Group {
    /// Checks that a quorum of voters remains without the certificates of replica `id`.
    ///
    /// # Errors
    /// Names the affected and the unreachable voters.
    pub async fn check_revocation(&self, id: ReplicaId) -> Result<(), String> {
        let Some(certificates) = self.channels.certificates() else { return Ok(()) };
        let mut voters = self.latest_members().members;
        voters.retain(|member| member.role != Role::Learner);
        let probes: Vec<_> = voters.iter().map(|voter| depends_on(certificates.clone(), voter.clone(), id)).collect();
        let results = self.channels.runtime().spawn(join_all(probes)).await.map_err(|error| error.to_string())?;
        let with = |wanted: Option<bool>| -> Vec<ReplicaId> {
            voters.iter().zip(&results).filter(|(_, result)| **result == wanted).map(|(voter, _)| voter.id).collect()
        };
        if with(Some(false)).len() > voters.len() / 2 {
            return Ok(());
        }
        let names = |ids: Vec<ReplicaId>| if ids.is_empty() { "none".to_owned() } else { listed(&ids) };
        Err(format!(
            "revoking replica/{id} would lose quorum (affected: {}; unreachable: {}); replace those members or reissue \
             their certificates first, or pass --force (FORCE in SQL) to accept an outage",
            names(with(Some(true))),
            names(with(None)),
        ))
    }
}

/// Whether the voter's chain has a certificate of replica `id`; `None` if the voter is unreachable.
async fn depends_on(certificates: Certificates, voter: Member, id: ReplicaId) -> Option<bool> {
    let chain = async { certificates.chain_of(voter.id, TcpStream::connect(&voter.addr).await?).await };
    let chain = tokio::time::timeout(HANDSHAKE_TIMEOUT, chain).await.ok()?.ok()?;
    Some(chain.iter().any(|presented| presented.who == Who::Replica(id)))
}
