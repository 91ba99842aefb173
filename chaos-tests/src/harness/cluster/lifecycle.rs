//! Starting, signalling and stopping the replicas' processes, and reading their logs.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;

use super::Cluster;
use super::authority::Authority;
use super::binaries::binary;
use super::process::Process;
use super::setup::Setup;
use super::wait::{WAIT_TIMEOUT, until_in};

impl Cluster {
    /// Starts `size` replicas and waits until each answers.
    pub async fn start(size: u64) -> anyhow::Result<Self> {
        Self::start_with(size, "").await
    }

    /// Starts `size` replicas with this TOML as their `--config`, and waits until each answers.
    pub async fn start_with(size: u64, config: &str) -> anyhow::Result<Self> {
        let mut cluster = Self::prepare(size, config)?;
        cluster.start_all().await?;
        Ok(cluster)
    }

    /// Starts one replica that also admits the processes of other local users, such as a database's.
    pub async fn start_for_all_users() -> anyhow::Result<Self> {
        let env = vec![("UNUMD_ALL_LOCAL_USERS".to_owned(), "true".to_owned())];
        let mut cluster = Self::prepare_with(Setup { env, ..Setup::plain(1, "") })?;
        cluster.start_all().await?;
        Ok(cluster)
    }

    /// Starts `size` replicas with authentication and waits until each answers. Also returns the CA.
    pub async fn start_secured(size: u64) -> anyhow::Result<(Self, Authority)> {
        let mut cluster = Self::prepare_with(Setup { certificates: true, ..Setup::plain(size, "") })?;
        cluster.start_all().await?;
        let authority = cluster.authority.clone().context("the cluster has no CA")?;
        Ok((cluster, authority))
    }

    /// Starts all replicas, bootstraps the cluster if needed, and waits until each answers.
    pub async fn start_all(&mut self) -> anyhow::Result<()> {
        let ids: Vec<u64> = self.members.iter().map(|member| member.id).collect();
        for id in &ids {
            self.spawn(*id)?;
        }
        self.bootstrap().await?;
        for id in ids {
            self.wait_until_answers(id).await?;
        }
        Ok(())
    }

    /// Bootstraps the cluster, once. A single replica bootstraps itself.
    pub async fn bootstrap(&mut self) -> anyhow::Result<()> {
        if !std::mem::replace(&mut self.is_bootstrapped, true) {
            let founded = self.client_of_all()?.with_timeout(WAIT_TIMEOUT).init().await;
            founded.with_context(|| self.members.iter().map(|member| self.log(member.id)).collect::<String>())?;
        }
        Ok(())
    }

    /// Makes the replicas continue in data directories that another cluster wrote, at this cluster's addresses.
    pub fn adopt_directories(&mut self) {
        self.is_bootstrapped = true;
        self.advertise_peer_addresses();
    }

    /// Sets the program of replicas that start from now on: a binary of this build by name, or an absolute path.
    pub fn set_program(&mut self, unumd: &str) {
        unumd.clone_into(&mut self.setup.unumd);
    }

    /// The program that replicas run.
    pub fn program(&self) -> anyhow::Result<PathBuf> {
        binary(&self.setup.unumd)
    }

    /// The arguments of a replica's process.
    pub fn serve_args(&self, id: u64) -> Vec<String> {
        let member = self.member(id);
        let entry = match id <= self.setup.size {
            true if self.setup.size == 1 => vec!["--single".to_owned()],
            true => vec!["--initial-cluster".to_owned(), self.initial_cluster()],
            false if self.recovered_id == Some(id) => vec![],
            false => {
                // Join through any running replica, because the first may be permanently lost.
                let others = || self.members.iter().filter(|other| other.id != id && other.is_running());
                let other = others().find(|other| Some(other.id) == self.join_target).or_else(|| others().next());
                vec!["--join".to_owned(), other.unwrap_or(&self.members[0]).addr.clone()]
            }
        };
        let args = [
            "serve",
            "--id",
            &id.to_string(),
            "--data-dir",
            &member.data_dir.to_string_lossy(),
            "--listen",
            &member.addr,
            "--peer-listen",
            &member.peer_addr,
            "--mysql-listen",
            &member.mysql_addr,
            "--http-listen",
            &member.http_addr,
            "--config",
            &self.config.to_string_lossy(),
        ];
        let secured = match &self.authority {
            Some(authority) => {
                let certs = authority.dir_of(&format!("replica/{id}")).to_string_lossy().into_owned();
                // The tests scrape metrics from outside the replica's network namespace.
                let read = member.host.as_ref().map(|_| "--metrics-from=0.0.0.0/0".to_owned());
                ["--certs".to_owned(), certs].into_iter().chain(read).collect()
            }
            None if member.host.is_some() => vec!["--insecure".to_owned()],
            None => Vec::new(),
        };
        let key_file = self.key_file().map(|path| ["--key-file".to_owned(), path.to_string_lossy().into_owned()]);
        let secured = secured.into_iter().chain(key_file.into_iter().flatten());
        let advertise = self.advertises.then(|| ["--advertise".to_owned(), member.peer_addr.clone()]);
        args.map(str::to_owned).into_iter().chain(entry).chain(secured).chain(advertise.into_iter().flatten()).collect()
    }

    /// Starts a stopped replica without waiting for it to be ready.
    pub fn spawn(&mut self, id: u64) -> anyhow::Result<()> {
        self.spawn_under(id, &[])
    }

    /// Starts a replica through a wrapper that execs it, such as `strace -D`.
    pub fn spawn_under(&mut self, id: u64, wrapper: &[&str]) -> anyhow::Result<()> {
        let log = self.dir.path().join(format!("{id}.log"));
        if let Some(authority) = &self.authority {
            authority.certificates(&format!("replica/{id}"))?;
        }
        let mut words = self.member(id).prefix(&self.setup.env);
        words.extend(wrapper.iter().map(|word| (*word).to_owned()));
        words.push(self.program()?.to_string_lossy().into_owned());
        words.extend(self.serve_args(id));
        let process = Process::spawn(Path::new(&words[0]), &words[1..], &log)?;
        let position = self.position(id);
        self.members[position].process = Some(process);
        Ok(())
    }

    /// The process of a running replica.
    pub fn process(&self, id: u64) -> anyhow::Result<&Process> {
        self.members[self.position(id)].process.as_ref().context("the replica is not running")
    }

    /// Sends the named signal, such as `HUP`, to a replica.
    pub fn signal(&self, id: u64, name: &str) -> anyhow::Result<()> {
        self.member(id).process.as_ref().context("the replica is not running")?.signal(name)
    }

    /// Kills a replica with SIGKILL.
    pub fn kill(&mut self, id: u64) -> anyhow::Result<()> {
        let position = self.position(id);
        self.members[position].process.take().context("the replica is not running")?.kill()
    }

    /// Stops a replica with SIGTERM and waits for its exit code.
    pub fn stop(&mut self, id: u64) -> anyhow::Result<Option<i32>> {
        let position = self.position(id);
        self.members[position].process.take().context("the replica is not running")?.terminate(WAIT_TIMEOUT)
    }

    /// The replica's exit code and log, or `None` if it is still running.
    pub fn ended(&mut self, id: u64) -> anyhow::Result<Option<(Option<i32>, String)>> {
        let position = self.position(id);
        self.members[position].process.as_mut().context("the replica was not started")?.ended()
    }

    /// Waits for a replica to exit, and returns its exit code and log.
    pub async fn wait_until_ended(&mut self, id: u64) -> anyhow::Result<(Option<i32>, String)> {
        self.wait_until_ended_within(id, WAIT_TIMEOUT).await
    }

    /// Waits up to `timeout` for a replica to exit, and returns its exit code and log.
    pub async fn wait_until_ended_within(
        &mut self,
        id: u64,
        timeout: Duration,
    ) -> anyhow::Result<(Option<i32>, String)> {
        let position = self.position(id);
        let process = self.members[position].process.as_mut().context("the replica is not running")?;
        let ended = until_in(timeout, &format!("replica {id} ends"), async || process.ended().ok().flatten()).await;
        ended.with_context(|| process.log())
    }

    /// The replica's log. Empty after `stop` or `kill`.
    pub fn log(&self, id: u64) -> String {
        self.member(id).process.as_ref().map_or_else(String::new, Process::log)
    }

    /// Copies the logs of all current and former replicas into `dir`, creating it if needed.
    pub fn keep_logs(&self, dir: &Path) -> anyhow::Result<()> {
        std::fs::create_dir_all(dir)?;
        for file in std::fs::read_dir(self.dir.path())? {
            let path = file?.path();
            if let Some(name) =
                path.file_name().filter(|_| path.extension().is_some_and(|extension| extension == "log"))
            {
                std::fs::copy(&path, dir.join(name))?;
            }
        }
        Ok(())
    }
}
