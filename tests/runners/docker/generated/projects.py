"""Generates a Compose project and its releases from a seed."""

from __future__ import annotations

import random
from dataclasses import dataclass, replace
from enum import StrEnum, auto
from typing import Any

import yaml

from tests.runners.docker.generated import nginx
from tests.runners.docker.generated.images import Image, build_application_image

Service = dict[str, Any]

OLD_PORT, NEW_PORT = 8000, 9000
UPLOADS_PATH, ASSETS_PATH, DATABASE_PATH = "/uploads", "/www/assets", "/var/lib/database"
WEB_STATIC_PATH, QUEUE_PATH = "/www/static", "/queue"
OLD_SECRET, NEW_SECRET, LITERAL_SECRET = "oldKq7vXw2pLm9Zr", "newTb4nHs8cYd3Gf", "litRj5uEa6kWx1Vn"
# Keys that a rollback does not restore, with a value for each.
OTHER_KEYS = {
    "cap_add": ["NET_ADMIN"],
    "cpu_shares": 512,
    "group_add": ["1234"],
    "oom_score_adj": 500,
    "tmpfs": ["/scratch"],
    "ulimits": {"nofile": 512},
    "working_dir": "/www",
}


class Change(StrEnum):
    """A difference between the target and the bad release, besides the application's image."""

    LISTENING_PORT = auto()
    PUBLISHED_PORT = auto()
    COMMAND_OPTION = auto()
    COMMAND_PROGRAM = auto()  # to one that the target's image lacks
    WORKER_COMMAND = auto()
    HEALTH_RETRIES = auto()
    HEALTH_PATH = auto()  # to one that the target's image lacks
    LABELS = auto()
    VARIABLES = auto()
    SECRET = auto()
    OTHER_KEY = auto()
    DATABASE_IMAGE = auto()
    SIDECAR_IMAGE = auto()
    MOUNTED_CODE = auto()
    STATIC_FILES = auto()
    WORKER_ADDED = auto()
    WORKER_REMOVED = auto()


RISKY_CHANGES = (
    *(Change.LISTENING_PORT, Change.PUBLISHED_PORT),
    *(Change.COMMAND_OPTION, Change.COMMAND_PROGRAM, Change.WORKER_COMMAND),
)


class PortSource(StrEnum):
    """What tells the application which port to listen on."""

    IMAGE = auto()
    COMMAND = auto()
    VARIABLE = auto()


class Proxy(StrEnum):
    """How nginx learns the address of a new container."""

    NONE = auto()
    RELOADED = auto()  # only from the reload in the team's script
    RESTARTED = auto()  # it has `restart: true` on `web`
    DYNAMIC = auto()  # it resolves the name again


class Job(StrEnum):
    NONE = auto()
    MIGRATION = auto()  # `web` waits for it. It mounts the uploads, as with a YAML anchor, but writes nothing
    WARM_UP = auto()  # has `restart: true` on `web`
    BACKUP = auto()  # has the volumes of `web`


class Mount(StrEnum):
    NONE = auto()
    BIND = auto()
    NAMED_VOLUME = auto()
    IMAGE_VOLUME = auto()


class AfterSwitch(StrEnum):
    """Whether the runner has a command that runs `setup` and reloads nginx."""

    NONE = auto()
    UNDECLARED = auto()
    CHANGES_NO_DATA = auto()


class FollowUp(StrEnum):
    """What happens after the rollback."""

    NONE = auto()
    UP_AND_FIX = auto()
    UNDO = auto()


@dataclass(frozen=True)
class Sidecar:
    """A service that `key`, such as `network_mode`, attaches to its owner."""

    name: str
    owner: str
    key: str

    @property
    def is_data_store(self) -> bool:
        return self.name == "cache"


@dataclass(frozen=True)
class StaticFiles:
    """The volume or directory that the job `setup` fills at each deployment."""

    mount: Mount
    server: str  # the service that serves them
    is_awaited: bool  # `web` waits for the job

    @property
    def source(self) -> str:
        return "./collected" if self.mount is Mount.BIND else "collected"


@dataclass(frozen=True)
class Release:
    """A deployment. `scales` are its `--scale` options."""

    version: str
    changes: frozenset[Change]
    scales: dict[str, int]
    has_new_features: bool = True

    @property
    def port(self) -> int:
        return NEW_PORT if Change.LISTENING_PORT in self.changes else OLD_PORT

    @property
    def published_port(self) -> int:
        return 8081 if Change.PUBLISHED_PORT in self.changes else 8080

    @property
    def secret(self) -> str:
        return NEW_SECRET if Change.SECRET in self.changes else OLD_SECRET


@dataclass(frozen=True)
class Project:
    """A team's project. After deploying `bad`, they stop the `stopped` services and may edit some files."""

    target: Release
    bad: Release
    port_source: PortSource
    proxy: Proxy
    has_site_file: bool  # nginx's site is mounted, and not filled in from variables
    frees_address: bool  # a container with a lower address than `web` is removed before the rollback
    static_files: StaticFiles | None
    after_switch: AfterSwitch
    has_gateway: bool  # `web` lives in the network of the service `vpn`
    sidecars: tuple[Sidecar, ...]
    worker_replicas: int | None  # in the file; None without a worker
    job: Job
    uploads: Mount
    code: Mount
    other_key: str
    has_health_check: bool
    has_secret_in_command: bool
    has_literal_tags: bool
    has_override_file: bool
    has_confirmed_roles: bool
    has_undeployed_edit: bool
    stopped: tuple[str, ...]
    follow_up: FollowUp

    @property
    def fix(self) -> Release:
        return replace(self.bad, version="1.2.0")

    @property
    def upstream(self) -> str:
        """The service in whose network `web` listens."""
        return "vpn" if self.has_gateway else "web"

    @property
    def entry_service(self) -> str:
        """The service that publishes the site."""
        return self.upstream if self.proxy is Proxy.NONE else "proxy"

    @property
    def has_draft_site(self) -> bool:
        """Whether nginx's site has an edit that was not deployed."""
        return self.has_site_file and self.has_undeployed_edit

    @property
    def roles(self) -> dict[str, str]:
        roles = {"web": "application", "worker": "application", "task": "job", "setup": "job", "db": "data_store"}
        services = self.build_services(self.target) | self.build_services(self.bad)
        return {name: "data_store" if name == "cache" else roles.get(name, "other") for name in services}

    def build_image(self, release: Release) -> Image:
        """Return the application's image. Each variant has its own repository, so that projects can share images."""
        mounts = {UPLOADS_PATH: self.uploads, ASSETS_PATH: self.code}
        volumes = tuple(path for path, mount in mounts.items() if mount is Mount.IMAGE_VOLUME)
        moves_port = self.port_source is PortSource.IMAGE and Change.LISTENING_PORT in self.bad.changes
        variant = "".join(f"-{path.rpartition('/')[2]}" for path in volumes) + ("-moved" if moves_port else "")
        is_restyled = Change.STATIC_FILES in self.bad.changes
        return build_application_image(
            f"acme/shop{variant}{'-restyled' if is_restyled else ''}:{release.version}",
            port=release.port if moves_port else OLD_PORT,
            volumes=volumes,
            stylesheet=f"/* {release.version if is_restyled else 'unchanged'} */",
            has_new_features=release.has_new_features,
        )

    def build_files(self, release: Release, *, with_undeployed_edit: bool = False) -> dict[str, str]:
        """Return the text of each file that a deployment writes."""
        services = self.build_services(release)
        for sidecar in self.sidecars:
            if with_undeployed_edit and not sidecar.is_data_store:
                services[sidecar.name] |= {"image": "agent:5", "labels": {"acme.draft": "yes"}}
        volumes = {name: {} for name in ("rows", "photos", "assets", "collected", "spool")}
        document = {"services": services, "volumes": volumes}
        files = {
            "compose.yaml": yaml.safe_dump(document, sort_keys=False),
            ".env": f"SECRET_KEY={release.secret}\n" + ("" if self.has_literal_tags else f"TAG={release.version}\n"),
        }
        if self.has_override_file:
            files["compose.override.yaml"] = "services:\n  web:\n    labels:\n      acme.site: production\n"
        if self.code is Mount.BIND:
            files["storefront/app.js"] = release.version if Change.MOUNTED_CODE in release.changes else "unchanged"
        if self.has_site_file:
            files["site.conf"] = self._build_site(f"{self.upstream}:{release.port}", has_draft=with_undeployed_edit)
        return files

    def build_after_switch_script(self) -> str:
        """Return what the team's script does besides replacing the containers."""
        lines = ["#!/bin/sh", "set -e"]
        if self.static_files:
            lines.append("docker compose run --rm --no-deps -T setup")
        if self.proxy is not Proxy.NONE:
            lines.append("docker compose exec -T proxy timeout 30 reload")
        return "\n".join(lines) + "\n"

    def build_services(self, release: Release) -> dict[str, Service]:
        database_image = "database:16.2" if Change.DATABASE_IMAGE in release.changes else "database:16.1"
        services = {
            "db": _build_service(
                database_image, volumes=[f"rows:{DATABASE_PATH}"], environment={"PASSWORD": LITERAL_SECRET}
            ),
            "web": self._build_web(release),
        }
        is_worker_absent = Change.WORKER_REMOVED in release.changes or (
            Change.WORKER_ADDED in self.bad.changes - release.changes
        )
        if self.worker_replicas and not is_worker_absent:
            queues = ["--queue", "mail"] if Change.WORKER_COMMAND in release.changes else []
            services["worker"] = self._build_application(release) | {
                "command": ["work", *queues],
                "deploy": {"replicas": self.worker_replicas},
                "volumes": [f"spool:{QUEUE_PATH}"],
            }
            if self.frees_address:  # `web` then starts first, and is sure to get that address
                services["worker"]["depends_on"]["web"] = {"condition": "service_started"}
        if self.has_gateway:
            services["vpn"] = _build_service("vpn:5")
            services["web"]["network_mode"] = "service:vpn"
        if self.proxy is not Proxy.NONE:
            services["proxy"] = self._build_proxy(release)
        port = release.port if self.proxy is Proxy.NONE else 80
        # Several containers cannot share a port of the server, so Docker chooses theirs.
        is_scaled = self.entry_service in self.target.scales | self.bad.scales
        services[self.entry_service]["ports"] = [str(port) if is_scaled else f"{release.published_port}:{port}"]
        self._add_sidecars(services, release)
        self._add_job(services, release)
        self._add_static_files(services, release)
        return services

    @property
    def _uploads_source(self) -> str | None:
        return {Mount.BIND: "./photos", Mount.NAMED_VOLUME: "photos"}.get(self.uploads)

    def _build_site(self, upstream: str, *, has_draft: bool = False) -> str:
        return nginx.build_site(
            upstream,
            resolves_once=self.proxy is not Proxy.DYNAMIC,
            serves_static_files=self.static_files is not None and self.static_files.server == "proxy",
            has_draft=has_draft,
        )

    def _build_proxy(self, release: Release) -> Service:
        dependency = {"condition": "service_started", "restart": self.proxy is Proxy.RESTARTED}
        service = _build_service(nginx.NGINX_IMAGE, depends_on={"web": dependency}, volumes=[])
        if self.has_site_file:
            service["volumes"].append(f"./site.conf:{nginx.SITE_PATH}:ro")
        else:
            template = self._build_site("UPSTREAM:UPSTREAM_PORT").replace("$", "$$")
            service["environment"] = {"SITE": template, "UPSTREAM": self.upstream, "UPSTREAM_PORT": str(release.port)}
        if self._uploads_source:
            service["volumes"].append(f"{self._uploads_source}:{nginx.MEDIA_PATH}:ro")
        return service

    def _build_application(self, release: Release) -> Service:
        image = self.build_image(release).name
        service = _build_service(
            image if self.has_literal_tags else image.replace(release.version, "${TAG}"),
            environment={"SECRET_KEY": "${SECRET_KEY}", "DATABASE_URL": f"sql://shop:{LITERAL_SECRET}@db/shop"},
            labels={"acme.tier": "one"},
            depends_on={"db": {"condition": "service_started"}},
        )
        if Change.VARIABLES in release.changes:
            service["environment"] |= {"NEW_CHECKOUT": "on", "DATABASE_URL": f"sql://shop:{LITERAL_SECRET}@db/v2"}
        if Change.LABELS in release.changes:
            service["labels"] = {"acme.tier": "two", "acme.auth": f"admin:{LITERAL_SECRET}"}
        if Change.OTHER_KEY in release.changes:
            service[self.other_key] = OTHER_KEYS[self.other_key]
        return service

    def _build_web(self, release: Release) -> Service:
        service = self._build_application(release)
        command = ["serve" if Change.COMMAND_PROGRAM in release.changes else "start"]
        if self.port_source is PortSource.COMMAND:
            command += ["--port", str(release.port)]
        elif self.port_source is PortSource.VARIABLE:
            service["environment"]["PORT"] = str(release.port)
        if self.has_secret_in_command:
            command += ["--token", "${SECRET_KEY}"]
        if Change.COMMAND_OPTION in release.changes:
            command.append("--preload")
        if command != ["start"]:
            service["command"] = command
        if self.has_health_check:
            path = "ready" if Change.HEALTH_PATH in release.changes else "index.html"
            query = "?key=${SECRET_KEY}" if self.has_secret_in_command else ""
            service["healthcheck"] = {
                "test": ["CMD", "wget", "-q", "-O", "-", f"http://127.0.0.1:{release.port}/{path}{query}"],
                "interval": "1s",
                "retries": 4 if Change.HEALTH_RETRIES in release.changes else 3,
            }
        mounts = (
            self._uploads_source and f"{self._uploads_source}:{UPLOADS_PATH}",
            self.worker_replicas and f"spool:{QUEUE_PATH}",
            {Mount.BIND: f"./storefront:{ASSETS_PATH}:ro", Mount.NAMED_VOLUME: f"assets:{ASSETS_PATH}"}.get(self.code),
        )
        if any(mounts):
            service["volumes"] = [mount for mount in mounts if mount]
        return service

    def _add_sidecars(self, services: dict[str, Service], release: Release) -> None:
        for sidecar in self.sidecars:
            image = "agent:4" if Change.SIDECAR_IMAGE in release.changes else "agent:3"
            service = services[sidecar.name] = _build_service("cache:7" if sidecar.is_data_store else image)
            service[sidecar.key] = [sidecar.owner] if sidecar.key == "volumes_from" else f"service:{sidecar.owner}"
            if sidecar.key == "ipc":
                services[sidecar.owner].setdefault("ipc", "shareable")

    def _add_job(self, services: dict[str, Service], release: Release) -> None:
        if self.job is Job.NONE:
            return
        job = services["task"] = {"image": self._build_application(release)["image"], "command": ["true"]}
        job["network_mode"] = "none"  # which starts faster
        if self.job is Job.MIGRATION:
            services["web"]["depends_on"]["task"] = {"condition": "service_completed_successfully"}
            if self._uploads_source:
                job["volumes"] = [f"{self._uploads_source}:{UPLOADS_PATH}"]
        elif self.job is Job.WARM_UP:
            job["depends_on"] = {"web": {"condition": "service_started", "restart": True}}
        else:
            job |= {"image": "agent:3", "volumes_from": ["web"]}

    def _add_static_files(self, services: dict[str, Service], release: Release) -> None:
        if not (static_files := self.static_files):
            return
        services["setup"] = {
            "image": self._build_application(release)["image"],
            "command": ["prepare", nginx.STATIC_PATH],
            "network_mode": "none",
            "volumes": [f"{static_files.source}:{nginx.STATIC_PATH}"],
        }
        path = f"{nginx.STATIC_PATH}:ro" if static_files.server == "proxy" else WEB_STATIC_PATH
        services[static_files.server].setdefault("volumes", []).append(f"{static_files.source}:{path}")
        if static_files.is_awaited:
            services["web"]["depends_on"]["setup"] = {"condition": "service_completed_successfully"}


def _build_service(image: str, **keys: object) -> Service:
    return {"image": image, "restart": "unless-stopped", "stop_grace_period": "1s", **keys}


def _generate_sidecars(rng: random.Random) -> tuple[Sidecar, ...]:
    keys = ("network_mode", "network_mode", "ipc", "pid", "volumes_from")
    tunnel = Sidecar("tunnel", "web", rng.choice(keys))
    exporter = Sidecar("exporter", rng.choice(("web", "tunnel", "tunnel")), rng.choice(keys))
    cache = Sidecar("cache", "web", "network_mode")
    return rng.choices([(), (tunnel,), (tunnel, exporter), (cache,)], weights=(45, 25, 23, 7))[0]


def _generate_changes(rng: random.Random, *, has_worker: bool) -> frozenset[Change]:
    probabilities = dict.fromkeys(Change, 0.25) | {Change.MOUNTED_CODE: 0.7, Change.LISTENING_PORT: 0.45}
    probabilities |= {Change.STATIC_FILES: 0.65}
    probabilities |= {Change.HEALTH_PATH: 0.15, Change.WORKER_ADDED: 0.1, Change.WORKER_REMOVED: 0.1}
    changes = {change for change, probability in probabilities.items() if rng.random() < probability}
    if rng.random() < 0.35:
        changes -= set(RISKY_CHANGES)
    if not has_worker or {Change.WORKER_ADDED, Change.WORKER_REMOVED} <= changes:
        changes -= {Change.WORKER_ADDED, Change.WORKER_REMOVED}
    return frozenset(changes)


def _generate_static_files(rng: random.Random, proxy: Proxy) -> StaticFiles | None:
    static_files = StaticFiles(
        mount=rng.choice((Mount.NAMED_VOLUME, Mount.NAMED_VOLUME, Mount.BIND)),
        server="web" if proxy is Proxy.NONE else rng.choice(("web", "proxy", "proxy")),
        is_awaited=rng.random() < 0.6,
    )
    return static_files if rng.random() < 0.8 else None


def generate_project(seed: int) -> Project:
    rng = random.Random(seed)
    sidecars = _generate_sidecars(rng)
    has_gateway = rng.random() < 0.15
    worker_replicas = rng.choice((None, 1, 1, 1, 1, 2))
    changes = _generate_changes(rng, has_worker=bool(worker_replicas))
    scalable_services = {}
    if not sidecars and not has_gateway and rng.random() < 0.4:
        scalable_services["web"] = ((None, 2), (None, 2))
    if worker_replicas and changes.isdisjoint((Change.WORKER_ADDED, Change.WORKER_REMOVED)):
        scalable_services["worker"] = ((None, None, 1, 2), (None, 0, 1, 3))
    target_scales, bad_scales = (
        {name: count for name, counts in scalable_services.items() if (count := rng.choice(counts[index])) is not None}
        for index in (0, 1)
    )
    proxy = rng.choices(list(Proxy), weights=(2, 5, 1.5, 1.5))[0]
    static_files = _generate_static_files(rng, proxy)
    has_proxy = proxy is not Proxy.NONE
    after_switch = rng.choices(list(AfterSwitch), weights=(3, 1, 1))[0]
    return Project(
        target=Release("1.0.0", frozenset(), target_scales, has_new_features=False),
        bad=Release("1.1.0", changes, bad_scales),
        port_source=rng.choice(list(PortSource)),
        proxy=proxy,
        has_site_file=has_proxy and rng.random() < 0.7,
        frees_address=has_proxy and rng.random() < 0.7,
        static_files=static_files,
        after_switch=after_switch if has_proxy or static_files else AfterSwitch.NONE,
        has_gateway=has_gateway,
        sidecars=sidecars,
        worker_replicas=worker_replicas,
        job=rng.choices(list(Job), weights=(6, 2, 1, 1))[0],
        uploads=rng.choice(list(Mount)),
        code=rng.choices(list(Mount), weights=(6, 2, 1, 1))[0],
        other_key=rng.choice(list(OTHER_KEYS)),
        has_health_check=rng.random() < 0.75,
        has_secret_in_command=rng.random() < 0.3,
        has_literal_tags=rng.random() < 0.4,
        has_override_file=rng.random() < 0.2,
        has_confirmed_roles=rng.random() < 0.7,
        has_undeployed_edit=rng.random() < 0.25,
        stopped=(sidecars[-1].name,) if sidecars and rng.random() < 0.25 else (),
        follow_up=rng.choices(list(FollowUp), weights=(3, 1, 1))[0],
    )
