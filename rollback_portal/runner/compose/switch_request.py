"""The arguments of a Compose target's `preflight` and `rollback` jobs."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass


@dataclass(frozen=True)
class SwitchRequest:
    """A rollback changes the configuration and the definitions only as far as its preflight's tokens cover.

    `after_switch` is the fingerprint of the command that the caller shows in its plan. Without it, none runs.
    """

    release: str
    restore_configuration: bool
    keep_definition: bool
    configuration_changes: Sequence[str]
    definition_changes: Sequence[str]
    after_switch: str
    skip_hooks: bool

    @classmethod
    def parse(cls, job_arguments: Mapping[str, object]) -> SwitchRequest | None:
        """Return None if an argument is unknown or has the wrong type."""
        arguments = dict(job_arguments)
        release = arguments.pop("release", None)
        restore_configuration = arguments.pop("restore_configuration", False) is True
        keep_definition = arguments.pop("keep_definition", False) is True
        skip_hooks = arguments.pop("skip_hooks", False) is True
        configuration_changes = arguments.pop("configuration_changes", [])
        definition_changes = arguments.pop("definition_changes", [])
        after_switch = arguments.pop("after_switch", "")
        if arguments or not isinstance(release, str) or not isinstance(after_switch, str):
            return None
        if not isinstance(configuration_changes, list) or not isinstance(definition_changes, list):
            return None
        return cls(
            release,
            restore_configuration,
            keep_definition,
            configuration_changes,
            definition_changes,
            after_switch,
            skip_hooks,
        )
