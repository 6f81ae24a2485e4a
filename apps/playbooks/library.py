"""Find playbooks and what they say. Reads only."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import asdict, dataclass, replace
from datetime import datetime
from functools import lru_cache, partial
from typing import Any
from uuid import UUID

from django.contrib.postgres.expressions import ArraySubquery
from django.db.models import OuterRef, QuerySet, TextField
from django.db.models.expressions import RawSQL
from django.db.models.functions import Cast, Coalesce

from apps.accounts.models import Role, RoleHolding
from apps.accounts.roles.unfilled import Need
from apps.approvals.rules.procedures import Procedure
from apps.deployments.models import Environment
from apps.playbooks.definition.approval_rule import impacts_of, own_rule
from apps.playbooks.definition.catalogue import Around, Catalogue, installed
from apps.playbooks.definition.drill_dates import runs_in
from apps.playbooks.definition.guidance import Recovery
from apps.playbooks.definition.playbook import ActionStep, Definition
from apps.playbooks.definition.vocabulary import DataLoss, Kind
from apps.playbooks.documents.print_markdown import to_markdown
from apps.playbooks.file_format.parser import parse
from apps.playbooks.matrix.matrix import Row, rows_of
from apps.playbooks.models import Playbook, Revision

UNTOLD_MINUTES = 60  # what a playbook counts as that does not say how long it takes


@dataclass(frozen=True)
class Published:
    """What new plans use of a playbook: its published revision. `pk` is the playbook's."""

    pk: UUID
    slug: str
    name: str
    number: int
    drilled_or_published_at: datetime | None
    definition: Definition


# A published text never changes, but for a name in it that is erased. Postgres numbers each change of a row.
ROW_VERSION = RawSQL('"playbooks_revision"."xmin"::text', ())
MOST_READ = 5000
_READ: dict[tuple[UUID, str], Definition] = {}  # by revision and version of its row


@lru_cache(maxsize=1024)  # more than the published ones of a few large organisations
def _parsed(content: str) -> Definition:
    return parse(content)


def definition_of(revision: Revision) -> Definition:
    """Return what a kept revision says. Its text was read once before it was kept, so this does not fail."""
    return _parsed(revision.content)


def catalogue_for(organisation_id: Any, stale: Iterable[tuple[str, str]] = ()) -> Catalogue:
    """Return what the installed providers can do and what the organisation has. `stale` as in `Around`.

    Three queries, however many people and playbooks there are, and a fourth for texts that this process has not read.
    """
    holders, rights = _roles(organisation_id)
    slugs = Playbook.objects.filter(organisation_id=organisation_id).order_by().values_list("slug", flat=True)
    offered_now = {one.slug: one.definition for one in published_in(organisation_id)}
    known = {slug: offered_now.get(slug) for slug in slugs}
    return replace(installed(), people_roles=frozenset(holders), around=Around(holders, known, tuple(stale), rights))


def _roles(organisation_id: Any) -> tuple[dict[str, frozenset[str]], dict[str, frozenset[str]]]:
    """Return the keys of those who hold each role and could answer, and what each role may somewhere, by its slug."""
    able = RoleHolding.objects.filter(role=OuterRef("pk"), person__active=True, person__user__is_active=True)
    rows = Role.objects.filter(organisation_id=organisation_id).order_by()
    held = ArraySubquery(able.order_by().values(key=Cast("person", TextField())))
    holders: dict[str, frozenset[str]] = {}
    rights: dict[str, frozenset[str]] = {}
    for slug, may, there, people in rows.values_list("slug", "rights", "grants__rights", held):
        holders[slug] = frozenset(people)
        rights[slug] = rights.get(slug, frozenset()).union(may, there or ())
    return holders, rights


def of_organisation(organisation_id: Any) -> QuerySet[Playbook]:
    """Return the organisation's playbooks by name, with their published revision."""
    rows = Playbook.objects.filter(organisation_id=organisation_id).select_related("published__published_by")
    return rows.order_by("name", "slug")


def offered(organisation_id: Any) -> QuerySet[Playbook]:
    """Return the playbooks that new plans may use: published and not retired, by name."""
    return of_organisation(organisation_id).filter(published__isnull=False, retired_at=None)


def exists(organisation_id: Any, slug: str) -> bool:
    """Say whether the organisation has a playbook of that slug."""
    return Playbook.objects.filter(organisation_id=organisation_id, slug=slug).exists()


def published_for(environment: Environment, kind: Kind = Kind.ROLLBACK) -> list[Published]:
    """Return the published playbooks of that kind whose connection roles the environment fills, by name."""
    connected = frozenset(environment.connections.values_list("role", flat=True))
    return [
        one
        for one in published_in(environment.organisation_id)
        if (said := one.definition).kind == kind and said.roles_used <= connected and runs_in(said, environment.kind)
    ]


def usual_first(definition: Definition) -> tuple[Any, ...]:
    """Return what ways back are sorted by, so that the first is right for somebody who only presses on.

    Theirs come before those for everybody, those that keep all data before the rest, going back at the host before
    anything rarer, and then the quickest, and of these the most thorough.
    """
    for_them = bool(definition.fits.organisations or definition.fits.services)
    cost = definition.recovery or Recovery()
    plain = any(isinstance(step, ActionStep) and step.use == "hosting.rollback" for step in definition.steps)
    minutes = cost.usual_minutes or UNTOLD_MINUTES
    return not for_them, cost.data_loss != DataLoss.NEVER, not plain, minutes, -len(definition.steps)


def published_in(organisation_id: Any) -> list[Published]:
    """Return what new plans may use, by name. One query, and another one for texts that this process has not read."""
    since = Coalesce("last_drilled_at", "published__published_at")
    rows = offered(organisation_id).values_list(
        "published", ROW_VERSION, "pk", "slug", "name", "published__number", since
    )
    said = _definitions({key: version for key, version, *_ in rows})
    return [Published(pk, slug, name, number, at, said[key]) for key, _, pk, slug, name, number, at in rows]


def read(playbooks: QuerySet[Playbook]) -> list[tuple[Playbook, Definition]]:
    """Return published playbooks with what they say; their texts do not come along. Queries as `published_in`."""
    rows = playbooks.select_related(None).select_related("published").defer("published__content")
    found = [(one, one.published_id) for one in rows.annotate(version=ROW_VERSION) if one.published_id]
    said = _definitions({key: one.version for one, key in found})
    return [(one, said[key]) for one, key in found]


def _definitions(versions: Mapping[UUID, str]) -> dict[UUID, Definition]:
    """Return what revisions say, given the version of each row. Only texts that are new to this process are read."""
    said = {key: known for key, version in versions.items() if (known := _READ.get((key, version)))}
    if unknown := versions.keys() - said.keys():
        texts = Revision.objects.filter(pk__in=unknown).values_list("pk", "content")
        new = {key: _parsed(content) for key, content in texts}
        if len(_READ) > MOST_READ:
            _READ.clear()
        _READ.update({(key, versions[key]): definition for key, definition in new.items()})
        said |= new
    return said


def matrix_of(organisation_id: Any) -> tuple[Row, ...]:
    """Return the organisation's decision matrix: the rows of all playbooks that are offered."""
    return rows_of(one.definition for one in published_in(organisation_id))


def fitting_slugs(environment: Environment) -> list[str]:
    """Return the slugs of the published rollback playbooks that fit the environment."""
    return [playbook.slug for playbook in published_for(environment)]


def procedures(organisation_id: Any) -> list[Procedure]:
    """Return the published playbooks as the procedures that rules are about."""
    return [_procedure(one) for one in published_in(organisation_id)]


def texts(organisation_id: Any) -> Iterator[str]:
    """Yield every text of the published playbooks, word for word: what they ask databases stands among them."""
    for one in published_in(organisation_id):
        yield from _texts_in(asdict(one.definition))


def _texts_in(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, Mapping | list | tuple):
        for each in value.values() if isinstance(value, Mapping) else value:
            yield from _texts_in(each)


def _procedure(published: Published) -> Procedure:
    own = partial(own_rule, published.definition, published.number)
    return Procedure(published.slug, published.name, own, partial(impacts_of, published.definition, installed()))


def newest_draft(playbook: Playbook) -> Revision | None:
    """Return the newest draft that came after the published revision, or None."""
    return newest_drafts([playbook]).get(playbook.pk)


def newest_drafts(playbooks: Iterable[Playbook]) -> dict[Any, Revision]:
    """Return the newest draft after the published revision, by the key of each playbook that has one."""
    published = {one.pk: one.published.number if one.published else 0 for one in playbooks}
    drafts = Revision.objects.filter(playbook__in=published, state="draft").order_by("number")
    found = drafts.select_related("created_by", "playbook")
    return {draft.playbook_id: draft for draft in found if draft.number > published[draft.playbook_id]}


def needs(organisation_id: Any) -> Iterator[Need]:
    """Yield what each published playbook needs: every role of `all_of`, or one of `any_of`."""
    for one in published_in(organisation_id):
        approvals, why = one.definition.approvals, f"the playbook “{one.name}”"
        for slug in approvals.all_of if approvals else ():
            yield Need((slug,), why)
        if approvals and approvals.any_of:
            yield Need(approvals.any_of, why)


MARKDOWN, YAML = "text/markdown; charset=utf-8", "application/yaml; charset=utf-8"


def markdown_of(revision: Revision) -> str:
    """Return a revision as people follow it by hand; imported again, it has the same content."""
    day = revision.published_at
    when = f"published {day.day} {day:%B %Y}" if day else "a draft"
    return to_markdown(definition_of(revision), origin=f"revision {revision.number}, {when}")
