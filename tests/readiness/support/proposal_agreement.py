"""Helpers shared by `test_proposal_agreement.py` and related tests."""

from apps.accounts.models import Person
from apps.deployments.models import Environment
from apps.readiness.context import build_context
from apps.readiness.evaluation import evaluate
from apps.readiness.results import get_worst_state
from tests.readiness.support.fixes import assert_fixes_open
from tests.support.clients import make_api_client


def assert_agreement(environment, incident_id, state, check, inputs=None, *, is_accepted=False):
    """Evaluate the environment, then have every user propose the default rollback until one succeeds."""
    environment = Environment.objects.get(pk=environment.pk)
    results = evaluate(environment, is_requested=True)
    failures = [result for result in results if result.state != "ready"]
    definition = build_context(environment).definition
    body = {"playbook": definition.slug if definition else "portal-release-rollback", "inputs": inputs or {}}
    responses = []
    for person in Person.objects.filter(organisation=environment.organisation, active=True):
        path = f"/api/v1/incidents/{incident_id}/rollbacks"
        responses.append(make_api_client(person).post(path, body, content_type="application/json"))
        if responses[-1].status_code == 201:
            break
    is_refused = responses[-1].status_code != 201
    details = (failures, [response.json().get("detail") for response in responses])
    assert is_refused == (get_worst_state(results) == "not_ready" and not is_accepted), details
    assert get_worst_state(results) == state, details
    causes = {failure.cause for failure in failures}
    if is_refused:  # a required input also leaves the plan partly unchecked
        causes.discard(f"plan_unchecked:{environment.pk}")
    assert len(causes) == (1 if check else 0), details
    if check:
        assert check in [failure.name for failure in failures if failure.state == state], details
    if failures:
        assert_fixes_open(environment.organisation, failures)
