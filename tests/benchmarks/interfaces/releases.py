"""Features of deploy pipelines."""

from __future__ import annotations

import json

from apps.deployments import models
from tests.benchmarks.interfaces.feature import Feature
from tests.benchmarks.interfaces.incidents import create_environments
from tests.benchmarks.interfaces.rollbacks import build_playbook
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.providers.factories import ConnectionFactory


class Register(Feature):
    title, unit, small_size = "Register a deployment", "migrations", 20

    def set_up(self) -> None:
        [self.environment] = create_environments(self.team, 1)
        self.location = {"service": self.environment.service.slug, "environment": "production"}

    @property
    def migration_ids(self) -> list[str]:
        return [f"{self.name}_{number:04}" for number in range(self.size)]

    def page(self) -> None:
        migrations = "\n".join(f"{name} additive reversible" for name in self.migration_ids)
        url = f"/services/{self.environment.service.slug}/production/deployments/new/"
        self.commander.browser.post(url, data={"version": self.name, "migrations": migrations})

    def api(self) -> None:
        migrations = [{"id": name, "kind": "additive", "reversible": True} for name in self.migration_ids]
        self.commander.api.post("/deployments", json={**self.location, "version": self.name, "migrations": migrations})

    def cli(self) -> None:
        options = [f"--migration={name}:additive:reversible" for name in self.migration_ids]
        self.commander.run_cli("register", self.name, *options)

    def has_succeeded(self) -> bool:
        deployment = models.Deployment.objects.get(environment=self.environment, version=self.name)
        return len(deployment.migrations) == len(self.migration_ids)


class RegisterAfterOthers(Register):
    unit, small_size = "earlier deployments", 10

    def set_up(self) -> None:
        super().set_up()
        create_history(self.environment, self.size)

    @property
    def migration_ids(self) -> list[str]:
        return [self.name]


class CheckGate(Feature):
    title, unit, small_size = "Check the deploy gate", "earlier deployments", 10

    def set_up(self) -> None:
        organisation = self.team.organisation
        hosting = ConnectionFactory(organisation=organisation, simulators=self.team.simulators)
        self.environment = EnvironmentFactory(service__organisation=organisation, connections={"hosting": hosting})
        self.team.publish(build_playbook("bench", 1))
        create_history(self.environment, self.size)

    def api(self) -> None:
        query = {"service": self.environment.service.slug, "environment": "production", "version": self.name}
        self.verdict = self.commander.api.get("/gate", params=query).json()

    def cli(self) -> None:
        self.verdict = json.loads(self.commander.run_cli("gate", self.name, "--json"))

    def has_succeeded(self) -> bool:
        return self.verdict["pass"]


class Freeze(Feature):
    title, unit, small_size = "Freeze rollbacks", "environments", 5

    def set_up(self) -> None:
        create_environments(self.team, self.size)
        self.fields = {"stops": "rollbacks", "scope": "organisation"}

    def page(self) -> None:
        self.admin.browser.post("/freezes/", data={**self.fields, "reason": self.name, "was_warned": "on"})

    def api(self) -> None:
        self.admin.api.post("/freezes", json={**self.fields, "reason": self.name})

    def cli(self) -> None:
        self.team.portal.manage("freeze", "--user", self.admin.person.email, "--reason", self.name)

    def has_succeeded(self) -> bool:
        return models.Freeze.objects.active().filter(reason=self.name).exists()


def create_history(environment: models.Environment, count: int) -> None:
    for number in range(count):
        DeploymentFactory(environment=environment, hours_ago=count - number, good=True)
