"""The gallery's pages and their shared sample scenario. Does not use the database."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any

from django import forms
from django.contrib.auth.decorators import login_not_required
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import render
from django.utils import timezone

from apps.core.pickers.form_fields import PickerField, bind_pickers
from apps.core.pickers.picker import Choice, StaticPicker
from rollback_portal.distribution import VERSION
from rollback_portal.gallery import approval, run

PAGES = ("parts", "now", "approval", "run", "question", "status", "log")
NAV_SECTIONS = ("Now", "Incidents", "Rollbacks", "Services", "Playbooks", "Audit")
ROLES = [("founder", "Founder"), ("lead", "Technical Lead")]


class SampleForm(forms.Form):
    """One field of each kind, including one with a validation error."""

    reason = forms.CharField(label="Reason", help_text="Recorded in the audit log. Not visible to agencies.")
    gives_up = forms.CharField(label="Timeout")
    provider = forms.ChoiceField(label="Provider", choices=[("vercel", "Vercel"), ("upstash", "Upstash")])
    where = PickerField(label="Environment", required=False, empty="All environments")
    note = forms.CharField(label="Note", widget=forms.Textarea(attrs={"rows": 2}), required=False)
    roles = forms.MultipleChoiceField(choices=ROLES, widget=forms.CheckboxSelectMultiple, required=False)
    accept = forms.BooleanField(label="I accept that 38 share links will stop working.", required=False)

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        choices = [Choice(f"shop-{number}", f"Shop {number}") for number in range(1, 21)]
        bind_pickers(self, where=StaticPicker("environment", choices))

    def clean_gives_up(self) -> str:
        """Always fail, to show what a field error looks like."""
        raise forms.ValidationError("Enter at least 5 seconds.")


@login_not_required
def gallery(request: HttpRequest, page: str = "parts") -> HttpResponse:
    """Render one of the gallery pages in PAGES."""
    if page not in PAGES:
        raise Http404
    return render(request, f"gallery/{page}.html", build_sample_context(timezone.now()))


def build_sample_context(now: datetime) -> dict[str, object]:
    """Return sample data for the UI component gallery: one incident that started about thirteen minutes ago."""
    start = now - timedelta(minutes=12, seconds=48)
    return {
        **_build_shell_context(now),
        "history": {"range_label": "7 shown", "next_url": "#"},
        "now": now,
        "start": start,
        "end": start + timedelta(hours=1),
        "target_at": start + timedelta(minutes=30),
        # Forecast recovery times: before `target_at`, shortly after it, and after `end`.
        "healthy_at": now + timedelta(minutes=12),
        "late_healthy_at": now + timedelta(minutes=20),
        "overdue_healthy_at": now + timedelta(minutes=55),
        "requested_at": now - timedelta(minutes=5),
        "due_at": now + timedelta(seconds=168),
        "form": SampleForm({"reason": "Agencies cannot open links", "gives_up": "0s", "provider": "vercel"}),
        **run.build_context(now),
        **approval.build_context(now),
    }


def _build_shell_context(now: datetime) -> dict[str, object]:
    pending_item = {"title": "Roll back portal → v2.30.4", "url": "#", "due_at": now + timedelta(seconds=168)}
    links = ("home_url", "profile_url", "switch_url", "sign_out_url")
    return {
        "nav": [
            {"title": section, "url": f"#{section.lower()}", "current": section == "Rollbacks"}
            for section in NAV_SECTIONS
        ],
        "organisation": {"name": "Motion Mavericks", "pk": ""},
        "version": VERSION,
        "organisations": [{"name": "Motion Mavericks", "id": 1, "current": True}, {"name": "PartPulse", "id": 2}],
        "person": {"name": "Priya Nair", "email": "priya@motion-mavericks.example"},
        "pending_items": [pending_item],
        "shell": dict.fromkeys(links, "#"),
    }
