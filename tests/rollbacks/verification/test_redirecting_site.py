"""The default playbook rolls back an application whose home page redirects."""

from datetime import timedelta

import pytest

from apps.rollbacks import events, proposals
from apps.timeline.audit_log import get_events_about
from rollback_portal.simulators.shared.hosts import GOOD_VERSION
from tests.checks.support.probing import probe_environment
from tests.rollbacks.support.hosts import HostedIncident, get_shipped_revision
from tests.runners.support.private_site import serve_site

pytestmark = pytest.mark.usefixtures("transactional_db", "fast_engine")


@pytest.mark.parametrize(("status", "state"), [(200, "succeeded"), (500, "failed")])
def test_instant_rollback_judges_the_sign_in_page(provider_simulators, tmp_path, monkeypatch, status, state):
    hosted = HostedIncident("heroku", provider_simulators)
    environment = hosted.incident.environment
    with serve_site(tmp_path) as site:
        monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
        site.redirects, site.status = {"/": "/accounts/login/"}, status
        environment.public_url, environment.version_endpoint = site.url, {}
        environment.save(update_fields=["public_url", "version_endpoint"])
        probe_environment(environment)  # so that the plan also checks the error rate
        revision = get_shipped_revision(environment.organisation, "instant-rollback")
        # Every released version published this check, and a published revision cannot change.
        assert "check: {path: /, status: 200, within_seconds: 180}" in revision.content
        target = environment.deployments.get(version=GOOD_VERSION)
        prepared = proposals.prepare(hosted.incident, by=hosted.commander, revision=revision, target=target, inputs={})

        run = hosted.finish(proposals.propose(*prepared), timedelta(seconds=5 if status == 200 else 60))

    assert run.state == state, run.reason
    step, result = run.steps.get(kind="check"), f"/ redirected to /accounts/login/, which returned {status}"
    assert result in step.message
    # An event updates open pages with the first failure, long before the step times out.
    observations = get_events_about(run).filter(kind=events.STEP_OBSERVED.name, details__position=step.position)
    assert [result in event.text for event in observations] == ([] if status == 200 else [True])
