"""What a verdict or a trigger found, in a form that later measurements can confirm or contradict. No I/O."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from apps.health.models import ReleaseObservation
from apps.health.samples import SeriesKey
from rollback_portal.stored_json import parse_stored


class SymptomKind(StrEnum):
    ERRORS = "errors"
    LATENCY = "latency"
    OTHER = "other"  # such as a crash loop or lost traffic


@dataclass(frozen=True)
class Symptom:
    """One series that failed or is in doubt. `error_percent` is its error rate from the first failure on."""

    source: str
    path: str
    kind: SymptomKind
    error_percent: float = 0.0
    baseline_latency_ms: float = 0.0

    @property
    def key(self) -> SeriesKey:
        return SeriesKey(self.source, self.path)


def list_symptoms(observation: ReleaseObservation) -> list[Symptom]:
    """Return the symptoms behind an observation's verdict. Earlier versions stored none."""
    return parse_symptoms(observation.symptoms)


def parse_symptoms(rows: Iterable[Mapping[str, Any]]) -> list[Symptom]:
    return [parse_stored(Symptom, stored, kind=SymptomKind(stored["kind"])) for stored in rows]
