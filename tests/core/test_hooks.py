"""A hook with one implementation raises if that is missing, instead of skipping a check."""

from __future__ import annotations

from unittest.mock import MagicMock
from uuid import uuid4

import pytest
from django.core.exceptions import ImproperlyConfigured
from django.http import HttpResponse

from apps.accounts import dual_control
from apps.accounts.models import Person
from apps.approvals.rules import procedures
from apps.core.hooks import HookList, RequiredHook
from apps.incidents.follow_ups import next_step
from apps.providers.connections import changes
from apps.releases.tracking import release_changes
from apps.timeline.live import stream
from apps.timeline.live.hub import StreamCredential

ROW = MagicMock()


def request_second_approval() -> None:
    change = MagicMock(affected_permissions=dual_control.SENSITIVE_PERMISSIONS)
    dual_control.request_second_approval(change, by=Person())


def change_connection() -> None:
    with changes.track_change(ROW):
        pytest.fail("The connection was changed.")


@pytest.mark.parametrize(
    ("hook", "use_hook"),
    [
        (dual_control._approval_backend, request_second_approval),
        (changes._tracker, change_connection),
        (procedures._provider, lambda: procedures.list_procedures(uuid4())),
        (release_changes._cause_resolver, lambda: release_changes.find_cause(ROW, ROW)),
        (next_step._resolution_blocker, lambda: next_step.get_resolution_block_reason(ROW)),
    ],
    ids=lambda value: value.name if isinstance(value, RequiredHook) else "call",
)
def test_caller_raises_without_implementation(hook, use_hook, monkeypatch) -> None:
    assert hook.get() is not None
    monkeypatch.setattr(hook, "implementation", None)
    with pytest.raises(ImproperlyConfigured, match=hook.name):
        use_hook()


def test_implementation_cannot_be_replaced() -> None:
    hook = RequiredHook("formatter")
    hook.set(str)
    hook.set(str)  # a module whose import failed is imported again
    with pytest.raises(ImproperlyConfigured):
        hook.set(repr)
    assert hook.get() is str


def test_list_of_guards_raises_if_none_is_registered() -> None:
    with pytest.raises(ImproperlyConfigured, match="merge blocker"):
        list(HookList("merge blocker"))


def test_stream_rejects_credential_without_validator() -> None:
    response = HttpResponse()
    response.stream_credential = StreamCredential()
    with pytest.raises(ImproperlyConfigured):
        stream.bind_credential(response, "unknown", "key")
