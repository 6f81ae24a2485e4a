"""Tracks that a personal notification was displayed or opened."""

from __future__ import annotations

from uuid import UUID

from django.contrib.auth.decorators import login_not_required
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.http import require_GET, require_POST

from apps.notifications.models import Notification
from apps.notifications.people import messages as personal_notices
from apps.web.requests import Request
from apps.web.rest_api import get_or_404


@require_GET
def open_notice(request: Request, pk: UUID) -> HttpResponse:
    """Mark a notification as opened and redirect to its subject."""
    linked = Notification.objects.exclude(link_url="")
    # The recipient has already read the message, even if its scope is unknown or partly hidden from them.
    notification = linked.filter(pk=pk, person=request.person).first() or get_or_404(linked, request, pk=pk)
    subject_url = personal_notices.mark_opened(notification, by=request.person)
    return redirect(subject_url)


@csrf_exempt  # service workers have no CSRF token; the signed URL authenticates them
@login_not_required
@require_POST
def record_receipt(request: HttpRequest, token: str) -> HttpResponse:
    """Record that a device has displayed a notification."""
    personal_notices.mark_shown(token)
    return HttpResponse(status=204)
