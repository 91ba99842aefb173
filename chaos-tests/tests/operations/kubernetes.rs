//! Runs the pod templates of `deploy/kubernetes` as processes in namespaces. No Kubernetes component is involved.

mod flags;
mod manifests;
mod node;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use anyhow::ensure;

use self::manifests::NODE_NAME;
use self::node::Node;

const INITIAL_PODS: [&str; 3] = ["unum-0", "unum-1", "unum-2"];

/// A bootstrapped StatefulSet with one row of data.
struct Deployment {
    node: Node,
    /// The replica ID of each pod.
    ids: BTreeMap<String, u64>,
    /// Every ID that has been a member.
    used: BTreeSet<u64>,
}

fn unum(node: &Node, args: &[&str], input: &str) -> anyhow::Result<String> {
    let output = node.unum(args, input)?;
    ensure!(output.code == Some(0), "unum {args:?}: {output:?}");
    Ok(output.stdout)
}

/// Returns the rows as tab-separated lines.
fn query(node: &Node, sql: &str) -> anyhow::Result<Vec<String>> {
    let output = unum(node, &["sql", "--format", "tsv", "-e", sql], "")?;
    Ok(output.lines().skip(1).map(str::to_owned).collect())
}

fn issue(node: &Node, who: &str, out: &str) -> anyhow::Result<String> {
    unum(node, &["cert", "issue", who, "--authority", &node.path("unum-authority"), "--out", &node.path(out)], "")
}

impl Deployment {
    /// Follows docs/operate/KUBERNETES.md. Returns `None` if the test is skipped.
    async fn bootstrap() -> anyhow::Result<Option<Self>> {
        let Some(node) = Node::new()? else { return Ok(None) };
        let set = &node.manifests.first("StatefulSet")["spec"];
        ensure!(set["replicas"] == INITIAL_PODS.len() && set["podManagementPolicy"] == "Parallel");
        ensure!(node.manifests.first("PodDisruptionBudget")["spec"]["selector"] == set["selector"]);
        unum(&node, &["cert", "init", "--authority", &node.path("unum-authority")], "")?;
        issue(&node, "user/root", "root")?;

        let mut this = Self { node, ids: BTreeMap::new(), used: BTreeSet::new() };
        this.create(&INITIAL_PODS)?;
        this.until_waiting_for_init(&INITIAL_PODS).await?;
        unum(&this.node, &["init"], "")?;
        let push = ["push", "--node-type", "app", "--id", "a", "--table", "canary", "--file", "-", "--take-over"];
        this.node.until("the data is pushed", |node| unum(node, &push, "bird,age\nrobin,3\n").ok()).await?;
        this.ids = INITIAL_PODS.map(str::to_owned).into_iter().zip(1..).collect();
        this.used = this.ids.values().copied().collect();
        this.until_converged(&[]).await?;
        Ok(Some(this))
    }

    fn create(&mut self, pods: &[&str]) -> anyhow::Result<()> {
        pods.iter().try_for_each(|pod| self.node.create("StatefulSet", pod))
    }

    fn lose_volume(&mut self, pod: &str) -> anyhow::Result<()> {
        self.node.kill(pod)?;
        Ok(fs::remove_dir_all(self.node.volume(pod))?)
    }

    fn is_retired(&self, pod: &str, id: u64) -> bool {
        let directory = self.node.volume(pod).join(format!("replica-{id}"));
        directory.join("retired").exists() && directory.join("LOCK").exists()
    }

    async fn until_waiting_for_init(&mut self, pods: &[&str]) -> anyhow::Result<()> {
        for pod in pods {
            self.node.until(&format!("{pod} starts"), |node| node.probe(pod, "startupProbe").then_some(())).await?;
            ensure!(self.node.probe(pod, "livenessProbe") && !self.node.probe(pod, "readinessProbe"));
            ensure!(self.node.log(pod).contains("run `unum init` once"), "{}", self.node.log(pod));
        }
        Ok(())
    }

    /// Waits until the members are exactly the pods, all ready voters. The pods in `new` must have IDs that were never
    /// used, the others must have kept theirs, and the data must be intact.
    async fn until_converged(&mut self, new: &[&str]) -> anyhow::Result<()> {
        let Self { node, ids, used } = self;
        ids.retain(|pod, _| !new.contains(&pod.as_str()));
        let converged = |node: &Node| {
            let mut members = BTreeMap::new();
            for row in query(node, "SELECT id, addr, role FROM replicas").ok()? {
                let [id, address, "leader" | "follower"] = row.split('\t').collect::<Vec<_>>()[..] else { return None };
                members.insert(address.split('.').next()?.to_owned(), id.parse::<u64>().ok()?);
            }
            let is_done = members.len() == ids.len() + new.len()
                && ids.iter().all(|(pod, id)| members.get(pod) == Some(id))
                && new.iter().all(|pod| members.get(*pod).is_some_and(|id| !used.contains(id)));
            is_done.then_some(members)
        };
        *ids = node.until(&format!("{ids:?} and new IDs for {new:?} are the voters"), converged).await?;
        used.extend(ids.values());
        for pod in ids.keys() {
            node.until(&format!("{pod} is ready"), |node| node.probe(pod, "readinessProbe").then_some(())).await?;
        }
        let rows = node.until("the data is read", |node| query(node, "SELECT bird, age FROM cluster_canary").ok());
        assert_eq!(rows.await?, ["robin\t3"]);
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn the_templates_cover_bootstrap_restart_scaling_and_agents() -> anyhow::Result<()> {
    let Some(mut set) = Deployment::bootstrap().await? else { return Ok(()) };

    query(&set.node, "CREATE USER agents")?;
    query(&set.node, "GRANT PUSH AS TYPE host TO agents")?;
    issue(&set.node, "user/agents", "unum-agent")?;
    set.node.create("DaemonSet", "agent")?;
    let published =
        |node: &Node| query(node, "SELECT node_id FROM cluster_node_info WHERE node_type = 'host'").ok()?.pop();
    assert_eq!(set.node.until("the agent publishes its node", published).await?, NODE_NAME);
    set.node.delete("agent")?;

    // Through a port-forward, only one replica is reachable.
    let doctor = |node: &Node| node.forwarded("unum-0", &["doctor"]).ok().filter(|done| done.code == Some(0));
    let report = set.node.until("`unum doctor` passes", doctor).await?.stdout;
    assert!(report.contains("replica 2, 3: not reachable") && !report.contains("does not respond"), "{report}");
    let token = set.node.forwarded("unum-0", &["token", "create", "--host", "db1"])?;
    assert!(token.stdout.contains("@unum-0.unum-replicas.") && !token.stdout.contains("127.0.0.1"), "{token:?}");

    set.create(&["unum-3", "unum-4"])?;
    set.until_converged(&["unum-3", "unum-4"]).await?;

    let removed = set.ids.remove("unum-4").unwrap();
    set.node.delete("unum-4")?;
    let remove = |node: &Node| unum(node, &["member", "remove", &removed.to_string()], "").ok();
    set.node.until("the member is removed", remove).await?;
    set.until_converged(&[]).await?;

    // All pods restart at new IP addresses, including one that joined.
    let pods = ["unum-0", "unum-1", "unum-2", "unum-3"];
    pods.iter().try_for_each(|pod| set.node.kill(pod))?;
    set.create(&pods)?;
    set.until_converged(&[]).await?;

    set.create(&["unum-4"])?;
    set.until_converged(&["unum-4"]).await?;
    assert!(set.is_retired("unum-4", removed));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn lost_volumes_are_replaced_only_with_a_quorum() -> anyhow::Result<()> {
    let Some(mut set) = Deployment::bootstrap().await? else { return Ok(()) };

    set.lose_volume("unum-0")?;
    set.create(&["unum-0"])?;
    set.until_converged(&["unum-0"]).await?;

    // While the other pods are down, a pod with an empty volume cannot be told from a new deployment. The initial
    // replica ID of `unum-1` is still a cluster member, but that of `unum-0` is not.
    for (pod, initial_id) in [("unum-1", 2), ("unum-0", 1)] {
        let others: Vec<_> = INITIAL_PODS.into_iter().filter(|other| *other != pod).collect();
        others.iter().try_for_each(|other| set.node.kill(other))?;
        set.lose_volume(pod)?;
        set.create(&[pod])?;
        set.until_waiting_for_init(&[pod]).await?;
        set.create(&others)?;
        set.until_converged(&[pod]).await?;
        assert!(set.is_retired(pod, initial_id));
    }

    let lost = ["unum-0", "unum-1"];
    lost.iter().try_for_each(|pod| set.lose_volume(pod))?;
    set.create(&lost)?;
    let waits = |node: &Node| lost.iter().all(|pod| node.log(pod).contains("requires a quorum")).then_some(());
    set.node.until("both pods wait for a quorum", waits).await?;
    for pod in lost {
        let names = fs::read_dir(set.node.volume(pod))?.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        assert_eq!(names.filter(|name| name.starts_with("replica-")).count(), 0);
        // Waiting for a quorum must not delay shutdown.
        set.node.delete(pod)?;
    }
    assert!(!set.node.probe("unum-2", "readinessProbe"), "a pod without a quorum would stay in the Service");
    let sql = "SELECT bird, (SELECT SUM(id) FROM replicas) AS ids FROM cluster_canary";
    let stale = unum(&set.node, &["sql", "--consistency", "stale", "--format", "tsv", "-e", sql], "")?;
    assert_eq!(stale, format!("bird\tids\nrobin\t{}\n", set.ids.values().sum::<u64>()));
    Ok(())
}
