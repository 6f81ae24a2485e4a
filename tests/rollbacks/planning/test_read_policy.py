"""A draft or an input directs a request with stored credentials only for users who may query connections."""

from __future__ import annotations

import pytest

from apps.deployments.models import MonitoringChange
from apps.deployments.services.lifecycle import change_environment
from apps.playbooks import lifecycle
from apps.rollbacks import proposals
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import PLAYBOOK
from tests.rollbacks.support.dry_run import create_draft, fetch_dry_run
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

PATH = "/admin/feature-flags"
CONDITION = "{path: /admin/feature-flags, json: {smartReplies: {enabled: guess}}}"
HEADER = "version: 1\nslug: read-flags\nname: Read flags\napprovals: {any_of: [founder]}\nsteps:\n"
ROLLBACK_STEP = '  - {name: Roll back, use: hosting.rollback, with: {deployment: "{target.reference}"}}\n'
CHECK_STEP = f"  - {{name: Read, check: {{use: flags.check, with: {CONDITION}}}, on_failure: continue}}\n"
SET_STEP = f"  - {{name: Set, use: flags.set, with: {{method: PUT, path: /other, observed: {CONDITION}}}}}\n"
URL_CHECK_READS = 2  # a content check that fails is repeated as a browser
URL_STEP = f"  - {{name: Read, check: {{path: {PATH}, contains: guess}}, on_failure: continue}}\n"
UNPLANNABLE_STEP = "  - {name: Back up, use: database.safety_copy}\n"
with_both_steps = pytest.mark.parametrize("step", [CHECK_STEP, SET_STEP], ids=["check", "observed state"])


@pytest.fixture
def scenario(scenario):
    """The scenario with an HTTP connection for flags."""
    connection = ConnectionFactory(organisation=scenario.organisation, simulators=scenario.outside, provider="http")
    scenario.environment.connections.filter(role="flags").update(connection=connection)
    return scenario


def build_playbook_with_input(step):
    inputs = "inputs: {path: {title: Path, default: /health}}\n"
    return HEADER + step.replace(PATH, '"{inputs.path}"') + ROLLBACK_STEP + inputs


def start_dry_run(person, revision, *scopes, query=""):
    url = f"/api/v1/playbooks/{revision.playbook.slug}/revisions/{revision.number}/dry-run"
    return make_api_client(person, *scopes).post(f"{url}?service=portal&environment=production{query}")


def get_first_state(response):
    return response.json()["steps"][0]["observations"][0]["state"]


def count_reads(scenario):
    return sum(request["path"].endswith(PATH) for request in scenario.outside.control("requests?slug=http"))


def list_audited_actors():
    return [event.actor_name for event in Event.objects.filter(kind="connection.asked")]


@with_both_steps
@pytest.mark.parametrize("last_step", [ROLLBACK_STEP, UNPLANNABLE_STEP], ids=["complete plan", "partial plan"])
def test_editor_without_query_permission_cannot_direct_a_request(scenario, step, last_step):
    editor = PersonFactory(organisation=scenario.organisation, roles=["governance-liaison"])
    draft = lifecycle.create_draft(scenario.organisation, by=editor, content=HEADER + step + last_step)
    assert get_first_state(fetch_dry_run(editor, draft)) == "unknown"
    assert get_first_state(start_dry_run(editor, draft)) == "unknown"
    assert (count_reads(scenario), list_audited_actors()) == (0, [])


@with_both_steps
def test_draft_request_runs_only_on_post_and_is_audited(scenario, step):
    author, draft = create_draft(scenario, HEADER + step + ROLLBACK_STEP)
    assert get_first_state(fetch_dry_run(author, draft)) == "unknown"
    assert start_dry_run(author, draft, "read").status_code == 403
    assert (count_reads(scenario), list_audited_actors()) == (0, [])
    assert get_first_state(start_dry_run(author, draft)) != "unknown"
    assert (count_reads(scenario), list_audited_actors()) == (1, [author.name])


def test_page_runs_draft_checks_when_the_form_is_submitted(scenario):
    author, draft = create_draft(scenario, HEADER + CHECK_STEP + ROLLBACK_STEP)
    client = sign_in(author)
    url = f"/rollbacks/dry-runs/{draft.playbook.slug}/?revision={draft.number}"
    assert client.get(url).context["dry_run"].has_unknowns
    assert count_reads(scenario) == 0
    for form in ({}, {"incident": scenario.incident.pk}):
        response = client.post(url, {"environment": scenario.environment.pk, **form})
        assert not response.context["dry_run"].has_unknowns
    assert response.context["selected_incident"] == scenario.incident
    assert list_audited_actors() == [author.name, author.name]


def test_published_check_runs_for_any_editor_unless_an_input_directs_it(scenario):
    editor = PersonFactory(organisation=scenario.organisation, roles=["governance-liaison"])
    revision = scenario.publish(build_playbook_with_input(CHECK_STEP))
    assert get_first_state(fetch_dry_run(editor, revision)) == "failed"
    assert get_first_state(start_dry_run(editor, revision, query=f"&input=path={PATH}")) == "unknown"
    assert count_reads(scenario) == 0


@with_both_steps
def test_input_of_a_proposal_directs_a_request_only_with_query_permission(scenario, step):
    revision = scenario.publish(build_playbook_with_input(step))
    specialist = PersonFactory(organisation=scenario.organisation, roles=["security-specialist"])
    options = {"revision": revision, "target": scenario.good, "inputs": {"path": PATH}}
    proposals.prepare(scenario.incident, by=specialist, **options)
    assert count_reads(scenario) == 0
    proposals.prepare(scenario.incident, by=scenario.rae, **options)
    assert (count_reads(scenario), list_audited_actors()) == (1, ["Rae"])


def test_editor_without_query_permission_reads_the_release_but_not_cache_keys(scenario):
    editor = PersonFactory(organisation=scenario.organisation, roles=["governance-liaison"])
    lines = [line for line in PLAYBOOK.splitlines() if "flags_off" not in line]
    draft = lifecycle.create_draft(scenario.organisation, by=editor, content="\n".join(lines))
    rollback_step, cache_step, *_ = fetch_dry_run(editor, draft).json()["steps"]
    assert (rollback_step["observations"][0]["state"], cache_step["observations"][0]["state"]) == ("pending", "unknown")
    assert scenario.outside.control("requests?slug=upstash") == []


def set_site(scenario, headers):
    """Use the HTTP simulator as the site, because it records its requests."""
    url = scenario.environment.connections.get(role="flags").connection.base_url
    change_environment(scenario.environment, by=SYSTEM, public_url=url, monitoring=MonitoringChange(headers=headers))
    scenario.incident.environment.refresh_from_db()


def test_draft_uses_secret_headers_only_with_query_permission_on_post(scenario):
    set_site(scenario, {"X-Bypass": "a-secret-value"})
    editor = PersonFactory(organisation=scenario.organisation, roles=["governance-liaison"])
    author, draft = create_draft(scenario, HEADER + URL_STEP + ROLLBACK_STEP)
    assert get_first_state(start_dry_run(editor, draft)) == "unknown"
    assert get_first_state(fetch_dry_run(author, draft)) == "unknown"
    assert count_reads(scenario) == 0

    start_dry_run(author, draft)
    event = Event.objects.get(kind="environment.queried")
    # Rejected headers leave the check unknown, so it is not repeated.
    assert scenario.outside.control("requests?slug=http")[-1]["status"] == 401
    assert (count_reads(scenario), event.actor_name) == (1, author.name)


@pytest.mark.parametrize(("headers", "read_count"), [({}, URL_CHECK_READS), ({"X-Bypass": "a-secret-value"}, 0)])
def test_input_directs_a_url_check_without_query_permission_only_on_a_public_site(scenario, headers, read_count):
    set_site(scenario, headers)
    revision = scenario.publish(build_playbook_with_input(URL_STEP).replace('"{inputs.path}"', '"/{inputs.path}"'))
    specialist = PersonFactory(organisation=scenario.organisation, roles=["security-specialist"])
    proposals.prepare(
        scenario.incident, by=specialist, revision=revision, target=scenario.good, inputs={"path": PATH[1:]}
    )
    assert count_reads(scenario) == read_count
