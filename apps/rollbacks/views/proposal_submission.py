"""What the single and the coordinated proposal form share: their incident, and the checks before a plan is stored."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress

from django import forms
from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect

from apps.approvals.requests import hash_content
from apps.core.exceptions import ALLOWED, PermissionResult, deny
from apps.core.forms import clean_or_raise
from apps.deployments.models import Environment
from apps.incidents.impact import get_environment_ids
from apps.incidents.models import Incident
from apps.incidents.permissions import may_declare
from apps.rollbacks.advice.proposal_preview import ProposalPreview
from apps.rollbacks.models import Rollback
from apps.rollbacks.proposals import declaration
from apps.rollbacks.proposals.declaration import ConcurrentDeclarationError, SourceAlert
from apps.web import double_submit
from apps.web.requests import Request

MAX_DECLARATION_RETRIES = 2
UNREVIEWED_MESSAGE = "The plan has been updated and is not proposed yet. Review it, then submit it again."


class SubmissionForm(forms.Form):
    """The requester's reason (`note`), the details of a new incident, and what the page showed."""

    title = forms.CharField(required=False)
    externally_visible = forms.BooleanField(required=False)
    privacy_at_risk = forms.BooleanField(required=False)
    note = forms.CharField(required=False)
    declares_incident = forms.BooleanField(required=False)
    fingerprint = forms.CharField(required=False)


class Submission:
    """A request to a proposal form. `incident` is unsaved if submitting the form declares it."""

    def __init__(
        self,
        request: Request,
        environments: Sequence[Environment],
        named_incident: Incident | None,
        alert: SourceAlert | None,
    ) -> None:
        """Use the incident in the URL (`named_incident`), else an open one, else a new one that is not saved yet."""
        self.request = request
        self.person = request.person
        self.environments = environments
        self.alert = alert
        self.values = clean_or_raise(SubmissionForm(request.POST))
        self.request_reason: str = self.values["note"]
        self.origin_params: dict[str, str] = {}  # query parameters that links to other proposal forms must keep
        if named_incident:
            self.origin_params["incident"] = str(named_incident.pk)
        if alert:
            self.origin_params["alert"] = str(alert.pk)

        self.incident = named_incident or declaration.select_incident(environments, by=self.person, alert=alert)
        self.declares_incident = not declaration.is_declared(self.incident)
        if self.declares_incident:  # submitting the form will save it, with these details
            self.incident.title = " ".join(self.values["title"].split()) or self.incident.title
            self.incident.externally_visible = self.values["externally_visible"]
            self.incident.privacy_at_risk = self.values["privacy_at_risk"]

    @property
    def added_environments(self) -> list[Environment]:
        """The environments that become affected by the incident."""
        affected_ids = [] if self.declares_incident else get_environment_ids(self.incident)
        return [environment for environment in self.environments if environment.pk not in affected_ids]

    @property
    def permission(self) -> PermissionResult:
        """Whether the person may declare an incident in each environment that the incident does not cover yet."""
        for environment in self.added_environments:
            permission = may_declare(self.person, environment)
            if not permission:
                return deny(f"This rollback needs an incident that covers it. {permission.reason}")
        return ALLOWED

    def redirect_if_repeated(self) -> HttpResponse | None:
        """On a double submit of a form that declared an incident, redirect to the rollback that it already proposed."""
        if self.declares_incident:  # there is still no incident, so no earlier submission has succeeded
            return None
        page_offered_to_declare = self.values["declares_incident"]
        if not page_offered_to_declare:
            return None
        runs = Rollback.objects.filter(incident=self.incident, requester=self.person, environment__in=self.environments)
        run = runs.first_open()
        if run is None:
            return None
        messages.info(self.request, f"You have already proposed {run.group_or_self.reference}.")
        return redirect(run.group_or_self)

    def compute_fingerprint(self, previews: Sequence[ProposalPreview]) -> str:
        """Return a hash of the incident and plans on the page, to detect on submission that they have changed."""
        incident_key = "" if self.declares_incident else str(self.incident.pk)
        fingerprints = sorted(preview.fingerprint for preview in previews)
        return hash_content(" ".join([incident_key, *fingerprints]).encode())

    def was_reviewed(self, previews: Sequence[ProposalPreview]) -> bool:
        """Return whether the submitted page showed these plans. This prevents mistakes and is not an access check."""
        fingerprint: str = self.values["fingerprint"]
        return not fingerprint or fingerprint == self.compute_fingerprint(previews)

    def store_incident(self) -> Incident:
        """Save the incident if it is new, and return it.

        Call it first in the proposal's transaction: its lock against double submits must precede any other lock.
        """
        double_submit.lock_submissions(self.person)
        if not self.declares_incident:
            return self.incident
        return declaration.declare(self.incident, by=self.person, alert=self.alert)


def retry_concurrent_declaration(handler: Callable[[Request], HttpResponse], request: Request) -> HttpResponse:
    """Handle the request, and start again if another incident was declared during planning."""
    for _ in range(MAX_DECLARATION_RETRIES):
        with suppress(ConcurrentDeclarationError):
            return handler(request)
    return handler(request)  # the last attempt lets the error propagate
