"""The component gallery: the shared components with sample data, for developers. Does not use the database."""

from __future__ import annotations

from datetime import datetime, timedelta

from django import forms
from django.contrib.auth.decorators import login_not_required
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.utils import timezone

from apps.deployments.models import Environment, Service
from apps.portal.templatetags.marks import MARKS
from apps.web import decision_panel as panel

STATUS_KINDS = ("health", "verification", "readiness", "step", "rollback")
SAMPLE_DECISION = panel.DecisionPanel(
    id="sample",
    header=panel.Header(icon="undo-2", title="Roll back Uploads API eu to v2.30.4", caption="Recommended next step"),
    why=panel.Why(headline="v2.31.0 failed verification.", signals=(panel.Signal("Error rate", "0.1%", "34.7%"),)),
    changes=panel.Changes(
        transitions=(panel.Transition(source="v2.31.0", target="v2.30.4"),),
        facets=panel.Facets(code=panel.Facet("Removes 7 commits"), flags=panel.NO_CHANGE),
    ),
    risks=panel.Risks(
        (
            panel.Risk(panel.RiskRank.WARNING, "v2.30.4 is 18 days old.", "Check that it still works."),
            panel.Risk(panel.RiskRank.DATA_LOSS, "New share links will stop working."),
        )
    ),
    primary=panel.Action("Review plan", url="#content"),
)


class SampleForm(forms.Form):
    """One field of each kind."""

    severity = forms.ChoiceField(choices=[("P1", "P1"), ("P2", "P2")])
    title = forms.CharField(help_text="Stakeholders see this.")
    timeout = forms.IntegerField(min_value=5, error_messages={"min_value": "Enter at least 5 seconds."})
    audience = forms.ChoiceField(choices=[("internal", "Internal"), ("public", "Public")], widget=forms.RadioSelect)
    notify = forms.BooleanField(label="Notify stakeholders", required=False)


@login_not_required
def gallery(request: HttpRequest, page: str = "") -> HttpResponse:
    """Show the gallery. The URLs of its former subpages redirect to it."""
    if page:
        return redirect("gallery")
    return render(request, "gallery.html", build_sample_context(timezone.now()))


def build_sample_context(now: datetime) -> dict[str, object]:
    """Return the gallery's sample data."""
    form_data = {"severity": "P1", "title": "Share links fail", "timeout": 0, "audience": "internal", "notify": True}
    return {
        "decision": SAMPLE_DECISION,
        "due_at": now + timedelta(seconds=205),
        "environment": Environment(service=Service(name="Uploads API"), name="eu"),
        "form": SampleForm(form_data),
        "states_by_kind": {kind: list(MARKS[kind]) for kind in STATUS_KINDS},
    }
