"""What servers, chats and responders receive from a playbook's placeholders."""

import json
import re
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from unittest.mock import Mock
from urllib.parse import parse_qsl, urlsplit

import pytest
from django.urls import reverse

from apps.checklists.models import Item
from apps.checklists.states import OPEN
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Environment, EnvironmentConnection
from apps.playbooks.defaults import PlaybookOption, sort_for_environment
from apps.playbooks.file_format import parse
from apps.providers.connections.checking import save_findings
from apps.rollbacks.advice.dry_run import simulate_playbook
from apps.rollbacks.api.schemas.dry_runs import DryRunResponse
from apps.rollbacks.planning.approved_plan import PlannedStep
from apps.rollbacks.planning.available_playbooks import list_available
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.planning.read_policy import ReadPolicy
from apps.status_pages.updates.message_templates import render_template
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from rollback_portal.sdk.contract import ActionCall, Finding
from tests.accounts.factories import PersonFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.support.dry_run import create_draft, fetch_dry_run
from tests.support.clients import sign_in

pytestmark = pytest.mark.core

TEAM = "R&D 1.0.0+45 / 障害 100%"
LOCAL_TIME = "5 Dec 2026, 08:30 JST"
PLAYBOOK = """
version: 1
slug: values
name: Values
approvals: {all_of: [founder, client-success-lead]}
inputs: {team: {}, since: {kind: time}}
steps:
  - name: Switch
    use: backend.request
    with: {method: POST, path: "/deploy?team={inputs.team}", json: {"{inputs.team}": "{inputs.since}"}}
  - name: Tell the team
    use: chat.post
    with: {title: Rolled back, text: "Since {inputs.since}, at {time.now}: {incident.summary} {rollback.url}"}
    on_failure: continue
messages:
  - {name: Orders, audience: public, text: "Enter orders placed since {inputs.since} again."}
checklists:
  - {title: "For {inputs.team}", when: before, items: [{text: "Tell support: {incident.summary}", due_minutes: 5}]}
documentation_tasks: ["Record {target.version} at /releases/{id}"]
"""


@pytest.fixture
def received(scenario):
    """The path and body of each change that the environment's backend receives."""
    requests = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            requests.append((self.path, json.loads(self.rfile.read(int(self.headers["Content-Length"])))))
            self.send_response(204)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        connection = ConnectionFactory(organisation=scenario.organisation, provider="http", base_url=url)
        EnvironmentConnection.objects.create(
            organisation=scenario.organisation, environment=scenario.environment, role="backend", connection=connection
        )
        yield requests
        server.shutdown()


def test_each_receiver_gets_the_values_in_its_own_format(scenario, received):
    scenario.organisation.time_zone = "Asia/Tokyo"
    scenario.organisation.save()
    scenario.incident.summary = "Timeout in <module> cart, line 12\n" * 80
    scenario.incident.save()
    for row in (scenario.rae, scenario.environment, scenario.incident):
        row.refresh_from_db()

    run = scenario.run(scenario.approve(scenario.propose(PLAYBOOK, team=TEAM, since="2026-12-05T08:30:00+09:00")))

    assert [step.state for step in run.steps.all()] == ["succeeded", "succeeded"]
    [(path, body)] = received
    assert (parse_qsl(urlsplit(path).query), body) == ([("team", TEAM)], {TEAM: "2026-12-04T23:30:00Z"})
    chat = json.dumps(scenario.outside.state("slack"), ensure_ascii=False)
    assert re.search(rf"Since {LOCAL_TIME}, at \d+ \w+ \d+, [\d:]+ JST: Timeout[^\"]+…[^\"]+{run.pk}", chat)
    assert render_template(scenario.incident, "Orders").text == f"Enter orders placed since {LOCAL_TIME} again."
    item = Item.objects.get(checklist__title=f"For {TEAM}")
    assert (item.text, item.due_at is not None) == (f"Tell support: {scenario.incident.summary}", True)
    assert Item.objects.filter(text="Record v2.30.4 at /releases/{id}").exists()


def test_message_of_an_older_plan_is_sent_as_it_was_approved():
    parameters = {"text": "{inputs.since} {time.now}", "link": "https://shop.example/?v={target.version}"}
    values = {"inputs.since": "2026-12-04T23:30:00Z", "target.version": "1+2"}
    spec = {"provider": "slack", "action": "post", "parameters": parameters, "rendered_when_sent": True}
    sent = PlannedStep({**spec, "values": values}).build_call("").parameters
    assert re.fullmatch(r"2026-12-04T23:30:00Z \d\d:\d\d UTC", sent["text"])
    assert sent["link"] == "https://shop.example/?v=1+2"


def test_invalid_message_blocks_the_rollback_only_if_it_is_required(scenario):
    step = "  - {name: Tell, use: chat.post, with: {text: Done, link: '{incident.title}'}, on_failure: continue}\n"
    with pytest.raises(InvalidInputError):
        scenario.propose(ONLY_HOSTING + step.replace("continue", "halt"))
    plan = load_plan(scenario.propose(ONLY_HOSTING + step))
    assert [step["name"] for step in plan["left_out"]] == ["Tell"]
    assert "Tell" not in [step["name"] for step in plan["steps"]]


@pytest.mark.parametrize("fault", ["missing", "failing"])
def test_optional_message_without_a_working_connection_is_omitted(scenario, fault):
    binding = scenario.environment.connections.get(role="chat")
    if fault == "missing":
        binding.delete()
    else:
        save_findings(binding.connection, [Finding("error", "The channel is archived.", "channel")], by=SYSTEM)
    text = ONLY_HOSTING + "  - {name: 'Announce {target.version}', use: chat.post, with: {text: Done}}\n"
    run = scenario.propose(text)
    assert run.revision.playbook in [option.playbook for option in list_available(run.environment, "rollback")]
    [omitted] = load_plan(run)["left_out"]
    assert omitted["name"] == "Announce v2.30.4"
    assert ("has no connection" if fault == "missing" else "The channel is archived") in omitted["because"]
    assert scenario.run(scenario.approve(run)).state == "succeeded"


@pytest.mark.parametrize(
    "steps",
    [
        "{name: A, manual: B}, {name: Tell, use: chat.post, with: {text: C}, on_failure: halt}",
        "{name: Tell, use: chat.post, with: {text: C}}",
    ],
)
def test_message_that_a_playbook_needs_requires_its_connection(steps):
    assert parse(f"{{version: 1, slug: a, name: A, steps: [{steps}]}}").required_roles == {"chat"}


@pytest.mark.parametrize(("applies_to", "default"), [("{}", "only-hosting"), ("{services: [SERVICE]}", "announced")])
def test_generic_playbook_is_not_the_default_without_its_chat(scenario, applies_to, default):
    step = "  - {name: Tell, use: chat.post, with: {text: Done}}\n"
    applies_to = applies_to.replace("SERVICE", scenario.environment.service.slug)
    texts = [ONLY_HOSTING.replace("only-hosting", "announced") + f"{step}applies_to: {applies_to}", ONLY_HOSTING]
    options = [PlaybookOption(scenario.publish(text).playbook, parse(text)) for text in texts]
    scenario.environment.connections.filter(role="chat").delete()
    environment = Environment.objects.get(pk=scenario.environment.pk)
    assert sort_for_environment(options, environment)[0].playbook.slug == default


def test_names_and_prerequisites_are_filled(scenario):
    name = "Restore {target.version} for {inputs.team}"
    text = (
        ONLY_HOSTING.replace("Put the previous version back", f"'{name}'")
        + f"""
summary: Restores {{target.version}}
inputs: {{team: {{title: "Team on {{service.name}}"}}}}
preconditions: ["{{target.version}} is built"]
checklists: [{{title: Check, when: before, items: [{{text: Live, verified_by: "{name}"}}]}}]
"""
    )
    scenario.publish(text)
    browser = sign_in(scenario.rae)
    form = browser.get("/rollbacks/new/", {"incident": scenario.incident.pk, "playbook": "only-hosting"}).text
    run = scenario.propose(text, team="{service.name} " + "障" * 300)
    page = browser.get(run.get_absolute_url()).text
    assert "v2.30.4 is built" in page
    assert not re.findall(r"\{(?:target.version|inputs.team)\}", form + page)
    assert "{service.name}" not in form
    run = scenario.run(scenario.approve(run))
    consume_events()
    assert run.steps.get().name.startswith("Restore v2.30.4 for {service.name} 障")
    assert Item.objects.get(text="Live").state != OPEN


def test_filled_name_does_not_make_a_step_reviewed(scenario):
    policy = ReadPolicy(scenario.environment, scenario.rae, frozenset(["Read {inputs.a}"]), False, False)
    spec = {"name": "Read x", "name_template": "Read {inputs.a}", "kind": "check"}
    provider = Mock(list_queries=lambda call: ["SELECT 1"])
    assert not policy.may_check_availability(spec, provider, ActionCall("query", {}))


def test_checklist_is_previewed_in_the_editor_and_the_dry_run(scenario):
    checklist = "checklists: [{title: Prepare, items: [{text: 'Announce {target.version}', due_minutes: 5}]}]"
    revision = scenario.publish(ONLY_HOSTING + checklist)
    partner = PersonFactory(organisation=scenario.organisation, roles=["reliability-partner"])
    dry_run = DryRunResponse.from_dry_run(simulate_playbook(revision, scenario.incident, by=partner))
    assert dry_run.checklists[0].items[0].text == "Announce v2.30.4"
    browser = sign_in(partner)
    assert "Announce v2.30.4" in browser.get(reverse("playbooks:section", args=["only-hosting", "checklists"])).text
    url = reverse("rollbacks:dry_run", args=["only-hosting"])
    assert "Announce v2.30.4" in browser.get(url, {"incident": scenario.incident.pk}).text


@pytest.mark.parametrize(("default", "first_option"), [("", ""), (", default: revert", "reset")])
def test_form_does_not_answer_a_choice(scenario, default, first_option):
    scenario.publish(ONLY_HOSTING + f"inputs: {{method: {{kind: choice, choices: [reset, revert]{default}}}}}")
    page = sign_in(scenario.rae).get("/rollbacks/new/", {"incident": scenario.incident.pk, "playbook": "only-hosting"})
    field = re.search(r'name="input-method".*?</select>', page.text, re.DOTALL)[0]
    assert re.search(r"<option[^>]*>([^<]*)", field)[1] == first_option
    assert ("selected>revert" in field) is bool(default)


@pytest.mark.usefixtures("received")
def test_dry_run_does_not_promise_to_verify_a_request_that_it_cannot_observe(scenario):
    step = "  - {name: Notify the backend, use: backend.request, with: {method: POST, path: /deploy}}\n"
    author, draft = create_draft(scenario, ONLY_HOSTING + step)
    predictions = {step["name"]: step["expected_action"] for step in fetch_dry_run(author, draft).json()["steps"]}
    assert predictions["Notify the backend"] == "HTTP would receive 1 request."
