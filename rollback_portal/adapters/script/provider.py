"""Script hosting provider: a runner lists and switches releases with the operator's commands."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from rollback_portal.sdk.capabilities.hosting import LiveRelease, ProductionPin
from rollback_portal.sdk.contract import ConnectionConfig, Field
from rollback_portal.sdk.next_actions import Consequence, Effect, NextAction
from rollback_portal.sdk.runners import JobKind
from rollback_portal.sdk.shared.runner_hosting import RunnerHostingProvider


class ScriptHosting(RunnerHostingProvider):
    """An application that is deployed with systemd, Capistrano, Kamal, Dokku, Nomad or any other CLI."""

    slug = "script"
    name = "Own server (scripts)"
    runner_kind = JobKind.SCRIPT
    settings = (
        Field(
            "target",
            "Application",
            help="NAME in the [script.NAME] table of the runner's configuration.",
            placeholder="shop",
        ),
    )
    lasting_effects = ("Only what the rollback command changes is rolled back. It is not expected to restore data.",)

    def live_and_pinned(self, access: ConnectionConfig) -> tuple[LiveRelease, ProductionPin | None]:
        """Return the current release. The only problem that a script target reports is an unfinished switch to it."""
        live, pin = super().live_and_pinned(access)
        return replace(live, is_unconfirmed=bool(live.problem)), pin

    def list_next_actions(self, preflight: Mapping[str, Any]) -> Sequence[Consequence]:
        """Declare every effect as unknown, because the portal cannot see what the commands do."""
        advice = "It depends on your scripts; the runner blocks nothing."
        return [Consequence(action, Effect.UNKNOWN, advice) for action in NextAction]
