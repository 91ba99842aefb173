//! Adding, replacing and moving the replicas of a test cluster.

use super::Cluster;
use super::ports::free_address;
use super::setup::Member;
use super::wait::until;

impl Cluster {
    /// The next unused replica ID, without reserving it.
    pub fn next_id(&self) -> u64 {
        self.newest_id + 1
    }

    /// Reserves an unused replica ID.
    pub fn new_id(&mut self) -> u64 {
        self.newest_id += 1;
        self.newest_id
    }

    /// Selects a responsive replica as the target of later joins.
    pub async fn choose_join_target(&mut self) -> anyhow::Result<()> {
        let ids: Vec<u64> = self.members.iter().filter(|member| member.is_running()).map(|member| member.id).collect();
        let one = async || {
            for id in &ids {
                if self.answers(*id).await {
                    return Some(*id);
                }
            }
            None
        };
        let one = until("a replica answers", one).await?;
        self.join_target = Some(one);
        Ok(())
    }

    /// Starts a new replica that joins the cluster as a learner.
    pub fn join(&mut self, id: u64) -> anyhow::Result<()> {
        let member = Member::new(id, self.dir.path(), &self.setup)?;
        self.newest_id = self.newest_id.max(id);
        self.members.push(member);
        self.spawn(id)
    }

    /// Stops tracking a replica that was removed from the cluster and has exited.
    pub fn forget(&mut self, id: u64) {
        let position = self.position(id);
        self.members.remove(position);
    }

    /// Wipes a stopped replica and starts one with a new ID at the same addresses. Returns the new ID.
    pub fn replace(&mut self, id: u64) -> anyhow::Result<u64> {
        let new = self.next_id();
        self.newest_id = new;
        let position = self.position(id);
        let member = &mut self.members[position];
        member.process = None;
        member.wipe()?;
        member.id = new;
        if member.clock.is_some() {
            member.set_clock(0)?;
        }
        self.spawn(new)?;
        Ok(new)
    }

    /// Filters out the IDs of removed and replaced replicas.
    pub fn still_members(&self, ids: &[u64]) -> Vec<u64> {
        ids.iter().copied().filter(|id| self.members.iter().any(|member| member.id == *id)).collect()
    }

    /// Assigns new peer addresses to all replicas, which must be stopped.
    pub fn move_all(&mut self) -> anyhow::Result<()> {
        for member in &mut self.members {
            member.peer_addr = free_address()?;
        }
        self.advertise_peer_addresses();
        Ok(())
    }

    /// Assigns a new peer address to a stopped replica and returns it.
    pub fn move_one(&mut self, id: u64) -> anyhow::Result<String> {
        let (position, addr) = (self.position(id), free_address()?);
        self.members[position].peer_addr.clone_from(&addr);
        Ok(addr)
    }

    /// Puts the current peer addresses in `--initial-cluster`, and makes each replica advertise its own. Takes effect
    /// when a replica next starts.
    pub fn advertise_peer_addresses(&mut self) {
        self.route_peers_through(&self.peers());
        self.advertises = true;
    }

    /// Sets the addresses in `--initial-cluster`, which can be those of proxies.
    pub fn route_peers_through(&mut self, proxies: &[String]) {
        let all: Vec<_> =
            self.members.iter().zip(proxies).map(|(member, proxy)| format!("{}={proxy}", member.id)).collect();
        self.initial_cluster = all.join(",");
    }
}
