"""Finds releases by any of their names: ID, commit hash, image digest, version or provider reference."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from uuid import UUID

from django.db.models import Q, QuerySet

from apps.core.exceptions import InvalidInputError
from apps.deployments.models import SHORT_COMMIT_LENGTH, Deployment, Release, list_spellings
from apps.releases.identity.comparison import is_commit_hash, is_same_commit
from apps.releases.identity.names import IMAGE_ID_RE, ReleaseName, parse_name
from apps.releases.identity.release_identity import ReleaseIdentity

MAX_LISTED_CANDIDATES = 5
CANDIDATE_HASH_LENGTH = 12
COUNTER_RE = re.compile(r"v?\d+")  # a revision or release number, which each environment counts for itself
NUMERIC_PREFIX_RE = re.compile(r"[\d.]+")


@dataclass(frozen=True)
class Resolution:
    """The deployments that a name refers to, each list latest first. Only `matches` may grant anything."""

    name: ReleaseName
    matches: Sequence[Deployment] = ()  # it identifies these by digest, commit, reference or an equal name
    closest: Sequence[Deployment] = ()  # the matches, and those that it probably spells differently
    possible: Sequence[Deployment] = ()  # it may mean these, or it has the moving label that they had
    other_builds: Sequence[Deployment] = ()  # it would identify these, but for its digest

    @property
    def candidates(self) -> list[Deployment]:
        """The deployments that the name identifies or may mean."""
        return [*self.closest, *self.possible]

    @property
    def similar(self) -> list[Deployment]:
        """The deployments that the name only resembles."""
        return [deployment for deployment in self.closest if deployment not in self.matches]

    @property
    def is_one_image(self) -> bool:
        """Whether the name matched by digest. Several commits may have produced that image."""
        return any(ReleaseIdentity.load(match).has_digest_of(self.name) for match in self.matches)


def find_deployments(deployments: QuerySet[Deployment], name: str) -> list[Deployment]:
    """Return those of `deployments` that `name` refers to, latest first. An exact name wins over other spellings."""
    name = name.strip()
    if not name or not name.isprintable():
        return []

    # Try exact matches first: an ID, then a reference or version.
    ids = _parse_uuids(name)
    conditions = [Q(pk__in=ids) | Q(release__in=ids)]
    if not is_commit_hash(name) or name.isdecimal():  # a hash is matched by commit below
        conditions.append(Q(reference=name) | Q(version=name) | Q(immutable_id=name))
    latest_first = deployments.select_related("release").order_by("-deployed_at", "-pk")
    for condition in conditions:
        if matches := list(latest_first.filter(condition)):
            return matches

    # Then try other spellings, and finally aliases and the IDs of merged duplicates.
    if matches := _find_by_other_spelling(deployments, name):
        return matches
    return list(latest_first.filter(Q(aliases__contains=[name]) | Q(merged_ids__overlap=ids)))


def find_reported_deployments(deployments: QuerySet[Deployment], version: str) -> list[Deployment]:
    """Like `find_deployments`, but fall back to similar names: an application may report "1.2.0+45" as "1.2.0"."""
    if matches := find_deployments(deployments, version):
        return matches
    # A deployment that only the version endpoint reported is already spelled as the application spells it.
    resolution = resolve(deployments.exclude(discovered=True, confirmed=None), parse_name(version))
    same_label = [row for row in resolution.possible if resolution.name.has_similar_label(parse_name(row.version))]
    return resolution.similar or ([] if resolution.name.digest else same_label)


def suggest_similar_name(deployments: QuerySet[Deployment], name: str) -> str:
    """Return advice for a name that identifies none of the deployments, or "" if it resembles none either."""
    resolution = resolve(deployments, parse_name(name))
    others = [row for row in resolution.candidates if not resolution.name.has_same_label(parse_name(row.version))]
    return describe_similar(others[0]) if others and not resolution.matches else ""


def describe_similar(deployment: Deployment) -> str:
    """Return advice for a name that only resembles the deployment's."""
    commit = " or its commit" if ReleaseIdentity.from_deployment(deployment).commit_hash else ""
    return f"If you mean {deployment.version}, pass that name{commit}."


def _find_by_other_spelling(deployments: QuerySet[Deployment], name: str) -> list[Deployment]:
    """Return the deployments that match the parsed name, as "1.2.0" matches "refs/tags/v1.2.0"."""
    resolution = resolve(deployments, parse_name(name))
    if resolution.matches or resolution.name.digest:  # an image digest must match exactly, so it has no fallback
        return list(resolution.matches)
    # A reusable tag such as "latest" never identifies one release, so return the deployments that have had it.
    return [row for row in resolution.possible if resolution.name.has_same_label(parse_name(row.version))]


def resolve(deployments: QuerySet[Deployment], name: ReleaseName, environment_id: UUID | None = None) -> Resolution:
    """Find the deployments that `name` refers to: by image digest, else by commit, version or provider reference.

    The result has definite `matches`, `possible` ones, and `other_builds`: the same code in a different image.
    `environment_id` is where environment-specific names, such as revision numbers, are looked up. One query.
    """
    candidates = _load_candidates(deployments, name)
    same_image = [candidate.deployment for candidate in candidates if candidate.identity.has_digest_of(name)]
    if same_image:
        return Resolution(name, matches=same_image, closest=same_image)

    candidates = [candidate for candidate in candidates if not candidate.identity.has_other_commit(name)]
    matches = _select_matches(name, candidates, environment_id)
    is_commit_known = any(match.identity.commit for match in matches)
    possible = [
        candidate
        for candidate in candidates
        if candidate not in matches and _may_match(name, candidate, environment_id, is_commit_known=is_commit_known)
    ]

    # No candidate has the name's digest, or the function would have returned above. So any known digest differs.
    def is_other_image(candidate: _Candidate) -> bool:
        return bool(name.digest and candidate.identity.digest)

    closest = [match for match in matches if not is_other_image(match)]
    return Resolution(
        name,
        matches=[match.deployment for match in closest if _identifies(name, match, environment_id)],
        closest=[match.deployment for match in closest],
        possible=[candidate.deployment for candidate in possible if not is_other_image(candidate)],
        other_builds=[match.deployment for match in matches if is_other_image(match)],
    )


def is_reported_version(deployment: Deployment, version: str) -> bool:
    """Return whether what a version endpoint reports is this deployment.

    Runs queries if the names are only similar, because another deployment may have exactly that version.
    """
    identity, name = ReleaseIdentity.from_deployment(deployment), parse_name(version)
    is_only_similar = identity.has_similar_label(name) and not identity.has_same_label_or_commit(name)
    if identity.matches_name(name) and not is_only_similar:
        return True
    if not (is_only_similar or identity.differs_only_in_metadata(name)):
        return False
    deployments = Deployment.objects.filter(environment=deployment.environment_id)
    return deployment in find_reported_deployments(deployments, version)


def has_several_commits(identities: Iterable[ReleaseIdentity]) -> bool:
    """Return whether the known commits among these cannot all be abbreviations of one."""
    commits = [identity.commit for identity in identities if identity.commit]
    return not all(is_same_commit(commit, max(commits, key=len)) for commit in commits)


def names_same_commit(service_id: UUID, name: ReleaseName, other: ReleaseName) -> bool:
    """Return whether both names certainly stand for the same commit of the service."""
    return is_same_commit(_resolve_commit(service_id, name), _resolve_commit(service_id, other))


def _resolve_commit(service_id: UUID, name: ReleaseName) -> str:
    """Return the commit hash that a name stands for, or "" if it is unknown or ambiguous."""
    if name.commit_hash:
        is_ambiguous = bool(list_commit_candidates(service_id, name.commit_hash))  # empty unless several commits match
        return "" if is_ambiguous else name.commit_hash
    resolution = resolve(Deployment.objects.filter(service=service_id), name)
    commits = {ReleaseIdentity.load(match).commit.lower() for match in resolution.matches}
    return commits.pop() if len(commits) == 1 else ""


def list_commit_candidates(service_id: UUID, commit: str) -> list[Release]:
    """Return one release for each commit that an ambiguous abbreviated hash matches. Empty if it is not ambiguous."""
    if not commit:
        return []
    matches = list(Release.objects.filter(service=service_id, commit__startswith=commit.lower()))
    releases_by_commit = {}
    for match in matches:
        # One commit may be stored both abbreviated and in full. Count only its longest form.
        abbreviates_another = any(_extends(other, match) for other in matches)
        if not abbreviates_another:
            releases_by_commit[match.commit] = match
    if len(releases_by_commit) < 2:
        return []
    return sorted(releases_by_commit.values(), key=lambda release: release.commit)


def describe_ambiguity(name: str, candidates: Sequence[Release]) -> str:
    """Return a sentence that lists the releases that `name` could mean."""
    hash_length = max(CANDIDATE_HASH_LENGTH, len(name) + 1)  # always longer than the ambiguous abbreviation
    labels = [
        f"{release.version} ({_get_content_name(release, candidates, hash_length)})"
        for release in candidates[:MAX_LISTED_CANDIDATES]
    ]
    omitted = len(candidates) - len(labels)
    listing = ", ".join(labels)
    if omitted:
        listing += f" and {omitted} more"
    return f"{name} matches more than one release: {listing}."


def build_ambiguity_error(
    name: str, candidates: Sequence[Release], *, advice: str, field: str | None = None
) -> InvalidInputError:
    """Return the error for an ambiguous name. Its `candidates` are the IDs of the releases."""
    return InvalidInputError(
        f"{describe_ambiguity(name, candidates)} {advice}",
        code="ambiguous",
        field=field,
        candidates=[str(release.pk) for release in candidates[:MAX_LISTED_CANDIDATES]],
    )


def list_releases(deployments: Sequence[Deployment]) -> list[Release]:
    """Return the distinct releases of these deployments, in order."""
    return list(dict.fromkeys(deployment.release for deployment in deployments if deployment.release))


@dataclass(frozen=True, eq=False)
class _Candidate:
    deployment: Deployment
    identity: ReleaseIdentity


def _load_candidates(deployments: QuerySet[Deployment], name: ReleaseName) -> list[_Candidate]:
    """Load the deployments that loosely match any part of the name. The caller does the exact comparison."""
    if not name.text.isprintable() or not name.commit.isprintable():  # Postgres rejects a NUL character, for example
        return []

    # The provider may know the deployment by the full name ("app:v1") or by its tag or branch alone ("v1").
    references = {text for text in (name.text, name.label) if text}
    condition = Q(reference__in=references) | Q(immutable_id__in=references) | Q(aliases__overlap=list(references))
    if name.label:
        condition |= _build_label_filter(name)
    for commit in name.list_commits():
        prefix = commit[:SHORT_COMMIT_LENGTH]
        condition |= (
            Q(commit__istartswith=prefix) | Q(release__commit__startswith=prefix) | Q(version__icontains=prefix)
        )
    if name.digest or IMAGE_ID_RE.fullmatch(name.text.lower()):
        digest = name.digest or f":{name.text.lower()}"  # a bare image ID follows the colon in "sha256:…"
        condition |= Q(image_digest__contains=digest) | Q(release__image_digest__contains=digest)
        condition |= Q(aliases__icontains=digest)  # the image's other digests; this lookup searches the array as text

    rows = deployments.filter(condition).select_related("release").order_by("-deployed_at", "-pk")
    return [_Candidate(row, ReleaseIdentity.load(row)) for row in rows]


def _build_label_filter(name: ReleaseName) -> Q:
    """Return a loose filter for deployments whose version may be another spelling of the name's tag or branch."""
    if numeric_prefix := NUMERIC_PREFIX_RE.match(name.number):  # such as "1.2.0" in "1.2.0-rc.1"
        common_text = numeric_prefix.group()
    else:
        common_text = min(list_spellings(name.label), key=len)
    has_label = Q(version__contains=common_text)
    if is_commit_hash(name.commit):
        # A label such as "latest" may be on every deployment. Skip those with a hash, which are matched by commit.
        has_commit_hash = Q(commit__iregex=f"^[0-9a-f]{{{SHORT_COMMIT_LENGTH},}}$")
        return has_label & ~has_commit_hash
    return has_label


def _select_matches(
    name: ReleaseName, candidates: Sequence[_Candidate], environment_id: UUID | None
) -> list[_Candidate]:
    """Return the candidates that seem to have the name's version, reference or commit, in their original order."""
    same_version = {
        candidate
        for candidate in candidates
        if (name.has_fixed_label and candidate.identity.has_similar_label(name))
        or _has_reference(name, candidate, environment_id)
    }
    same_commit: set[_Candidate] = set()
    if not name.is_modified:  # a dirty working tree or a moved tag is not exactly the commit that it names
        same_commit = {candidate for candidate in candidates if candidate.identity.has_commit_of(name)}
    # One commit can be released under several version numbers. If the name picks one of them, drop the others.
    names_version_of_commit = bool(name.number) and not same_commit.isdisjoint(same_version)
    if names_version_of_commit:
        same_commit = {
            build
            for build in same_commit
            if not build.identity.name.number or name.has_same_number(build.identity.name)
        }

    matches = same_version | same_commit
    if not matches:  # fall back to treating "1.2.0+45" and "1.2.0" as the same version
        matches = {candidate for candidate in candidates if candidate.identity.differs_only_in_metadata(name)}
    return [candidate for candidate in candidates if candidate in matches]


def _identifies(name: ReleaseName, candidate: _Candidate, environment_id: UUID | None) -> bool:
    """Return True if the name is certainly the candidate's, and not only similar to it."""
    return (
        (name.has_fixed_label and name.has_same_label(candidate.identity.name))
        or (name.has_fixed_label and name.text == candidate.deployment.reference)
        or candidate.identity.has_certain_commit_of(name)
        or _has_reference(name, candidate, environment_id)
    )


def _has_reference(name: ReleaseName, candidate: _Candidate, environment_id: UUID | None) -> bool:
    """Return True if the name is one of the hosting provider's identifiers for the deployment, or an alias of it."""
    deployment = candidate.deployment
    references = {text for text in (deployment.reference, deployment.immutable_id) if text}
    spellings = [name.text]
    if name.has_fixed_label:  # a tag such as "v1.2.0" that, unlike "latest", is not reused for later releases
        references.update(deployment.aliases)
        if not (name.suffix or name.is_branch):
            spellings.append(name.label)
    if not any(spelling in references for spelling in spellings):
        return False

    # The name is also the deployment's version, so leave the decision to the rules for versions.
    if name.has_similar_label(candidate.identity.name):
        return False
    if not COUNTER_RE.fullmatch(name.label):
        return True

    # A plain number such as "v42" is a revision number, which each environment counts separately.
    is_same_environment = environment_id is None or environment_id == deployment.environment_id
    could_mean_version = bool(COUNTER_RE.fullmatch(candidate.identity.name.label))  # the versions are plain numbers too
    return is_same_environment and not could_mean_version


def _may_match(name: ReleaseName, candidate: _Candidate, environment_id: UUID | None, *, is_commit_known: bool) -> bool:
    """Return True if the release name could mean this deployment, which is not one of its definite matches.

    `is_commit_known` is True if one of the definite matches has a commit.
    """
    if name.is_modified and candidate.identity.has_commit_of(name):  # modified: a dirty working tree or a moved tag
        return True
    if name.has_similar_label(candidate.identity.name):  # the same tag or branch
        if name.has_fixed_label:  # such as "v1.2.0", which means the same release everywhere
            return True
        # A reused name such as "main" counts in another environment only if there is no commit to go by.
        is_same_environment = environment_id is None or environment_id == candidate.deployment.environment_id
        return is_same_environment or not name.commit_hash
    # An equal version number is weak evidence, used only if the commits cannot be compared.
    can_compare_commits = is_commit_known and bool(candidate.identity.commit)
    return name.has_same_number(candidate.identity.name) and not can_compare_commits


def _extends(release: Release, other: Release) -> bool:
    return release.commit != other.commit and release.commit.startswith(other.commit)


def _get_content_name(release: Release, candidates: Sequence[Release], hash_length: int) -> str:
    """Return the shortest name that tells the release from the other candidates."""
    other_commits = [other.commit for other in candidates if other != release]
    if not release.commit or release.commit in other_commits:  # its commit does not distinguish it
        return release.image_digest or str(release.pk)
    short_hash = release.commit[:hash_length]
    is_ambiguous = any(commit.startswith(short_hash) for commit in other_commits)
    return release.commit if is_ambiguous else short_hash


def _parse_uuids(text: str) -> list[UUID]:
    try:
        return [UUID(text)]
    except ValueError:
        return []
