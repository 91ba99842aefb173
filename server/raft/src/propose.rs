//! Proposing commands, either on the leader or by forwarding them to it over at most one hop.

use openraft::errors::{ClientWriteError, ForwardReason, RaftError};
use unum_catalog::rbac::Denied;
use unum_catalog::{Command, Outcome, Proposal};
use unum_common::clock;
use unum_proto::model::Invalid;

use crate::error::ProposeError;
use crate::group::Group;
use crate::read::read_index::Route;
use crate::types::{CommandBytes, TypeConfig};

impl Group {
    /// On the leader: writes the command to the log; returns when it is applied here.
    pub async fn propose<O>(&self, proposal: &Proposal<O>) -> Result<O, ProposeError> {
        read(proposal, only(self.commit(proposal.command()).await?)?)
    }

    async fn commit(&self, command: &Command) -> Result<Vec<Outcome>, ProposeError> {
        let (level, refused) = (self.newest.state().level(), |gated: Invalid| ProposeError::Refused(gated.to_string()));
        command.check_level(level).map_err(refused)?;
        let bytes = command.encode().map_err(|too_large| ProposeError::Refused(too_large.to_string()))?;
        // Only the encoding shows that a command needs a later level for its size.
        if !matches!(command, Command::SetLevel { .. }) {
            level.require(Command::level_of(&bytes), "a change of more than 1 MiB").map_err(refused)?;
        }
        let bytes = CommandBytes(bytes.into());
        let written = self.raft.client_write(bytes).await;
        Ok(written.map_err(|error| self.propose_error(error))?.data.0)
    }

    /// Proposes the command on the leader, forwarding it at most once. Returns when the leader has applied it.
    pub async fn propose_anywhere<O>(&self, proposal: &Proposal<O>) -> Result<O, ProposeError> {
        read(proposal, only(self.commit_anywhere(proposal.command()).await?)?)
    }

    pub(super) async fn commit_anywhere(&self, command: &Command) -> Result<Vec<Outcome>, ProposeError> {
        match self.route() {
            Route::Here => self.commit(command).await,
            Route::Nowhere => Err(self.not_leader()),
            Route::To(leader) => {
                let bytes = command.encode().map_err(|too_large| ProposeError::Refused(too_large.to_string()))?;
                let outcomes = self.peer_client.propose(leader.to(), bytes).await?;
                Outcome::decode_all(&outcomes).map_err(|e| ProposeError::OutcomeUnknown(e.to_string()))
            }
        }
    }

    /// On the leader: stamps a forwarded command with the local time, commits it and returns the encoded outcomes.
    pub async fn propose_encoded(&self, command: &[u8]) -> Result<Vec<u8>, ProposeError> {
        self.require_leader()?;
        let command = Command::decode(command).map_err(|e| ProposeError::Refused(e.to_string()))?;
        Ok(Outcome::encode_all(&self.commit(&command.stamped(clock::now_us())).await?))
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

fn only(mut outcomes: Vec<Outcome>) -> Result<Outcome, ProposeError> {
    outcomes.pop().ok_or_else(|| ProposeError::OutcomeUnknown("the command has no outcome".into()))
}

pub(super) fn read<O>(proposal: &Proposal<O>, outcome: Outcome) -> Result<O, ProposeError> {
    match outcome {
        Outcome::Illegal(why) => Err(ProposeError::Refused(why)),
        Outcome::Denied(why) => Err(Denied(why).into()),
        outcome => proposal.read(outcome).map_err(|foreign| ProposeError::OutcomeUnknown(foreign.to_string())),
    }
}
