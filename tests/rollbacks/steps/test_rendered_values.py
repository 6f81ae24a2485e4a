"""What servers, chats and responders receive from a playbook's placeholders."""

import json
import re
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import parse_qsl, urlsplit

import pytest
from django.urls import reverse

from apps.checklists.models import Item
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import EnvironmentConnection
from apps.rollbacks.advice.dry_run import simulate_playbook
from apps.rollbacks.api.schemas.dry_runs import DryRunResponse
from apps.rollbacks.planning.approved_plan import PlannedStep
from apps.rollbacks.planning.plan_types import load_plan
from apps.status_pages.updates.message_templates import render_template
from tests.accounts.factories import PersonFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import ONLY_HOSTING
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
