"""The credentials check: shared, quiet connection checks, what their failures mean, and expiry."""

from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from django.db import connections as database_connections
from django.db.models import F
from django.urls import reverse
from django.utils import timezone

from apps.deployments.models import Environment
from apps.providers import events
from apps.providers.connections import checking
from apps.providers.connections import lifecycle as connections
from apps.providers.models import Connection
from apps.readiness.evaluation import evaluate
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import EnvironmentFactory
from tests.providers.factories import ConnectionFactory
from tests.readiness.breakages import ROLLBACK_STEP, get_connection, replace_token, use_playbook, use_steps
from tests.readiness.support.evaluation import evaluate_check
from tests.rollbacks.conftest import scenario
from tests.rollbacks.support.shared_setup import shared_setup
from tests.support.clients import make_api_client, sign_in

__all__ = ["scenario"]


@pytest.fixture(autouse=True)
@shared_setup
def _use_playbook(scenario):
    use_playbook(scenario)


@pytest.fixture
def checked_providers(monkeypatch):
    """The provider of each connection check that runs."""
    slugs, run_provider_check = [], checking.run_provider_check

    def record(connection):
        slugs.append(connection.provider)
        return run_provider_check(connection)

    monkeypatch.setattr(checking, "run_provider_check", record)
    return slugs


def check(environment, **options):
    return evaluate_check(environment, "credentials", **options)


def age_checks(**duration):
    Connection.objects.update(checked_at=F("checked_at") - timedelta(**duration))


def count_check_events():
    return Event.objects.filter(kind=events.CHECKED.name).count()


def test_each_used_connection_is_checked_once_without_events_or_side_effects(scenario, checked_providers):
    shared = {link.role: link.connection for link in scenario.environment.connections.all()}
    other_environment = EnvironmentFactory(service=scenario.environment.service, name="eu", connections=shared)

    [result] = check(scenario.environment)
    check(other_environment)

    assert result.state == "ready"
    assert {"launchdarkly", "slack", "upstash", "vercel"} <= set(checked_providers)
    assert len(checked_providers) == len(set(checked_providers))
    checked_providers.clear()
    age_checks(hours=2)
    evaluate(Environment.objects.get(pk=scenario.environment.pk))
    assert sorted(checked_providers) == ["launchdarkly", "slack", "upstash", "vercel"], "no step pages anyone"
    assert count_check_events() == 0
    assert scenario.outside.journal() == []


def test_concurrent_evaluations_share_one_check(scenario, checked_providers):
    connection, since = get_connection(scenario, "chat"), timezone.now()

    def ensure_checked(_):
        try:
            return checking.ensure_checked(connection, since=since).check_ok
        finally:
            database_connections.close_all()

    with ThreadPoolExecutor(4) as executor:
        assert list(executor.map(ensure_checked, range(4))) == [True] * 4
    assert checked_providers == ["slack"]


def test_token_of_a_message_step_is_reported_and_logged_only_when_it_changes(scenario):
    chat = get_connection(scenario, "chat")
    check(scenario.environment)
    scenario.outside.inject_fault("status", slug="slack", status=401, reads=None, times=999)
    assert check(scenario.environment)[0].state == "ready", "the recent check is reused"

    for _ in range(2):
        [result] = check(scenario.environment, is_requested=True)
        assert (result.state, result.cause) == ("at_risk", f"credentials:{chat.pk}")
        assert result.fix.url == reverse("providers:connection", args=[chat.pk], fragment="credentials")
        assert count_check_events() == 1

    scenario.outside.control("faults", method="DELETE")
    age_checks(minutes=2)
    assert check(scenario.environment)[0].state == "ready"
    assert count_check_events() == 2


@pytest.mark.parametrize(("status", "state"), [(401, "not_ready"), (403, "not_ready"), (503, "unknown")])
def test_failure_that_polling_sees_overrides_a_recent_check(scenario, status, state):
    check(scenario.environment)
    scenario.outside.inject_fault("status", slug="vercel", status=status, reads=True, times=999)
    [result] = check(scenario.environment)
    assert (result.state, result.cause) == (state, f"credentials:{get_connection(scenario, 'hosting').pk}")

    scenario.outside.control("faults", method="DELETE")
    if status == 403:  # a poll does not need every permission that the check does
        age_checks(minutes=2)
    assert check(scenario.environment)[0].state == "ready"


@pytest.mark.parametrize("status", [429, 503])
def test_inconclusive_check_keeps_a_rejection_until_the_credentials_are_replaced(scenario, status):
    scenario.outside.inject_fault("status", slug="launchdarkly", status=401, reads=True, times=999)
    [rejection] = check(scenario.environment)
    scenario.outside.control("faults", method="DELETE")
    scenario.outside.inject_fault("status", slug="launchdarkly", status=status, reads=True, times=999)
    for _ in range(2):
        assert check(scenario.environment, is_requested=True) == [rejection]
    assert (rejection.state, len(get_connection(scenario, "flags").findings)) == ("not_ready", 2)

    replace_token(scenario, "flags")
    assert [result.state for result in check(scenario.environment)] == ["unknown"]


def test_outage_that_hides_the_data_loss_of_a_step_is_unknown(scenario):
    use_steps(scenario, ROLLBACK_STEP, "{name: Flush, use: cache.flush}")
    scenario.outside.inject_fault("status", slug="upstash", status=503, reads=None, times=999)
    assert {result.state for result in evaluate(scenario.environment)} == {"ready", "unknown"}


def test_write_permission_is_needed_only_where_a_step_writes(scenario):
    scenario.outside.update_settings("vercel", rights="read")
    assert check(scenario.environment)[0].state == "not_ready"

    use_steps(scenario, '{name: Turn off, use: flags.flags_off, with: {flags: "{release.flags}"}}')
    assert check(scenario.environment)[0].state == "ready"


def test_ready_result_names_the_connections_whose_write_permission_is_unproven(scenario):
    paging, hosting = get_connection(scenario, "paging"), get_connection(scenario, "hosting")
    use_steps(scenario, ROLLBACK_STEP, "{name: Page, use: paging.trigger, with: {summary: Rolled back}}")
    [result] = check(scenario.environment)
    assert result.state == "ready"
    assert (result.message.count(f"“{paging.name}”"), result.message.count(f"“{hosting.name}”")) == (2, 1)
    assert scenario.outside.journal() == []


@pytest.mark.core
def test_reported_expiry_is_at_risk_from_two_weeks_before_and_outlasts_an_outage(scenario):
    cause = f"credentials_expiry:{get_connection(scenario, 'hosting').pk}"
    scenario.outside.update_settings("vercel", token_days=15)
    assert check(scenario.environment)[0].state == "ready"

    scenario.outside.update_settings("vercel", token_days=13)
    [result] = check(scenario.environment, is_requested=True)
    assert (result.state, result.cause) == ("at_risk", cause)

    scenario.outside.inject_fault("status", slug="vercel", status=503, reads=True, times=999)
    assert {result.cause: result.state for result in check(scenario.environment)}[cause] == "at_risk"


def test_entered_expiry_date_applies_until_the_credentials_are_replaced(scenario):
    flags = get_connection(scenario, "flags")
    admin = PersonFactory(organisation=scenario.organisation, roles=["admin"])
    expires_on = (timezone.now() + timedelta(days=10)).date().isoformat()

    def patch(person, value):
        path, body = f"/api/v1/connections/{flags.pk}", {"credentials_expire_on": value}
        return make_api_client(person).patch(path, body, content_type="application/json")

    assert patch(scenario.rae, expires_on).status_code == 403
    assert patch(admin, "soon").status_code == 422
    assert patch(admin, expires_on).json()["credentials_expire_on"] == expires_on
    assert Connection.objects.get(pk=flags.pk).version == flags.version, "approved plans stay valid"
    assert [result.cause for result in check(scenario.environment)] == [f"credentials_expiry:{flags.pk}"]
    assert patch(admin, None).json()["credentials_expire_on"] is None

    patch(admin, expires_on)
    connections.update(flags, by=SYSTEM, credentials=scenario.outside.account("launchdarkly")["credentials"])
    assert check(scenario.environment)[0].state == "ready"


def test_expiry_date_is_entered_on_the_edit_page(scenario):
    flags = get_connection(scenario, "flags")
    client = sign_in(PersonFactory(organisation=scenario.organisation, roles=["admin"]))
    url = reverse("providers:edit_connection", args=[flags.pk])
    form = {f"settings_{name}": value for name, value in flags.settings.items()}

    response = client.post(url, {**form, "name": flags.name, "base_url": flags.base_url, "expires_on": "2031-05-06"})

    assert response.status_code == 302
    assert 'value="2031-05-06"' in client.get(url).text


def test_result_for_replaced_credentials_is_discarded(scenario, monkeypatch):
    run_provider_check = checking.run_provider_check

    def check_and_replace(connection):
        findings = run_provider_check(connection)
        if connection.provider == "slack":
            replace_token(scenario, "chat")
        return findings

    monkeypatch.setattr(checking, "run_provider_check", check_and_replace)
    assert [result.state for result in check(scenario.environment)] == ["unknown"]
    assert get_connection(scenario, "chat").checked_at is None


@pytest.mark.parametrize(("plan", "state"), [("free", "at_risk"), ("hobby", "ready")])
def test_hosting_plan_that_may_refuse_a_rollback_is_a_risk(scenario, plan, state):
    scenario.outside.update_settings("railway", plan=plan)
    railway = ConnectionFactory(organisation=scenario.organisation, simulators=scenario.outside, provider="railway")
    scenario.environment.connections.filter(role="hosting").update(connection=railway)
    assert [result.state for result in check(scenario.environment)] == [state]
