"""Read-only queries for playbooks and their parsed definitions."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import asdict, dataclass, replace
from datetime import datetime
from functools import lru_cache, partial
from typing import NamedTuple
from uuid import UUID

from django.contrib.postgres.aggregates import ArrayAgg
from django.contrib.postgres.expressions import ArraySubquery
from django.db.models import Exists, OuterRef, Q, QuerySet, TextField
from django.db.models.expressions import RawSQL
from django.db.models.functions import Cast, Coalesce

from apps.accounts.models import Organisation, Role, RoleAssignment
from apps.accounts.permissions import Principal, filter_by_visibility, get_internal_visibility
from apps.approvals.rules import Procedure
from apps.deployments.models import Deployment, Environment, EnvironmentConnection, Service
from apps.people.roles import RoleRequirement
from apps.playbooks.definition.approval_rule import build_playbook_rule, get_playbook_impacts, has_default_approvers
from apps.playbooks.definition.catalogue import Catalogue, OrganisationContext, get_installed_catalogue
from apps.playbooks.definition.drill_dates import can_run_in
from apps.playbooks.definition.effects import EffectKind, only_starts_service, predict_kinds
from apps.playbooks.definition.guidance import Recovery
from apps.playbooks.definition.playbook import ActionStep, Definition
from apps.playbooks.definition.step_comparison import get_references
from apps.playbooks.definition.vocabulary import DataLoss, PlaybookKind
from apps.playbooks.file_format.parser import parse
from apps.playbooks.matrix.matrix import MatrixRow, build_matrix
from apps.playbooks.models import Playbook, Revision
from apps.playbooks.printing.fallbacks import PrintedConnection, select_connections
from apps.playbooks.printing.runbook import to_markdown
from apps.playbooks.printing.runner_commands import build_runner_settings, is_runner_hosted
from apps.providers import permissions as provider_permissions
from apps.providers.models import Connection
from apps.providers.registry import get_provider

DEFAULT_RECOVERY_MINUTES = 60  # assumed if a playbook specifies no duration


@dataclass(frozen=True)
class PublishedPlaybook:
    """A playbook's published revision, as used by new plans. `pk` is the playbook's id."""

    pk: UUID
    slug: str
    name: str
    number: int
    drilled_or_published_at: datetime | None
    definition: Definition
    file_deleted_at: datetime | None


# Published content changes only when a name in it is erased. `xmin` changes with every update of the row.
ROW_VERSION = RawSQL('"playbooks_revision"."xmin"::text', ())
MAX_CACHED_DEFINITIONS = 5000
_DEFINITION_CACHE: dict[tuple[UUID, str], Definition] = {}  # by revision id and row version


@lru_cache(maxsize=1024)  # enough for a few large organisations
def _parse_cached(content: str) -> Definition:
    return parse(content)


def get_definition(revision: Revision) -> Definition:
    """Return a stored revision's parsed definition. Content is validated before it is stored, so this cannot fail."""
    return _parse_cached(revision.content)


def build_catalogue(organisation_id: UUID, stale: Iterable[tuple[str, str]] = ()) -> Catalogue:
    """Return what playbooks are linted against: provider capabilities and the organisation's roles and playbooks.

    `stale` lists reasons why the linted playbook may be out of date, as `(field, message)` pairs.
    Runs four queries, or five on a definition cache miss.
    """
    roles = _load_roles(organisation_id)
    names = dict(Playbook.objects.filter(organisation_id=organisation_id).order_by().values_list("slug", "name"))
    published_definitions = {playbook.slug: playbook.definition for playbook in list_published(organisation_id)}
    definitions = {slug: published_definitions.get(slug) for slug in names}  # None if the playbook is not available
    services = _load_service_hosts(organisation_id)
    return replace(
        get_installed_catalogue(),
        people_roles=frozenset(roles.holders.keys()),  # the slugs of user roles, as opposed to connection roles
        context=OrganisationContext(
            holders=roles.holders,
            role_names=roles.names,
            playbooks=definitions,
            playbook_names=names,
            stale=tuple(stale),
            permissions_by_role=roles.permissions,
            has_legacy_approval_defaults=roles.has_legacy_approval_defaults,
            service_count=len(services),
            hosts_by_service=_index_hosts(services),
        ),
    )


def build_host_catalogue(organisation_id: UUID) -> Catalogue:
    """Return the installed providers' capabilities with only the organisation's hosting providers. One query."""
    context = OrganisationContext(hosts_by_service=_index_hosts(_load_service_hosts(organisation_id)))
    return replace(get_installed_catalogue(), context=context)


def _index_hosts(services: Iterable[tuple[list[str], frozenset[str]]]) -> dict[str, frozenset[str]]:
    return {slug: hosts for known_slugs, hosts in services for slug in known_slugs}


def _load_service_hosts(organisation_id: UUID) -> list[tuple[list[str], frozenset[str]]]:
    """Return each active service's current and former slugs, and the hosting providers of its active environments."""
    is_hosting = Q(environments__connections__role="hosting", environments__archived_at=None)
    hosts = ArrayAgg("environments__connections__connection__provider", filter=is_hosting, distinct=True, default=[])
    services = Service.objects.active().filter(organisation_id=organisation_id).order_by().annotate(hosts=hosts)
    return [
        ([slug, *former_slugs], frozenset(providers))
        for slug, former_slugs, providers in services.values_list("slug", "former_slugs", "hosts")
    ]


class _Roles(NamedTuple):
    """By role slug: the IDs of its active holders, and its permissions in any scope."""

    holders: dict[str, frozenset[str]]
    permissions: dict[str, frozenset[str]]
    has_legacy_approval_defaults: bool  # the organisation's setting
    names: dict[str, str]


def _load_roles(organisation_id: UUID) -> _Roles:
    """Return the IDs of each role's active members, and all its permissions, global or scoped. One query."""
    active_assignments = RoleAssignment.objects.filter(
        role=OuterRef("pk"), person__active=True, person__user__is_active=True
    )
    holder_ids = ArraySubquery(active_assignments.order_by().values(key=Cast("person", TextField())))
    roles = Role.objects.filter(organisation_id=organisation_id).order_by()
    rows = roles.values_list(
        "slug",
        "name",
        "permission_codes",
        "grants__permission_codes",
        holder_ids,
        "organisation__has_legacy_approval_defaults",
    )

    holders: dict[str, frozenset[str]] = {}
    permissions: dict[str, frozenset[str]] = {}
    # The join returns a role once for each of its scoped grants, so its permissions accumulate.
    for slug, _name, role_permissions, scoped_permissions, person_ids, _ in rows:
        holders[slug] = frozenset(person_ids)
        earlier_permissions = permissions.get(slug, frozenset())
        permissions[slug] = earlier_permissions.union(role_permissions, scoped_permissions or ())
    return _Roles(
        holders, permissions, any(is_legacy for *_, is_legacy in rows), {slug: name for slug, name, *_ in rows}
    )


def get_playbooks(organisation_id: UUID | OuterRef) -> QuerySet[Playbook]:
    """Return the organisation's playbooks with their published revision, ordered by name."""
    playbooks = Playbook.objects.filter(organisation_id=organisation_id).select_related("published__published_by")
    return playbooks.order_by("name", "slug")


def get_available(organisation_id: UUID | OuterRef) -> QuerySet[Playbook]:
    """Return the playbooks that new plans may use (published and not retired), ordered by name."""
    return get_playbooks(organisation_id).filter(published__isnull=False, retired_at=None)


def exists(organisation_id: UUID, slug: str) -> bool:
    return Playbook.objects.filter(organisation_id=organisation_id, slug=slug).exists()


def list_applicable(environment: Environment, kind: PlaybookKind = PlaybookKind.ROLLBACK) -> list[PublishedPlaybook]:
    """Return the published playbooks of this kind that can run in the environment with its connections, by name."""
    connected_roles = frozenset(environment.connections.values_list("role", flat=True))
    return [
        playbook
        for playbook in list_published(environment.organisation_id)
        if playbook.definition.kind == kind
        and playbook.definition.required_roles.issubset(connected_roles)
        and can_run_in(playbook.definition, environment.kind)
    ]


def preference_key(definition: Definition) -> tuple[int, ...]:
    """Return a sort key that puts the best default playbook first. Earlier elements take priority."""
    is_tailored = bool(definition.applies_to.organisations or definition.applies_to.services)
    recovery = definition.recovery or Recovery()
    uses_hosting_rollback = any(
        isinstance(step, ActionStep) and step.use == "hosting.rollback" for step in definition.steps
    )
    minutes = recovery.expected_minutes or DEFAULT_RECOVERY_MINUTES
    return (  # False sorts before True
        predict_kinds(definition)[:1] == [EffectKind.DATA],  # "Roll back" must not default to a restore
        definition.keeps_release,  # nor to a flag change, even one written for this service
        not is_tailored,
        recovery.data_loss != DataLoss.NEVER,
        EffectKind.RELEASE not in predict_kinds(definition),
        not uses_hosting_rollback,  # the portal can verify it, unlike a switch by a workflow
        minutes,
        -len(definition.steps),  # a tie goes to the playbook with more steps
    )


def can_replace_deleted(definition: Definition) -> bool:
    """Return True if the playbook may be preferred to one deleted in Git: it switches releases without data loss."""
    recovery = definition.recovery or Recovery()
    return EffectKind.RELEASE in predict_kinds(definition) and recovery.data_loss == DataLoss.NEVER


def list_published(organisation_id: UUID) -> list[PublishedPlaybook]:
    """Return the playbooks that new plans may use, by name. One query, and another for uncached definitions."""
    drill_or_publication_time = Coalesce("last_drilled_at", "published__published_at")
    rows = get_available(organisation_id).values_list(
        "published",
        ROW_VERSION,
        "pk",
        "slug",
        "name",
        "published__number",
        drill_or_publication_time,
        "file_deleted_at",
    )
    # The row version changes whenever the revision's row does, so it keys the cache of parsed definitions.
    definitions = _load_definitions({revision_id: version for revision_id, version, *_ in rows})
    return [
        PublishedPlaybook(pk, slug, name, number, drilled_or_published_at, definitions[revision_id], file_deleted_at)
        for revision_id, _, pk, slug, name, number, drilled_or_published_at, file_deleted_at in rows
    ]


def with_definitions(playbooks: QuerySet[Playbook]) -> list[tuple[Playbook, Definition]]:
    """Pair each published playbook with its parsed definition. Unpublished playbooks are left out."""
    queryset = (
        playbooks.select_related(None)  # drops the caller's joins
        .select_related("published")
        .defer("published__content")  # needed only on a cache miss
        .annotate(version=ROW_VERSION)  # part of the cache key; changes whenever the revision's row does
    )
    row_versions = {playbook.published_id: playbook.version for playbook in queryset if playbook.published_id}
    definitions = _load_definitions(row_versions)
    return [(playbook, definitions[playbook.published_id]) for playbook in queryset if playbook.published_id]


def _load_definitions(versions: Mapping[UUID, str]) -> dict[UUID, Definition]:
    """Return definitions by revision id, given each row's version. Only uncached content is loaded and parsed."""
    definitions = {}
    for revision_id, version in versions.items():
        if cached := _DEFINITION_CACHE.get((revision_id, version)):
            definitions[revision_id] = cached
    uncached_ids = versions.keys() - definitions.keys()
    if not uncached_ids:
        return definitions

    if len(_DEFINITION_CACHE) > MAX_CACHED_DEFINITIONS:
        _DEFINITION_CACHE.clear()
    for revision_id, content in Revision.objects.filter(pk__in=uncached_ids).values_list("pk", "content"):
        definition = _parse_cached(content)
        definitions[revision_id] = definition
        _DEFINITION_CACHE[revision_id, versions[revision_id]] = definition
    return definitions


def get_decision_matrix(organisation_id: UUID) -> tuple[MatrixRow, ...]:
    """Return the organisation's decision matrix: the rows of the available playbooks that were not deleted in Git."""
    playbooks = list_published(organisation_id)
    return build_matrix(playbook.definition for playbook in playbooks if not playbook.file_deleted_at)


def list_applicable_slugs(environment: Environment) -> list[str]:
    """Return the slugs of the published rollback playbooks that apply to the environment."""
    return [playbook.slug for playbook in list_applicable(environment) if not only_starts_service(playbook.definition)]


def has_rollback_playbook(environment: Environment, deployment: Deployment | None) -> bool:
    """Return True if the deployment's own playbook fits the environment or, without one, any published one does."""
    applicable_slugs = list_applicable_slugs(environment)
    if deployment and deployment.playbook:
        return deployment.playbook in applicable_slugs
    return bool(applicable_slugs)


def list_procedures(organisation_id: UUID) -> list[Procedure]:
    return [_build_procedure(playbook) for playbook in list_published(organisation_id)]


def iter_published_strings(organisation_id: UUID) -> Iterator[str]:
    """Yield every string in the published playbooks verbatim, which includes their database queries."""
    for playbook in list_published(organisation_id):
        yield from _iter_strings(asdict(playbook.definition))


def _iter_strings(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, Mapping | list | tuple):
        children = value.values() if isinstance(value, Mapping) else value
        for child in children:
            yield from _iter_strings(child)


def _build_procedure(published: PublishedPlaybook) -> Procedure:
    """Describe a playbook for the approval rules, with callables that return its own rule and its impacts."""
    return Procedure(
        slug=published.slug,
        name=published.name,
        service_slugs=frozenset(published.definition.applies_to.services),
        reviewer_roles=frozenset(published.definition.reviewers),
        get_policy=partial(build_playbook_rule, published.definition, published.number),
        impacts=partial(get_playbook_impacts, published.definition, get_installed_catalogue()),
        get_references=partial(get_references, published.definition),
    )


def find_latest_draft(playbook: Playbook) -> Revision | None:
    """Return the latest draft that is newer than the published revision, or None."""
    return find_latest_drafts([playbook]).get(playbook.pk)


def find_latest_drafts(playbooks: Iterable[Playbook]) -> dict[UUID, Revision]:
    """Return the latest draft newer than the published revision, by id of each playbook that has one."""
    published_numbers = {playbook.pk: playbook.published.number if playbook.published else 0 for playbook in playbooks}
    drafts = Revision.objects.filter(playbook__in=published_numbers, state="draft").order_by("number")
    drafts = drafts.select_related("created_by", "playbook")
    # The drafts are in ascending order, so each playbook's latest one overwrites its earlier ones.
    return {draft.playbook_id: draft for draft in drafts if draft.number > published_numbers[draft.playbook_id]}


def iter_required_roles(organisation_id: UUID) -> Iterator[RoleRequirement]:
    """Yield the approver roles that each published playbook requires: all of `all_of`, and one of `any_of`."""
    is_legacy = Organisation.objects.filter(pk=organisation_id, has_legacy_approval_defaults=True).exists()
    for playbook in list_published(organisation_id):
        if has_default_approvers(playbook.definition) and not is_legacy:  # it depends on no particular role
            continue
        approvals = playbook.definition.approvals
        required_by = f"the playbook “{playbook.name}”"
        for slug in approvals.all_of:
            yield RoleRequirement((slug,), required_by)
        if approvals.any_of:
            yield RoleRequirement(approvals.any_of, required_by)


MARKDOWN_CONTENT_TYPE, YAML_CONTENT_TYPE = "text/markdown; charset=utf-8", "application/yaml; charset=utf-8"


def render_markdown(revision: Revision, viewer: Principal | None = None) -> str:
    """Render a revision as a Markdown runbook for manual use. Importing it again yields the same content.

    The commands for automated steps are filled in for the connections that `viewer` may see.
    """
    definition = get_definition(revision)
    action_names = {step.use for step in definition.steps if isinstance(step, ActionStep)}
    connections = []
    if viewer and action_names:
        connections = select_connections(action_names, _list_printed_connections(definition, viewer))
    published_at = revision.published_at
    status_text = f"published {published_at.day} {published_at:%B %Y}" if published_at else "draft"
    return to_markdown(
        definition,
        origin=f"revision {revision.number}, {status_text}",
        connections=connections,
        stored_hash=revision.content_hash,
        has_legacy_defaults=revision.organisation.has_legacy_approval_defaults,
    )


def _get_printed_settings(connection: Connection) -> dict[str, str]:
    """Return the connection's settings as text, adding the host and target details if a runner executes it."""
    settings = {name: str(value) for name, value in connection.settings.items() if value}
    runner = connection.runner
    if runner and is_runner_hosted(connection.provider):
        targets = runner.inventory.get(get_provider(connection.provider).runner_kind, {})
        target = targets.get(settings.get("target", "").strip(), {})
        settings |= build_runner_settings(runner.name, runner.hostname, target)
    return settings


def _list_printed_connections(definition: Definition, viewer: Principal) -> list[PrintedConnection]:
    """Return the connections to show in a printed runbook: those of the visible environments that it applies to.

    If any of those environments is production, the others are left out.
    """
    environments = filter_by_visibility(
        Environment.objects.filter(organisation_id=viewer.organisation_id, archived_at=None),
        get_internal_visibility(viewer),
    )
    connected = environments.filter(Exists(EnvironmentConnection.objects.filter(environment=OuterRef("pk"))))
    applicable = {
        environment.pk: environment
        for environment in connected.select_related("service").only("name", "kind", "public_url", "service")
        if definition.applies_to.includes_service(environment.service.known_slugs)
        and can_run_in(definition, environment.kind)
    }
    production_ids = [pk for pk, environment in applicable.items() if environment.is_production]
    roles = {step.role for step in definition.steps if isinstance(step, ActionStep)}
    assignments = (
        EnvironmentConnection.objects.filter(environment__in=production_ids or list(applicable), role__in=roles)
        .prefetch_related("connection__runner")
        .order_by("environment__service__name", "environment__name", "role")
    )

    shows_settings = bool(provider_permissions.may_see(viewer))
    printed = []
    for assignment in assignments:
        connection, environment = assignment.connection, applicable[assignment.environment_id]
        label = f"{environment.service.slug} ({environment.name})"
        settings = _get_printed_settings(connection) if shows_settings else None
        printed.append(
            PrintedConnection(
                label=label,
                role=assignment.role,
                provider=connection.provider,
                settings=settings,
                url=environment.public_url,
            )
        )
    return printed
