"""Stakeholders read a post-mortem only while its published revision is explicitly shared."""

import pytest
from django.urls import reverse

from apps.accounts.permissions import FULL_VISIBILITY, Visibility
from apps.incidents import lifecycle as incidents
from apps.incidents.impact import copy_for_viewer
from apps.incidents.lifecycle import corrections, merging
from apps.postmortems import lifecycle, sharing
from apps.postmortems.templatetags.shared_postmortems import ids_with_shared_postmortem
from apps.status_pages.status_page import shared_links
from apps.status_pages.status_page.stakeholder_home import build_home
from tests.incidents.factories import IncidentFactory, create_production_environment

pytestmark = pytest.mark.django_db(transaction=True)


def publish(incident, author, reviewer):
    postmortem = lifecycle.start(incident, by=author)
    lifecycle.revise(postmortem, by=author, based_on=1, changes={"summary": "Links broke.", "causes": "canary"})
    assert not sharing.may_share(author, postmortem)
    lifecycle.review(postmortem, by=reviewer, number=2)
    return lifecycle.publish(postmortem, by=author, number=2)


@pytest.mark.parametrize("ending", ["stop", "revision", "correction"])
def test_selected_sections_are_shared_until_something_changes(incident, ian, tom, stella, browser_for, client, ending):
    postmortem = publish(incident, ian, tom)
    reader, url = browser_for(stella), reverse("postmortems:shared", args=[incident.pk])
    assert reader.get(url).url == incident.status_url

    sharing.share(postmortem, by=ian, number=2, sections=["summary"])
    assert url in reader.get(incident.status_url).text
    assert url in reader.get("/").text
    html = reader.get(url).text
    assert "Links broke." in html
    assert "canary" not in html
    link = shared_links.create_link(incident, by=ian, audience="stakeholder", expires_at=None)
    assert url not in client.get(shared_links.get_url(link)).text

    if ending == "stop":
        sharing.stop_sharing(postmortem, by=ian)
    elif ending == "revision":
        lifecycle.revise(postmortem, by=ian, based_on=2, changes={"summary": "Unreviewed"})
    else:
        corrections.correct(incident, by=ian, title="Exports fail")
    assert url not in reader.get("/").text
    assert reader.get(url).url == incident.status_url


def test_reader_must_see_every_merged_incident(incident, ian, tom):
    duplicate = IncidentFactory(environment=create_production_environment(incident.organisation, slug="api"))
    incident = merging.merge(incidents.resolve(duplicate, by=ian), incident, by=ian)
    sharing.share(publish(incident, ian, tom), by=ian, number=2, sections=["summary"])
    assert sharing.find_shared_version(incident)
    one_service = Visibility(services=frozenset({incident.service_id}))
    assert sharing.find_shared_version(copy_for_viewer(incident, one_service)) is None
    for visibility, expected in ((FULL_VISIBILITY, {incident.pk}), (one_service, set())):
        home = build_home(incident.organisation, visibility)
        assert [past.incident for past in home.past_incidents] == [incident]
        assert ids_with_shared_postmortem(home.past_incidents) == expected
