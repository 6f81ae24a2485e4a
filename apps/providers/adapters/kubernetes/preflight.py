"""Ask a cluster, before anybody depends on it, everything that could stop a rollback. Reads only."""

from __future__ import annotations

from apps.providers.adapters.kubernetes import client, helm, releases, revisions, rollout
from apps.providers.adapters.kubernetes.workloads import HELM, ROLLOUT, Place, Workload, place_of, workload
from rollback_portal.sdk.contract import Access, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig


def findings(access: Access) -> list[Finding]:
    """Return one sentence for each thing that was looked at. Raises nothing."""
    try:
        if place_of(access).kind is HELM:
            return _of_release(access, place_of(access))
        found = workload(access)
    except ProviderError as error:
        return [Finding("error", str(error), "workload")]
    told = [Finding("ok", f"Signed in; {found.place} is there.", "workload", {"id": found.uid})]
    try:
        return told + _rights(access, found) + _live(access, found) + _targets(access, found)
    except ProviderError as error:
        return [*told, Finding("error", str(error), "revisions")]


def _of_release(access: Access, place: Place) -> list[Finding]:
    """Return what can be said of a release of Helm. Raises ProviderError."""
    known = helm.deployments(access).found
    now = helm.live(access)
    told = [Finding("ok", f"Signed in; Helm keeps {len(known)} revisions of {place.name}.", "workload")]
    if now.reference:
        told.append(Finding("ok", f"Revision {now.reference} serves, according to {now.source}.", "live"))
    else:
        told.append(Finding("warning", f"It is not clear what serves, according to {now.source}.", "live"))
    if not client.is_allowed(access, place.namespace, "patch", "", "secrets"):
        text = "The service account may not write Helm's records. Give it the Role for Helm from the provider's README."
        told.append(Finding("error", text, "rights"))
    return told + [Finding("error", refusal, "rights") for refusal in helm.gitops_refusals(access)]


def _rights(access: Access, found: Workload) -> list[Finding]:
    place, holder = found.place, found.holder.place
    asked = [(one, "") for one in dict.fromkeys((place, holder))]
    if place.kind is ROLLOUT:
        asked.append((place, "status"))  # which takes the order to abort
    lacking = [
        f"{one.kind.plural}{'/' if part else ''}{part}" for one, part in asked if not _may_patch(access, one, part)
    ]
    if not lacking:
        return [Finding("ok", f"The service account may change {place}.", "rights")]
    text = f"The service account may only look at {place}: it lacks the right to patch {' and '.join(lacking)}."
    return [Finding("error", f"{text} Give it the Role from the provider's README.", "rights")]


def _may_patch(access: Access, place: Place, part: str) -> bool:
    return client.is_allowed(access, place.namespace, "patch", place.kind.api, place.kind.plural, place.name, part)


def _live(access: Access, found: Workload) -> list[Finding]:
    now = releases.live(access)
    told = [Finding("ok", f"{found.place} serves revision {now.reference}.", "live")] if now.reference else []
    if found.paused:
        told.append(Finding("warning", "Its rollout is paused: new releases wait.", "pinned"))
    for text in rollout.conditions(found).values():
        told.append(Finding("warning", f"Its last rollout is stuck: {text}", "live"))
    return told


def _targets(access: Access, found: Workload) -> list[Finding]:
    known = revisions.revisions(access, found)
    now = revisions.current(found, known)
    others = [one for one in known if one is not now]
    if others:
        return [
            Finding(
                "ok",
                f"The cluster keeps {len(others)} other revision{'s' if others[1:] else ''} to go back to.",
                "deployments",
            )
        ]
    limit = dig(found.body, "spec", "revisionHistoryLimit")
    why = " Its revisionHistoryLimit is 0: raise it." if limit == 0 else " There will be one after the next release."
    return [Finding("warning", f"The cluster keeps no other revision to go back to.{why}", "deployments")]
