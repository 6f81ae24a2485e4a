"""Stored JSON stays readable when another version has added a key, unless a run would act on only part of it."""

from dataclasses import dataclass
from typing import NamedTuple
from uuid import uuid4

import pytest

from apps.approvals.baseline.entries import build_rule
from apps.health.symptoms import Symptom, SymptomKind, parse_symptoms
from apps.rollbacks.planning.approved_plan import PlannedStep
from rollback_portal.sdk.shared.hosting.state import RESTORE_POINT_KEY, RestorePoint
from rollback_portal.stored_json import parse_stored


@dataclass(frozen=True)
class Record:
    name: str
    tags: tuple[str, ...] = ()


class Row(NamedTuple):
    name: str
    tags: tuple[str, ...] = ()


@pytest.mark.parametrize("record_class", [Record, Row])
def test_unknown_key_is_ignored_and_a_missing_one_has_its_default(record_class):
    assert parse_stored(record_class, {"name": "web", "added_later": 1}) == record_class("web")


def test_converted_value_replaces_the_stored_one():
    assert parse_stored(Record, {"name": "web", "tags": ["a"]}, tags=("a",)) == Record("web", ("a",))


@pytest.mark.parametrize("stored", [{}, [["name", "web"]], "web", None])
def test_damaged_record_raises_type_error(stored):
    with pytest.raises(TypeError):
        parse_stored(Record, stored)


def test_symptom_of_a_newer_version_is_read():
    stored = {"source": "url", "path": "/", "kind": SymptomKind.OTHER.value, "added_later": 1}
    assert parse_symptoms([stored]) == [Symptom("url", "/", SymptomKind.OTHER)]


def test_approved_rule_with_a_column_of_a_newer_version_is_read():
    assert build_rule(uuid4(), {"name": "Production", "added_later": 1}).name == "Production"


def test_undo_call_with_an_unknown_key_is_refused():
    step = PlannedStep({"compensation": {"": {"action": "set_flag", "parameters": {}, "added_later": 1}}})
    with pytest.raises(TypeError, match="added_later"):
        step.build_undo_call("")


def test_restore_point_with_an_unknown_key_is_refused():
    with pytest.raises(TypeError, match="added_later"):
        RestorePoint.load({RESTORE_POINT_KEY: {"is_held": True, "added_later": 1}})
