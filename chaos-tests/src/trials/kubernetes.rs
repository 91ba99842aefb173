//! Kubernetes trial: docs/operate/KUBERNETES.md works on a real control plane and kubelet.
//!
//! The driver and the checks are in `chaos-tests/k8s`.

use anyhow::{Context, ensure};
use tokio::process::Command;

use super::trial::{Trial, cannot_run, case};
use crate::harness::cluster::binary;
use crate::harness::host::missing;
use crate::harness::source_path;

pub(super) const TRIAL: Trial = Trial {
    name: "kubernetes",
    about: "the image and the manifests on a real kubelet, through restarts, replaced pods and a lost quorum",
    cases: &[case!(Manual 3600 manual_works_on_a_real_kubelet)],
};

/// `timeout` must expire before the case's limit, so that the driver can stop its node.
async fn manual_works_on_a_real_kubelet(_: u64) -> anyhow::Result<()> {
    cannot_run(missing(true, &["buildah", "cc", "debootstrap", "ip", "micromamba", "python3", "systemd-nspawn"]))?;
    let unumd = binary("unumd")?;
    let status = Command::new("timeout")
        .args(["--foreground", "58m", "python3", "-B", "-m", "k8s", "--bin"])
        .arg(unumd.parent().context("unumd has no parent directory")?)
        .current_dir(source_path("chaos-tests"))
        .status()
        .await?;
    ensure!(status.success(), "the driver ended with {status}");
    Ok(())
}
