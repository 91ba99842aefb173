"""Records cases, and reports on recordings.

A recording has a directory per batch, with the replica's `data` and, per case, `truth.json` and the reports.
"""

import itertools
import json
import math
import shutil
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path

from .case import Case, Node
from .replica import PORTS, Replica
from .servers import ENGINES
from .stage import Pace, Stage
from .volume import Volume

# More cases at a time saturate two cores.
BATCH_CASES_MAX = 12


def _log(text: str) -> None:
    print(f"{time.strftime('%T')} {text}", file=sys.stderr, flush=True)


def _scratch(cleanup: ExitStack) -> Path:
    directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="inc")))
    directory.chmod(0o755)
    return directory


def _batches(cases: list[Case]) -> list[list[Case]]:
    """Groups cases of similar length. A faulty volume would appear in every report on its host, so its case runs alone."""
    shared = sorted((case for case in cases if not case.has_volume), key=lambda case: case.lasts)
    count = math.ceil(len(shared) / BATCH_CASES_MAX)
    batches = [shared[len(shared) * index // count : len(shared) * (index + 1) // count] for index in range(count)]
    return batches + [[case] for case in cases if case.has_volume]


@dataclass(frozen=True)
class Recorder:
    binaries: Path
    prefixes: dict[str, Path]
    port: int
    pace: Pace
    has_evidence: bool

    def record(self, cases: list[Case], recording: Path) -> None:
        with ExitStack() as cleanup:
            scratch, templates = _scratch(cleanup), {}
            for engine in {node.engine for case in cases for node in case.nodes.values()}:
                server = ENGINES[engine](self.prefixes[engine], scratch / engine, self.port + PORTS, Node(engine))
                cleanup.callback(server.kill)
                server.create()
                templates[engine] = server.data
            for number, batch in enumerate(_batches(cases), 1):
                self._record_batch(batch, templates, recording / str(number))

    def _record_batch(self, cases: list[Case], templates: dict[str, Path], directory: Path) -> None:
        directory.mkdir(parents=True)
        with ExitStack() as cleanup:
            scratch, ports = _scratch(cleanup), itertools.count(self.port + PORTS)
            # Node names are numbers, so that they cannot match a pattern.
            stages = [self._stage(case, scratch / f"n{number:02}", ports, cleanup) for number, case in enumerate(cases)]
            with ThreadPoolExecutor(4) as pool:
                list(pool.map(lambda stage: stage.start_servers(templates), stages))
            for stage in stages:
                stage.begin(cleanup)
            replica = Replica(self.binaries, directory, self.port, cleanup)
            servers = [server for stage in stages for server in stage.servers.values()]
            replica.monitor(servers, self.pace.poll_s, self.has_evidence, scratch, cleanup)
            # The long retention keeps the recording usable.
            replica.sql(f"ALTER HISTORY ON INTERVAL {self.pace.sample_s} SECOND RETENTION 365 DAY")
            _log(f"recording {', '.join(case.id for case in cases)}")
            onset = time.time() + self.pace.reference_s
            for stage in stages:
                stage.schedule(onset, replica)
            for stage in stages:
                end = onset + self.pace.duration_s(stage.case)
                time.sleep(max(0, end - time.time()))
                # The incident lasts until the sample that closes the report's range.
                replica.wait_for_sample(after=end)
                (directory / stage.case.id).mkdir()
                (directory / stage.case.id / "truth.json").write_text(json.dumps(stage.end(), indent=1))
            replica.sql("ALTER HISTORY OFF")

    def _stage(self, case: Case, stem: Path, ports: Iterator[int], cleanup: ExitStack) -> Stage:
        servers, volumes = {}, {}
        for index, (role, node) in enumerate(case.nodes.items()):
            directory = stem.with_name(stem.name + chr(ord("a") + index))
            if node.volume:
                volumes[role] = Volume(directory, cleanup)
            engine = ENGINES[node.engine]
            settings = {**engine.EVIDENCE_SETTINGS, **node.settings} if self.has_evidence else node.settings
            servers[role] = engine(self.prefixes[node.engine], directory, next(ports), replace(node, settings=settings))
            cleanup.callback(servers[role].kill)
        return Stage(case, self.pace, servers, volumes)


def case_directories(recording: Path) -> list[Path]:
    return sorted(file.parent for file in recording.rglob("truth.json"))


def write_reports(recording: Path, binaries: Path, port: int, formats: list[str]) -> None:
    """Replaces the reports. Serves a copy of the data, which a newer build could otherwise upgrade."""
    for stale in list(recording.glob("**/report.*")):
        if stale.with_name("truth.json").exists():
            stale.unlink()
    for batch, directories in itertools.groupby(case_directories(recording), lambda directory: directory.parent):
        _log(f"reporting on {batch}")
        with ExitStack() as cleanup:
            scratch = _scratch(cleanup)
            shutil.copytree(batch / "data", scratch / "data")
            replica = Replica(binaries, scratch, port, cleanup)
            for directory, extension in itertools.product(directories, formats):
                replica.report(json.loads((directory / "truth.json").read_text()), directory / f"report.{extension}")
