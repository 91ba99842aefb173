"""The public `NodeStatus` and `SettingsOrigin`."""

from dataclasses import dataclass, field
from enum import Enum


class SettingsOrigin(Enum):
    """Where a node's settings have their values from. `CLUSTER` and `INCOMPLETE` stay during a later outage."""

    CLUSTER = "cluster"
    # The cluster's values, except for a secret that this node cannot read. `setting_errors` has its key.
    INCOMPLETE = "incomplete"
    FILE = "file"
    DEFAULTS = "defaults"


@dataclass(frozen=True, kw_only=True)
class NodeStatus:
    """The state of a node. Each problem is also logged when it begins and when it ends."""

    # The node's ID, which includes a worker's number.
    id: str
    # The revision of the latest successful push, or None before the first.
    revision: int | None = None
    # Why the latest push failed, if it did.
    error: str | None = None
    # The tables that are left out, with the causes. Their provider failed, or the cluster rejected them.
    table_errors: dict[str, str] = field(default_factory=dict)
    # Why the changed certificate files could not be loaded. The earlier certificates stay in use.
    certificate_error: str | None = None
    settings_origin: SettingsOrigin = SettingsOrigin.DEFAULTS
    # The settings whose latest value is not in effect, with the causes: it was rejected, or is a missing secret.
    setting_errors: dict[str, str] = field(default_factory=dict)
    # Why the settings file could not be read or written.
    settings_file_error: str | None = None

    @property
    def is_publishing(self) -> bool:
        """Whether the node is running and its latest push was committed."""
        return self.revision is not None and self.error is None
