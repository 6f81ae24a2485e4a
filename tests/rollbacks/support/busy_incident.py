"""A rollback and an incident with as much to show as a real one, for the tests of the first screen."""

from apps.deployments.models import Deployment
from apps.incidents.models import Incident
from apps.incidents.timeline import notes
from apps.rollbacks.models import Rollback
from tests.rollbacks.conftest import Scenario

FULL_PLAYBOOK = """
version: 1
slug: portal-release-rollback
name: Portal release rollback
approvals: {all_of: [founder, client-success-lead], due_minutes: 5}
preconditions: [The previous deployment is still available., Every migration is reversible.]
losses: [Share links created since the release will stop working until resent.]
steps:
  - {name: Disable the release's feature flags, use: flags.flags_off, with: {flags: "{release.flags}"}}
  - name: Clear cached share links
    use: cache.delete_prefix
    with: {prefix: "share:"}
    data_loss:
      - name: cached-share-links
        text: Cached share links are deleted. The first visit to each link will be slightly slower.
  - {name: Roll back to the previous version, use: hosting.rollback, with: {deployment: "{target.reference}"}}
  - {name: Check that a project loads, check: {path: /api/health}}
  - {name: Check that a milestone loads, check: {path: /api/health}}
  - {name: Check asset playback, check: {path: /api/health}}
  - {name: Check that a share link opens, check: {path: /api/health}}
  - {name: Check the test notification endpoint, check: {path: /api/health}}
  - {name: Check the audit log, check: {path: /api/health}}
  - {name: Notify the team in Slack, use: chat.post, with: {text: Rolled back.}}
checklists:
  - title: After the rollback
    items:
      - {id: tokens, text: Revoke share tokens signed by the bad release., due_minutes: 60}
      - {id: summary, text: Send the summary to all stakeholders., due_minutes: 1440}
"""


def fill_in_incident(scenario: Scenario) -> None:
    """Give the incident an impact and a note, and its release an author and a migration."""
    Deployment.objects.filter(pk=scenario.bad.pk).update(
        author="Tom Okafor",
        migrations=[{"id": "0042_share_key_id", "kind": "additive", "reversible": True}],
    )
    Incident.objects.update(
        title="Share links fail for agencies",
        summary="Agencies get an error when they open a share link.",
        affected_users_percent=65,
        commander=scenario.rae,
    )
    scenario.incident.refresh_from_db()
    notes.add_note(scenario.incident, by=scenario.rae, text="Errors began 3 minutes after the release.")


def propose_full_rollback(scenario: Scenario) -> Rollback:
    fill_in_incident(scenario)
    return scenario.propose(FULL_PLAYBOOK)
