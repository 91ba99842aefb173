"""Runs the trial. From chaos-tests, as root: python3 -m k8s --bin ../target/release [CHECK...]"""

import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from . import checks, manual
from .cluster import CommandError, boot


def main() -> int:
    known = {check.__name__: check for check in checks.ALL}
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "unum/k8s")
    parser = argparse.ArgumentParser(prog="python3 -m k8s", description=__doc__)
    parser.add_argument("--bin", type=Path, required=True, help="the directory with unum and unumd")
    parser.add_argument("--cache", type=Path, default=cache, help="where Kubernetes and Debian are installed")
    parser.add_argument("checks", nargs="*", help=f"default: {', '.join(known)}")
    arguments = parser.parse_args()
    if unknown := set(arguments.checks) - set(known):
        parser.error(f"unknown checks: {', '.join(unknown)}")
    cache, binaries = arguments.cache.resolve(), arguments.bin.resolve()

    # Unwinding stops the node.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    work, failures = Path(tempfile.mkdtemp(prefix="unum-k8s-")), 0
    print(f"unless the trial passes, its logs stay in {work}/logs", flush=True)
    try:
        subprocess.run([Path(__file__).with_name("prepare.sh"), cache, binaries, work], check=True)
        with boot(cache, binaries, work) as node:
            manual.install(node)
            for name in arguments.checks or known:
                began = time.monotonic()
                try:
                    known[name](node)
                    print(f"ok: {name} ({time.monotonic() - began:.0f} s)", flush=True)
                except (AssertionError, CommandError) as error:
                    failures += 1
                    print(f"FAILED: {name}: {error}", flush=True)
    finally:
        for directory in work.iterdir():
            if directory.is_dir() and directory.name != "logs":
                shutil.rmtree(directory)
    if not failures:
        shutil.rmtree(work)
    return 1 if failures else 0


sys.exit(main())
