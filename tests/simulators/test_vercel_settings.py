"""Vercel simulator: environment variables, routing rules, tokens and webhooks."""

import json
import time

import pytest

from apps.providers.registry import get_provider
from rollback_portal.simulators import Simulators
from tests.simulators.accounts import LIVE, PREVIOUS, Vercel, visit_site

ENV = "/v10/projects/prj_portal/env"
ROUTES = "/v1/projects/prj_portal/routes"
RULE = {"name": "Down", "srcSyntax": "regex", "route": {"src": "^/.*$", "dest": "https://a.example/", "status": 307}}


@pytest.fixture
def vercel(simulators: Simulators) -> Vercel:
    return Vercel(simulators)


def test_encrypted_value_needs_decrypt_and_sensitive_is_never_returned(vercel: Vercel) -> None:
    hidden = {variable["key"]: variable for variable in vercel("GET", f"{ENV}?target=production").json()["envs"]}
    decrypted = {
        variable["key"]: variable for variable in vercel("GET", f"{ENV}?target=production&decrypt=true").json()["envs"]
    }
    # The seeded value is "2"; MAIL_API_KEY is a sensitive variable.
    assert hidden["SHARE_SIGNING_KEY_ID"]["value"] != "2"
    assert hidden["SHARE_SIGNING_KEY_ID"]["decrypted"] is False
    assert decrypted["SHARE_SIGNING_KEY_ID"]["value"] == "2"
    assert decrypted["MAIL_API_KEY"]["value"] == ""
    variable = vercel("GET", f"/v1/projects/prj_portal/env/{decrypted['MAIL_API_KEY']['id']}").json()
    assert (variable["type"], variable["value"]) == ("sensitive", "")


def test_variables_are_scoped_to_target(vercel: Vercel) -> None:
    keys = [variable["key"] for variable in vercel("GET", f"{ENV}?target=development").json()["envs"]]
    assert keys == ["PUBLIC_API_URL"]
    body = {"key": "PUBLIC_API_URL", "value": "x", "type": "plain", "target": ["development"]}
    conflict = vercel("POST", ENV, body).json()
    assert conflict["failed"][0]["error"]["code"] == "ENV_CONFLICT"
    assert vercel("POST", f"{ENV}?upsert=true", body).json()["created"]["value"] == "x"


def test_deployment_keeps_its_build_time_variables(vercel: Vercel) -> None:
    build_env = {
        deployment_id: vercel("GET", f"/v3/env/pull/{deployment_id}").json()["env"]
        for deployment_id in (LIVE, PREVIOUS)
    }
    assert [build_env[deployment_id]["SHARE_SIGNING_KEY_ID"] for deployment_id in (LIVE, PREVIOUS)] == ["2", "1"]
    assert build_env[LIVE]["MAIL_API_KEY"] == ""
    assert build_env[LIVE]["VERCEL_ENV"] == "production"
    assert vercel("GET", "/v3/env/pull/prj_portal/production").json()["env"]["SHARE_SIGNING_KEY_ID"] == "2"


def test_rebuild_uses_current_variables_and_keeps_metadata(vercel: Vercel, simulators: Simulators) -> None:
    vercel("PATCH", "/v9/projects/prj_portal/env/env_motionmavericks1", {"value": "3"})
    body = {"deploymentId": PREVIOUS, "name": "portal", "target": "production", "meta": {"mark": "m-1"}}
    deployment = vercel("POST", "/v13/deployments?forceNew=1", body).json()
    assert deployment["readyState"] == "QUEUED"
    matches = vercel("GET", "/v6/deployments?meta-mark=m-1").json()["deployments"]
    assert [match["uid"] for match in matches] == [deployment["id"]]
    simulators.advance(6)
    assert vercel.list_live_deployments() == [deployment["id"]] * 3
    assert vercel("GET", f"/v3/env/pull/{deployment['id']}").json()["env"]["SHARE_SIGNING_KEY_ID"] == "3"


def test_rule_applies_once_published_and_old_version_is_restorable(vercel: Vercel, simulators: Simulators) -> None:
    # A draft has no effect until it is promoted.
    draft = vercel("POST", ROUTES, {"route": RULE, "position": {"placement": "start"}}).json()
    assert draft["version"]["isStaging"]
    assert visit_site(simulators, "/share/errors").status == 200
    promotion = vercel("POST", f"{ROUTES}/versions", {"id": draft["version"]["id"], "action": "promote"}).json()
    assert promotion["version"]["isLive"]
    redirect = visit_site(simulators, "/share/errors")
    assert (redirect.status, redirect.headers["location"]) == (307, "https://a.example/")
    # Delete the rule, then restore the version that had it.
    deleted = vercel("DELETE", ROUTES, {"routeIds": [draft["route"]["id"]]}).json()
    assert deleted["deletedCount"] == 1
    vercel("POST", f"{ROUTES}/versions", {"id": deleted["version"]["id"], "action": "promote"})
    assert visit_site(simulators, "/share/errors").status == 200
    vercel("POST", f"{ROUTES}/versions", {"id": draft["version"]["id"], "action": "restore"})
    assert visit_site(simulators, "/share/errors").status == 307


def test_draft_can_be_discarded_but_not_restored(vercel: Vercel) -> None:
    draft = vercel("POST", ROUTES, {"route": RULE}).json()["version"]["id"]
    assert vercel("POST", f"{ROUTES}/versions", {"id": draft, "action": "restore"}).status == 400
    assert vercel("POST", f"{ROUTES}/versions", {"id": draft, "action": "discard"}).status == 200
    assert vercel("GET", f"{ROUTES}/versions").json() == {"versions": []}
    assert vercel("POST", f"{ROUTES}/versions", {"id": draft, "action": "promote"}).status == 404
    assert vercel("POST", ROUTES, {"route": {"name": "no source"}}).status == 400


def test_paused_project_stages_new_deployments(vercel: Vercel, simulators: Simulators) -> None:
    assert vercel("POST", "/v1/projects/prj_portal/pause").status == 200
    assert vercel.get_project()["paused"] is True
    pushed = simulators.run_action("vercel", "push", project="prj_portal", version="v2.31.1")
    assert pushed["substate"] == "STAGED"
    vercel("POST", "/v1/projects/prj_portal/unpause")
    assert vercel.get_project()["autoAssignCustomDomains"] is True


def test_token_expiry_is_returned_unless_forbidden(vercel: Vercel, simulators: Simulators) -> None:
    token = vercel("GET", "/v5/user/tokens/current").json()["token"]
    assert 89 < (token["expiresAt"] / 1000 - time.time()) / 86_400 < 91  # simulated tokens last 90 days
    simulators.update_settings("vercel", token_days=None)
    assert vercel("GET", "/v5/user/tokens/current").status == 403


def test_webhook_secret_is_shown_once_and_deliveries_verify(vercel: Vercel, simulators: Simulators) -> None:
    subscription = {"url": "https://portal.example/hooks", "events": ["deployment.rollback", "deployment.promoted"]}
    webhook = vercel("POST", "/v1/webhooks", {**subscription, "projectIds": ["prj_portal"]}).json()
    assert "secret" not in vercel("GET", f"/v1/webhooks/{webhook['id']}").json()
    vercel.rollback(PREVIOUS)
    simulators.advance(30)
    vercel("POST", f"/v10/projects/prj_portal/promote/{LIVE}")
    latest, oldest = simulators.run_action("vercel", "deliveries", webhook=webhook["id"])
    kinds = [json.loads(entry["body"])["type"] for entry in (latest, oldest)]
    assert kinds == ["deployment.promoted", "deployment.rollback"], "deliveries arrive out of order"
    payload = json.loads(oldest["body"])["payload"]
    assert (payload["fromDeploymentId"], payload["toDeploymentId"]) == (LIVE, PREVIOUS)
    hook = get_provider("vercel").hook
    assert hook is not None
    for delivery in (latest, oldest):
        body = delivery["body"].encode()
        assert hook.accepts(delivery["headers"], body, webhook["secret"], time.time())
        assert not hook.accepts(delivery["headers"], body + b" ", webhook["secret"], time.time())
    assert vercel("DELETE", f"/v1/webhooks/{webhook['id']}").status == 204
    assert vercel("GET", "/v1/webhooks").json() == []


def test_hobby_plan_has_no_webhooks(vercel: Vercel, simulators: Simulators) -> None:
    simulators.update_settings("vercel", plan="hobby")
    assert vercel("POST", "/v1/webhooks", {"url": "https://a.example", "events": ["deployment.rollback"]}).status == 402
