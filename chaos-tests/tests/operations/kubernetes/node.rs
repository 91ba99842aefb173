//! A stand-in for a Kubernetes node. Its network namespace has a bridge and no route to the host.
//!
//! A pod has its own network namespace, a new IP address, and a root directory that its user cannot write to. That
//! directory contains the pod's volumes and a hosts file, which is the only source of names.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use serde_json::Value as Json;
use tempfile::TempDir;
use unum_chaos_tests::harness::cluster::{Finished, Process, binary, run, until_in};
use unum_chaos_tests::harness::host::{missing, sh, skip, skip_unless};
use unum_chaos_tests::harness::namespace::Namespace;

use super::manifests::{Manifests, items, probe_url, text};

const SUBNET: &str = "10.214.0";
const WAIT_TIMEOUT: Duration = Duration::from_secs(180);

/// The pause between polls. Most polls start a process, which competes with the pods for CPU.
const POLL_PAUSE: Duration = Duration::from_millis(200);

/// The only exit code after which a pod may be restarted.
const TRY_AGAIN: i32 = 75;

/// A shell script that emulates a container with bind mounts and `chroot`. Its arguments are the root directory, the
/// user, pairs of source and mount point, `--`, and the arguments of `env`.
const CONTAINER: &str = r#"
    set -e; root=$1 user=$2; shift 2
    for link in bin lib lib64; do ln -sfn usr/$link "$root/$link"; done
    while [ "$1" != -- ]; do
        [ -f "$1" ] || mkdir -p "$root$2"
        mount --bind "$1" "$root$2"; shift 2
    done
    shift
    exec chroot --userspec="$user" --groups="${user#*:}" "$root" env -i "$@"
"#;

struct Pod {
    process: Process,
    /// The arguments of `nsenter`.
    command: Vec<String>,
    log: PathBuf,
    /// `None` for a pod on the node's network.
    network: Option<(Namespace, String)>,
}

pub(super) struct Node {
    pods: BTreeMap<String, Pod>,
    pub manifests: Manifests,
    network: Namespace,
    last_host: u8,
    directory: TempDir,
}

fn string(path: &Path) -> String {
    path.display().to_string()
}

impl Node {
    /// Creates the simulated Kubernetes node. Reports a skip and returns `None` if a prerequisite is missing.
    pub(super) fn new() -> anyhow::Result<Option<Self>> {
        if let Some(why) = Namespace::unavailable().or_else(|| missing(true, &["ip", "chroot", "curl"])) {
            skip(&why);
            return Ok(None);
        }
        if skip_unless(&["python3", "-c", "import yaml"]) {
            return Ok(None);
        }
        let network = Namespace::new(&["net"])?;
        let setup = format!(
            "ip link set lo up; ip link add pods type bridge; ip addr add {SUBNET}.1/24 dev pods; ip link set pods up"
        );
        network.sh(&["sh", "-ec", &setup])?;
        let (manifests, directory) = (Manifests::read()?, tempfile::tempdir()?);
        let node = Self { pods: BTreeMap::new(), manifests, network, last_host: 1, directory };
        fs::write(node.path("hosts"), "")?;
        sh("chmod", &["644", &node.path("hosts")])?;
        Ok(Some(node))
    }

    /// A path in the test's directory. A Secret is the directory with its name.
    pub(super) fn path(&self, name: &str) -> String {
        string(&self.directory.path().join(name))
    }

    /// The persistent volume of a pod.
    pub(super) fn volume(&self, pod: &str) -> PathBuf {
        self.path(&format!("{pod}.claim")).into()
    }

    pub(super) fn log(&self, pod: &str) -> String {
        self.pods[pod].process.log()
    }

    /// Creates a pod from the template of the StatefulSet or DaemonSet.
    pub(super) fn create(&mut self, kind: &str, pod: &str) -> anyhow::Result<()> {
        let workload = self.manifests.first(kind)["spec"].clone();
        let spec = &workload["template"]["spec"];
        let network = if spec["hostNetwork"] == true { None } else { Some(self.attach()?) };
        let ephemeral = PathBuf::from(self.path(&format!("{pod}.{}", self.last_host)));
        let root = ephemeral.join("root");
        fs::create_dir_all(root.join("etc"))?;
        fs::write(root.join("etc/hosts"), "")?;
        fs::write(root.join("etc/nsswitch.conf"), "hosts: files\n")?;
        sh("chmod", &["-R", "a+rX", &string(&root)])?;

        let security = &spec["securityContext"];
        ensure!(security["runAsUser"].as_u64() > Some(0) && security["fsGroup"] == security["runAsGroup"]);
        let mut command = network.as_ref().map_or(&self.network, |(network, _)| network).enter().split_off(1);
        command.extend(["unshare", "--mount", "sh", "-c", CONTAINER, "container"].map(str::to_owned));
        command.extend([string(&root), format!("{}:{}", security["runAsUser"], security["runAsGroup"])]);
        command.extend(["/usr", "/proc", "/sys", "/dev"].into_iter().flat_map(|path| [path; 2]).map(str::to_owned));
        command.extend([string(binary("unumd")?.parent().context("no directory")?), "/usr/local/bin".to_owned()]);
        command.extend([self.path("hosts"), "/etc/hosts".to_owned()]);
        let container = &spec["containers"][0];
        for mount in items(&container["volumeMounts"]) {
            let source = self.provision(&workload, &mount["name"], pod, &ephemeral)?;
            command.extend([source, text(&mount["mountPath"]).to_owned()]);
        }
        command.push("--".to_owned());
        command.extend(self.manifests.command_line(container, pod, &format!("{SUBNET}.1"))?);
        let log = ephemeral.join("log");
        let process = Process::spawn(Path::new("nsenter"), &command, &log)?;
        ensure!(self.pods.insert(pod.to_owned(), Pod { process, command, log, network }).is_none(), "{pod} exists");
        self.publish_names()
    }

    fn attach(&mut self) -> anyhow::Result<(Namespace, String)> {
        self.last_host += 1;
        let (network, host) = (Namespace::new(&["net"])?, self.last_host);
        let enter = network.enter();
        let holder = enter.iter().skip_while(|word| *word != "--target").nth(1).context("no target")?;
        let outside =
            format!("ip link add v{host} type veth peer name eth0 netns {holder}; ip link set v{host} master pods up");
        self.network.sh(&["sh", "-ec", &outside])?;
        let ip = format!("{SUBNET}.{host}");
        network.sh(&["sh", "-ec", &format!("ip link set lo up; ip addr add {ip}/24 dev eth0; ip link set eth0 up")])?;
        Ok((network, ip))
    }

    /// Returns the directory for a volume, owned by root and accessible through `fsGroup`.
    fn provision(&self, workload: &Json, name: &Json, pod: &str, ephemeral: &Path) -> anyhow::Result<String> {
        let spec = &workload["template"]["spec"];
        let mut path = ephemeral.join(text(name));
        match items(&spec["volumes"]).find(|volume| volume["name"] == *name) {
            Some(Json::Object(volume)) if volume.contains_key("secret") => {
                let secret = &volume["secret"];
                sh("cp", &["-rT", &self.path(text(&secret["secretName"])), &string(&path)])?;
                let mode = format!("{:o}", secret["defaultMode"].as_u64().context("no mode")?);
                sh("sh", &["-ec", r#"chmod "$1" "$2"/*; chmod 750 "$2""#, "-", &mode, &string(&path)])?;
            }
            Some(volume) if volume["configMap"].is_object() => {
                let map = self.manifests.first("ConfigMap");
                ensure!(map["metadata"]["name"] == volume["configMap"]["name"], "unknown ConfigMap in {volume}");
                fs::create_dir(&path)?;
                for (file, contents) in map["data"].as_object().context("no data")? {
                    fs::write(path.join(file), text(contents))?;
                }
                sh("chmod", &["-R", "a+rX", &string(&path)])?;
            }
            Some(volume) => {
                ensure!(volume["emptyDir"].is_object(), "the test does not model the volume {volume}");
                sh("mkdir", &["-p", "-m", "2770", &string(&path)])?;
            }
            None => {
                ensure!(workload["volumeClaimTemplates"][0]["metadata"]["name"] == *name, "unknown volume {name}");
                path = self.volume(pod);
                sh("mkdir", &["-p", "-m", "2770", &string(&path), &string(&path.join("lost+found"))])?;
            }
        }
        sh("chgrp", &["-R", &spec["securityContext"]["fsGroup"].to_string(), &string(&path)])?;
        Ok(string(&path))
    }

    fn addresses(&self) -> impl Iterator<Item = (&String, &String)> {
        self.pods.iter().filter_map(|(name, pod)| Some((name, &pod.network.as_ref()?.1)))
    }

    /// Writes the pods' DNS names to the `hosts` file. Overwrites the file in place, because it is mounted in the pods.
    fn publish_names(&self) -> anyhow::Result<()> {
        let line = |(pod, ip): (&String, &String)| format!("{ip} {}\n", self.manifests.dns_names(pod).join(" "));
        let hosts = format!("{:2048}\n", self.addresses().map(line).collect::<String>());
        Ok(fs::File::options().write(true).open(self.path("hosts"))?.write_all(hosts.as_bytes())?)
    }

    /// Deletes a pod and keeps its persistent volume.
    pub(super) fn delete(&mut self, pod: &str) -> anyhow::Result<()> {
        let Pod { process, log, network: _network, .. } = self.pods.remove(pod).context("no such pod")?;
        ensure!(
            process.terminate(WAIT_TIMEOUT)? == Some(0),
            "{pod} did not stop cleanly:\n{}",
            fs::read_to_string(log)?
        );
        self.publish_names()
    }

    /// Kills a pod and keeps its persistent volume.
    pub(super) fn kill(&mut self, pod: &str) -> anyhow::Result<()> {
        self.pods.remove(pod).context("no such pod")?.process.kill()?;
        self.publish_names()
    }

    /// Runs the client on the node as `root`, with the addresses of all pods.
    pub(super) fn unum(&self, args: &[&str], input: &str) -> anyhow::Result<Finished> {
        let endpoints: Vec<_> = self.addresses().map(|(_, ip)| format!("{ip}:7400")).collect();
        self.unum_in(&self.network, &endpoints.join(","), args, input)
    }

    /// Runs the client as if through `kubectl port-forward`: it reaches `pod` on loopback, and resolves no pod's name.
    pub(super) fn forwarded(&self, pod: &str, args: &[&str]) -> anyhow::Result<Finished> {
        let (network, _) = self.pods[pod].network.as_ref().context("the pod has no network of its own")?;
        self.unum_in(network, "127.0.0.1:7400", args, "")
    }

    fn unum_in(&self, network: &Namespace, endpoints: &str, args: &[&str], input: &str) -> anyhow::Result<Finished> {
        let mut command = network.enter().split_off(1);
        command.extend(["env".to_owned(), format!("UNUM_ENDPOINTS={endpoints}")]);
        command.extend([format!("UNUM_CERTS={}", self.path("root")), string(&binary("unum")?)]);
        let command: Vec<_> = command.iter().map(String::as_str).chain(args.iter().copied()).collect();
        run(Path::new("nsenter"), &command, input)
    }

    /// Whether a probe of a StatefulSet pod succeeds.
    pub(super) fn probe(&self, pod: &str, probe: &str) -> bool {
        let container = &self.manifests.first("StatefulSet")["spec"]["template"]["spec"]["containers"][0];
        let url = probe_url(container, probe, &self.pods[pod].network.as_ref().unwrap().1).unwrap();
        self.network.sh(&["curl", "--silent", "--fail", "--noproxy", "*", "--max-time", "2", &url]).is_ok()
    }

    /// Waits until `look` finds something, and restarts exited containers meanwhile.
    pub(super) async fn until<T>(&mut self, what: &str, look: impl Fn(&Self) -> Option<T>) -> anyhow::Result<T> {
        let poll = async || {
            let found = self.restart_exited().map(|()| look(self)).transpose();
            if found.is_none() {
                tokio::time::sleep(POLL_PAUSE).await;
            }
            found
        };
        until_in(WAIT_TIMEOUT, what, poll).await.and_then(|found| found).with_context(|| {
            self.pods.iter().map(|(name, pod)| format!("\n--- {name}\n{}", pod.process.log())).collect::<String>()
        })
    }

    fn restart_exited(&mut self) -> anyhow::Result<()> {
        for (name, pod) in &mut self.pods {
            if let Some((code, _)) = pod.process.ended()? {
                ensure!(code == Some(TRY_AGAIN), "{name} exited with {code:?}");
                pod.process = Process::spawn(Path::new("nsenter"), &pod.command, &pod.log)?;
            }
        }
        Ok(())
    }
}
