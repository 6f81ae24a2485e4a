"""The menu starts small and grows with use. Other pages are in search and under More features."""

import pytest
from django.template.loader import render_to_string

from apps.accounts.models import GroupMapping, Role
from apps.accounts.permission_codes import SEE, SEE_INTERNAL
from apps.accounts.standard_roles import STANDARD_ROLES
from apps.approvals.models import Rule
from apps.people.on_call import rotations
from apps.people.roles.changes import create_role
from apps.portal.navigation import usage
from apps.portal.navigation.links import build_navigation
from apps.portal.navigation.menu import MENU_PAGES, list_allowed_pages, list_menu_entries
from apps.portal.navigation.page_search import search_pages
from apps.portal.navigation.sidebar import build_sidebar
from apps.timeline.audit_log import SYSTEM
from apps.web.search.query import parse_query
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.accounts.support.scoped_permissions import grant
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.incidents.factories import IncidentFactory
from tests.support.clients import sign_in

INITIAL_SECTIONS = ["Overview", "Incidents", "Rollbacks", "Services", "Playbooks", "More features", "Settings"]
INITIAL_SETTINGS = ["Getting started", "Audit log", "Users", "Approval rules", "Connections"]
RELATED_PAGES = [page for page in MENU_PAGES.values() if page.parent]


def load_menu(person, path="/people/"):
    return build_navigation(person, path, lambda: build_sidebar(person, path).used_features)


def list_titles(links):
    return [link.title for link in links]


def test_new_organisation_has_a_small_menu_in_every_role(team, ada, rae):
    assert list_titles(load_menu(ada).settings_menu) == INITIAL_SETTINGS
    assert list_titles(load_menu(rae, "/playbooks/").tabs) == ["All playbooks", "Message templates"]
    for role in STANDARD_ROLES:
        menu = load_menu(PersonFactory(organisation=team, roles=[role.slug]))
        assert list_titles(menu.sections) == (INITIAL_SECTIONS if "see_internal" in role.permissions else [])


def test_page_appears_after_first_use_in_that_organisation_only(team, ada, mallory):
    rotations.set_rotation(team, by=ada, duty="primary", people=[ada])
    TokenFactory(person=None, organisation=team)
    GroupMapping.objects.create(
        organisation=team, provider="okta", group="ops", role=Role.objects.get(organisation=team, slug="cto")
    )

    menu = load_menu(ada)
    assert set(list_titles(menu.sections)) == {*INITIAL_SECTIONS, "On call"}
    assert set(list_titles(menu.settings_menu)) == {*INITIAL_SETTINGS, "Service tokens", "Groups"}
    assert build_sidebar(mallory, "/people/").used_features == set()


def test_insights_appear_with_the_third_incident(team, ada):
    environment = EnvironmentFactory(service__organisation=team)
    IncidentFactory.create_batch(2, environment=environment)
    assert list_titles(load_menu(ada).sections) == INITIAL_SECTIONS
    IncidentFactory(environment=environment)
    assert "Insights" in list_titles(load_menu(ada).sections)


def test_unused_page_is_in_the_menu_while_it_is_open(ada):
    assert list_titles(load_menu(ada, "/webhooks/new/").settings_menu) == [*INITIAL_SETTINGS, "Webhooks"]
    assert "On call" in list_titles(load_menu(ada, "/people/holidays/").sections)


def test_commander_has_at_most_24_menu_entries(team):
    commander = PersonFactory(organisation=team, roles=["incident-commander"])
    assert 20 < len(list_menu_entries(list_allowed_pages(commander))) <= 24


def test_page_with_a_parent_is_linked_only_from_it_and_highlights_it(ada):
    browser = sign_in(ada)
    features_html = browser.get("/features/").text
    assert len(RELATED_PAGES) == 10
    for page in RELATED_PAGES:
        assert f'<a class="link" href="{page.url}">' in browser.get(page.parent).text
        assert f'href="{page.url}"' not in features_html
        assert search_pages(ada, parse_query(page.title), 1)[0].url == page.url
        parent_menu, menu = (build_navigation(ada, url, lambda: set(usage.Feature)) for url in (page.parent, page.url))
        assert page.url not in {link.url for link in (*menu.sections, *menu.settings_menu, *parent_menu.tabs)}
        assert (menu.sections, menu.settings_menu) == (parent_menu.sections, parent_menu.settings_menu)
        assert menu.tabs == []


def test_page_has_its_own_entry_if_the_viewer_may_not_open_its_parent(team):
    role = create_role(team, by=SYSTEM, name="Contractor", duties="", permission_codes=[])
    contractor = PersonFactory(organisation=team, roles=[role.slug])
    grant(role, SEE, SEE_INTERNAL, service=ServiceFactory(organisation=team))
    browser = sign_in(contractor)
    assert browser.get("/connections/").status_code == 403
    menu = browser.get("/assistants/").context["navigation"]
    assert [link.title for link in menu.settings_menu if link.current] == ["Assistants"]
    assert menu.parent is None
    assert 'href="/assistants/"' in browser.get("/people/").text


def test_auditor_reaches_the_change_report_from_rollbacks(team):
    browser = sign_in(PersonFactory(organisation=team, roles=["auditor"]))
    assert 'href="/audit/changes/"' in browser.get("/rollbacks/").text
    assert browser.get("/audit/changes/").status_code == 200


def test_unreviewed_changes_that_affect_readiness_mark_approval_rules(ada):
    menu = build_navigation(ada, "/people/", lambda: {usage.Feature.UNREVIEWED_CHANGES})
    html = render_to_string("shell/_settings_menu.html", {"navigation": menu})
    assert [link.title for link in menu.settings_menu if link.warning] == ["Approval rules"]
    assert "Unreviewed changes" in html
    assert not any(link.warning for link in load_menu(ada).settings_menu)


def test_approval_rules_page_counts_unreviewed_changes(team, ada):
    browser = sign_in(ada)
    count_before = browser.get("/rules/").context["waiting"]["count"]
    Rule.objects.create(organisation=team, name="Unreviewed")
    assert f'<span class="count count-accent">{count_before + 1}</span>' in browser.get("/rules/").text


def test_administrator_finds_the_time_zone_in_settings_and_search(ada, rae):
    assert 'href="/people/holidays/"' in sign_in(ada).get("/people/").text
    assert 'href="/people/holidays/"' not in sign_in(rae).get("/people/").text
    assert [result.title for result in search_pages(ada, parse_query("time zone"), 5)] == ["Working days", "Profile"]


def test_usage_needs_no_query_of_its_own(ada, django_assert_num_queries):
    load_menu(ada)  # caches the permissions
    with django_assert_num_queries(2):  # the open incidents and the alert count
        load_menu(ada)


def test_every_optional_page_is_described_and_can_appear(ada):
    html = sign_in(ada).get("/features/").text
    sql = usage.select_used_features.rows_sql + usage.select_used_settings.rows_sql
    pages = [page for page in MENU_PAGES.values() if page.feature and not page.parent]
    assert {page.feature or page.warning for page in MENU_PAGES.values()} == {None, *usage.Feature}
    for page in pages:
        assert f">{page.description}</p>" in html
        assert f"THEN '{page.feature}'" in sql


@pytest.mark.parametrize("role", ["reliability-partner", "stakeholder"])
def test_more_features_lists_only_pages_that_the_viewer_can_open(team, role):
    browser = sign_in(PersonFactory(organisation=team, roles=[role]))
    assert 'href="/features/"' in browser.get("/").text
    groups = browser.get("/features/").context["groups"]
    assert {browser.get(page.url).status_code for pages in groups.values() for page in pages} == {200}


def test_search_finds_a_page_from_the_need(ada, sam):
    titles_by_need = {
        "stop deploys over Christmas": "Freezes",
        "who gets woken up at night?": "On call",
        "tell our customers that the site is down": "Status page",
        "roll back automatically when errors go up": "Automatic rollbacks",
        "I want to rehearse a rollback": "Drills",
        "API key for CI": "Service tokens",
        "our database is behind a firewall": "Runners",
        "require two-factor for everyone": "Access reviews",
        "remove people when they leave the company": "Provisioning",
    }
    assert {need: search_pages(ada, parse_query(need), 1)[0].title for need in titles_by_need} == titles_by_need
    assert search_pages(sam, parse_query("API key for CI"), 5) == []
