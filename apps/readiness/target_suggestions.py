"""Finds earlier releases that would be rollback targets if a user confirmed that they ran without problems."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import chain

from apps.accounts.models import Person
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Deployment, Environment
from apps.deployments.permissions import may_register
from apps.deployments.services import require_active
from apps.releases.marking import mark_good
from apps.releases.targets import MARKED_GOOD_REASON, Target, import_releases, list_importable_releases, list_targets
from apps.releases.tracking import infer_version


@dataclass(frozen=True)
class TargetSuggestion:
    """A release with no evidence for or against it. `deployment` is None if only the hosting provider lists it."""

    version: str
    reference: str
    deployment: Deployment | None = None


def iter_stored_suggestions(targets: Iterable[Target]) -> Iterator[TargetSuggestion]:
    for target in targets:
        if target.lacks_only_evidence:
            yield TargetSuggestion(target.deployment.version, target.deployment.reference, target.deployment)


def iter_hosted_suggestions(environment: Environment) -> Iterator[TargetSuggestion]:
    """Yield the unregistered releases, latest first. Queries the hosting provider."""
    for release in list_importable_releases(environment).releases:
        if environment.deployments.filter(reference__in=release.references).exists():
            continue
        same_commit = Deployment.objects.filter(service=environment.service_id, commit=release.commit)
        is_ruled_out = any(
            other.environment_id == environment.pk or other.good is False or other.rolled_back_by
            for other in same_commit.exclude(commit="")
        )
        if not is_ruled_out:
            yield TargetSuggestion(infer_version(release.reference, release), release.reference)


def accept_suggestion(environment: Environment, reference: str, *, by: Person) -> Deployment:
    """Mark a suggested release as known good, importing it if necessary. Call it outside a transaction.

    Raises InvalidInputError if it is no longer suggested, so that an outdated page cannot clear a later verdict.
    """
    may_register(by, environment).raise_if_denied()
    require_active(environment)
    suggestions = chain(iter_stored_suggestions(list_targets(environment)), iter_hosted_suggestions(environment))
    suggestion = next((candidate for candidate in suggestions if candidate.reference == reference), None)
    if suggestion is None:
        raise InvalidInputError(
            "That release is no longer suggested as the target. Nothing was changed. Check readiness again.",
            field="reference",
        )
    if suggestion.deployment:
        return mark_good(suggestion.deployment, by=by, reason=MARKED_GOOD_REASON)
    return import_releases(environment, [reference], by=by)[0]
