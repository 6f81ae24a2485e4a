"""A connection that shares an ambient credential with production counts as production until marked as separate."""

import json

import pytest
from django.urls import reverse
from django.utils.html import escape

from apps.approvals.control_changes import get_facts
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.lifecycle import cast_vote
from apps.approvals.rules import START_KIND, evaluate_policy
from apps.core.exceptions import ApplicationError
from apps.deployments.production.account_history import release_accounts
from apps.deployments.production.account_usage import get_roles_reaching_production, reaches_production
from apps.deployments.production.separation import mark_separate
from apps.deployments.services import lifecycle
from apps.providers.connections import lifecycle as connections
from apps.providers.connections.target_accounts import get_target_accounts
from apps.providers.models import Runner
from apps.providers.runners.lifecycle import update_runner
from apps.readiness.checks import approvers
from apps.readiness.context import build_context
from apps.readiness.results import NoteCode
from apps.rollbacks.contract_checks.guards import get_read_refusal
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.approvals.support.break_glass import enable_break_glass
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.playbooks.factories import RevisionFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.support.shared_resources import grant
from tests.runners.records import create_enrolled_runner
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.django_db

TABLES = {
    "main": {"hosts": ["api.internal:443", "10.0.0.5:443"], "has_token": True},
    "staging": {"hosts": ["staging.internal:443"], "has_token": True},
    "plain": {"hosts": ["plain.internal:443"], "has_token": False},
    "cluster": {"hosts": ["kubernetes.default.svc:443", "10.96.0.1:443"], "has_token": True},
}
OWN_TOKEN = {"headers": {"authorization": "Bearer staging"}}
ROLE = "arn:aws:iam::123456789012:role/portal"
AUDIENCE = "//iam.googleapis.com/projects/1/locations/global/workloadIdentityPools/portal/providers/portal"
PLAYBOOK = """
version: 1
slug: switch
name: Switch
steps:
  - {name: Switch, use: hosting.request, with: {method: POST, path: "/switch/{target.reference}"}}
"""
NO_APPROVERS = "approvals: {all_of: [], notify_afterwards: [founder]}"
CLIENT_ID = "01234567-89ab-cdef-0123-456789abcdef"


def build_http(url, credentials=None):
    return {"provider": "http", "base_url": url, "settings": {}, "credentials": credentials or {}, "runner": True}


def build_kubernetes(namespace, *, runner=False, **credentials):
    settings = {"namespace": namespace, "workload": "deployment/web"}
    return {"provider": "kubernetes", "settings": settings, "credentials": credentials, "runner": runner}


def build_lambda(function, role_arn):
    settings = {"region": "us-east-1", "role_arn": role_arn, "function": function, "alias": "live"}
    return {"provider": "aws_lambda", "settings": settings, "credentials": {}}


def build_cloud_run(service, account):
    url = f"https://iamcredentials.googleapis.com/v1/{account}@shop.iam.gserviceaccount.com:generateAccessToken"
    document = {"type": "external_account", "audience": AUDIENCE, "service_account_impersonation_url": url}
    settings = {"project_id": "shop", "region": "europe-west1", "service": service}
    return {"provider": "cloud_run", "settings": settings, "credentials": {"google_credentials": json.dumps(document)}}


def build_azure(app, client_id=CLIENT_ID, **credentials):
    settings = {"azure_tenant_id": "t", "azure_client_id": client_id, "subscription_id": "s", "resource_group": "g"}
    return {"provider": "azure_app_service", "settings": {**settings, "app": app}, "credentials": credentials}


PRODUCTION_API = build_http("https://api.internal/api")
EKS = json.dumps({"cluster_name": "main", "region": "us-east-1", "role_arn": ROLE})
SHARED = {
    "runner token, another path": (PRODUCTION_API, build_http("https://API.internal:443/api;v=1")),
    "runner token, another host": (PRODUCTION_API, build_http("https://10.0.0.5/api")),
    "runner token, another header": (PRODUCTION_API, build_http("https://10.0.0.5", {"headers": {"X-Key": "a"}})),
    "runner token, another namespace": (build_kubernetes("shop", runner=True), build_kubernetes("try", runner=True)),
    "runner token, cluster IP": (build_kubernetes("shop", runner=True), build_http("https://10.96.0.1")),
    "pod service account": (build_kubernetes("shop"), build_kubernetes("try")),
    "AWS role": (build_lambda("shop", ROLE), build_lambda("try", ROLE.replace("/portal", "/path/Portal"))),
    "AWS role for EKS": (build_lambda("shop", ROLE), build_kubernetes("try", cloud_credentials=EKS)),
    "Google service account": (build_cloud_run("shop", "portal"), build_cloud_run("try", "portal")),
    "Azure app": (build_azure("shop"), build_azure("try", CLIENT_ID.upper())),
    "Azure app by URI": (build_azure("shop"), build_azure("try", "api://portal")),
}
DISTINCT = {
    "own token": (PRODUCTION_API, build_http("https://api.internal/staging", OWN_TOKEN)),
    "another table": (PRODUCTION_API, build_http("https://staging.internal/api")),
    "table without a token": (build_http("https://plain.internal/api"), build_http("https://plain.internal/try")),
    "own cluster token": (build_kubernetes("shop", runner=True), build_kubernetes("try", runner=True, token="a")),
    "another AWS role": (build_lambda("shop", ROLE), build_lambda("try", f"{ROLE}-staging")),
    "another Google service account": (build_cloud_run("shop", "portal"), build_cloud_run("try", "staging")),
    "another Azure app": (build_azure("shop"), build_azure("try", CLIENT_ID.replace("0", "1"))),
    "Azure client secret": (build_azure("shop"), build_azure("try", azure_client_secret="a")),
}


class Shop:
    """A service with production and staging, each with one hosting connection, and a runner for both."""

    def __init__(self, production_fields, staging_fields):
        self.organisation = OrganisationFactory()
        self.runner = update_runner(create_enrolled_runner(self.organisation), by=SYSTEM, environments=["shop/*"])
        Runner.objects.update(inventory={"http": TABLES})
        self.service = ServiceFactory(organisation=self.organisation, slug="shop")
        self.production, self.production_connection = self._add_environment("production", production_fields)
        self.staging, self.connection = self._add_environment("staging", staging_fields)
        self.admin = PersonFactory(organisation=self.organisation, roles=["admin"])

    def _add_environment(self, kind, fields):
        runner_id = self.runner.pk if fields.get("runner") else None
        connection = ConnectionFactory(organisation=self.organisation, **{**fields, "runner": runner_id})
        environment = EnvironmentFactory(
            service=self.service, name=kind, kind=kind, connections={"hosting": connection}
        )
        return environment, connection


@pytest.fixture
def shop():
    return Shop(PRODUCTION_API, build_http("https://api.internal/staging"))


@pytest.fixture
def approver(shop):
    return PersonFactory(organisation=shop.organisation, roles=["founder"])


def approve(approver):
    request = ApprovalRequest.objects.get(state="open")
    cast_vote(request, Ballot("approve", request.content_hash), by=approver)


@pytest.mark.parametrize("case", SHARED)
def test_shared_credential_counts_as_production(case):
    shop = Shop(*SHARED[case])
    assert get_roles_reaching_production(shop.staging)["hosting"].shared_credential
    assert get_read_refusal(shop.connection)


@pytest.mark.parametrize("case", DISTINCT)
def test_distinct_credentials_do_not_count_as_production(case):
    assert not reaches_production(Shop(*DISTINCT[case]).staging)


def test_runner_that_has_not_reported_may_hold_any_token():
    shop = Shop(*DISTINCT["another table"])
    Runner.objects.update(inventory={}, last_seen_at=None)
    assert reaches_production(shop.staging)


def test_http_connection_to_the_runners_cluster_is_the_same_resource():
    shop = Shop(build_kubernetes("shop", runner=True), build_http("https://kubernetes.default/apis", OWN_TOKEN))
    assert get_roles_reaching_production(shop.staging)["hosting"].shared_credential == ""


def test_credential_counts_after_production_drops_it_until_released(shop):
    lifecycle.change_environment(shop.production, by=shop.admin, connections={"hosting": None})
    assert get_roles_reaching_production(shop.staging)["hosting"].is_past
    assert release_accounts(shop.production_connection, by=shop.admin)
    assert not reaches_production(shop.staging)


def test_api_marks_a_connection_as_separate_after_approval(shop, approver):
    client = make_api_client(shop.admin, "read", "admin")
    url = reverse("api:mark_connection_separate", args=[shop.connection.pk])
    body = client.post(url).json()
    assert (body["separate"], len(body["waits_for"])) == (False, 1)
    assert reaches_production(shop.staging)
    approve(approver)
    assert not reaches_production(shop.staging)
    assert client.post(url).json() == {"separate": True, "waits_for": []}

    connections.update(shop.connection, by=shop.admin, name="Renamed")
    assert not reaches_production(shop.staging)
    connections.update(shop.connection, by=shop.admin, base_url="https://10.0.0.5/api")
    assert reaches_production(shop.staging)


def test_pages_let_a_team_of_one_mark_a_connection_as_separate(shop):
    browser = sign_in(shop.admin)
    url = reverse("readiness:mark_separate", args=[shop.connection.pk])
    pages = [reverse("releases:service", args=["shop"]), reverse("providers:connection", args=[shop.connection.pk])]
    assert all(url in browser.get(page).content.decode() for page in pages)
    assert browser.post(url).url == pages[1]
    assert not reaches_production(shop.staging)
    assert not any(url in browser.get(page).content.decode() for page in pages)


def add_contractor(shop, approvals=""):
    """Add a user who may propose only in staging, and a playbook with these approvers."""
    contractor = PersonFactory(organisation=shop.organisation, name="Kim", roles=[])
    grant(contractor, shop.staging)
    RevisionFactory(organisation=shop.organisation, content=PLAYBOOK + approvals, published=True)
    approve_configuration()


def get_effects(shop):
    response = sign_in(shop.admin).get(reverse("readiness:mark_separate", args=[shop.connection.pk]))
    assert all(escape(effect) in response.text for effect in response.context["preview"].effects)
    assert reaches_production(shop.staging), "the preview marks nothing"
    return response.context["preview"].effects


def get_notes(environment):
    [result] = approvers.run(build_context(environment))
    return [note.message for note in result.notes if note.code == NoteCode.SEPARATED_CREDENTIAL]


def test_confirmation_and_readiness_name_who_needs_no_approval(shop):
    enable_break_glass(shop.organisation)
    add_contractor(shop, NO_APPROVERS)

    unapproved, self_approval = get_effects(shop)
    assert all(text in unapproved for text in ("Kim", shop.admin.name, str(shop.staging)))
    assert all(text in self_approval for text in ("Self-approval resumes", shop.admin.name, str(shop.production)))
    assert get_notes(shop.staging) == get_notes(shop.production) == []

    assert mark_separate(shop.connection, by=shop.admin)
    [staging_note], [production_note] = get_notes(shop.staging), get_notes(shop.production)
    assert "Kim" in staging_note
    assert all(text in production_note for text in ("Kim", f"{shop.admin.name} can self-approve"))
    assert shop.staging.name not in production_note
    assert evaluate_policy(shop.organisation, kind=START_KIND, environment=shop.production).is_self_approval

    connections.update(shop.connection, by=shop.admin, base_url="https://10.0.0.5/api")
    assert get_notes(shop.staging) == get_notes(shop.production) == []


def test_mark_that_leaves_every_run_an_approver_has_no_readiness_note(shop):
    add_contractor(shop)

    [effect] = get_effects(shop)
    assert effect.startswith("Kim cannot propose in production")
    assert mark_separate(shop.connection, by=shop.admin)
    assert get_notes(shop.staging) == get_notes(shop.production) == []


def test_second_approver_is_told_who_needs_no_approval(shop, approver):
    add_contractor(shop, NO_APPROVERS)

    make_api_client(shop.admin, "read", "admin").post(
        reverse("api:mark_connection_separate", args=[shop.connection.pk])
    )

    details = get_facts(ApprovalRequest.objects.get(state="open"))[0].text
    assert "Kim" in details
    assert str(shop.staging) not in details
    assert reaches_production(shop.staging)


def test_approval_does_not_cover_a_changed_connection(shop, approver):
    assert not mark_separate(shop.connection, by=shop.admin)
    connections.update(shop.connection, by=shop.admin, base_url="https://10.0.0.5/api")
    with pytest.raises(ApplicationError) as error:
        approve(approver)
    assert error.value.code == "stale"
    assert reaches_production(shop.staging)


@pytest.mark.parametrize(
    ("url", "code"), [("https://api.internal/%61pi", "in_use"), ("https://staging.internal", "not_shared")]
)
def test_only_a_shared_credential_can_be_marked_as_separate(url, code):
    shop = Shop(PRODUCTION_API, build_http(url))
    with pytest.raises(ApplicationError) as error:
        mark_separate(shop.connection, by=shop.admin)
    assert error.value.code == code


def test_check_tells_a_heroku_app_id_from_another_apps_name(simulators):
    organisation = OrganisationFactory()
    by_name = ConnectionFactory(organisation=organisation, provider="heroku", simulators=simulators)
    by_id = ConnectionFactory(
        organisation=organisation, provider="heroku", simulators=simulators, settings={"app": CLIENT_ID}
    )
    (_, id_account) = get_target_accounts(by_id)
    assert id_account.is_same(get_target_accounts(by_name)[1])
    assert not id_account.is_same(get_target_accounts(connections.run_connection_check(by_name, by=SYSTEM))[1])
