"""Stages incidents on real databases and scores Unum's reports."""

import argparse
import random
import signal
import sys
from pathlib import Path

from .case import CaseError, select
from .recording import Recorder, case_directories, write_reports
from .replica import UnumError
from .servers import ENGINES
from .stage import Pace
from .summary import summarize

# Unum's default intervals.
DEFAULT_PACE = Pace(sample_s=60, poll_s=5, reference_s=190, longest_s=330, stretch=2)
QUICK_PACE = Pace(sample_s=5, poll_s=1, reference_s=22, longest_s=20, stretch=0.5)

# CI runs these cases. Their symptoms do not depend on the machine's speed.
SLICE = [
    "pg_lock_queue",
    "pg_sync_standby",
    "pg_backend_killed",
    "maria_left_read_only",
    "valkey_memory_limit",
    "ok_leader_lock_postgres",
]


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python3 -m incidents", description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    record = commands.add_parser("record", help="stage cases, keep their history in a new directory, and score it")
    score = commands.add_parser("score", help="score a recording; with --bin, write its reports again first")
    for command in (record, score):
        command.add_argument("recording", type=Path)
        command.add_argument("--bin", type=Path, required=command is record, help="directory of unum and unumd")
        command.add_argument("--port", type=int, default=21000, help="first of 40 free ports (default: %(default)s)")
        command.add_argument("--format", action="append", default=["json"], choices=["md", "html"], help="besides JSON")
        command.add_argument("--misses", type=int, default=0, help="number of incidents that may be missed")
        command.add_argument("-v", "--verbose", action="store_true", help="also print the findings of cases that pass")
    record.add_argument("cases", nargs="*", default=SLICE, help="case IDs or suites (default: the CI slice)")
    record.add_argument("--quick", action="store_true", help="sample every 5 s, and end incidents after 20 s")
    record.add_argument("--evidence", action="store_true", help="log as in docs/databases/EVIDENCE.md")
    record.add_argument("--seed", type=int, help="seed of the clients' random values")
    for name, engine in ENGINES.items():
        record.add_argument(f"--{name}", type=Path, default=engine.DEFAULT_PREFIX, help="prefix (default: %(default)s)")
    return parser


def _run(options: argparse.Namespace) -> bool:
    if options.command == "record":
        cases = select(options.cases)
        options.recording.mkdir(parents=True)
        random.seed(options.seed)
        prefixes = {name: getattr(options, name).resolve() for name in ENGINES}
        pace = QUICK_PACE if options.quick else DEFAULT_PACE
        recorder = Recorder(options.bin.resolve(), prefixes, options.port, pace, options.evidence)
        recorder.record(cases, options.recording)
    if not (directories := case_directories(options.recording)):
        raise CaseError(f"{options.recording} has no recorded case")
    if options.bin:
        write_reports(options.recording, options.bin.resolve(), options.port, options.format)
    return summarize(directories, options.misses, options.verbose)


if __name__ == "__main__":
    # Unwinding stops the servers.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    try:
        sys.exit(0 if _run(_parser().parse_args()) else 1)
    except (CaseError, UnumError, FileExistsError, FileNotFoundError) as error:
        sys.exit(f"error: {error}")
