"""Harmless changes and sessions around a case's onset, which a report must not blame."""

import re
import threading
from collections.abc import Callable
from functools import partial

from .case import Case
from .clients import Timeline
from .replica import Replica, UnumError
from .servers import Server
from .sessions import DATABASE_ERRORS
from .truth import Bystander, session_pattern

# Times after the onset, in the units of the case files.
BEFORE_AT, AFTER_AT = -10, 12
# The rule `idle_in_transaction` rightly reports a session that is idle for 300 s.
IDLE_MAX_S = 270
USER, APP = "auditor", "dbeaver"
ALTERED_TABLE, READ_TABLE = "newsletter_topics", "office_locations"


class Bystanders:
    def __init__(self, case: Case, server: Server, timeline: Timeline, stretch: float) -> None:
        self._case, self._server, self._timeline, self._stretch = case, server, timeline, stretch
        self._records: list[Bystander] = []

    def create_tables(self) -> None:
        if self._server.HAS_TABLES:
            for table in (ALTERED_TABLE, READ_TABLE):
                self._server.setup(f"CREATE TABLE {table} (id int PRIMARY KEY, name varchar(40))")

    def open_transaction(self) -> None:
        """Call this before the case's sessions start, so that its transaction is the oldest."""
        session = self._server.connect(USER, APP)
        for sql in self._server.IDLE_TRANSACTION:
            session.run(sql.format(table=READ_TABLE))
        pattern = f"{session_pattern(session.id)}|{USER}|{APP}|{READ_TABLE}"
        record = self._record("idle transaction", pattern, is_required=True)
        record.update({"is_staged": True, "problem": None})

        def keep_open() -> None:
            try:
                while not self._timeline.stopped.wait(IDLE_MAX_S):
                    session.run(self._server.PING)
            except DATABASE_ERRORS as error:
                record["problem"] = f"ended early: {_first_line(error)}"

        threading.Thread(target=keep_open, daemon=True).start()

    def schedule(self, replica: Replica) -> None:
        server = self._server
        for at, settings, ddl, release in [
            (BEFORE_AT, server.SETTINGS_BEFORE, f"ALTER TABLE {ALTERED_TABLE} ADD COLUMN teaser int", "mailer 4.2"),
            (AFTER_AT, server.SETTINGS_AFTER, f"CREATE INDEX topic_names ON {ALTERED_TABLE} (name)", "mailer 4.3"),
        ]:
            for name, value in settings.items():
                if self._concerns_case(name):
                    self._record(name, name, is_required=False)["problem"] = "left out, because the case concerns it"
                else:
                    self._start(at, name, rf"\b{name}\b", partial(server.change_setting, name, value))
            if server.HAS_TABLES:
                self._start(at, ddl, f"{ALTERED_TABLE}|topic_names", partial(server.admin, *server.DDL_PREAMBLE, ddl))
            event = f"RECORD EVENT '{release}' KIND 'deploy' ON NODE '{server.name}'"
            self._start(at, f"deployment of {release}", re.escape(release), partial(replica.sql, event))

    def outcome(self) -> list[Bystander]:
        return [record.copy() for record in self._records]

    def _concerns_case(self, setting: str) -> bool:
        """Whether the case changes the setting, or a mention of it would pass for the culprit."""
        case = self._case
        used = [*case.nodes["db"].settings, *case.ready, *(sql for step in case.steps for sql in step.statements)]
        culprit = case.expect.culprit if case.expect else []
        return any(setting in text for text in used) or any(re.search(pattern, setting) for pattern in culprit)

    def _record(self, name: str, pattern: str, is_required: bool) -> Bystander:
        record = Bystander(name=name, pattern=pattern, is_required=is_required, is_staged=False, problem="unfinished")
        self._records.append(record)
        return record

    def _start(self, at: float, name: str, pattern: str, action: Callable[[], object]) -> None:
        """Each bystander has its own thread, because the incident can block it."""
        record = self._record(name, pattern, is_required=at < 0)

        def run() -> None:
            if self._timeline.stopped.wait(at * self._stretch - self._timeline.since_onset_s()):
                return
            try:
                action()
            except (*DATABASE_ERRORS, UnumError) as error:
                record["problem"] = _first_line(error)
            else:
                record.update({"is_staged": True, "problem": None})

        threading.Thread(target=run, daemon=True).start()


def _first_line(error: Exception) -> str:
    return str(error).strip().partition("\n")[0]
