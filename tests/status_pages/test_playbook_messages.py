"""Playbook communications outlast the run: status page entry and templates."""

from __future__ import annotations

from apps.deployments.models import EnvironmentConnection
from apps.incidents import lifecycle
from apps.incidents.follow_ups.commitments import list_open_follow_ups
from apps.status_pages.updates.lifecycle import post_update
from apps.status_pages.updates.message_templates import render_template
from tests.communications.support.worker import deliver_messages
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import ONLY_HOSTING, scenario

__all__ = ["scenario"]
MESSAGING_PLAYBOOK = """
version: 1
slug: telling
name: Telling
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
  - {name: Tell the team, use: chat.post, with: {text: "Rollback initiated. Next update in 15 minutes."}}
  - {name: Tell the public, use: status.create, with: {name: "{incident.title}", body: We watch, status: monitoring}}
messages:
  - {name: Summary, audience: stakeholder, text: "We went back to {target.version}."}
  - {name: Done, audience: internal, channel: "#general", text: "{target.version} is back."}
"""


def test_status_entry_and_templates_outlast_run_and_chat_step_leaves_deadline(scenario):
    status = ConnectionFactory(organisation=scenario.organisation, simulators=scenario.outside, provider="statuspage")
    EnvironmentConnection.objects.create(
        organisation=scenario.organisation, environment=scenario.environment, role="status", connection=status
    )
    update = post_update(scenario.incident, by=scenario.rae, audience="stakeholder", text="One", next_update_minutes=60)
    run = scenario.run(scenario.approve(scenario.propose(MESSAGING_PLAYBOOK)))
    assert run.state == "succeeded"
    deliver_messages()
    scenario.incident.refresh_from_db()
    assert scenario.incident.next_update_at == update.next_update_at
    (update_title,) = [item.title for item in list_open_follow_ups(scenario.incident) if "update" in item.title]
    assert update_title == "Post the next update"

    scenario.propose(ONLY_HOSTING, target=scenario.bad)  # defines no templates
    assert render_template(scenario.incident, "Summary").text == "We went back to v2.30.4."
    done_template = render_template(scenario.incident, "Done")
    post_update(
        scenario.incident, by=scenario.rae, audience="internal", text=done_template.text, channel=done_template.channel
    )
    deliver_messages()
    channels = scenario.outside.state("slack")["workspaces"]["motion-mavericks"]["channels"].values()
    assert "v2.30.4 is back." in [
        entry["text"] for channel in channels if channel["name"] == "general" for entry in channel["messages"]
    ]

    # Resolving the incident also resolves the status page entry that the run created.
    lifecycle.resolve(scenario.incident, by=scenario.rae)
    deliver_messages()
    status_writes = [entry for entry in scenario.outside.journal("statuspage") if entry["method"] in ("PATCH", "PUT")]
    assert "resolved" in str(status_writes[-1])
