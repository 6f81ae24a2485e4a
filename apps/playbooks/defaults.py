"""Orders the playbooks that an environment can run, and says when a publication changes which one is the default."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from django.db import connection

from apps.accounts.permissions import Principal, filter_by_visibility, get_internal_visibility
from apps.deployments.models import Environment
from apps.playbooks import library
from apps.playbooks.definition.drill_dates import can_run_in
from apps.playbooks.definition.effects import only_starts_service
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.definition.vocabulary import PlaybookKind
from apps.playbooks.models import Playbook, Revision
from rollback_portal.text import join_names

MAX_LISTED_ENVIRONMENTS = 5
NAME_ORDER_SQL = "SELECT slug FROM unnest(%s::text[], %s::text[]) AS playbook (name, slug) ORDER BY name, slug"


class PlaybookOption(NamedTuple):
    """A playbook and the definition of its published revision."""

    playbook: Playbook
    definition: Definition


class DefaultChange(NamedTuple):
    """The environments whose default changes from `old` to `new`. None means that no playbook can run there."""

    old: PlaybookOption | None
    new: PlaybookOption | None
    environments: Sequence[Environment]

    def describe(self, lead: str) -> str:
        """Return a sentence that starts with `lead`, such as "Publishing changes"."""
        old, new = (f"“{option.definition.name}”" if option else "none" for option in (self.old, self.new))
        names = join_names([str(environment) for environment in self.environments], limit=MAX_LISTED_ENVIRONMENTS)
        return f"{lead} the default rollback playbook of {names} from {old} to {new}."


def label_options(options: Sequence[PlaybookOption]) -> dict[str, str]:
    """Return each playbook's label by slug: its name, followed by the slug if another option has the same name."""
    counts = Counter(playbook.name.casefold() for playbook, _ in options)
    return {
        playbook.slug: f"{playbook.name} ({playbook.slug})" if counts[playbook.name.casefold()] > 1 else playbook.name
        for playbook, _ in options
    }


def is_offered(definition: Definition, environment: Environment) -> bool:
    """Return whether the playbook is offered to roll the environment back or forward, once that has its connections."""
    if definition.resumes_gitops and not environment.host_state.is_gitops_suspended:
        return False  # there is nothing to resume unless a rollback has suspended Argo CD or Flux
    return can_run_in(definition, environment.kind) and not only_starts_service(definition)


def sort_for_environment(options: Iterable[PlaybookOption], environment: Environment) -> list[PlaybookOption]:
    """Put the environment's default first. `options` are in order of preference, which decides any tie."""
    service_slugs = environment.service.known_slugs
    options = sorted(options, key=lambda option: not option.definition.applies_to.includes_service(service_slugs))
    if options and yields_default(options[0], options, environment):
        options.sort(key=lambda option: not _is_connected_replacement(option, environment))
    # If the default was deleted in Git, prefer any other playbook for this service that rolls back without data loss.
    if options and options[0].playbook.file_deleted_at:
        options.sort(key=lambda option: not is_replacement(option, environment))
    if len(options) > 1 and environment.live and (registered_slug := environment.live.playbook):
        options.sort(key=lambda option: option.playbook.slug != registered_slug)
    return options


def yields_default(option: PlaybookOption, options: Iterable[PlaybookOption], environment: Environment) -> bool:
    """Return whether a generic playbook could not send its messages here, while another rollback lacks nothing."""
    definition = option.definition
    if definition.applies_to.organisations or definition.applies_to.services:
        return False
    if definition.expected_roles - definition.required_roles <= environment.connected_roles:
        return False
    return any(_is_connected_replacement(other, environment) for other in options)


def _is_connected_replacement(option: PlaybookOption, environment: Environment) -> bool:
    return option.definition.expected_roles <= environment.connected_roles and is_replacement(option, environment)


def is_replacement(option: PlaybookOption, environment: Environment) -> bool:
    if option.playbook.file_deleted_at or not library.can_replace_deleted(option.definition):
        return False
    return option.definition.applies_to.includes_service(environment.service.known_slugs)


def load_options(viewer: Principal) -> list[PlaybookOption]:
    """Return the playbooks that new plans may use, by name."""
    return list(map(PlaybookOption._make, library.with_definitions(library.get_available(viewer.organisation_id))))


def describe_publication(revision: Revision, viewer: Principal) -> list[str]:
    """Say which defaults publishing the draft would change."""
    draft = PlaybookOption(revision.playbook, library.get_definition(revision))
    return [change.describe("Publishing changes") for change in predict_changes([draft], viewer)]


def predict_changes(drafts: Sequence[PlaybookOption], viewer: Principal) -> list[DefaultChange]:
    """Return how the defaults would change if all the drafts were published."""
    if not drafts:
        return []
    published = load_options(viewer)
    options = {option.playbook.slug: option for option in (*published, *drafts) if not option.playbook.retired_at}
    with connection.cursor() as cursor:  # names break ties, so sort them by the database's collation
        cursor.execute(NAME_ORDER_SQL, [[option.definition.name for option in options.values()], list(options)])
        predicted = [options[slug] for (slug,) in cursor.fetchall()]
    return list_changes(published, predicted, viewer)


def list_changes(
    before: Sequence[PlaybookOption], after: Sequence[PlaybookOption], viewer: Principal
) -> list[DefaultChange]:
    """Compare the defaults under two sets of playbooks, in the environments that the viewer can read."""
    environments = Environment.objects.active().filter(organisation_id=viewer.organisation_id)
    environments = filter_by_visibility(environments, get_internal_visibility(viewer)).order_by("service__name", "name")
    old_options, new_options = _rank_rollbacks(before), _rank_rollbacks(after)
    environments_by_slugs: dict[tuple[str, str], list[Environment]] = defaultdict(list)
    for environment in environments.select_related("service", "live").prefetch_related("connections"):
        old_slug = _find_default_slug(old_options.values(), environment)
        new_slug = _find_default_slug(new_options.values(), environment)
        if old_slug != new_slug:
            environments_by_slugs[old_slug, new_slug].append(environment)
    return [
        DefaultChange(old_options.get(old_slug), new_options.get(new_slug), changed)
        for (old_slug, new_slug), changed in environments_by_slugs.items()
    ]


def _rank_rollbacks(options: Iterable[PlaybookOption]) -> dict[str, PlaybookOption]:
    rollbacks = [option for option in options if option.definition.kind == PlaybookKind.ROLLBACK]
    rollbacks.sort(key=lambda option: library.preference_key(option.definition))
    return {option.playbook.slug: option for option in rollbacks}


def _find_default_slug(options: Iterable[PlaybookOption], environment: Environment) -> str:
    connected_roles = {link.role for link in environment.connections.all()}
    available = [
        option
        for option in options
        if option.definition.required_roles <= connected_roles and is_offered(option.definition, environment)
    ]
    return sort_for_environment(available, environment)[0].playbook.slug if available else ""
