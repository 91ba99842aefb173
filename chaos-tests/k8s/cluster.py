"""A Kubernetes node in its own namespaces and cgroup, and commands that run on it."""

import os
import shlex
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
WAIT_TIMEOUT_S = 180
BOOT_TIMEOUT_S = COMMAND_TIMEOUT_S = 600
POLL_PAUSE_S = 1
# systemd-nspawn would leave its runtime files on the host.
PRIVATE_RUN = 'mkdir -p /run/systemd; mount -t tmpfs tmpfs /run/systemd; exec "$@"'
ENVIRONMENT = {
    "PATH": "/opt/unum:/opt/kubernetes:/usr/sbin:/usr/bin",
    "HOME": "/root",
    "KUBECONFIG": "/etc/kubernetes/super-admin.conf",
    "UNUM_ENDPOINTS": "unum:7400",
    "UNUM_CERTS": "/work/root",
    "PYTHONPATH": "/opt/python",
}


class CommandError(Exception):
    """A command on the node failed."""


class Node:
    """Runs commands in `/work` of the node, which is `work` on the host."""

    def __init__(self, pid: int, work: Path) -> None:
        self.pid, self.work = pid, work

    def sh(self, script: str) -> str:
        """Returns the output of a Bash script. Its background jobs end with it."""
        variables = [f"{name}={value}" for name, value in ENVIRONMENT.items()]
        shell = ["bash", "-euo", "pipefail", "-c", f"trap 'jobs -rp | xargs -r kill; wait' EXIT\n{script}"]
        command = ["nsenter", "--all", f"--target={self.pid}", "env", "-i", "-C", "/work", *variables, *shell]
        done = subprocess.run(command, input="", capture_output=True, text=True, timeout=COMMAND_TIMEOUT_S, check=False)
        if done.returncode:
            raise CommandError(f"exit code {done.returncode} from: {script}\n{done.stdout}{done.stderr}")
        return done.stdout.strip()

    def until(self, what: str, script: str) -> None:
        """Repeats a script until it succeeds."""
        deadline = time.monotonic() + WAIT_TIMEOUT_S
        while True:
            try:
                self.sh(script)
                return
            except CommandError as error:
                if time.monotonic() > deadline:
                    raise CommandError(f"waited {WAIT_TIMEOUT_S} s until {what}; {error}") from None
            time.sleep(POLL_PAUSE_S)


def _own_cgroups() -> list[Path]:
    """This process's cgroups in the hierarchies that systemd-nspawn uses."""
    root = Path("/sys/fs/cgroup")
    paths = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    mounts = {"": root / "unified", "name=systemd": root / "systemd"} if (root / "unified").is_dir() else {"": root}
    return [mount / paths[name].lstrip("/") for name, mount in mounts.items()]


def _remove_cgroup(cgroup: Path) -> None:
    for directory, _, _ in os.walk(cgroup, topdown=False):
        os.rmdir(directory)


def _stop(container: subprocess.Popen[bytes]) -> None:
    # systemd-nspawn then kills the container's first process, and the kernel all others.
    container.terminate()
    container.wait()


@contextmanager
def boot(cache: Path, binaries: Path, work: Path) -> Iterator[Node]:
    name = f"hk-{os.getpid()}"
    for directory in ("logs", "logs/pods", "volumes", "containerd", "kubelet"):
        (work / directory).mkdir()
    shutil.copytree(REPOSITORY / "deploy", work / "deploy")
    mounts = [
        f"--bind={work}:/work",
        f"--bind={work}/containerd:/var/lib/containerd",
        f"--bind={work}/kubelet:/var/lib/kubelet",
        f"--bind={work}/logs/pods:/var/log/pods",
        f"--bind-ro={binaries}:/opt/unum",
        f"--bind-ro={cache}/kubernetes/bin:/opt/kubernetes",
        f"--bind-ro={REPOSITORY}/client/python/src:/opt/python",
        f"--bind-ro={Path(__file__).parent}:/opt/trial",
    ]
    nspawn = [
        *["systemd-nspawn", f"--directory={cache}/node", "--volatile=overlay", f"--machine={name}", "--hostname=node"],
        *["--as-pid2", "--register=no", "--keep-unit", "--link-journal=no", "--console=pipe", "--resolv-conf=off"],
        *[f"--network-namespace-path=/run/netns/{name}", "--capability=CAP_NET_ADMIN"],
        *["--system-call-filter=@keyring bpf", "--kill-signal=SIGKILL", *mounts],
        *[f"--setenv={variable}={value}" for variable, value in ENVIRONMENT.items()],
    ]
    with ExitStack() as cleanup:
        subprocess.run(["ip", "netns", "add", name], check=True)
        cleanup.callback(subprocess.run, ["ip", "netns", "delete", name], check=True)
        cgroups = [parent / name for parent in _own_cgroups()]
        for cgroup in cgroups:
            cgroup.mkdir()
            cleanup.callback(_remove_cgroup, cgroup)
        enter = "".join(f"echo 0 >{shlex.quote(f'{cgroup}/cgroup.procs')}; " for cgroup in cgroups)
        log = cleanup.enter_context((work / "logs/node.log").open("w"))
        container = subprocess.Popen(
            ["unshare", "--mount", "sh", "-ec", enter + PRIVATE_RUN, "sh", *nspawn, "/opt/trial/node.sh"],
            env=os.environ | {"SYSTEMD_NSPAWN_UNIFIED_HIERARCHY": "1"},
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
        )
        cleanup.callback(_stop, container)
        deadline = time.monotonic() + BOOT_TIMEOUT_S
        while not (work / "ready").exists():
            if container.poll() is not None or time.monotonic() > deadline:
                raise RuntimeError(f"the node did not start; see {log.name}")
            time.sleep(POLL_PAUSE_S)
        [first] = Path(f"/proc/{container.pid}/task/{container.pid}/children").read_text().split()
        yield Node(int(first), work)
