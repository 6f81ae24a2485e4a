"""Provider packages written for the latest release still work, and the check detects what would break them."""

from __future__ import annotations

import json
from abc import ABC, abstractmethod
from dataclasses import make_dataclass
from typing import Any, Protocol

import pytest

from apps.providers import registry
from tests.released.accepted_changes import list_replaced_names, list_unaccepted
from tests.released.conftest import LATEST_SNAPSHOT_DIR
from tests.released.python_api import check_object, check_python_api, describe_object, describe_python_api


def test_released_names_are_importable_with_their_members_and_parameters() -> None:
    released_api = json.loads((LATEST_SNAPSHOT_DIR / "python-api.json").read_text())
    replaced_names = set(list_replaced_names())
    assert released_api
    changes = [change for change in check_python_api(released_api) if replaced_names.isdisjoint(_list_names(change))]
    assert list_unaccepted(changes) == []


def _list_names(change: str) -> list[str]:
    """Return the names under which the upgrade notes can list a change: its dotted name, its module or its member."""
    module, _, name = change.split()[0].partition(":")
    _, *members = name.split(".")
    return [f"{module}.{name}", module, *members[-1:]]


def test_description_covers_every_module_of_the_sdk() -> None:
    names = {name.removeprefix("rollback_portal.sdk") for name in describe_python_api()}
    assert names >= {
        ":Provider",  # listed in __all__
        ".http_client:READ_TIMEOUT_SECONDS",  # assigned as part of a tuple
        ".network.sockets:open_socket",
        ".shared.catalogue.columns:compare_columns",
        ".shared.post_only_chat:PostOnlyChat",
    }
    assert ".shared.post_only_chat:Provider" not in names  # only imported there


def test_entry_point_group_is_unchanged() -> None:
    assert registry.ENTRY_POINT_GROUP == "rollback_portal.providers"


def test_re_exports_pass_and_missing_names_fail() -> None:
    # ABC is only imported by this module, which counts as a re-export.
    changes = check_python_api({f"{__name__}:ABC": {}, f"{__name__}:Missing": {}, "apps.missing:Name": {}})
    assert [change.split()[0] for change in changes] == [f"{__name__}:Missing", "apps.missing:Name"]


@pytest.mark.parametrize(
    ("function", "expected"),
    [
        (lambda url, body=None, retries=0, *, timeout=1: None, []),
        (lambda url, body=None, *, deadline=1, timeout=None: None, []),
        (lambda url, body=None, *, deadline=1: None, ["send no longer accepts timeout"]),
        (lambda url, body=None, **options: None, ["send no longer accepts timeout"]),
        (lambda url, body, *, timeout=1: None, ["send now requires body"]),
        (lambda url, retries=0, body=None, *, timeout=1: None, ["send no longer accepts body at position 2"]),
        (lambda url, *, body=None, timeout=1: None, ["send no longer accepts body at position 2"]),
        (None, ["send is no longer callable"]),
    ],
)
def test_signature_changes(function: Any, expected: list[str]) -> None:
    description = describe_object(lambda url, body=None, *, timeout=1: None)
    assert list(check_object("send", description, function)) == expected


def test_renamed_field_is_detected() -> None:
    description = describe_object(make_dataclass("Result", ["status"]))
    assert list(check_object("Result", description, make_dataclass("Renamed", ["status"]))) == []
    assert list(check_object("Result", description, make_dataclass("Result", ["code"]))) == [
        "Result.status was removed",
        "Result no longer accepts status",
        "Result now requires code",
    ]


def test_new_abstract_method_is_detected() -> None:
    class Old:
        def apply(self, call: str) -> None: ...

    class New(Old, ABC):
        @abstractmethod
        def verify(self) -> None: ...

    assert list(check_object("Provider", describe_object(Old), New)) == ["Provider.verify is now abstract"]


def test_new_protocol_method_is_detected() -> None:
    class Old(Protocol):
        def live(self) -> None: ...

    class New(Old, Protocol):
        def pinned(self) -> None: ...

    assert list(check_object("SupportsHosting", describe_object(Old), New)) == ["SupportsHosting now requires pinned"]
