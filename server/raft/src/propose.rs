//! Proposing commands, either on the leader or by forwarding them to it over at most one hop.

use openraft::errors::{ClientWriteError, ForwardReason, RaftError};
use unum_catalog::rbac::Denied;
use unum_catalog::{Command, Outcome, Proposal};
use unum_common::clock;

use crate::cancel_safe;
use crate::error::ProposeError;
use crate::group::Group;
use crate::read::read_index::Route;
use crate::types::{CommandBytes, TypeConfig};

impl Group {
    /// On the leader: writes the command to the log; returns when it is applied here.
    pub async fn propose<O>(&self, proposal: &Proposal<O>) -> Result<O, ProposeError> {
        read(proposal, self.commit(proposal.command()).await?)
    }

    async fn commit(&self, command: &Command) -> Result<Outcome, ProposeError> {
        command.check_level(self.newest.state().level()).map_err(|gated| ProposeError::Refused(gated.to_string()))?;
        let bytes = command.encode().map_err(|too_large| ProposeError::Refused(too_large.to_string()))?;
        let bytes = CommandBytes(bytes.into());
        let written = cancel_safe::call(&self.raft, |raft| async move { raft.client_write(bytes).await }).await;
        let written = written.map_err(|error| self.propose_error(error))?;
        written.data.0.ok_or_else(|| ProposeError::OutcomeUnknown("the command has no outcome".into()))
    }

    /// Proposes the command on the leader, forwarding it at most once. Returns when the leader has applied it.
    pub async fn propose_anywhere<O>(&self, proposal: &Proposal<O>) -> Result<O, ProposeError> {
        match self.route() {
            Route::Here => self.propose(proposal).await,
            Route::Nowhere => Err(self.not_leader()),
            Route::To(leader) => {
                let bytes =
                    proposal.command().encode().map_err(|too_large| ProposeError::Refused(too_large.to_string()))?;
                let outcome = self.peer_client.propose(leader.to(), bytes).await?;
                read(proposal, Outcome::decode(&outcome).map_err(|e| ProposeError::OutcomeUnknown(e.to_string()))?)
            }
        }
    }

    /// On the leader: stamps a forwarded command with the local time, commits it and returns the encoded outcome.
    pub async fn propose_encoded(&self, command: &[u8]) -> Result<Vec<u8>, ProposeError> {
        self.require_leader()?;
        let command = Command::decode(command).map_err(|e| ProposeError::Refused(e.to_string()))?;
        Ok(self.commit(&command.stamped(clock::now_us())).await?.encode())
    }

    pub(super) fn propose_error(&self, error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> ProposeError {
        match error {
            RaftError::APIError(ClientWriteError::ForwardToLeader(to)) => match to.reason {
                ForwardReason::NotLeader => ProposeError::NotLeader { replica: self.replica(), leader: to.leader_id },
                ForwardReason::LeadershipTransfer => {
                    ProposeError::Unavailable("a leadership transfer is in progress".into())
                }
                ForwardReason::LeaseExpired => ProposeError::Unavailable(
                    "the leader has no quorum; start or reconnect the voters that are down".into(),
                ),
            },
            RaftError::APIError(error) => ProposeError::OutcomeUnknown(error.to_string()),
            RaftError::Fatal(fatal) => ProposeError::OutcomeUnknown(fatal.to_string()),
        }
    }
}

fn read<O>(proposal: &Proposal<O>, outcome: Outcome) -> Result<O, ProposeError> {
    match outcome {
        Outcome::Illegal(why) => Err(ProposeError::Refused(why)),
        Outcome::Denied(why) => Err(Denied(why).into()),
        outcome => proposal.read(outcome).map_err(|foreign| ProposeError::OutcomeUnknown(foreign.to_string())),
    }
}
