//! The health API of `Group`: local and cluster-wide alarms, capacity, store statistics and defragmentation.

use std::time::Duration;

use unum_proto::model::ReplicaId;
use unum_storage::{Batch, Durability, Error, Tree, keys};

use super::alarm::{Alarm, AlarmKind};
use crate::group::Group;
use crate::membership::Role;

impl Group {
    /// Something is wrong with this replica, so much of it; or is not, any more.
    pub fn raise(&self, kind: AlarmKind, value: Option<u64>) {
        self.alarms.set(kind, value);
    }

    /// Sets a text that this replica appends to the messages of one kind of alarm, whichever member raises it.
    pub fn set_alarm_detail(&self, kind: AlarmKind, detail: String) {
        self.alarms.details.lock().insert(kind, detail);
    }

    /// An alarm's cause and remedy, followed by its detail.
    pub fn alarm_message(&self, alarm: Alarm) -> String {
        match self.alarms.details.lock().get(&alarm.kind).filter(|detail| !detail.is_empty()) {
            Some(detail) => format!("{alarm}; {detail}"),
            None => alarm.to_string(),
        }
    }

    /// Reads the record of [`Group::save_sent_alarms`]. Can block on the disk.
    ///
    /// # Errors
    /// When the store has failed.
    pub fn sent_alarms(&self, destination: u64) -> Result<Option<Vec<u8>>, Error> {
        self.store.get(Tree::Meta, &keys::sent_alarms(destination))
    }

    /// Records which of this replica's alarms an alert destination has received. Needs no quorum.
    ///
    /// # Errors
    /// When the store has failed.
    pub async fn save_sent_alarms(&self, destination: u64, record: Vec<u8>) -> Result<(), Error> {
        let mut batch = Batch::default();
        batch.put(keys::sent_alarms(destination), record);
        self.store.write_as(Tree::Meta, batch, Durability::Synced).await
    }

    /// What is wrong with this replica.
    pub fn own_alarms(&self) -> Vec<Alarm> {
        let mut alarms = self.alarms.all();
        // Its log may have more than it knows to be committed: the last that it acknowledged is there, too.
        let only_here = |from: u64| (self.logged_after(from).1 + 1).saturating_sub(from);
        let left_behind = self.peers.contradicted_from().map(only_here);
        alarms.extend(left_behind.map(|value| Alarm { kind: AlarmKind::LeftBehind, value }));
        alarms.extend(self.peers.duplicate().map(|id| Alarm { kind: AlarmKind::DuplicateReplica, value: id.into() }));
        alarms.extend(
            self.peers.has_seen_predecessor().then_some(Alarm { kind: AlarmKind::OldClusterRunning, value: 0 }),
        );
        alarms
    }

    /// What is wrong in the group, with which member: as each last said of itself, and the leader of those that it does not hear.
    pub fn all_alarms(&self) -> Vec<(ReplicaId, Alarm)> {
        let (members, leader) = (self.members(), self.leader().map(|leader| leader.replica));
        let is_member = |id: ReplicaId| members.members.iter().any(|member| member.id == id);
        let mut said: Vec<_> = self.newest.progress().all().into_iter().map(|one| (one.replica, one.alarms)).collect();
        said.retain(|(replica, _)| *replica != self.replica() && is_member(*replica));
        said.push((self.replica(), self.own_alarms()));
        let of_whom = |by: ReplicaId, alarm: Alarm| match alarm.kind {
            kind if kind.is_raised_by_leader() && leader != Some(by) => None,
            AlarmKind::Silent => Some((ReplicaId::from(alarm.value), alarm)),
            _ => Some((by, alarm)),
        };
        let mut all: Vec<_> = said
            .into_iter()
            .flat_map(|(by, alarms)| alarms.into_iter().filter_map(move |one| of_whom(by, one)))
            .collect();
        all.sort_unstable();
        all
    }

    /// The same for people, a line each.
    pub fn alarm_lines(&self) -> Vec<String> {
        let line = |(id, alarm): (ReplicaId, Alarm)| {
            format!("{}: replica {id}: {}", alarm.kind.as_str(), self.alarm_message(alarm))
        };
        self.all_alarms().into_iter().map(line).collect()
    }

    /// This replica can hold a catalog of so many bytes. What the others can is looked up with that.
    pub fn can_hold(&self, bytes: u64) {
        let members = self.members();
        let votes =
            |id: ReplicaId| members.members.iter().any(|member| member.id == id && member.role != Role::Learner);
        let others = self.newest.progress().all().into_iter().filter(|one| one.replica != self.replica());
        self.room.set(bytes, others.filter(|one| votes(one.replica)).map(|one| one.catalog_bytes_max).collect());
    }

    /// Bytes of a catalog that every voter can hold, where this one can hold so many.
    pub fn voters_hold(&self, own: u64) -> u64 {
        self.room.least(own)
    }

    /// The longest that the store has taken for a round of writes since this was asked last; none if it wrote nothing.
    pub fn longest_write(&self) -> Option<Duration> {
        self.store.longest_round()
    }

    /// What the store takes of the disk; none when the replica ends.
    pub async fn store_bytes(&self) -> Option<u64> {
        let store = self.store.clone();
        // It looks at files.
        tokio::task::spawn_blocking(move || store.disk_bytes()).await.ok()
    }

    /// Writes the store anew, beside other writes: the old one gives its disk back. False when that was given up.
    ///
    /// # Errors
    /// When the store has failed: the replica ends over it.
    pub async fn write_store_anew(&self) -> Result<bool, Error> {
        self.store.write_anew().await
    }
}
