"""The base of hosting adapters. See "Add a hosting provider" in docs/architecture/writing-a-provider.md."""

from rollback_portal.sdk.next_actions import Consequence, Effect, NextAction
from rollback_portal.sdk.shared.hosting.actions import declare_host_actions
from rollback_portal.sdk.shared.hosting.changes import ChangeFailedError, ChangeSender
from rollback_portal.sdk.shared.hosting.provider import HostingProvider
from rollback_portal.sdk.shared.hosting.state import Goal, HostState

__all__ = [
    "ChangeFailedError",
    "ChangeSender",
    "Consequence",
    "Effect",
    "Goal",
    "HostState",
    "HostingProvider",
    "NextAction",
    "declare_host_actions",
]
