"""Follows a request's changes: carries over its author's pre-approvals, and warns of those that it suspends."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from urllib.parse import quote
from uuid import UUID

from django.contrib import messages
from django.db.models import Model
from django.http import HttpResponseBase

from apps.accounts.authentication import APPROVE, require_recent_sign_in
from apps.accounts.permissions import Actor
from apps.core.base_path import is_api_path
from apps.detection.pre_approvals import changes
from apps.timeline.audit_log import is_assistant_call
from apps.web.pre_approval_tracking import use_tracker
from apps.web.requests import Request

WARNING_HEADER = "Portal-Warning"


@dataclass
class RequestTracker:
    """`watch_ids` had an active pre-approval before the request changed something that they depend on."""

    request: Request
    watch_ids: set[UUID] = field(default_factory=set)

    def remember(self, subject: Model) -> None:
        self.watch_ids |= changes.list_covered_watch_ids(subject)

    def carry_over(self, subject: Model, by: Actor) -> AbstractContextManager[None]:
        token = getattr(self.request, "token", None)
        can_approve = (token is None or APPROVE in token.scopes) and not is_assistant_call()
        return changes.carry_over(subject, approver_id=by.pk if can_approve else None, authenticate=self._authenticate)

    def _authenticate(self) -> None:
        """Reissuing is a grant, so it needs a recent sign-in."""
        require_recent_sign_in(self.request)

    def add_warning(self, response: HttpResponseBase) -> None:
        reader = getattr(self.request, "actor", self.request.person)
        if reader is None:  # a vote in chat arrives as a webhook, whose response no one reads
            return
        warning = changes.describe_suspensions(self.watch_ids, reader)
        if warning and is_api_path(self.request.path):
            response[WARNING_HEADER] = quote(warning, safe=" ,:'()")
        elif warning:
            messages.warning(self.request, warning)


class PreApprovalMiddleware:
    """Track each request, and warn once its transaction has ended, so that a rolled back change warns of nothing."""

    def __init__(self, get_response: Callable[[Request], HttpResponseBase]) -> None:
        self.get_response = get_response

    def __call__(self, request: Request) -> HttpResponseBase:
        tracker = RequestTracker(request)
        with use_tracker(tracker):
            response = self.get_response(request)
        if tracker.watch_ids and response.status_code < 400:
            tracker.add_warning(response)
        return response
