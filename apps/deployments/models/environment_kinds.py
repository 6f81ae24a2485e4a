"""Environment kinds, shared by forms, the API, rules and queries. An unknown kind counts as production."""

from __future__ import annotations

from django.db.models import Q

from apps.approvals.rules import ENVIRONMENT_KINDS, NON_PRODUCTION_KINDS
from apps.core.exceptions import InvalidInputError

_NON_PRODUCTION_PATTERN = rf"^\s*({'|'.join(sorted(NON_PRODUCTION_KINDS))})\s*$"


def parse_kind(text: str) -> str:
    """Parse an environment kind, ignoring case. Raises InvalidInputError listing the valid kinds."""
    kind = text.strip().lower()
    if kind not in ENVIRONMENT_KINDS:
        *other_kinds, last_kind = ENVIRONMENT_KINDS
        valid_kinds = f"{', '.join(other_kinds)} or {last_kind}"
        raise InvalidInputError(f"Invalid environment kind “{text[:40]}”: expected {valid_kinds}.", field="kind")
    return kind


def non_production_filter(prefix: str = "") -> Q:
    """Return a filter for non-production rows. `prefix` is the lookup path, such as "environment__"."""
    return Q(**{f"{prefix}kind__iregex": _NON_PRODUCTION_PATTERN})
