//! A test cluster of `unumd` processes in a temporary directory, with controls for fault injection.
//!
//! Every process is a child of the test and is stopped when the test ends or panics. If the test is killed, its
//! [sandbox](crate::harness::sandbox), if any, terminates the remaining processes.

mod authority;
mod binaries;
mod disk;
mod hosts;
pub mod ports;
mod process;
mod recovery;
mod setup;
mod states;

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
pub use authority::Authority;
pub use binaries::binary;
pub use disk::{Disk, Frozen};
pub use hosts::{Filter, Host, filter_clients};
pub use process::{Finished, Process, run, signal};
pub use setup::{Member, Setup};
use unum_client::{Change, Client};

/// The default timeout for events that should be immediate. It is generous to allow for a busy machine.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a test's client waits for an answer that has to come.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(30);

/// Timeout for one poll of the cluster's state.
const POLL_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for probing a running replica.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1500);

/// The key file for encryption at rest.
const KEY_FILE: &str = "unum.key";

/// The range of pauses between two checks of a condition.
const POLL_MIN: Duration = Duration::from_millis(20);
const POLL_MAX: Duration = Duration::from_millis(200);

/// A cluster. Dropping it ends all processes and removes the directory.
#[derive(Debug)]
pub struct Cluster {
    /// The replicas, in the order of their addresses.
    pub members: Vec<Member>,
    setup: Setup,
    config: PathBuf,
    initial_cluster: String,
    is_bootstrapped: bool,
    /// Whether replicas advertise their peer addresses.
    advertises: bool,
    newest_id: u64,
    join_target: Option<u64>,
    /// The initial member of a cluster that was recovered after quorum loss.
    recovered_id: Option<u64>,
    /// The CA, if authentication is enabled.
    pub authority: Option<Authority>,
    dir: tempfile::TempDir,
}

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

    /// Starts `size` replicas with authentication and waits until each answers. Also returns the CA.
    pub async fn start_secured(size: u64) -> anyhow::Result<(Self, Authority)> {
        let mut cluster = Self::prepare_with(Setup { certificates: true, ..Setup::plain(size, "") })?;
        cluster.start_all().await?;
        let authority = cluster.authority.clone().context("it has one")?;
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

    /// Prepares a cluster's files and addresses without starting it.
    pub fn prepare(size: u64, config: &str) -> anyhow::Result<Self> {
        Self::prepare_with(Setup::plain(size, config))
    }

    /// Prepares a cluster's files and addresses without starting it.
    pub fn prepare_with(setup: Setup) -> anyhow::Result<Self> {
        let dir = tempfile::Builder::new().prefix("unum-test-").tempdir()?;
        let config = dir.path().join("unum.toml");
        std::fs::write(&config, &setup.config)?;
        if setup.encrypted {
            write_key_file(&dir.path().join(KEY_FILE), "")?;
        }
        let members: Vec<Member> =
            (1..=setup.size).map(|id| Member::new(id, dir.path(), &setup)).collect::<anyhow::Result<_>>()?;
        let initial: Vec<String> = members.iter().map(|member| format!("{}={}", member.id, member.peer_addr)).collect();
        let authority = setup.certificates.then(|| Authority::make(&dir.path().join("authority"))).transpose()?;
        Ok(Self {
            authority,
            is_bootstrapped: setup.size == 1,
            advertises: false,
            newest_id: setup.size,
            join_target: None,
            recovered_id: None,
            initial_cluster: initial.join(","),
            members,
            setup,
            config,
            dir,
        })
    }

    /// The key file, if encryption at rest is enabled.
    pub fn key_file(&self) -> Option<PathBuf> {
        self.setup.encrypted.then(|| self.dir.path().join(KEY_FILE))
    }

    fn position(&self, id: u64) -> usize {
        self.members.iter().position(|member| member.id == id).expect("a member of the cluster")
    }

    /// Assigns new peer addresses to all replicas, which must be stopped.
    pub fn move_all(&mut self) -> anyhow::Result<()> {
        for member in &mut self.members {
            member.peer_addr = free_address()?;
        }
        self.advertise_peer_addresses();
        Ok(())
    }

    /// From their next start, replicas get the current peer addresses and advertise their own.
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

    /// Assigns a new peer address to a stopped replica and returns it.
    pub fn move_one(&mut self, id: u64) -> anyhow::Result<String> {
        let (position, addr) = (self.position(id), free_address()?);
        self.members[position].peer_addr.clone_from(&addr);
        Ok(addr)
    }

    /// Filters out the IDs of removed and replaced replicas.
    pub fn still_members(&self, ids: &[u64]) -> Vec<u64> {
        ids.iter().copied().filter(|id| self.members.iter().any(|member| member.id == *id)).collect()
    }

    /// The member with this ID, which must exist.
    pub fn member(&self, id: u64) -> &Member {
        &self.members[self.position(id)]
    }

    /// The temporary directory.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// The replicas' peer addresses.
    pub fn peers(&self) -> Vec<String> {
        self.members.iter().map(|member| member.peer_addr.clone()).collect()
    }

    /// The replicas' client addresses.
    pub fn endpoints(&self) -> Vec<String> {
        self.members.iter().map(|member| member.addr.clone()).collect()
    }

    /// The value of `--initial-cluster`.
    pub fn initial_cluster(&self) -> String {
        self.initial_cluster.clone()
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

    /// Adds a replica that joins the group, and starts it.
    pub fn join(&mut self, id: u64) -> anyhow::Result<()> {
        let member = Member::new(id, self.dir.path(), &self.setup)?;
        self.newest_id = self.newest_id.max(id);
        self.members.push(member);
        self.spawn(id)
    }

    /// Forgets a replica whose process has ended and that is no member any more.
    pub fn forget(&mut self, id: u64) {
        let position = self.position(id);
        self.members.remove(position);
    }

    /// Wipes a replica that does not run; one with a new id joins in its place. Returns the new id.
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

    /// Sets the program of replicas that start from now on: a binary of this build by name, or an absolute path.
    pub fn set_program(&mut self, unumd: &str) {
        unumd.clone_into(&mut self.setup.unumd);
    }

    /// The program that replicas run.
    pub fn program(&self) -> anyhow::Result<PathBuf> {
        binary(&self.setup.unumd)
    }

    /// Starts the process of a replica that does not run.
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

    /// Kills a replica with SIGKILL.
    pub fn kill(&mut self, id: u64) -> anyhow::Result<()> {
        let position = self.position(id);
        self.members[position].process.take().context("the replica runs")?.kill()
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
        let process = self.members[position].process.as_mut().context("the replica runs")?;
        let ended = until_in(timeout, &format!("replica {id} ends"), async || process.ended().ok().flatten()).await;
        ended.with_context(|| process.log())
    }

    /// Sends a signal to a replica by its name: HUP, USR1.
    pub fn signal(&self, id: u64, name: &str) -> anyhow::Result<()> {
        self.member(id).process.as_ref().context("the replica runs")?.signal(name)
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

    /// What a replica has logged so far.
    pub fn log(&self, id: u64) -> String {
        self.member(id).process.as_ref().map_or_else(String::new, Process::log)
    }

    /// The exit code and the log of a replica whose process has ended by itself.
    pub fn ended(&mut self, id: u64) -> anyhow::Result<Option<(Option<i32>, String)>> {
        let position = self.position(id);
        self.members[position].process.as_mut().context("the replica was started")?.ended()
    }

    /// Whether a replica answers a linearizable query.
    pub async fn answers(&self, id: u64) -> bool {
        let Ok(client) = self.client(id) else { return false };
        client.with_timeout(ANSWER_TIMEOUT).query("SELECT 1").await.is_ok()
    }

    /// The disk of a replica.
    pub fn disk(&self, id: u64) -> anyhow::Result<&Disk> {
        self.member(id).disk.as_ref().context("the replicas have no disks of their own")
    }

    /// The disk of a replica.
    pub fn disk_mut(&mut self, id: u64) -> anyhow::Result<&mut Disk> {
        let position = self.position(id);
        self.members[position].disk.as_mut().context("the replicas have no disks of their own")
    }

    /// Sets the replica's wall clock offset in minutes.
    pub fn set_clock(&self, id: u64, minutes: i32) -> anyhow::Result<()> {
        self.member(id).set_clock(minutes)
    }

    /// The ID and role of every replica.
    pub async fn roles(&self) -> anyhow::Result<Vec<(u64, String)>> {
        let result =
            self.client_of_all()?.with_timeout(POLL_TIMEOUT).query("SELECT id, role FROM replicas ORDER BY id").await?;
        result.rows().map(|row| Ok((row.get("id")?, row.get("role")?))).collect()
    }

    /// The process of a replica that runs.
    pub fn process(&self, id: u64) -> anyhow::Result<&Process> {
        self.members[self.position(id)].process.as_ref().context("the replica runs")
    }

    /// Stops a replica with SIGTERM and waits for its exit code.
    pub fn stop(&mut self, id: u64) -> anyhow::Result<Option<i32>> {
        let position = self.position(id);
        self.members[position].process.take().context("the replica runs")?.terminate(WAIT_TIMEOUT)
    }

    /// A client of one replica only.
    pub fn client(&self, id: u64) -> anyhow::Result<Client> {
        self.client_at([self.member(id).addr.clone()])
    }

    /// A client of all replicas.
    pub fn client_of_all(&self) -> anyhow::Result<Client> {
        self.client_at(self.endpoints())
    }

    fn client_at(&self, endpoints: impl IntoIterator<Item = String>) -> anyhow::Result<Client> {
        let certificates = self.authority.as_ref().map(Authority::operator).transpose()?;
        Ok(Client::builder(endpoints).timeout(CLIENT_TIMEOUT).certificates(certificates).build()?)
    }

    /// Waits until a replica answers a linearizable query.
    pub async fn wait_until_answers(&mut self, id: u64) -> anyhow::Result<()> {
        let client = self.client(id)?.with_timeout(ANSWER_TIMEOUT);
        let position = self.position(id);
        let started = Instant::now();
        loop {
            let error = match client.query("SELECT 1").await {
                Ok(_) => return Ok(()),
                Err(error) => error,
            };
            let process = self.members[position].process.as_mut().context("the replica runs")?;
            if let Some((code, log)) = process.ended()? {
                bail!("replica {id} has ended with {code:?}:\n{log}");
            }
            if started.elapsed() > WAIT_TIMEOUT {
                bail!("replica {id} does not answer: {error}\n{}", process.log());
            }
            tokio::time::sleep(POLL_MIN).await;
        }
    }

    /// Returns the raw HTTP response, including the status line and headers.
    pub fn http_get(&self, id: u64, path: &str) -> anyhow::Result<String> {
        let addr = self.member(id).http_addr.parse().context("an address")?;
        let mut stream = TcpStream::connect_timeout(&addr, ANSWER_TIMEOUT)?;
        stream.set_read_timeout(Some(ANSWER_TIMEOUT))?;
        write!(stream, "GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")?;
        let mut reply = String::new();
        stream.read_to_string(&mut reply)?;
        Ok(reply)
    }

    /// Reads a metric. Returns `None` if the replica is unreachable or has not recorded it yet.
    pub fn metric(&self, id: u64, name: &str) -> Option<f64> {
        let metrics = self.http_get(id, "/metrics").ok()?;
        let line = metrics.lines().find(|line| line.split([' ', '{']).next() == Some(name))?;
        line.rsplit(' ').next()?.parse().ok()
    }

    /// The current Raft term.
    pub async fn term(&self) -> anyhow::Result<u64> {
        let result =
            self.client_of_all()?.with_timeout(POLL_TIMEOUT).query("SELECT max(term) AS term FROM replicas").await?;
        Ok(result.rows().next().context("one row")?.get("term")?)
    }

    /// Transfers leadership to a replica, and waits until it leads.
    pub async fn make_leader(&self, id: u64) -> anyhow::Result<()> {
        let client = self.client_of_all()?;
        until("leadership is transferred", async || {
            client.change(Change::TransferLeader { to: Some(id.into()) }).await.ok()?;
            (self.leader(id).await.ok()? == id).then_some(())
        })
        .await
    }

    /// Waits until replica `of` knows a leader, and returns its ID.
    pub async fn leader(&self, of: u64) -> anyhow::Result<u64> {
        let client = self.client(of)?.with_timeout(POLL_TIMEOUT);
        let leader = async || -> anyhow::Result<Option<u64>> {
            let result = client.query("SELECT id FROM replicas WHERE role = 'leader'").await?;
            Ok(result.rows().next().map(|row| row.get("id")).transpose()?)
        };
        until("a leader is known", async || leader().await.ok().flatten()).await
    }
}

/// An unused loopback address.
pub fn free_address() -> anyhow::Result<String> {
    Ok(format!("127.0.0.1:{}", ports::free()?))
}

/// Writes a key file with a new random key, followed by the `former` keys.
///
/// # Errors
/// Fails if the file cannot be written.
pub fn write_key_file(path: &Path, former: &str) -> std::io::Result<()> {
    let digits = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    // 32 bytes in base64: 42 random digits, and a final one whose low two bits must be zero.
    let key: String = (0..42).map(|_| char::from(digits[rand::random_range(0..64)])).collect();
    std::fs::write(path, format!("{key}A=\n{former}"))
}

/// Polls `look` until it returns `Some`, with the default timeout.
pub async fn until<T>(what: &str, look: impl AsyncFnMut() -> Option<T>) -> anyhow::Result<T> {
    until_in(WAIT_TIMEOUT, what, look).await
}

/// Polls `look` until it returns `Some` or `timeout` elapses.
pub async fn until_in<T>(timeout: Duration, what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> anyhow::Result<T> {
    let started = Instant::now();
    loop {
        if let Some(found) = look().await {
            return Ok(found);
        }
        if started.elapsed() > timeout {
            bail!("waited {} s in vain until {what}", timeout.as_secs());
        }
        // A check often runs a query or a program, so a long wait at the shortest pause would occupy half a core.
        tokio::time::sleep((started.elapsed() / 8).clamp(POLL_MIN, POLL_MAX)).await;
    }
}
