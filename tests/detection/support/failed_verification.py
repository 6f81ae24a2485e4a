"""Helpers shared by `test_failed_verification.py` and related tests."""

from apps.people.roles.changes import create_role, set_grant
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from tests.accounts.factories import PersonFactory
from tests.support.clients import sign_in
from tests.support.conditions import store_failed_verdict

REASON = "18 of 60 requests failed (30%)."


def fail(deployment):
    """Store a failed verdict as the observer does, and run the handlers of its event."""
    deployment = store_failed_verdict(deployment, reason=REASON)
    consume_events()
    return deployment


def add_person(environment, role="on-call-engineer", **fields):
    return PersonFactory(organisation=environment.organisation, roles=[role], **fields)


def add_scoped_person(environment, permission_codes, **fields):
    role = create_role(environment.organisation, name="Scoped", by=SYSTEM)
    set_grant(role, environment, permission_codes=permission_codes, by=SYSTEM)
    return add_person(environment, role.slug, **fields)


def submit_proposal(deployment, person, playbook_slug):
    """Submit the proposal form for the deployment's environment with its default target, and return the run."""
    client, url = sign_in(person), f"/rollbacks/new/?environment={deployment.environment_id}&playbook={playbook_slug}"
    client.post(url, {"playbook": playbook_slug, "target": client.get(url).context["selected_target_id"]})
    return deployment.environment.rollbacks.get()
