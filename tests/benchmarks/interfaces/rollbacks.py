"""Playbooks, and the rollbacks that run them."""

from __future__ import annotations

import shutil

from apps.deployments.services.lifecycle import change_environment
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.models import Playbook, Revision
from apps.providers.connections.lifecycle import add_connection
from apps.providers.runners.lifecycle import create_runner
from apps.rollbacks import commands, proposals
from apps.rollbacks.groups import proposals as group_proposals
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.timeline.audit_log import SYSTEM
from tests.benchmarks import runner, world
from tests.benchmarks.interfaces.feature import Feature
from tests.benchmarks.interfaces.team import TIMEOUT_SECONDS
from tests.faults.runner.site import BAD_RELEASE, GOOD_RELEASE, ROLLBACK_SCRIPT, Site
from tests.providers.factories import ConnectionFactory
from tests.support.engine import advance_due
from tests.support.waiting import wait_until

PLAYBOOK = """version: 1
slug: {slug}
name: Rollback {slug}
approvals: {{all_of: [technical-lead], due_minutes: 30}}
steps:
"""
HOSTING_STEP = '  - {name: Roll back, use: hosting.rollback, with: {deployment: "{target.reference}"}}\n'
CACHE_STEP = '  - {{name: Clear cache {number}, use: cache.delete_prefix, with: {{prefix: "shop{number}:"}}}}\n'
CHECK_STEP = "  - {{name: Check page {number}, check: {{path: /health, status: 200, within_seconds: 60}}}}\n"


def build_playbook(slug: str, step_count: int) -> str:
    """Return a playbook that rolls back, and then alternately clears a cache and checks a page."""
    numbers = range(2, step_count + 1)
    steps = [(CHECK_STEP if number % 2 else CACHE_STEP).format(number=number) for number in numbers]
    return PLAYBOOK.format(slug=slug) + HOSTING_STEP + "".join(steps)


class SavePlaybook(Feature):
    title, unit, small_size = "Save a playbook", "steps", 18

    def prepare(self) -> None:
        super().prepare()
        self.content = build_playbook(self.name, self.size)
        self.file = self.team.directory / f"{self.name}.yaml"
        self.file.write_text(self.content)

    def page(self) -> None:
        self.admin.browser.post("/playbooks/drafts/", data={"content": self.content})

    def api(self) -> None:
        self.admin.api.post("/playbooks", content=self.content, headers={"Content-Type": "application/yaml"})

    def cli(self) -> None:
        self.admin.run_cli("playbook", "push", self.file)

    def has_succeeded(self) -> bool:
        return Revision.objects.get(playbook__slug=self.name).content.count("name: C") == self.size - 1


class ValidatePlaybook(SavePlaybook):
    title = "Validate a playbook"

    def prepare(self) -> None:
        super().prepare()
        self.content = self.content.replace("technical-lead", "unknown-role")  # for the linter to find
        self.file.write_text(self.content)

    def page(self) -> None:
        self.report = self.admin.browser.post("/playbooks/preview/", data={"content": self.content}).text

    def api(self) -> None:
        headers = {"Content-Type": "application/yaml"}
        self.report = self.admin.api.post("/playbooks/findings", content=self.content, headers=headers).text

    def cli(self) -> None:
        self.report = self.admin.run_cli("playbook", "check", self.file)

    def has_succeeded(self) -> bool:
        return "Unknown role" in self.report


class PushPlaybooks(Feature):
    title, unit, small_size = "Push playbook files", "files", 3

    def prepare(self) -> None:
        super().prepare()
        slugs = [f"{self.name}-{number}" for number in range(self.size)]
        self.files = [{"path": f"{slug}.yaml", "content": build_playbook(slug, 8)} for slug in slugs]
        self.folder = self.team.directory / self.name
        self.folder.mkdir()
        for file in self.files:
            (self.folder / file["path"]).write_text(file["content"])

    def api(self) -> None:
        self.admin.api.post("/playbook-files/pushes", json={"files": self.files})

    def cli(self) -> None:
        self.admin.run_cli("playbook", "push", self.folder)

    def has_succeeded(self) -> bool:
        return Playbook.objects.filter(slug__startswith=f"{self.name}-").count() == self.size


class PullPlaybooks(Feature):
    title, unit, small_size = "Pull playbook files", "files", 8

    def set_up(self) -> None:
        for number in range(self.size):
            playbooks.create_draft(self.team.organisation, by=SYSTEM, content=build_playbook(f"pulled-{number}", 8))
        self.folder = self.team.directory / "playbooks"

    def prepare(self) -> None:
        shutil.rmtree(self.folder, ignore_errors=True)

    def api(self) -> None:
        files = self.admin.api.get("/playbook-files", params={"limit": 200}).json()["items"]
        self.slugs = [file["slug"] for file in files]

    def cli(self) -> None:
        self.admin.run_cli("playbook", "pull", self.folder)
        self.slugs = [file.stem for file in self.folder.glob("*.yaml")]

    def has_succeeded(self) -> bool:
        return sum(slug.startswith("pulled-") for slug in self.slugs) == self.size


class RollbackFeature(Feature):
    """A feature whose calls share an incident and a playbook. Without a worker, an approved rollback never runs."""

    unit, small_size = "steps", 10

    def set_up(self) -> None:
        self.create_outage(1, build_playbook("bench", self.size))

    def create_outage(self, environment_count: int, playbook: str) -> None:
        organisation = self.team.organisation
        self.incident, self.environments = self.team.create_outage(environment_count)
        for environment in self.environments:
            cache = ConnectionFactory(organisation=organisation, simulators=self.team.simulators, provider="upstash")
            change_environment(environment, by=SYSTEM, connections={"cache": cache})
        self.incident.refresh_from_db()
        self.revision = self.team.publish(playbook)

    def reset(self) -> None:
        unfinished = {"incident": self.incident, "finished_at": None}
        for subject in [
            *RollbackGroup.objects.filter(**unfinished),
            *Rollback.objects.filter(**unfinished, group=None),
        ]:
            commands.cancel(subject, by=self.commander.person, reason="It was only timed")
            advance_due()  # an approved run ends only when the engine sees the request

    def propose(self) -> Rollback:
        target = proposals.select_target(self.incident, self.revision, None)
        prepared = proposals.prepare(
            self.incident, by=self.commander.person, revision=self.revision, target=target, inputs={}
        )
        return proposals.propose(*prepared)


class Propose(RollbackFeature):
    title = "Propose a rollback"

    def page(self) -> None:
        self.commander.submit_form(f"/rollbacks/new/?incident={self.incident.pk}&playbook=bench", "fingerprint")

    def api(self) -> None:
        self.commander.api.post(f"/incidents/{self.incident.pk}/rollbacks", json={"playbook": "bench"})

    def cli(self) -> None:
        self.commander.run_cli("propose", self.incident.reference, "--playbook=bench")

    def has_succeeded(self) -> bool:
        return Rollback.objects.get(incident=self.incident, state="awaiting_approval").steps.count() >= self.size


class Approve(RollbackFeature):
    """Each interface reads the plan, and then approves it."""

    title = "Approve a rollback"
    collection = "rollbacks"
    subject: Rollback | RollbackGroup

    def prepare(self) -> None:
        self.subject = self.propose()

    def page(self) -> None:
        self.lead.submit_form(self.subject.get_absolute_url(), "decision", decision="approve")

    def api(self) -> None:
        path = f"/{self.collection}/{self.subject.pk}"
        plan_hash = self.lead.api.get(path).json()["plan_hash"]
        self.lead.api.post(f"{path}/approvals", json={"decision": "approve", "plan_hash": plan_hash})

    def cli(self) -> None:
        self.lead.run_cli("approve", self.subject.reference)

    def has_succeeded(self) -> bool:
        self.subject.refresh_from_db()
        return self.subject.state in ("queued", "running")


class ApproveAfterOthers(Approve):
    unit, small_size = "earlier rollbacks", 3

    def set_up(self) -> None:
        self.create_outage(1, build_playbook("bench", 3))
        for _ in range(self.size):
            self.propose()
            self.reset()


class Run(Approve):
    """From reading the plan until the user sees that the rollback has succeeded."""

    title, small_size, needs_worker = "Approve and run a rollback", 2, True

    def set_up(self) -> None:
        organisation = self.team.organisation
        cache = ConnectionFactory(organisation=organisation, simulators=self.team.simulators, provider="upstash")
        self.world_team = world.Team(organisation, self.commander.person, self.lead.person, cache)
        steps = "".join(CACHE_STEP.format(number=number) for number in range(self.size))
        self.revision = self.team.publish(PLAYBOOK.format(slug="bench") + steps)

    def propose(self) -> Rollback:
        """Use a new, unmonitored environment, whose plan has no error rate check to wait for."""
        rollback = self.world_team.propose(self.revision, connections={"cache": self.world_team.connection})
        self.incident = rollback.incident
        return rollback

    def page(self) -> None:
        super().page()
        self.wait()
        self.lead.browser.get(self.subject.get_absolute_url())

    def api(self) -> None:
        super().api()
        self.wait()
        self.lead.api.get(f"/rollbacks/{self.subject.pk}")

    def cli(self) -> None:
        super().cli()
        self.lead.run_cli("watch", self.subject.reference)

    def wait(self) -> None:
        wait_until(Rollback.objects.filter(pk=self.subject.pk, state="succeeded").exists, TIMEOUT_SECONDS, 0.05)

    def has_succeeded(self) -> bool:
        return self.subject.steps.filter(state="succeeded").count() == self.size


class ProposeGroup(Propose):
    title, unit, small_size = "Propose a coordinated rollback", "environments", 2

    def set_up(self) -> None:
        self.create_outage(self.size, build_playbook("bench", 3))

    def page(self) -> None:
        query = "".join(f"&environment={environment.pk}" for environment in self.environments)
        self.commander.submit_form(f"/rollbacks/groups/new/?incident={self.incident.pk}{query}", "fingerprint")

    def api(self) -> None:
        stage = [{"service": row.service.slug, "environment": row.name} for row in self.environments]
        self.commander.api.post(f"/incidents/{self.incident.pk}/rollback-groups", json={"stages": [stage]})

    def cli(self) -> None:
        stage = ",".join(f"{environment.service.slug}/{environment.name}" for environment in self.environments)
        self.commander.run_cli("propose", self.incident.reference, f"--stage={stage}")

    def has_succeeded(self) -> bool:
        return Rollback.objects.filter(group__incident=self.incident, state="awaiting_approval").count() == self.size


class ApproveGroup(Approve):
    title, unit, small_size = "Approve a coordinated rollback", "environments", 2
    collection = "rollback-groups"

    def set_up(self) -> None:
        self.create_outage(self.size, build_playbook("bench", 3))

    def propose(self) -> RollbackGroup:
        stage = [group_proposals.MemberRequest(environment) for environment in self.environments]
        return group_proposals.propose(group_proposals.prepare(self.incident, by=self.commander.person, stages=[stage]))


class ScriptOutput(Feature):
    """From the approval until the rollback has succeeded. The runner masks and streams what its script prints."""

    title, unit, small_size, needs_worker = "Run a rollback script", "lines of output", 20_000, True

    def set_up(self) -> None:
        organisation = self.team.organisation
        self.site = Site(self.team.directory / "site")
        line = "\x1b[32mINFO\x1b[0m Copied https://cdn.example/assets/app.js to /srv/shop/current/static"
        script = f"for number in range({self.size}): print(number, {line!r})\n{ROLLBACK_SCRIPT}"
        (self.site.directory / "rollback.py").write_text(script)
        row, token = create_runner(organisation, by=SYSTEM, name="web-1", environments=["production"])
        self.process = runner.build_runner(
            self.site.directory, self.site.build_configuration(), self.team.portal.port, token
        )
        self.process.start()
        hosting = add_connection(
            organisation, by=SYSTEM, name="Shop", provider="script", settings={"target": "shop"}, runner=row.pk
        )
        self.world_team = world.Team(organisation, self.commander.person, self.lead.person, hosting)
        self.revision = self.team.publish(build_playbook("bench", 1))

    def prepare(self) -> None:
        self.site.deploy([BAD_RELEASE, GOOD_RELEASE])
        self.rollback = self.world_team.propose(self.revision, (GOOD_RELEASE, BAD_RELEASE))

    def runner(self) -> None:
        self.world_team.approve(self.rollback)
        wait_until(self.rollback.steps.filter(state="succeeded").exists, TIMEOUT_SECONDS, 0.05)

    def has_succeeded(self) -> bool:
        return (self.site.directory / "current").read_text() == GOOD_RELEASE

    def close(self) -> None:
        self.process.kill()
