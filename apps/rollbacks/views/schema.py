"""The page that shows an environment's schema changes since a target, and manages its exemptions."""

from __future__ import annotations

from uuid import UUID

from django import forms
from django.contrib import messages
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.urls import reverse
from django.utils.text import capfirst
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.dual_control import PendingChange, list_pending_changes
from apps.approvals.views import describe_effect_on
from apps.core.forms import capture_form_errors
from apps.databases import exemptions, reading, setup
from apps.databases.migration_exemptions import has_lapsed
from apps.databases.models import MAX_REASON_LENGTH, MIGRATION_EXEMPTION_KINDS, ExemptionKind, SchemaExemption
from apps.deployments.models import Environment
from apps.deployments.permissions import may_manage_services, may_see_releases
from apps.deployments.services import require_active
from apps.deployments.views import get_environment_or_404, redirect_if_renamed
from apps.providers.models import Connection
from apps.providers.permissions import may_connect
from apps.releases.targets import get_by_identifier
from apps.rollbacks.advice.schema_report import SchemaReport, build_report
from apps.web.edits import with_infrastructure_lock
from apps.web.requests import Request
from apps.web.rest_api import get_or_404, resolve_reference
from rollback_portal.sdk.capabilities.catalogue import get_object_name


class ExemptionForm(forms.Form):
    """Offers the exemptions that would change the report. See `_list_statements` for a `statement`."""

    statement = forms.ChoiceField(label="Exemption")
    all_releases = forms.BooleanField(label="Apply to every release, including future ones", required=False)
    reason = forms.CharField(label="Reason", max_length=MAX_REASON_LENGTH)

    def __init__(self, environment: Environment, report: SchemaReport, data: QueryDict | None = None) -> None:
        """Offer the exemptions that would change the schema report, such as "v1.2 does not use this column"."""
        super().__init__(data)
        self.target = report.target
        self.statements = _list_statements(environment, report)
        choices = list(self.statements.items())
        if len(choices) > 1:  # preselect nothing, because the first choice may exempt a whole table
            choices.insert(0, ("", "Select an exemption"))
        self.fields["statement"] = forms.ChoiceField(label="Exemption", choices=choices)
        if not report.changes:  # the choice of releases applies only to an exemption for a schema change
            del self.fields["all_releases"]

    def build_request(self) -> exemptions.ExemptionRequest:
        """Return the exemption that the valid form describes."""
        statement = self.cleaned_data["statement"]
        reason = self.cleaned_data["reason"]
        if statement == ExemptionKind.NO_DATABASE:
            return exemptions.ExemptionRequest(ExemptionKind.NO_DATABASE, reason)
        kind, _, migration = statement.partition(":")
        if kind in MIGRATION_EXEMPTION_KINDS:
            return exemptions.ExemptionRequest(ExemptionKind(kind), reason, migration=migration)
        deployment = None if self.cleaned_data["all_releases"] else self.target
        if statement == ExemptionKind.NO_STARTUP_MIGRATIONS:
            return exemptions.ExemptionRequest(ExemptionKind.NO_STARTUP_MIGRATIONS, reason, deployment=deployment)
        return exemptions.ExemptionRequest(ExemptionKind.UNUSED_OBJECT, reason, statement, deployment)


@require_GET
@redirect_if_renamed
def schema_detail(request: Request, slug: str, name: str) -> HttpResponse:
    """Show the verdict on the selected target, the databases and the exemptions."""
    environment = get_environment_or_404(request, slug, name)
    may_see_releases(request.person, environment).raise_if_denied()
    report = _build_report(request, environment)
    return _render_page(request, environment, report, ExemptionForm(environment, report))


@require_POST
def create_read(request: Request, slug: str, name: str) -> HttpResponse:
    """Read the environment's databases. The page then shows the time of each read, or its error."""
    environment = _get_managed_environment(request, slug, name)
    report = _build_report(request, environment)
    reading.read_now(environment)
    return _redirect_to_page(environment, report)


@require_POST
def create_exemption(request: Request, slug: str, name: str) -> HttpResponse:
    """Record an exemption, or request a second user's approval for it."""
    environment = _get_managed_environment(request, slug, name)
    report = _build_report(request, environment)
    form = ExemptionForm(environment, report, request.POST)
    if form.is_valid():
        with capture_form_errors(form):
            result = exemptions.record_exemption(environment, form.build_request(), by=request.person)
            if isinstance(result, PendingChange):
                messages.info(request, result.message)
            else:
                messages.success(request, f"Recorded that {result.statement}.")
            return _redirect_to_page(environment, report)
    return _render_page(request, environment, report, form, status=422)


@require_POST
def revoke_exemption(request: Request, pk: UUID) -> HttpResponse:
    exemption = get_or_404(SchemaExemption, request, pk=pk)
    exemptions.revoke_exemption(exemption, by=request.person)
    messages.success(request, "The exemption was revoked.")
    return redirect("schema:detail", exemption.environment.service.slug, exemption.environment.name)


@require_POST
@with_infrastructure_lock
def enable_warnings(request: Request, connection_id: UUID) -> HttpResponse:
    """Assign a connection that can read a schema to the selected environment."""
    may_manage_services(request.person).raise_if_denied()
    connection = get_or_404(Connection.objects.active_in(request.organisation), request, pk=connection_id)
    environment = resolve_reference(Environment, request, "environment", pk=request.POST.get("environment", ""))
    setup.enable_warnings(environment, connection, by=request.person)
    messages.success(request, f"“{connection.name}” was assigned. Schema warnings start with the next release.")
    if effect := describe_effect_on(request.person, environment.pk):
        messages.info(request, effect)
    return redirect("schema:detail", environment.service.slug, environment.name)


def _get_managed_environment(request: Request, slug: str, name: str) -> Environment:
    environment = get_environment_or_404(request, slug, name)
    exemptions.may_manage_exemptions(request.person, environment).raise_if_denied()
    require_active(environment)
    return environment


def _build_report(request: Request, environment: Environment) -> SchemaReport:
    identifier = request.GET.get("target", "").strip()
    target = get_by_identifier(environment, identifier, query_host=False) if identifier else None
    return build_report(environment, target)


def _list_statements(environment: Environment, report: SchemaReport) -> dict[str, str]:
    """Return the choices, as value → label, with which a user can dismiss the report's schema warnings.

    A value is an exemption kind, `KIND:MIGRATION`, or the key of a schema object that the target does not use.
    """
    statements = {}
    for migration in report.verdict.breaking_migrations if report.verdict else ():
        for kind in MIGRATION_EXEMPTION_KINDS:
            statement = SchemaExemption(kind=kind, migration=migration.id).statement
            statements[f"{kind}:{migration.id}"] = capfirst(statement)
    if not statements and not exemptions.has_database_connection(environment):
        is_recorded = exemptions.is_confirmed_without_database(environment.pk)
        return {} if is_recorded else {ExemptionKind.NO_DATABASE.value: "This environment has no database"}
    risky_findings = [finding for finding in report.changes if finding.may_break or finding.is_unknown]
    for finding in risky_findings:
        if finding.is_about_history:  # a change to the table of applied migrations
            statements[ExemptionKind.NO_STARTUP_MIGRATIONS.value] = f"{report.target} runs no migrations at start-up"
            continue
        for key in finding.change.affected_keys:
            statements[key] = f"{report.target} does not use {get_object_name(key)}"
    return statements


def _render_page(
    request: Request, environment: Environment, report: SchemaReport, form: ExemptionForm, status: int = 200
) -> HttpResponse:
    context = {
        "environment": environment,
        "report": report,
        "schema_verdict": report.verdict.as_json(max_changes=None) if report.verdict else None,
        "no_database_record": exemptions.find_no_database_record(environment.pk),
        "setup_step": None if report.databases else setup.find_setup_step(environment),
        "may_connect": may_connect(request.person),
        "lapsed_exemptions": list(filter(has_lapsed, report.exemptions)),
        "form": form,
        "may_manage": exemptions.may_manage_exemptions(request.person, environment) and not environment.archived_at,
        "pending_changes": list_pending_changes(environment),
    }
    return render(request, "rollbacks/schema.html", context, status=status)


def _redirect_to_page(environment: Environment, report: SchemaReport) -> HttpResponse:
    url = reverse("schema:detail", args=[environment.service.slug, environment.name])
    return redirect(f"{url}?target={report.target.pk}" if report.target else url)
