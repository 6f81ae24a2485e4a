"""The menu starts small and grows with use. Other pages are in search and under More features."""

import pytest

from apps.accounts.models import GroupMapping, Role
from apps.accounts.standard_roles import STANDARD_ROLES
from apps.people.on_call import rotations
from apps.portal.navigation import usage
from apps.portal.navigation.links import build_navigation
from apps.portal.navigation.menu import MENU_PAGES
from apps.portal.navigation.page_search import search_pages
from apps.portal.navigation.sidebar import build_sidebar
from apps.web.search.query import parse_query
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.deployments.factories import EnvironmentFactory
from tests.incidents.factories import IncidentFactory
from tests.support.clients import sign_in

INITIAL_SECTIONS = ["Overview", "Incidents", "Rollbacks", "Services", "Playbooks", "More features", "Settings"]
INITIAL_SETTINGS = ["Getting started", "Audit log", "Users", "Approval rules", "Connections"]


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
    assert list_titles(load_menu(ada, "/runners/new/").settings_menu) == [*INITIAL_SETTINGS, "Runners"]
    assert list_titles(load_menu(ada, "/people/holidays/").tabs) == ["On call", "Working days"]


def test_usage_needs_no_query_of_its_own(ada, django_assert_num_queries):
    load_menu(ada)  # caches the permissions
    with django_assert_num_queries(2):  # the open incidents and the alert count
        load_menu(ada)


def test_every_optional_page_is_described_and_can_appear(ada):
    html = sign_in(ada).get("/features/").text
    sql = usage.select_used_features.rows_sql + usage.select_used_settings.rows_sql
    pages = [page for page in MENU_PAGES.values() if page.feature]
    assert {page.feature for page in pages} == set(usage.Feature)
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
