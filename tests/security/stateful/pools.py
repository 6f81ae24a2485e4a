"""Small pools of values, so that generated requests usually succeed and often concern the same objects."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import timedelta
from functools import cached_property
from random import Random
from typing import Any

from django.utils import timezone

from apps.accounts.models import Duty, Person, Role
from apps.deployments.models import ROLES, Environment
from apps.detection.models import Watch
from apps.detection.monitors.trigger import get_trigger_key
from apps.detection.monitors.watches import list_triggers
from apps.incidents.models import Severity
from apps.playbooks.models import Revision
from tests.security.stateful.configurations import COLLEAGUE_EMAIL, IS_SEVERE, NAMED_PATH, TRIGGERS, build_playbook
from tests.security.stateful.objects import MODELS, MissingObjectError
from tests.security.stateful.portal import ACTOR_EMAILS, Portal

CURRENT_HASH = "<current hash>"  # of the object in the request's path
WORDS = ("alpha", "beta", "gamma", "delta", "production", "staging", "elsewhere")
EMAILS = (*ACTOR_EMAILS, COLLEAGUE_EMAIL, "new-hire@shop.example")
GATE_CONDITIONS = ("", "", "", IS_SEVERE, "incident.severity is P0", "incident.externally_visible", "connected.code")
PLAYBOOK_APPROVALS = ("", "", "approvals: {any_of: [admin]}", "approvals: {all_of: [technical-lead]}")


class Pools:
    """The values for one request. Fields that belong together, such as service and environment, come from one row."""

    def __init__(self, portal: Portal, random: Random) -> None:
        self.portal, self.random = portal, random

    def choose(self, *values: Any) -> Any:
        return self.random.choice(values)

    def choose_existing(self, objects: Sequence[Any]) -> Any:
        """Choose among objects in the order of their creation, preferring the latest."""
        if not objects:
            raise MissingObjectError
        return objects[-1] if self.random.random() < 0.25 else self.random.choice(objects)

    def choose_label(self, kind: str) -> str:
        return self.choose_existing(self.portal.objects.labels_by_kind[kind])

    def choose_role(self) -> str:
        """Prefer the roles that have members."""
        roles = Role.objects.order_by("slug").values_list("slug", flat=True)
        held_roles = roles.filter(people__isnull=False) if self.random.random() < 0.7 else None
        return self.choose(*(held_roles or roles))

    def choose_url(self) -> str:
        return self.choose(self.portal.hosts.staging, self.portal.hosts.production).url

    def choose_connections(self) -> dict[str, str | None]:
        role = "hosting" if self.random.random() < 0.8 else self.choose(*ROLES)
        return {role: self.choose_label("connections") if self.random.random() < 0.9 else None}

    def choose_trigger_key(self) -> str:
        triggers = [trigger for watch in Watch.objects.order_by("pk") for trigger in list_triggers(watch)]
        return get_trigger_key(self.choose_existing(triggers))

    def build_playbook(self) -> str:
        slug = self.choose(self.revision.playbook.slug, self.revision.playbook.slug, self.choose(*WORDS))
        fields = self.choose("", TRIGGERS), self.choose(*PLAYBOOK_APPROVALS)
        path = self.choose("/switch", "/warm", "/purge", "/gated", NAMED_PATH)
        return build_playbook(slug, path, *fields, gate_condition=self.choose(*GATE_CONDITIONS))

    def format_time(self, *minutes_from_now: int) -> str:
        return (timezone.now() + timedelta(minutes=self.choose(*minutes_from_now))).isoformat()

    @cached_property
    def environment(self) -> Environment:
        return self.choose_existing(list(Environment.objects.select_related("service").order_by("pk")))

    @cached_property
    def revision(self) -> Revision:
        """Usually the latest revision of a playbook that is not retired."""
        revisions = list(Revision.objects.select_related("playbook").order_by("pk"))
        latest = {revision.playbook_id: revision for revision in revisions if revision.playbook.retired_at is None}
        return self.choose_existing(list(latest.values()) if latest and self.random.random() < 0.85 else revisions)

    @cached_property
    def person(self) -> Person:
        return self.portal.objects.find_row(self.choose_label("people"))


Pool = Callable[[Pools], Any]


def one_of(*values: Any) -> Pool:
    return lambda pools: pools.choose(*values)


def label_of(kind: str) -> Pool:
    return lambda pools: pools.choose_label(kind)


def for_fields(names: str, pool: Pool) -> dict[str, Pool]:
    return dict.fromkeys(names.split(), pool)


# Fields that refer to other objects, by name or by `operation.name`. The pool of an array supplies its items.
REFERENCE_POOLS: dict[str, Pool] = {
    **for_fields("person people other commander owner leader assessed_with", label_of("people")),
    **for_fields("role roles all_of any_of notify_afterwards", Pools.choose_role),
    **for_fields("connection email_connection", label_of("connections")),
    **for_fields("incident into", label_of("incidents")),
    **for_fields("playbook playbooks publish_drafts deleted", lambda pools: pools.revision.playbook.slug),
    **for_fields("service confirm", lambda pools: pools.environment.service.slug),
    **for_fields("environment environments", lambda pools: pools.environment.name),
    **for_fields("create_drill_run.environment create_drill_schedule.environment", label_of("environments")),
    **for_fields("plan_hash content_hash", one_of(CURRENT_HASH)),
    "connections": Pools.choose_connections,
    "base_url": Pools.choose_url,
    "labels": one_of({"team": "shop"}),
}
# Any other string is a word, which is never a valid URL. The actor does not know production's credentials.
FIELD_POOLS: dict[str, Pool] = {
    **REFERENCE_POOLS,
    **for_fields("url public_url status_url repository", Pools.choose_url),
    **for_fields("severity channel_severities here_severities", one_of(*Severity.values)),
    **for_fields("version target", one_of("v1", "v2", "v3")),
    **for_fields("email recipients", one_of(*EMAILS)),
    **for_fields("path paths", one_of("/health")),
    **for_fields("compare_playbook_files.path push_playbook_files.path", one_of("a.yaml", "b.yaml")),
    **for_fields("deployed_at started_at impact_started_at", lambda pools: pools.format_time(-5, -600)),
    **for_fields("occurred_at resolved_at committed_at", lambda pools: pools.format_time(0)),
    **for_fields("ends_at expires_at until", lambda pools: pools.format_time(120)),
    **for_fields("needed number based_on stage edits approver_slot", one_of(1, 1, 2)),
    **for_fields("commit", one_of("a" * 40, "b" * 40)),
    "requires_verification_in": REFERENCE_POOLS["environment"],
    "env_changes": one_of("DEBUG"),
    "user_name": lambda pools: pools.choose(pools.person.email, pools.choose(*EMAILS)),
    "image_digest": one_of("sha256:" + "a" * 64),
    "content": Pools.build_playbook,
    "credentials": lambda pools: pools.portal.hosts.staging.credentials,
    "provider": one_of("http"),  # other providers have default addresses outside this machine
    "check": one_of("check"),
    "name": one_of(*WORDS, "Robin Vale"),
    "group": one_of("Approvers", "Staff"),
    "phone": one_of("+61491570156"),
    "time_zone": one_of("UTC"),
    "region": one_of("AU"),
    "runner": label_of("runners"),
    "suspect": label_of("deployments"),
    "window": label_of("release-windows"),
    "create_bundle.until": lambda pools: timezone.localdate().isoformat(),
}
# By the path segment that precedes the parameter, or by that and the parameter.
PATH_POOLS: dict[str, Pool] = {
    **{kind: label_of(kind) for kind in MODELS},
    "Users": lambda pools: pools.portal.objects.labels[pools.person.pk],
    "services": FIELD_POOLS["service"],
    "environments/{name}": FIELD_POOLS["environment"],
    "playbooks": FIELD_POOLS["playbook"],
    "revisions": lambda pools: pools.revision.number,
    "roles": Pools.choose_role,
    "severities": FIELD_POOLS["severity"],
    "on-call": one_of(*Duty.values),
    "steps": one_of(1),
    "triggers": Pools.choose_trigger_key,
}
# Bodies that are not JSON, by operation.
TEXT_POOLS: dict[str, Pool] = {
    **for_fields("create_draft create_findings", Pools.build_playbook),
    "import_people": lambda pools: f"email,name,roles\n{pools.choose(*EMAILS)},Alex,{pools.choose_role()}\n",
    "import_deployments": lambda pools: (
        "service,environment,version,deployed_at\n"
        f"{pools.environment.service.slug},{pools.environment.name},v0,{pools.format_time(-600)}\n"
    ),
    "import_clients": one_of("name\nAcme\n"),
    "import_holidays": one_of("date,name\n2030-01-01,New Year\n"),
}
