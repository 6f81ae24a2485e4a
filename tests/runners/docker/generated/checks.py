"""What must hold after a rollback. The expectations come from the generated project and from what Compose does."""

from __future__ import annotations

import json
from dataclasses import dataclass

from tests.runners.docker.generated.containers import Setting, Snapshot, fetch_page
from tests.runners.docker.generated.projects import (
    DATABASE_PATH,
    LITERAL_SECRET,
    NEW_PORT,
    NEW_SECRET,
    OLD_PORT,
    OLD_SECRET,
    OTHER_KEYS,
    UPLOADS_PATH,
    AfterSwitch,
    Change,
    Mount,
    PortSource,
    Project,
    Proxy,
    Release,
)
from tests.runners.docker.generated.server import AFTER_SWITCH_SCRIPT, Plan, Server, mentions
from tests.support.waiting import wait_until

APPLICATION_SERVICES = ("web", "worker")
RESTORED_KEYS = ("ports", "command", "healthcheck")


def list_risky_keys(project: Project, service: str) -> list[str]:
    """Return which of a service's ports and command the team changed in the Compose file."""
    target, bad = (project.build_services(release).get(service) for release in (project.target, project.bad))
    return [key for key in ("ports", "command") if target and bad and target.get(key) != bad.get(key)]


def is_port_set_elsewhere(project: Project) -> bool:
    """Return whether a service that is not rolled back forwards to the bad release's new port."""
    return Change.LISTENING_PORT in project.bad.changes and project.entry_service != "web"


def may_proxy_need_reload(project: Project) -> bool:
    """Return whether nginx may keep an old address, because a restart would read a site that has changed."""
    has_changed = project.has_draft_site or (project.has_site_file and Change.LISTENING_PORT in project.bad.changes)
    keeps_address = project.proxy is not Proxy.DYNAMIC and project.after_switch is AfterSwitch.NONE
    return has_changed and keeps_address and not project.has_gateway


def would_old_tag_work(project: Project) -> bool:
    """Return whether the target's image works with the bad release's Compose file."""
    changes = project.bad.changes
    misses_port = Change.LISTENING_PORT in changes and project.port_source is PortSource.IMAGE
    misses_page = Change.HEALTH_PATH in changes and project.has_health_check
    return not (misses_port or misses_page or Change.COMMAND_PROGRAM in changes)


def check_failure_was_named(project: Project, plan: Plan) -> None:
    """A rollback may fail only where the old tag fails too, and restoring the settings would cut off the proxy."""
    assert is_port_set_elsewhere(project)
    assert project.port_source is not PortSource.IMAGE
    assert not would_old_tag_work(project)
    key = "command" if Change.COMMAND_PROGRAM in project.bad.changes else "healthcheck"
    assert mentions(plan.risks, "web", key), f"No risk names the {key} that the target cannot run."


def check_risks(project: Project, plan: Plan, before: Snapshot) -> None:
    """A changed port or command is a risk, as are a data store's lost network and an undeclared `after_switch`."""
    assert mentions(plan.lines, AFTER_SWITCH_SCRIPT) == (project.after_switch is not AfterSwitch.NONE)
    assert bool(plan.command_risks) == (project.after_switch is AfterSwitch.UNDECLARED)
    loses_cache = any(container.is_running for container in before.get("cache", ()))
    if loses_cache:
        assert mentions(plan.risks, "cache", "web"), "No risk names the data store in the network of web."
    risky_keys = [(service, key) for service in APPLICATION_SERVICES for key in list_risky_keys(project, service)]
    for service, key in risky_keys:
        if service in before:
            assert mentions(plan.risks, service, key), f"No risk names the {key} of {service}."
    is_gateway_port = project.entry_service == "vpn"  # the ports of the network's owner are the application's
    if Change.LISTENING_PORT in project.bad.changes and (project.port_source is PortSource.IMAGE or is_gateway_port):
        assert mentions(plan.risks, "web", OLD_PORT, NEW_PORT), "No risk names the port that web listens on."
    elif not risky_keys and not loses_cache:
        assert not plan.container_risks, "No port or command has changed, but the plan has a risk."


def check_false_warnings(project: Project, plan: Plan) -> None:
    assert not mentions(plan.warnings, DATABASE_PATH), "The plan warns about the database's files."
    if not (may_proxy_need_reload(project) or is_port_set_elsewhere(project)):
        # With `restart: true`, nginx reads the draft in any case.
        reads_draft = project.has_draft_site and project.proxy is Proxy.RESTARTED
        assert reads_draft or not plan.warns_about_proxy, "The plan warns about a proxy that works."
    for key in OTHER_KEYS:
        if key != project.other_key or Change.OTHER_KEY not in project.bad.changes:
            assert not mentions(plan.lines, key), f"The plan names {key}, which has not changed."


def check_attachments(project: Project, snapshot: Snapshot, release: Release) -> None:
    """Every running sidecar is attached to its owner's current container, and reaches the release if it can."""
    [web, *_] = snapshot["web"]
    if project.has_gateway:
        assert web.is_attached_to(snapshot["vpn"][0], "network_mode"), "web is not in the network of vpn."
    for sidecar in project.sidecars:
        if sidecar.is_data_store or sidecar.name in project.stopped:
            continue
        [container], [owner] = snapshot[sidecar.name], snapshot[sidecar.owner]
        assert container.is_running, f"{sidecar.name} is not running."
        assert container.is_attached_to(owner, sidecar.key), f"{sidecar.name} has lost {sidecar.owner}."
        if container.is_attached_to(web, "network_mode"):
            wait_until(
                lambda pid=container.pid: release.version in (fetch_page(pid, OLD_PORT), fetch_page(pid, NEW_PORT)),
                timeout=10,
                interval=0.2,
                description=f"{sidecar.name} to reach {release.version}",
            )


def check_secrets(server: Server) -> None:
    """No secret is in a job's result or in a hold."""
    texts = {name: text for name, text in server.read_runner_edits().items() if name != ".env"}
    texts |= {f"job result {index}": repr(result) for index, result in enumerate(server.runner.results)}
    for source, text in texts.items():
        for secret in (OLD_SECRET, NEW_SECRET, LITERAL_SECRET):
            assert secret not in text, f"{secret} is in {source}: {text}"


def is_untouched(service: str, before: Snapshot, after: Snapshot) -> bool:
    starts_before, starts_after = (
        [(container.id, container.started_at) for container in snapshot[service]] for snapshot in (before, after)
    )
    return starts_before == starts_after


@dataclass(frozen=True)
class Outcome:
    """A successful rollback. `fresh` is the target as Compose deployed it, and `before` the bad release."""

    server: Server
    plan: Plan
    fresh: Snapshot
    before: Snapshot
    after: Snapshot
    was_retried: bool

    @property
    def project(self) -> Project:
        return self.server.project

    @property
    def switched_services(self) -> list[str]:
        return [service for service in APPLICATION_SERVICES if service in self.fresh and service in self.before]

    def check(self) -> None:
        self.check_replicas()
        self.check_application()
        self.check_other_services()
        self.check_differences_were_named()
        self.check_uploads()
        check_attachments(self.project, self.after, self.project.target)

    def check_replicas(self) -> None:
        fresh, before, after = (
            {service: len(containers) for service, containers in snapshot.items()}
            for snapshot in (self.fresh, self.before, self.after)
        )
        assert after == before, f"The numbers of containers changed from {before} to {after}."
        for service in fresh.keys() | after.keys():
            if service in fresh and service in after and fresh[service] != after[service]:
                is_named = mentions(self.plan.lines, service, fresh[service], after[service])
                assert is_named, f"The plan omits that {service} had {fresh[service]} containers."
            elif service not in fresh or service not in after:
                assert mentions(self.plan.warnings, service), f"The plan omits that only one release runs {service}."

    def check_application(self) -> None:
        """The target's image runs with today's secret, and an accepted risk restores its settings."""
        # Restoring the port would cut the application off from the service that forwards to it.
        may_keep_port = is_port_set_elsewhere(self.project)
        for service in self.switched_services:
            for container in self.after[service]:
                assert container.is_running, f"{service} is not running."
                keys = {setting.key for setting in container.list_differences(self.fresh[service][0])}
                assert "image" not in keys, f"{service} does not run the target's image."
                if list_risky_keys(self.project, service) and not (service == "web" and may_keep_port):
                    assert keys.isdisjoint(RESTORED_KEYS) or self._differs_only_by_secret(service), (
                        f"{service} still differs in {keys}."
                    )
                if Change.SECRET in self.project.bad.changes and not self.plan.restores_configuration:
                    assert OLD_SECRET not in json.dumps(container.data["Config"]), f"{service} has the old secret."

    def _differs_only_by_secret(self, service: str) -> bool:
        fresh, after = self.fresh[service][0].settings, self.after[service][0].settings
        return all(
            str(fresh.get(Setting(key))).replace(OLD_SECRET, NEW_SECRET) == str(after.get(Setting(key)))
            for key in RESTORED_KEYS
        )

    def check_other_services(self) -> None:
        """Dependants are treated as Compose treats them, except for data stores, jobs and stopped services."""
        project, handled_services = self.project, set(self.switched_services)
        for sidecar in project.sidecars:
            if sidecar.is_data_store:
                assert mentions(self.plan.warnings, sidecar.name, sidecar.owner), f"The plan omits {sidecar.name}."
            elif sidecar.name not in project.stopped:
                handled_services.add(sidecar.name)
                [before], [after] = self.before[sidecar.name], self.after[sidecar.name]
                assert after.id != before.id, f"{sidecar.name} was not recreated."
                assert after.image_id == before.image_id, f"{sidecar.name} has another image."
                assert mentions(self.plan.lines, sidecar.name, sidecar.owner), f"The plan omits {sidecar.name}."
        if project.proxy is not Proxy.NONE:
            handled_services.add("proxy")
            self.check_proxy()
        for service in self.before.keys() - handled_services:
            assert is_untouched(service, self.before, self.after), f"{service} was replaced, started or restarted."

    def check_proxy(self) -> None:
        """nginx is restarted only if the plan says so, and only for `restart: true` or a new address."""
        project = self.project
        [before], [after] = self.before["proxy"], self.after["proxy"]
        assert after.id == before.id, "The proxy was recreated."
        if project.after_switch is AfterSwitch.NONE and "draft" in self.server.get_site(self.after).fetch("/draft"):
            assert project.proxy is Proxy.RESTARTED, "The rollback published an edit to the proxy."
            assert self.plan.warns_about_proxy, "The plan omits that the restart publishes an edit to the proxy."
        if after.started_at == before.started_at:
            assert project.proxy is not Proxy.RESTARTED or self.plan.warns_about_proxy, "The proxy was not restarted."
            return
        assert mentions(self.plan.lines, "proxy", "web"), "The plan omits that the proxy is restarted."
        old_addresses, new_addresses = (
            {address for container in snapshot[project.upstream] for address in container.addresses}
            for snapshot in (self.before, self.after)
        )
        # The addresses during a failed attempt are unknown.
        has_reason = project.proxy is Proxy.RESTARTED or old_addresses != new_addresses or self.was_retried
        assert has_reason, "The proxy was restarted, although its upstream has the same address."

    def check_differences_were_named(self) -> None:
        for service in self.fresh.keys() & self.after.keys():
            for container in self.after[service]:
                if not container.is_running:
                    continue
                for setting in container.list_differences(self.fresh[service][0]):
                    # The plan lists the application's variables once, not for each service.
                    is_shared = setting.key == "environment" and service in APPLICATION_SERVICES
                    terms = (setting.name,) if is_shared else (service, setting.key, setting.name)
                    assert mentions(self.plan.lines, *terms), f"The plan omits that {service} differs in {setting}."

    def check_uploads(self) -> None:
        if self.project.uploads is not Mount.NONE:
            for container in self.after["web"]:
                upload = container.get_path(f"{UPLOADS_PATH}/photo-{self.project.bad.version}.jpg")
                assert upload.exists(), "An upload was lost."

    def check_site(self) -> bool:
        """The site works unless a risk said otherwise, and always if typing the old tag would have worked.

        Returns whether it has to work.
        """
        if is_port_set_elsewhere(self.project) and not would_old_tag_work(self.project) and self.plan.container_risks:
            assert mentions(self.plan.warnings, self.project.entry_service), "The plan omits who uses the new port."
            return False
        if may_proxy_need_reload(self.project) and self.plan.warns_about_proxy:
            self.server.reload_proxy()
        self.server.wait_for_site(self.after, self.project.target)
        return True
