//! Proposing commands, either on the leader or by forwarding them to it over at most one hop.

use openraft::errors::{ClientWriteError, ForwardReason, RaftError};
use unum_catalog::access::Denied;
use unum_catalog::{Command, Outcome, Proposal};
use unum_common::clock;
use unum_proto::model::{FeatureLevel, Invalid};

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
        let bytes = self.encode_at_level(command)?;
        let bytes = CommandBytes(bytes.into());
        let written = self.raft.client_write(bytes).await;
        Ok(written.map_err(|error| self.propose_error(error))?.data.0)
    }

    /// Encodes a command that the cluster's feature level allows. Below the floor, that is only the raise to it.
    fn encode_at_level(&self, command: &Command) -> Result<Vec<u8>, ProposeError> {
        if !matches!(command, Command::SetLevel { .. }) {
            self.require_floor().map_err(ProposeError::Unavailable)?;
        }
        let refused = |invalid: Invalid| ProposeError::Refused(invalid.to_string());
        command.check_level(self.newest.state().level()).map_err(refused)?;
        command.encode().map_err(|too_large| ProposeError::Refused(too_large.to_string()))
    }

    /// Fails while this replica's state is below the lowest feature level at which it serves.
    pub fn require_floor(&self) -> Result<(), String> {
        let (level, floor) = (self.newest.state().level(), FeatureLevel::FLOOR);
        if level < floor {
            return Err(format!(
                "replica {} is at feature level {level}, and serves from level {floor} on",
                self.replica()
            ));
        }
        Ok(())
    }

    /// Waits until [`Self::require_floor`] succeeds.
    pub async fn wait_for_floor(&self) {
        let mut state = self.newest.state();
        while state.level() < FeatureLevel::FLOOR {
            state = self.newest.wait_for(state.revision + 1).await;
        }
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
                let bytes = self.encode_at_level(command)?;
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

#[cfg(test)]
mod tests {
    use unum_proto::model::NodeKey;

    use super::*;
    use crate::test_util::group_at_level_1;

    #[tokio::test]
    async fn below_the_floor_only_the_raise_is_committed_and_other_commands_can_be_retried() {
        let group = group_at_level_1().await;
        while !group.leads() {
            tokio::task::yield_now().await;
        }
        let release = Proposal::release(0, NodeKey::parse("web", "a").unwrap(), 1);
        for level in 2..=FeatureLevel::FLOOR.get() {
            let early = group.propose(&release).await;
            assert!(matches!(&early, Err(ProposeError::Unavailable(why)) if why.contains("serves from")), "{early:?}");
            group.propose(&Proposal::set_level(0, FeatureLevel::new(level))).await.unwrap().unwrap();
        }
        group.wait_for_floor().await;
        group.propose(&release).await.unwrap();
    }
}
