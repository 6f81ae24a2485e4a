"""Response schemas for changes that are deferred until a second user approves them."""

from __future__ import annotations

from django.db.models import Model
from pydantic import Field

from apps.accounts.dual_control import list_pending_changes
from apps.core.api.responses import ResponseSchema


class PendingChangeSummary(ResponseSchema):
    """A change that awaits a second user's approval."""

    title: str
    approvers: str = Field(description="The users who can approve it.")
    html_url: str

    @classmethod
    def list_for(cls, *subjects: Model) -> list[PendingChangeSummary]:
        """Return the pending changes to `subjects`."""
        return [
            cls(title=change.title, approvers=change.approvers, html_url=change.url)
            for change in list_pending_changes(*subjects)
        ]


class PendingChangesResponse(ResponseSchema):
    """The change has not been made, because it awaits a second user's approval."""

    waits_for: list[PendingChangeSummary]
