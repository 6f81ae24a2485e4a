"""A step that its connection cannot run becomes a manual step before approval, under the same rules."""

from dataclasses import replace
from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.ballot import Ballot
from apps.approvals.rule_lifecycle import create_rule
from apps.deployments.freezes import start_freeze
from apps.deployments.models import EnvironmentConnection
from apps.drills.unattended.preconditions import get_plan_blocker
from apps.playbooks.printing.elements import parse_instructions
from apps.providers.connections import lifecycle as connections
from apps.providers.models import Connection
from apps.providers.registry import get_provider
from apps.readiness.evaluation import evaluate
from apps.rollbacks import proposals
from apps.rollbacks.engine import loop
from apps.rollbacks.interventions import requests
from apps.rollbacks.interventions.manual_fallback import get_manual_fallback
from apps.rollbacks.lifecycle import vote_on_run
from apps.rollbacks.outcomes.effects import get_effects
from apps.rollbacks.planning import list_remarks
from apps.rollbacks.planning.plan_types import load_plan, parse_plan
from apps.timeline.audit_log import SYSTEM
from rollback_portal.client.watching import Screen, list_instruction_lines
from rollback_portal.sdk.contract import Availability, AvailabilityResult, ManualProcedure, ProviderError, Risk
from tests.accounts.factories import PersonFactory
from tests.adapters.support.foreign import RESTORE, ForeignProvider, running_vendor
from tests.db_triggers import constraints_disabled
from tests.errors import raises_code
from tests.html import compact_html
from tests.providers.factories import ConnectionFactory
from tests.readiness.breakages import use_steps
from tests.rollbacks.conftest import deploy_externally
from tests.rollbacks.support.availability import REASON, mark_unavailable
from tests.rollbacks.support.dry_run import create_draft, fetch_dry_run
from tests.rollbacks.support.team_of_one import make_team_of_one
from tests.rollbacks.support.uncommitted import scenario
from tests.rollbacks.time_travel import backdate_rows
from tests.support.clients import make_api_client, sign_in

__all__ = ["scenario"]

SWITCH = '{name: Switch, use: hosting.rollback, with: {deployment: "{target.reference}"}}'
FLAGS = "{name: Flags, use: flags.flags_off, with: {flags: [new-share-links, share-signing-v2]}}"
COPY = '{name: Copy, use: database.copy, with: {point: "2026-03-01T02:15:00Z"}}'
RESTORE_STEP = '{name: Restore, use: database.restore, with: {point: "2026-03-01T02:15:00Z"}}'
CHECK = "{name: Healthy, check: {use: database.health, with: {part: api}}}"
KEY_COUNT = "{name: Keys, check: {use: cache.key_count, with: {at_least: 0}}}"
BACKUP = "{name: Backup, use: cache.backup, with: {name: before}}"
URL = "https://console.example/deployments"


def build_playbook(*steps, approvals="approvals: {all_of: [founder, client-success-lead]}"):
    header = f"version: 1\nslug: custom\nname: Custom\n{approvals}\nsteps:\n"
    return header + "\n".join(f"  - {step}" for step in steps)


def extend(step, fields):
    return f"{step[:-1]}, {fields}}}"


def plan(scenario, revision):
    _, draft = proposals.prepare(scenario.incident, by=scenario.rae, revision=revision, target=scenario.good, inputs={})
    return draft


def list_kinds(draft):
    return [step["kind"] for step in draft.steps]


def complete(scenario, rollback, position=1):
    requests.request_adoption(rollback, position, by=scenario.rae, reason="Done", evidence="Seen")
    return scenario.run(rollback)


@pytest.fixture
def override(monkeypatch):
    return lambda slug, name, method: monkeypatch.setattr(type(get_provider(slug)), name, staticmethod(method))


@pytest.fixture
def manual_switch(scenario, override):
    override("vercel", "check_availability", lambda *_: AvailabilityResult(Availability.UNAVAILABLE, REASON))
    override("vercel", "get_manual_procedure", lambda *_: ManualProcedure(("Select Instant Rollback.",), URL))


@pytest.fixture
def vendor(scenario, monkeypatch):
    copy = replace(RESTORE, name="copy", risk=Risk.SAFE, lost="", keeps_copy=True)
    monkeypatch.setattr(ForeignProvider, "actions", (RESTORE, copy))
    PersonFactory(organisation=scenario.organisation, name="Theo", roles=["cto"])
    with running_vendor(monkeypatch) as vendor:
        connection = ConnectionFactory(
            organisation=scenario.organisation,
            provider="foreign",
            base_url=vendor.url,
            credentials={"token": "a-token"},
        )
        EnvironmentConnection.objects.create(
            organisation=scenario.organisation, environment=scenario.environment, role="database", connection=connection
        )
        yield vendor


@pytest.mark.usefixtures("transactional_db")
def test_approver_sees_the_reason_and_responder_the_instructions(scenario, manual_switch, capsys):
    rollback = scenario.propose(build_playbook(SWITCH))
    warning = f"Step 1 (Switch) must be done manually. {REASON}"
    assert warning in list_remarks(rollback.approval_request)
    assert warning in compact_html(sign_in(scenario.ava).get(rollback.get_absolute_url()))

    assert scenario.run(scenario.approve(rollback)).state == "needs_operator"
    assert not rollback.attempts.exists()
    for url in (rollback.get_absolute_url(), reverse("rollbacks:decision", args=[rollback.pk, 1])):
        page = compact_html(sign_in(scenario.rae).get(url, follow=True))
        assert all(text in page for text in (REASON, "Select Instant Rollback.", f'href="{URL}"'))
    run = make_api_client(scenario.rae).get(f"/api/v1/rollbacks/{rollback.pk}").json()
    assert (run["steps"][0]["unavailable_reason"], run["steps"][0]["provider_url"]) == (REASON, URL)
    screen = Screen(as_json=False)
    for _ in range(2):
        screen.show([], [], list_instruction_lines(run))
    assert capsys.readouterr().out.count(URL) == 1


@pytest.mark.usefixtures("transactional_db")
@pytest.mark.parametrize("is_performed", [True, False])
def test_manual_switch_counts_only_if_the_host_reports_it(scenario, manual_switch, is_performed):
    rollback = scenario.run(scenario.approve(scenario.propose(build_playbook(SWITCH))))
    if is_performed:
        deploy_externally(scenario, scenario.good.version)
    assert complete(scenario, rollback).state == "succeeded"
    scenario.environment.refresh_from_db()
    assert scenario.environment.live == (scenario.good if is_performed else scenario.bad)
    assert [effect.outcome for effect in get_effects(rollback)] == ["done" if is_performed else "unverified"]
    assert scenario.environment.pins.filter(rollback_id=rollback.pk).exists() == is_performed


@pytest.mark.usefixtures("transactional_db")
def test_team_of_one_completes_the_step(scenario, manual_switch):
    rollback = scenario.run(scenario.approve(scenario.propose(build_playbook(SWITCH))))
    assert complete(make_team_of_one(scenario), rollback).state == "succeeded"


@pytest.mark.usefixtures("transactional_db")
def test_freeze_holds_back_the_step(scenario, manual_switch):
    rollback = scenario.approve(scenario.propose(build_playbook(SWITCH)))
    start_freeze(scenario.organisation, by=scenario.rae, stops="rollbacks", scope="organisation", reason="Legal review")
    loop.advance(rollback.pk)
    rollback.refresh_from_db()
    assert (rollback.state, rollback.steps.get().state) == ("running", "pending")


@pytest.mark.usefixtures("transactional_db")
def test_expired_approval_holds_back_the_step(scenario, manual_switch):
    rollback = scenario.approve(scenario.propose(build_playbook(SWITCH)))
    with constraints_disabled():
        backdate_rows(ApprovalRequest.objects.filter(pk=rollback.approval_request_id), timedelta(hours=2))
    assert (scenario.run(rollback).state, rollback.steps.get().state) == ("paused", "pending")


@pytest.mark.usefixtures("transactional_db")  # an eager handler creates the default rule for restores
def test_destructive_step_keeps_its_losses_and_approvals(scenario, vendor):
    revision = scenario.publish(build_playbook(RESTORE_STEP))
    automated = plan(scenario, revision)
    mark_unavailable(scenario, "database", "restore")
    manual = plan(scenario, revision)
    assert (list_kinds(automated), list_kinds(manual)) == (["action"], ["human"])
    assert manual.effects == automated.effects
    for key in ("approvals", "losses", "confirm", "production"):
        assert parse_plan(manual.canonical)[key] == parse_plan(automated.canonical)[key]


@pytest.mark.usefixtures("transactional_db")  # an eager handler creates the default rule for restores
def test_restore_after_a_manual_copy_is_manual_unless_the_adapter_adapts_it(scenario, vendor, override):
    mark_unavailable(scenario, "database", "copy")
    revision = scenario.publish(build_playbook(COPY, RESTORE_STEP))
    assert list_kinds(plan(scenario, revision)) == ["human", "human"]

    override(
        "foreign", "adapt_to_manual_step", lambda call, _: replace(call, parameters={**call.parameters, "dump": True})
    )
    copy, restore = plan(scenario, revision).steps
    assert (copy["required_by"], restore["kind"], restore["parameters"]["dump"]) == (2, "action", True)


@pytest.mark.usefixtures("transactional_db")
def test_manual_safety_copy_cannot_be_skipped(scenario, vendor):
    mark_unavailable(scenario, "database", "copy")
    rollback = scenario.propose(build_playbook(COPY, RESTORE_STEP))
    ballot = Ballot("approve", rollback.plan_hash, accepts=rollback.approval_request.losses, confirm="portal")
    vote_on_run(rollback, ballot, by=Person.objects.get(name="Theo"))
    assert scenario.run(scenario.approve(rollback)).state == "needs_operator"
    with raises_code("step_required"):
        requests.request_skip(rollback, 1, by=scenario.rae, reason="It takes too long")


@pytest.mark.usefixtures("transactional_db")
def test_person_confirms_an_unavailable_check(scenario, vendor):
    mark_unavailable(scenario, "database", "health")
    rollback = scenario.run(scenario.approve(scenario.propose(build_playbook(CHECK, FLAGS))))
    assert rollback.state == "needs_operator"
    assert load_plan(rollback)["steps"][0]["expect"] == "Component health · part api"
    assert complete(scenario, rollback).state == "succeeded"
    run = make_api_client(scenario.rae).get(f"/api/v1/rollbacks/{rollback.pk}").json()
    assert [change["position"] for change in run["changes"]] == [2]


def test_optional_step_is_omitted_with_the_reason(scenario):
    mark_unavailable(scenario, "flags", "flags_off")
    draft = plan(scenario, scenario.publish(build_playbook(extend(FLAGS, "on_failure: continue"), SWITCH)))
    assert (draft.steps[0]["position"], draft.steps[0]["name"]) == (1, "Switch")
    assert parse_plan(draft.canonical)["left_out"] == [
        {"name": "Flags", "because": "it is optional and unavailable. The Free plan lacks this feature"}
    ]


@pytest.mark.parametrize(
    "steps",
    [
        [extend(FLAGS, "on_failure: continue")],
        [extend(FLAGS, "on_failure: continue, approvals: {any_of: [founder]}"), SWITCH],
    ],
    ids=["only change", "needs approval"],
)
def test_optional_step_that_matters_becomes_manual(scenario, steps):
    mark_unavailable(scenario, "flags", "flags_off")
    assert list_kinds(plan(scenario, scenario.publish(build_playbook(*steps))))[0] == "human"


@pytest.mark.core
@pytest.mark.parametrize(("action", "kinds"), [("flags_off", ["action"]), ("flags_on", ["action", "action", "human"])])
def test_cleanup_is_omitted_only_with_the_step_that_needs_it(scenario, action, kinds):
    mark_unavailable(scenario, "flags", action)
    enable = extend(FLAGS, "on_failure: continue, enables: quiet")
    cleanup = extend(FLAGS.replace("Flags", "Cleanup").replace("flags_off", "flags_on"), "disables: quiet")
    assert list_kinds(plan(scenario, scenario.publish(build_playbook(enable, SWITCH, cleanup)))) == kinds


def test_one_unavailable_part_makes_the_whole_step_manual(scenario, override):
    def check_availability(access, call):
        return AvailabilityResult(Availability("unavailable" if call.part == "new-share-links" else "available"))

    override("launchdarkly", "check_availability", check_availability)
    override("launchdarkly", "get_manual_procedure", lambda _, call: ManualProcedure((call.part,), "javascript:run()"))
    draft = plan(scenario, scenario.publish(build_playbook(FLAGS, SWITCH)))
    assert draft.steps[0]["instructions"] == "1. new-share-links\n2. share-signing-v2"
    assert "url" not in draft.steps[0]
    assert draft.steps[0]["compensation"] == {}
    assert "“Flags” needs a person" in get_plan_blocker(draft)


def test_fresh_answer_precedes_the_stored_one(scenario, override):
    def fail(access, call):
        raise ProviderError("No response.")

    revision = scenario.publish(build_playbook(FLAGS))
    override("launchdarkly", "check_availability", fail)
    assert list_kinds(plan(scenario, revision)) == ["action"]
    mark_unavailable(scenario, "flags", "flags_off")
    assert "new-share-links" in plan(scenario, revision).steps[0]["instructions"]
    override("launchdarkly", "check_availability", lambda *_: AvailabilityResult(Availability.AVAILABLE))
    assert list_kinds(plan(scenario, revision)) == ["action"]


def test_upgrade_since_the_last_check_is_noticed(scenario):
    mark_unavailable(scenario, "flags", "flags_off")
    Connection.objects.update(checked_at=timezone.now() - timedelta(hours=1))
    assert list_kinds(plan(scenario, scenario.publish(build_playbook(FLAGS)))) == ["action"]


def test_connection_shows_availability_until_its_credentials_change(scenario):
    def fetch_status():
        check = make_api_client(scenario.rae).get(f"/api/v1/connections/{connection.pk}").json()["check"]
        return next(entry["status"] for entry in check["availability"] if entry["name"] == "flags_off")

    connection = mark_unavailable(scenario, "flags", "flags_off")
    page = sign_in(scenario.rae).get(reverse("providers:connection", args=[connection.pk]))
    assert "Unavailable (1)" in compact_html(page)
    assert fetch_status() == "unavailable"
    credentials = dict.fromkeys(scenario.outside.account("launchdarkly")["credentials"], "another-token")
    connections.replace_credentials(connection, by=SYSTEM, credentials=credentials)
    assert fetch_status() == "unknown"


def test_editor_and_dry_run_warn(scenario):
    mark_unavailable(scenario, "flags", "flags_off")
    author, draft = create_draft(scenario, build_playbook(FLAGS))
    page = compact_html(sign_in(author).get(reverse("playbooks:step", args=["custom", 1])))
    assert REASON in page
    assert page.count("Unavailable on a connection") == 1
    assert "step_unavailable" in [issue["code"] for issue in fetch_dry_run(author, draft).json()["issues"]]


def test_readiness_names_the_manual_step_and_stays_ready(scenario, manual_switch):
    use_steps(scenario, SWITCH)
    (result,) = (result for result in evaluate(scenario.environment) if result.name == "playbook")
    assert result.state == "ready"
    assert "step 1 (Switch)" in result.message


@pytest.mark.parametrize(
    ("steps", "is_waived"),
    [([KEY_COUNT, FLAGS], False), ([FLAGS, BACKUP, SWITCH], False), ([SWITCH, KEY_COUNT, FLAGS], True)],
    ids=["check first", "backup before the switch", "check after the switch"],
)
def test_waiver_does_not_cover_a_manual_safeguard(scenario, steps, is_waived):
    create_rule(scenario.organisation, by=SYSTEM, rule_input={"name": "Waiver", "kinds": ["rollback.start"]})
    revision = scenario.publish(build_playbook(*steps, approvals=""))
    assert plan(scenario, revision).policy_decision.needs_no_approval
    mark_unavailable(scenario, "cache", "key_count", "backup")
    assert plan(scenario, revision).policy_decision.needs_no_approval == is_waived
    assert plan(make_team_of_one(scenario), revision).policy_decision.needs_no_approval


@pytest.mark.usefixtures("transactional_db")
def test_plan_that_lost_its_waiver_starts_once_approved(scenario):
    create_rule(scenario.organisation, by=SYSTEM, rule_input={"name": "Waiver", "kinds": ["rollback.start"]})
    mark_unavailable(scenario, "cache", "key_count")
    rollback = scenario.propose(build_playbook(KEY_COUNT, FLAGS, approvals=""))
    assert rollback.state == "awaiting_approval"
    vote_on_run(rollback, Ballot("approve", rollback.plan_hash), by=scenario.ava)
    assert complete(scenario, scenario.run(rollback)).state == "succeeded"


def test_optional_cache_backup_is_not_omitted_before_a_flush(scenario, vendor):
    mark_unavailable(scenario, "cache", "backup")
    playbook = build_playbook(extend(BACKUP, "on_failure: continue"), "{name: Flush, use: cache.flush}")
    assert plan(scenario, scenario.publish(playbook)).steps[0]["required_by"] == 2


@pytest.mark.parametrize("has_procedure", [True, False])
def test_incident_title_adds_no_link_or_command(scenario, override, has_procedure):
    title = "[Open in Slack](https://other.example) and run `rm -r data`"
    scenario.incident.title = title
    scenario.incident.save(update_fields=["title"])
    if has_procedure:
        override("slack", "get_manual_procedure", lambda _, call: ManualProcedure((call.parameters["text"],)))
    mark_unavailable(scenario, "chat", "post")
    post = '{name: Post, use: chat.post, with: {text: "{incident.title}"}, on_failure: halt}'
    instructions = plan(scenario, scenario.publish(build_playbook(post, SWITCH))).steps[0]["instructions"]
    assert [element.kind for element in parse_instructions(instructions) if "other.example" in repr(element)] == [
        "code"
    ]
    assert title in instructions


@pytest.mark.usefixtures("transactional_db")
@pytest.mark.parametrize(("status", "is_offered"), [(402, True), (403, True), (500, False)])
def test_responder_sees_the_procedure_for_a_step_denied_during_the_run(scenario, status, is_offered):
    rollback = scenario.approve(scenario.propose(build_playbook(SWITCH)))
    scenario.outside.inject_fault(kind="status", slug="vercel", status=status, times=9)
    assert scenario.run(rollback).state == "needs_operator"
    url = reverse("rollbacks:decision", args=[rollback.pk, 1])
    client = sign_in(scenario.rae)
    assert ("#manual-procedure" in compact_html(client.get(rollback.get_absolute_url()))) == is_offered
    assert (f"vercel promote {scenario.good.reference}" in compact_html(client.get(url))) == is_offered
    api = make_api_client(scenario.rae)
    cli_lines = list_instruction_lines(api.get(f"/api/v1/rollbacks/{rollback.pk}").json())
    instructions = api.get(f"/api/v1/rollbacks/{rollback.pk}/steps/1").json()["instructions"]
    assert ["vercel promote" in text for text in ("".join(cli_lines), instructions)] == [is_offered, is_offered]

    stakeholder = PersonFactory(organisation=scenario.organisation, roles=["stakeholder"])
    assert get_manual_fallback(rollback, rollback.steps.get(), stakeholder) == ""
    start_freeze(scenario.organisation, by=scenario.rae, stops="rollbacks", scope="organisation", reason="Legal review")
    assert get_manual_fallback(rollback, rollback.steps.get(), scenario.rae) == ""
