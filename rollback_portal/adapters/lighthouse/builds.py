"""Select the build to check and its baseline, and compute the score of the worst page."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from rollback_portal.adapters.lighthouse.client import fetch_ancestor, fetch_project, fetch_scores, list_builds
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.timestamps import parse_timestamp


@dataclass(frozen=True)
class Measurement:
    """A value in points, with the number of pages, a label for the build and the time it ran."""

    value: float
    page_count: int
    build_label: str
    run_at: datetime


def measure_score(access: ConnectionConfig, params: Mapping[str, Any]) -> Measurement:
    """Return the lowest page score of the latest build. Raises ProviderError if there is none."""
    project = fetch_project(access)
    build, run_at = _get_latest_build(access, project, params["window_minutes"])
    page_scores = _select_page_scores(fetch_scores(access, project["id"], build, params["category"]), params, build)
    return Measurement(min(page_scores.values()), len(page_scores), _format_build(build), run_at)


def measure_change(access: ConnectionConfig, params: Mapping[str, Any]) -> Measurement:
    """Return the worst per-page score change between the baseline and the latest build.

    Raises ProviderError if there is nothing to compare.
    """
    project = fetch_project(access)
    build, run_at = _get_latest_build(access, project, params["window_minutes"])
    baseline = _get_baseline_build(access, project, build, str(params.get("baseline") or ""))
    category = params["category"]
    all_current_scores = fetch_scores(access, project["id"], build, category)
    current_scores = _select_page_scores(all_current_scores, params, build)
    all_baseline_scores = fetch_scores(access, project["id"], baseline, category)
    baseline_scores = _select_page_scores(all_baseline_scores, params, baseline)
    common_urls = current_scores.keys() & baseline_scores.keys()
    if not common_urls:
        raise ProviderError(
            f"Cannot compare builds {_format_build(build)} and {_format_build(baseline)}: they have no pages in common."
        )
    worst_change = min(current_scores[url] - baseline_scores[url] for url in common_urls)
    return Measurement(
        worst_change, len(common_urls), f"{_format_build(build)} compared with {_format_build(baseline)}", run_at
    )


def _get_latest_build(
    access: ConnectionConfig, project: Mapping[str, Any], window_minutes: float
) -> tuple[dict[str, object], datetime]:
    branch = access.settings.get("branch") or str(project.get("baseBranch") or "main")
    builds = list_builds(access, project["id"], branch=branch)
    if not builds:
        raise ProviderError(f"No completed Lighthouse CI build found for branch {sanitise_text(branch)}.")
    latest = builds[0]
    run_at = parse_timestamp(latest["runAt"].replace("Z", "+00:00"))
    if run_at is None:
        raise ProviderError("Lighthouse CI did not return a valid run time for the latest build.")
    if datetime.now(UTC) - run_at > timedelta(minutes=float(window_minutes)):
        run_at_text = run_at.astimezone(UTC).strftime("%Y-%m-%d %H:%M UTC")
        message = f"No Lighthouse CI build of {sanitise_text(branch)} in the last {window_minutes:g} min"
        raise ProviderError(
            f"{message}. The latest build, {_format_build(latest)}, ran at {run_at_text}. Run Lighthouse CI again."
        )
    return latest, run_at


def _get_baseline_build(
    access: ConnectionConfig, project: Mapping[str, Any], build: Mapping[str, object], commit: str
) -> dict[str, object]:
    """Return the build of `commit` or, if that is empty, the ancestor that the server selects."""
    if not commit:
        baseline = fetch_ancestor(access, project["id"], build)
        if baseline is None:
            raise ProviderError(
                f"No earlier Lighthouse CI build to compare with {_format_build(build)}. Specify a baseline commit."
            )
        return baseline
    # The server filters only by full SHA, so an abbreviated one is matched below.
    filters = {"hash": commit} if len(commit) == 40 else {}
    matches = [
        candidate
        for candidate in list_builds(access, project["id"], **filters)
        if str(dig(candidate, "hash")).startswith(commit)
    ]
    if not matches:
        raise ProviderError(f"No recent completed Lighthouse CI build found for commit {sanitise_text(commit)}.")
    return matches[0]


def _select_page_scores(
    scores: dict[str, float], params: Mapping[str, object], build: Mapping[str, object]
) -> dict[str, float]:
    """Return the score of the requested URL, or of all pages. Raises ProviderError if there is none."""
    url = str(params.get("url") or "")
    if url in scores:
        return {url: scores[url]}
    if scores and not url:
        return scores
    url_note = f" for {sanitise_text(url)}" if url else ""
    raise ProviderError(f"Build {_format_build(build)} has no {params['category']} score{url_note}.")


def _format_build(build: Mapping[str, object]) -> str:
    return sanitise_text(str(build.get("hash") or build.get("id"))[:7])
