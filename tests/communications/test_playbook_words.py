"""What a run has told people by its playbook is kept: the promised update, the entry at the public status page."""

from __future__ import annotations

from datetime import timedelta

from apps.communications.notifications import delivery
from apps.communications.updates.lifecycle import post_update
from apps.communications.updates.message_templates import ready_text
from apps.deployments.models import EnvironmentConnection
from apps.incidents import lifecycle
from apps.incidents.commitments import open_pledges
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import ONLY_HOSTING, stage

__all__ = ["stage"]
TELLING = """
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


def test_promises_entries_and_templates_outlast_the_run(stage):
    status = ConnectionFactory(organisation=stage.organisation, simulators=stage.outside, provider="statuspage")
    EnvironmentConnection.objects.create(
        organisation=stage.organisation, environment=stage.environment, role="status", connection=status
    )
    run = stage.run(stage.approve(stage.propose(TELLING)))
    assert run.state == "succeeded"
    delivery.deliver_due()
    stage.incident.refresh_from_db()
    assert stage.incident.next_update_at == run.steps.get(name="Tell the team").finished_at + timedelta(minutes=15)
    assert [pledge.what[:17] for pledge in open_pledges(stage.incident) if "update" in pledge.what] == [
        "Another update by"
    ]

    stage.propose(ONLY_HOSTING, target=stage.bad)  # brings no templates of its own
    assert ready_text(stage.incident, "Summary").text == "We went back to v2.30.4."
    done = ready_text(stage.incident, "Done")
    post_update(stage.incident, by=stage.rae, audience="internal", text=done.text, channel=done.channel)
    delivery.deliver_due()
    said = stage.outside.state("slack")["workspaces"]["motion-mavericks"]["channels"].values()
    assert "v2.30.4 is back." in [one["text"] for room in said if room["name"] == "general" for one in room["messages"]]

    lifecycle.resolve(stage.incident, by=stage.rae)
    delivery.deliver_due()
    written = [one for one in stage.outside.journal("statuspage") if one["method"] in ("PATCH", "PUT")]
    assert "resolved" in str(written[-1])
