"""Vercel and Heroku, on the provider simulators."""

from __future__ import annotations

import hmac
import json

from apps.accounts.models import Organisation
from apps.providers.models import Connection
from tests.providers.factories import ConnectionFactory
from tests.release_model.hosts.base import Host, HostContext, Webhook
from tests.release_model.journal import Build
from tests.simulators.fixtures import send_request

PROJECT, WEBHOOK_SECRET = "prj_shop", "simulated-webhook-secret"


class Vercel(Host):
    """A project that deploys on every push. A rollback turns that off until a deployment is promoted."""

    shows_commit = True
    blocks_after_rollback = True

    def __init__(self, context: HostContext) -> None:
        super().__init__(context)
        self.simulators = context.simulators
        self.builds: dict[str, Build] = {}
        self.simulators.update_settings("vercel", token_days=0, propagation_seconds=0, edge_delay_seconds=0)
        self.account = self.simulators.run_action("vercel", "join", organisation="shop", versions=[])

    def connect(self, organisation: Organisation) -> Connection:
        return ConnectionFactory(
            organisation=organisation,
            provider="vercel",
            base_url=self.simulators.get_url("vercel"),
            settings=self.account["settings"],
            credentials={**self.account["credentials"], "webhook_secret": WEBHOOK_SECRET},
        )

    def deploy(self, build: Build) -> None:
        reference = self.get_reference(build)
        self.builds[reference] = build
        self.simulators.run_action(
            "vercel", "push", project=PROJECT, deployment=reference, version=build.version, commit=build.commit
        )

    def roll_back(self, build: Build) -> None:
        self._switch("rollback", build)

    def roll_forward(self, build: Build) -> None:
        self._switch("promote", build)

    def get_serving(self) -> Build:
        return self.builds[self.simulators.run_action("vercel", "look", project=PROJECT)["live"]]

    def get_reference(self, build: Build) -> str:
        return f"dpl_Shop{build.number:03d}"

    def break_rollbacks(self) -> None:
        self.simulators.inject_fault("status", slug="vercel", status=403, path="/rollback/")

    def repair(self) -> None:
        self.simulators.control("faults", method="DELETE")

    def build_webhook(self) -> Webhook:
        reference = next(reversed(self.builds))
        payload = {"deployment": {"id": reference}, "project": {"id": PROJECT}}
        body = json.dumps({"id": f"evt_{reference}", "type": "deployment.succeeded", "payload": payload})
        signature = hmac.new(WEBHOOK_SECRET.encode(), body.encode(), "sha1").hexdigest()
        return Webhook(body, {"x-vercel-signature": signature})

    def _switch(self, verb: str, build: Build) -> None:
        path = f"/v9/projects/{PROJECT}/{verb}/{self.get_reference(build)}?teamId={self.account['settings']['team_id']}"
        headers = {"Authorization": f"Bearer {self.account['credentials']['token']}"}
        response = send_request(f"{self.simulators.get_url('vercel')}{path}", "POST", headers=headers, data={})
        assert response.status == 201, response.body
        self.simulators.run_action("vercel", "arrive")


class Heroku(Host):
    """An app on the shared hosting base. Each rollback creates another Heroku release of an existing build."""

    shows_commit = True

    def __init__(self, context: HostContext) -> None:
        super().__init__(context)
        self.simulators = context.simulators
        self.builds: dict[str, Build] = {}
        self.simulators.update_settings("heroku", rollout_seconds=0)

    def connect(self, organisation: Organisation) -> Connection:
        return ConnectionFactory(organisation=organisation, simulators=self.simulators, provider="heroku")

    def deploy(self, build: Build) -> None:
        self.builds[str(build)] = build
        self.simulators.run_action("heroku", "push", version=str(build), commit=build.commit)

    def roll_back(self, build: Build) -> None:
        self.simulators.run_action("heroku", "switch", version=str(build))

    def get_serving(self) -> Build:
        [name] = self.simulators.run_action("heroku", "report")["serving"]
        return self.builds[name]

    def get_reference(self, build: Build) -> str:
        return self.simulators.run_action("heroku", "report")["references"][str(build)]

    def break_rollbacks(self) -> None:
        self.simulators.run_action("heroku", "fail_next_rollout")

    def repair(self) -> None:
        """Do nothing: a failed Heroku release leaves the previous one in place."""
