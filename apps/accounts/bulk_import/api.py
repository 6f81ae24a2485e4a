"""Lists for programs: the same rows, the same reasons, and a dry run."""

from __future__ import annotations

from typing import Any, Literal

from pydantic import Field

from apps.accounts import rest_api
from apps.accounts.bulk_import.kinds import Asked, Kind
from apps.accounts.bulk_import.preview import Judged, Preview, bring, look
from apps.accounts.requests import Request
from apps.timeline.exceptions import Unacceptable

TYPES = ("text/csv", "text/tab-separated-values", "text/plain", "text/calendar")
ACCEPTED = {"requestBody": {"required": True, "content": {each: {"schema": {"type": "string"}} for each in TYPES}}}


class Bringing(rest_api.Body):
    """What holds for the whole list."""

    dry_run: bool = Field(False, description="Only say what the list would make.")
    partly: bool = Field(False, description="Leave out rows that cannot be read; else they refuse the list.")


class BringingDays(Bringing):
    """What holds for a list with days in it."""

    dates: Literal["", "day", "month"] = Field("", description="What comes first in 03/04/2026.")


def answer(
    request: Request, kind: Kind, asked: Bringing, *, scope: str = rest_api.ADMIN, **chosen: Any
) -> dict[str, Any]:
    """Return what a list would make, and make it unless that was a dry run. Raises Unacceptable naming each row."""
    rest_api.require_scope(request, scope)
    kind.may(rest_api.actor_of(request)).or_refuse()
    if request.content_type not in TYPES:
        raise Unacceptable("Send the list as text/csv.", code="unreadable_list", field="Content-Type")
    said = Asked(request.organisation, rest_api.actor_of(request), {**asked.model_dump(), **chosen})
    preview = look(kind, said, request.body)
    if asked.dry_run:
        return _as_json(preview)
    if preview.wrong and not asked.partly:
        first = preview.wrong[0]
        told = f"Line {first.row.line}: {first.wrong} Nothing was added; {len(preview.wrong)} rows cannot be read."
        raise Unacceptable(told, code="unreadable_rows", errors=[_row(one) for one in preview.wrong])
    told = bring(preview, said) if preview.new else "Nothing in it is new."
    return {**_as_json(preview), "told": told}


def _as_json(preview: Preview) -> dict[str, Any]:
    return {
        "new": [_row(one) for one in preview.new],
        "known": [_row(one) for one in preview.known],
        "unreadable": [_row(one) for one in preview.wrong],
        "notes": list(preview.notes),
    }


def _row(one: Judged) -> dict[str, Any]:
    said = one.entry.says if one.entry else one.row.text
    return {"line": one.row.line, "says": said, "because": one.wrong or (one.entry.known if one.entry else "")}
