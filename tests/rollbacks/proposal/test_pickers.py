"""A proposal's inputs are chosen from lists, which follow from the parameters that the steps pass them to."""

from __future__ import annotations

import re
from datetime import timedelta
from html import unescape

import pytest
from django.urls import reverse
from playwright.sync_api import expect

from apps.accounts.grants import create_group, sync_permissions
from apps.accounts.models import Role
from apps.accounts.permission_codes import PROPOSE, SEE, SEE_INTERNAL
from apps.databases.models import SchemaSource
from apps.databases.observed_changes import append_change
from apps.databases.reading import read_now
from apps.deployments.models import Deployment, EnvironmentConnection
from apps.incidents.models import Incident
from apps.providers.connections import load_config
from apps.providers.registry import get_provider
from apps.rollbacks.models import Rollback
from rollback_portal.adapters.github.client import get_json
from rollback_portal.sdk.shared.catalogue.changes import SchemaChange, Severity
from tests.accounts.browser import localhost_site, open_page, sign_in_with_password
from tests.accounts.factories import PersonFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.support.uncommitted import scenario
from tests.stories.cast import list_accessibility_issues
from tests.support.clients import sign_in

pytestmark = pytest.mark.core

__all__ = ["scenario"]

SCHEMA_WARNING = "May include the latest schema change"
PLAYBOOK = """
version: 1
slug: %s
name: Fix
keeps_release: true
approvals: {all_of: [founder]}
inputs: {item: {title: Item, kind: %s, required: true}}
steps:
  - {name: Apply the fix, use: %s, with: {%s: "%s"}}
"""


def publish(scenario, use="flags.flags_off", parameter="flags", kind="list", value="{inputs.item}"):
    """Publish a playbook with one step and one input, and return the URL of its proposal."""
    slug = use.partition(".")[2].replace("_", "-")
    scenario.publish(PLAYBOOK % (slug, kind, use, parameter, value))
    return f"/rollbacks/new/?incident={scenario.incident.pk}&playbook={slug}"


def connect(scenario, role, provider):
    connection = ConnectionFactory(organisation=scenario.organisation, simulators=scenario.outside, provider=provider)
    EnvironmentConnection.objects.update_or_create(
        organisation=scenario.organisation,
        environment=scenario.environment,
        role=role,
        defaults={"connection": connection},
    )
    return load_config(connection)


def get_choices(person, url):
    return sign_in(person).get(f"{url}&choices=item", headers={"HX-Request": "true"})


def list_values(response):
    return [row.choice.value for row in response.context["rows"]]


@pytest.mark.parametrize(
    ("role", "provider", "use", "parameter", "kind", "expected"),
    [
        ("code", "gitlab", "code.revert_pull_request", "pull_request", "number", "!47 "),
        ("code", "github", "hosting.build", "branch", "text", 'value="main"'),
        ("code", "gitlab", "hosting.build", "branch", "text", 'value="main"'),
        ("flags", "posthog", "flags.flags_off", "flags", "list", "On → Off"),
        ("flags", "launchdarkly", "flags.flags_on", "flags", "list", "Already on"),
        ("hosting", "vercel", "hosting.roll_back_variable", "variable", "text", "SHARE_SIGNING_KEY_ID"),
        ("hosting", "vercel", "hosting.redeploy", "deployment", "text", "v2.31.0 (live)"),
        ("paging", "pagerduty", "paging.resolve", "incident", "text", "#411 "),
        ("backend", "convex", "backend.import_snapshot", "snapshot", "text", "Latest before the incident"),
        ("database", "neon", "database.restore", "time", "time", "A minute before the incident’s start time"),
    ],
)
def test_parameter_decides_the_choices(scenario, role, provider, use, parameter, kind, expected):
    connect(scenario, role, provider)
    response = get_choices(scenario.rae, publish(scenario, use, parameter, kind))
    assert response.context["problem"] == ""
    assert expected in response.text


def test_coordinated_and_dry_run_forms_list_choices(scenario):
    connect(scenario, "flags", "launchdarkly")
    publish(scenario)
    client = sign_in(PersonFactory(organisation=scenario.organisation, roles=["admin", "incident-commander"]))
    row = scenario.environment.pk
    values = {"incident": scenario.incident.pk, "row": row, f"{row}-selected": "on", f"{row}-playbook": "flags-off"}
    for page in (
        client.post(reverse("rollbacks:new_group"), {**values, "refresh": "1"}),
        client.get(reverse("rollbacks:dry_run", args=["flags-off"]), {"environment": row}),
    ):
        [url] = re.findall(r'hx-get="([^"]+choices=item)"\s+hx-trigger', page.text)
        assert "On → Off" in client.get(unescape(url), headers={"HX-Request": "true"}).text


def test_input_that_is_only_part_of_a_value_has_no_picker(scenario):
    url = publish(scenario, "hosting.roll_back_variable", "variable", "text", "APP_{inputs.item}")
    assert get_choices(scenario.rae, url).status_code == 404


def test_check_parameter_lists_the_deployed_migrations(scenario):
    connect(scenario, "database", "supabase")
    migrations = [{"id": name, "kind": "additive", "reversible": True} for name in ("0001_links", "0002_keys")]
    Deployment.objects.filter(pk=scenario.bad.pk).update(migrations=migrations)
    check = '  - {name: Check, check: {use: database.migration_applied, with: {migration: "{inputs.item}"}}}'
    scenario.publish(PLAYBOOK % ("migration", "text", "cache.delete_prefix", "prefix", "share:") + check)
    response = get_choices(scenario.rae, f"/rollbacks/new/?environment={scenario.environment.pk}&playbook=migration")
    assert list_values(response) == ["0002_keys", "0001_links"]


def test_pull_requests_of_the_live_release_come_first(scenario):
    config = connect(scenario, "code", "github")
    newer, live, previous, *_ = get_json(config, "/pulls", {"state": "closed"})
    Deployment.objects.filter(pk=scenario.bad.pk).update(commit=live["merge_commit_sha"])
    Deployment.objects.filter(pk=scenario.good.pk).update(commit=previous["merge_commit_sha"])
    response = get_choices(scenario.rae, publish(scenario, "code.revert_pull_request", "pull_request", "number"))
    assert [(int(row.choice.value), row.is_in_release) for row in response.context["rows"][:2]] == [
        (live["number"], True),
        (newer["number"], False),
    ]


def test_snapshots_are_placed_relative_to_the_incident(scenario):
    scenario.outside.update_settings("supabase", pitr=False)
    latest, earlier, *_ = get_provider("supabase").backups(connect(scenario, "database", "supabase"))
    Incident.objects.filter(pk=scenario.incident.pk).update(started_at=latest.made_at - timedelta(hours=1))
    response = get_choices(scenario.rae, publish(scenario, "database.restore_backup", "backup", "number"))
    assert response.context["last_before_incident"].choice.value == earlier.reference
    _, latest_axis, earlier_axis, *_ = response.context["axes"]
    assert 0 < earlier_axis.selection < earlier_axis.incident < latest_axis.selection < 100
    assert earlier_axis.row.loss - latest_axis.row.loss == latest.made_at - earlier.made_at


def test_restore_points_after_the_last_read_without_a_change_are_marked(scenario):
    scenario.outside.update_settings("supabase", pitr=False)
    latest, *_ = get_provider("supabase").backups(connect(scenario, "database", "supabase"))
    url = publish(scenario, "database.restore_to_time", "time", "time")
    assert "schema has not been read" in get_choices(scenario.rae, url).text

    read_now(scenario.environment)
    read_at = latest.made_at - timedelta(hours=1)
    change = SchemaChange("column:public.orders.note", "column_removed", Severity.MAY_BREAK, "")
    SchemaSource.objects.update(recent_changes=append_change([], [change], read_at, scenario.bad.released_at))
    response = get_choices(scenario.rae, url)
    assert response.context["rows"][0].choice.timestamp == read_at.replace(microsecond=0)
    assert "Schema last read without the change to orders.note" in response.text
    assert "was released" not in response.text
    assert "checked" not in response.text
    assert response.text.count(SCHEMA_WARNING) == 1  # on the incident's time
    backups = get_choices(scenario.rae, publish(scenario, "database.restore_backup", "backup", "number"))
    assert backups.text.count(SCHEMA_WARNING) == 1


def test_form_does_not_wait_for_the_list_and_a_failure_is_reported(scenario):
    url = publish(scenario)
    scenario.outside.inject_fault("status", slug="launchdarkly", status=403, reads=None, times=99)
    assert 'name="input-item"' in sign_in(scenario.rae).get(url).text
    assert scenario.outside.journal("launchdarkly") == []
    response = get_choices(scenario.rae, url)
    assert (response.status_code, list_values(response)) == (200, [])
    assert response.context["problem"]


def test_list_is_a_page_of_links_without_javascript(scenario):
    response = sign_in(scenario.rae).get(f"{publish(scenario)}&choices=item")
    assert "input-item=new-share-links" in response.text


def test_permissions_limit_the_list(scenario):
    def create_person(slug, *permissions):
        role = Role.objects.create(
            organisation=scenario.organisation, slug=slug, name=slug, permission_codes=[SEE, *permissions]
        )
        role.group = create_group(role)
        role.save()
        sync_permissions([role])
        return PersonFactory(organisation=scenario.organisation, roles=[slug])

    url = publish(scenario)
    assert set(list_values(get_choices(scenario.rae, url))) > set(scenario.bad.flags)
    assert list_values(get_choices(create_person("proposer", SEE_INTERNAL, PROPOSE), url)) == scenario.bad.flags
    assert get_choices(create_person("reader", SEE_INTERNAL), url).status_code == 403
    assert get_choices(create_person("contractor", PROPOSE), url).status_code == 404
    assert get_choices(PersonFactory(roles=["incident-commander"]), url).status_code == 404


@pytest.mark.usefixtures("transactional_db")
@pytest.mark.story
def test_chosen_and_typed_flags_are_proposed(scenario, settings, monkeypatch):
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")  # Playwright runs an event loop in this thread
    publish(scenario)
    variable_url = publish(scenario, "hosting.roll_back_variable", "variable", "text")
    with localhost_site(settings) as base_url, open_page(base_url) as page:
        sign_in_with_password(page, scenario.rae.email)
        scenario.outside.inject_fault("status", slug="launchdarkly", status=403, reads=None, times=1)
        page.goto(variable_url)
        expect(page.get_by_role("radio", name="SHARE_SIGNING_KEY_ID", include_hidden=True)).to_be_attached()
        page.locator("select[name=playbook]").select_option("flags-off")
        expect(page.get_by_role("button", name="Retry")).to_be_visible()
        page.get_by_label("Item").fill("share-signing-v2")
        page.get_by_role("button", name="Retry").click()
        expect(page.get_by_role("checkbox", name="share-signing-v2")).to_be_checked()
        page.get_by_role("checkbox", name="new-share-links").check()
        expect(page.locator("[data-planned-effect]")).to_contain_text(["new-share-links"])
        assert list_accessibility_issues(page) == []
        page.get_by_role("button", name="Request approval").click()
        expect(page.locator("[data-rollback-state]").first).to_be_attached()
    assert Rollback.objects.get().inputs == {"item": ["share-signing-v2", "new-share-links"]}


def test_commit_list_has_each_deployed_commit_once(scenario):
    connect(scenario, "code", "github")
    scenario.environment.deployments.update(commit="a" * 40)
    Deployment.objects.filter(pk=scenario.bad.pk).update(commit="b" * 40)
    response = get_choices(scenario.rae, publish(scenario, "code.reset_branch", "commit", "text"))
    assert list_values(response) == ["b" * 40, "a" * 40]
