"""A new organisation connects a provider, publishes the suggested playbook and runs it on the simulators."""

from __future__ import annotations

from datetime import timedelta
from typing import NamedTuple

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.approvals.break_glass.rule import RECOMMENDED_RULE
from apps.approvals.break_glass.settings import choose_rule
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.votes import list_statements
from apps.playbooks.library import get_definition
from apps.providers.connections import run_connection_check
from apps.releases.tracking.host_polling import poll_host_now
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.engine import loop
from apps.rollbacks.interventions.requests import request_adoption
from apps.rollbacks.outcomes.effects import get_effects
from apps.rollbacks.planning.backup_choices import fetch_backups
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.deployments.factories import EnvironmentFactory
from tests.editor_pages import OpenForm
from tests.playbooks.support.suggestions import publish_suggestion
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.support.hosts import declare_incident
from tests.rollbacks.time_travel import backdate_run
from tests.support.clients import sign_in

pytestmark = pytest.mark.usefixtures("transactional_db", "fast_engine")
MAX_ROUNDS = 60
TIME_STEP = timedelta(seconds=20)


class Case(NamedTuple):
    role: str
    provider: str
    outcome: str = "done"
    colleague_role: str = ""
    host: str = "vercel"
    account: dict[str, object] | None = None  # simulator settings of an account that lacks the action


CASES = [
    Case("flags", "launchdarkly"),
    Case("flags", "posthog", colleague_role="technical-lead"),
    Case("flags", "http"),
    Case("database", "neon", colleague_role="cto"),
    Case("database", "supabase"),
    Case("database", "supabase", "unverified", account={"pitr": False}),
    Case("database", "supabase", "unverified", account={"plan": "free"}),
    Case("backend", "convex"),
    Case("database", "http", "unverified"),
    Case("code", "github", colleague_role="technical-lead"),
    Case("code", "gitlab", "unverified", host="netlify"),
]


@pytest.mark.parametrize("case", CASES, ids=lambda case: f"{case.role}-{case.provider}")
def test_suggested_playbook_runs_to_completion(provider_simulators, case):
    if case.account:
        provider_simulators.update_settings(case.provider, **case.account)
    organisation = OrganisationFactory(has_legacy_approval_defaults=False)
    owner = approver = PersonFactory(organisation=organisation, roles=["admin"])
    choose_rule(organisation, RECOMMENDED_RULE, by=owner)
    hosting, connection = (
        ConnectionFactory(organisation=organisation, simulators=provider_simulators, provider=provider)
        for provider in (case.host, case.provider)
    )
    environment = EnvironmentFactory(
        service__organisation=organisation,
        public_url=f"{provider_simulators.get_url('site')}/motion-mavericks",
        connections={"hosting": hosting},
    )
    if case.colleague_role:
        approver = PersonFactory(organisation=organisation, roles=[case.colleague_role])
    run_connection_check(connection, by=owner)

    client = sign_in(owner)
    connection_url = reverse("providers:connection", args=[connection.pk])
    edit_url = reverse("deployments:change_environment", args=[environment.service.slug, environment.name])
    assert (edit_url in client.get(connection_url).text) == (case.provider != "http")
    saved = OpenForm(client, edit_url, "public_url").submit(**{f"connections_{case.role}": str(connection.pk)})
    assert "Suggested playbooks" in client.get(connection_url).text
    revision = publish_suggestion(client, saved.url)

    environment.refresh_from_db()
    run = propose(revision, poll_host_now(environment), owner)
    request = run.approval_request
    ballot = Ballot("approve", run.plan_hash, accepts=list_statements(request), confirm=request.confirmation_text)
    lifecycle.vote_on_run(run, ballot, by=approver)
    finish(run, provider_simulators)

    assert run.state == "succeeded", list(run.steps.values_list("name", "state", "message"))
    assert [effect.outcome for effect in get_effects(run)] == [case.outcome]
    assert bool(provider_simulators.effects(case.provider)) == (case.provider != "http" and not case.account)


def propose(revision, environment, person):
    values = {
        "flags": "new-share-links",
        "time": (timezone.now() - timedelta(hours=1)).isoformat(timespec="seconds"),
        "backup": "nightly.dump",
        "pull_request": "47",
    }
    definition = get_definition(revision)
    values |= {name: backups[0].reference for name, backups in fetch_backups(environment, definition).items()}
    inputs = {
        field.name: [values[field.name]] if field.kind == "list" else values[field.name] for field in definition.inputs
    }
    incident = declare_incident(environment, person)
    target = proposals.select_target(incident, revision, None)
    return proposals.propose(*proposals.prepare(incident, by=person, revision=revision, target=target, inputs=inputs))


def finish(run, simulators):
    """Advance the run until it stops, completing manual steps and skipping waits."""
    for _ in range(MAX_ROUNDS):
        loop.advance(run.pk)
        run.refresh_from_db()
        step = run.steps.exclude(state="succeeded").order_by("position").first()
        if run.state == "needs_operator" and step.kind == "human":
            request_adoption(run, step.position, by=run.requester, reason="Done", evidence="Seen")
        elif run.state not in ("queued", "running"):
            return
        simulators.advance(TIME_STEP.total_seconds())
        backdate_run(run, TIME_STEP)
