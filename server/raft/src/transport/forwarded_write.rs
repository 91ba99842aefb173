//! The peer RPC that takes a write of an operator table to the leader.

use unum_proto::model::{Invalid, Principal, Query, ResultFooter, Who};
use unum_proto::wire::{self, write_reply};

use super::channels::{Destination, Purpose};
use super::peer_client::{PeerClient, PeerError, from_status};

/// A client's statement, for the leader to evaluate.
#[derive(Debug, Clone)]
pub struct ForwardedWrite {
    pub query: Query,
    /// The client, as the forwarding replica has authenticated it.
    pub who: Principal,
    /// The client's address.
    pub host: String,
}

/// How a forwarded write ended.
#[derive(Debug, Clone)]
pub enum WriteOutcome {
    /// It is committed at this revision or an earlier one.
    Done { revision: u64, footer: ResultFooter },
    /// It changed nothing, and has this encoded error.
    Failed(String),
    /// It may have been applied, and a retry would not tell.
    Unknown(String),
}

impl PeerClient {
    /// Forwards a write to the leader.
    pub async fn write(&self, to: Destination<'_>, write: &ForwardedWrite) -> Result<WriteOutcome, PeerError> {
        let request = wire::WriteRequest {
            cluster_id: self.cluster_id.get(),
            query: Some((&write.query).into()),
            who: write.who.to_string(),
            password_revision: if let Principal::LoggedIn { since, .. } = write.who { Some(since) } else { None },
            host: write.host.clone(),
        };
        let (mut client, addr) = self.client_for(to, Purpose::Forward)?;
        let reply = client.write(request).await.map_err(|status| from_status(&addr, &status))?.into_inner();

        let invalid = |why: &dyn std::fmt::Display| PeerError::NoAnswer(format!("{addr}: {why}"));
        Ok(match reply.outcome.ok_or_else(|| invalid(&"the reply has no outcome"))? {
            write_reply::Outcome::Done(footer) => {
                WriteOutcome::Done { revision: reply.revision, footer: footer.try_into().map_err(|why| invalid(&why))? }
            }
            write_reply::Outcome::Error(error) => WriteOutcome::Failed(error),
            write_reply::Outcome::Unknown(why) => WriteOutcome::Unknown(why),
        })
    }
}

impl TryFrom<wire::WriteRequest> for ForwardedWrite {
    type Error = Invalid;

    fn try_from(wire: wire::WriteRequest) -> Result<Self, Invalid> {
        let who = match (wire.who.parse()?, wire.password_revision) {
            (Principal::Known(Who::User(user)), Some(since)) => Principal::LoggedIn { user, since },
            (who, _) => who,
        };
        Ok(Self { query: wire.query.unwrap_or_default().try_into()?, who, host: wire.host })
    }
}

impl From<WriteOutcome> for wire::WriteReply {
    fn from(outcome: WriteOutcome) -> Self {
        let (revision, outcome) = match outcome {
            WriteOutcome::Done { revision, footer } => (revision, write_reply::Outcome::Done(footer.into())),
            WriteOutcome::Failed(error) => (0, write_reply::Outcome::Error(error)),
            WriteOutcome::Unknown(why) => (0, write_reply::Outcome::Unknown(why)),
        };
        Self { revision, outcome: Some(outcome) }
    }
}
