"""Setup ends with the readiness of the production environment that is least ready."""

import pytest

from apps.accounts.models import Organisation
from apps.readiness import checking, evaluation
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.results import CheckName, CheckResult, ReadinessState
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.playbooks.factories import RevisionFactory
from tests.playbooks.support.connections import connect
from tests.support.clients import sign_in

PLAYBOOK = "version: 1\nslug: call\nname: Call\nsteps: [{name: Call, manual: Call the host.}]\n"
FIX = Fix("Record that there is no database.", "/", FixAction.RECORD_NO_DATABASE)


@pytest.fixture
def admin(db):
    organisation = OrganisationFactory()
    RevisionFactory(organisation=organisation, content=PLAYBOOK, published=True)
    Organisation.objects.update(break_glass_allowed=True)
    return PersonFactory(organisation=organisation, roles=["admin", "incident-commander"])


def add_production(admin, slug, state=None):
    """Add a service that can be rolled back, and store a readiness check with this state."""
    environment = EnvironmentFactory(service__organisation=admin.organisation, service__slug=slug)
    DeploymentFactory(environment=environment, hours_ago=3, good=True)
    DeploymentFactory(environment=environment, hours_ago=1)
    connect(environment, hosting="vercel")
    if state:
        problem = {} if state is ReadinessState.READY else {"cause": "no_evidence", "fix": FIX}
        result = CheckResult(CheckName.SCHEMA, state, "The schema was not compared.", **problem)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(evaluation, "evaluate", lambda *args, **kwargs: [result])
            checking.run_check(environment)


def read_page(admin):
    return sign_in(admin, force=True).get("/start/").text


@pytest.mark.parametrize("state", [ReadinessState.UNKNOWN, ReadinessState.AT_RISK, ReadinessState.NOT_READY])
def test_problem_in_any_environment_is_shown_with_its_fix(admin, state):
    add_production(admin, "blog", ReadinessState.READY)
    assert "Setup complete" in read_page(admin)

    add_production(admin, "shop", state)
    page = read_page(admin)
    assert "Setup complete" not in page
    assert f'data-readiness="{state}"' in page
    assert 'action="/services/shop/production/no-database/"' in page
    assert 'href="/">Finish anyway' in page


def test_unchecked_environment_offers_a_check(admin):
    add_production(admin, "shop")
    page = read_page(admin)
    assert "Setup complete" not in page
    assert 'action="/services/shop/production/readiness-checks/"' in page
    assert '<input type="hidden" name="next" value="/start/">' in page


@pytest.mark.parametrize(
    ("next_url", "expected"), [("/start/", "/start/"), ("https://example.com/", "/services/shop/")]
)
def test_check_returns_only_to_a_local_page(admin, monkeypatch, next_url, expected):
    add_production(admin, "shop")
    monkeypatch.setattr(evaluation, "evaluate", lambda *args, **kwargs: [])
    response = sign_in(admin, force=True).post("/services/shop/production/readiness-checks/", {"next": next_url})
    assert response["Location"].partition("#")[0] == expected
