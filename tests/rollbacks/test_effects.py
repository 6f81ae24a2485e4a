"""A run states what its steps do and did, and only a release switch has a target."""

from django.urls import reverse

from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.effects import get_effects
from tests.rollbacks.claims import read_text
from tests.rollbacks.support.flags import FLAGS_ONLY
from tests.support.clients import make_api_client, sign_in

FLAGS_SUMMARY = "Turn off new-share-links and share-signing-v2"
MANUAL_ONLY = """
version: 1
slug: call-the-vendor
name: Call the vendor
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Open a ticket, manual: Ask the vendor to restart the queue.}
"""


def test_flag_change_is_offered_planned_and_reported_without_a_target(scenario):
    slug = scenario.publish(FLAGS_ONLY).playbook.slug
    browser = sign_in(scenario.rae)
    (remedy,) = browser.get(scenario.incident.get_absolute_url()).context["situation"].remedies
    assert (remedy.label, slug in remedy.url) == ("Turn off a feature", True)
    proposal = read_text(browser, remedy.url)
    assert "new-share-links On to Off share-signing-v2 On to Off" in proposal
    context = browser.get(remedy.url).context
    assert (context["shows_target"], context["preview"].target) == (False, scenario.bad)

    run = scenario.run(scenario.approve(scenario.propose(FLAGS_ONLY)))
    body = make_api_client(scenario.rae).get(f"/api/v1/rollbacks/{run.pk}").json()
    assert body["planned_effects"] == [{"kind": "flags", "summary": FLAGS_SUMMARY}]
    assert [effect["outcome"] for effect in body["effect_results"]] == ["done"]
    assert body["target"]["version"] == "v2.31.0"
    for url in (run.get_absolute_url(), scenario.incident.get_absolute_url()):
        assert "turned off new-share-links" in read_text(browser, url).lower()

    # A run that ended before outcomes were stored reads the same.
    assert run.effects is not None
    Rollback.objects.filter(pk=run.pk).update(effects=None)
    assert get_effects(Rollback.objects.get(pk=run.pk)) == get_effects(run)


def test_failed_run_does_not_claim_its_effect(scenario):
    rollback = scenario.approve(scenario.propose(FLAGS_ONLY))
    scenario.outside.inject_fault("status", slug="launchdarkly", status=422, path="share-signing-v2", times=9)
    run = scenario.run(rollback)
    assert (run.state, get_effects(run).result) == ("failed", f"{FLAGS_SUMMARY} (partly done)")
    assert "Turned off" not in read_text(sign_in(scenario.rae), run.get_absolute_url())


def test_manual_playbook_shows_no_target_where_the_host_reports_the_release(scenario):
    run = scenario.propose(MANUAL_ONLY)
    assert [(effect.kind, effect.summary) for effect in get_effects(run)] == [("other", "Run the step “Open a ticket”")]
    url = reverse("rollbacks:new", query={"incident": scenario.incident.pk, "playbook": "call-the-vendor"})
    assert not sign_in(scenario.rae).get(url).context["shows_target"]
