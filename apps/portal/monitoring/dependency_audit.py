"""Checks the installed packages against a public advisory database and reports what could not be checked.

Uses the API described at https://google.github.io/osv.dev/post-v1-querybatch/. A failed lookup is never reported as
clean.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from importlib.metadata import Distribution, distributions
from typing import Any
from urllib.parse import quote

from django.conf import settings

from apps.portal.monitoring.doctor import ERROR, OK, Finding
from rollback_portal.sdk import http_client
from rollback_portal.sdk.contract import ProviderError
from rollback_portal.url_settings import has_credentials

NOT_AUDITED = "unknown"  # an extra `doctor` level; never treated as OK
EXIT_CLEAN, EXIT_VULNERABLE, EXIT_INCOMPLETE = 0, 1, 3  # 2 is a usage error
BATCH_SIZE = 200  # packages per request
MAX_SUMMARY_LENGTH = 200
LIMITS = http_client.Limits(total_seconds=30)


@dataclass(frozen=True)
class Package:
    """An installed package. `skip_reason` explains why it cannot be audited, and is empty if it can."""

    name: str
    version: str
    skip_reason: str = ""


@dataclass(frozen=True)
class AuditReport:
    """The findings and the command's exit code."""

    findings: tuple[Finding, ...]
    exit_code: int


def audit_packages(packages: Sequence[Package] | None = None) -> AuditReport:
    """Look up advisories for `packages`, or for all installed packages by default."""
    if packages is None:
        packages = list_installed_packages()
    if not packages:
        return AuditReport((Finding(NOT_AUDITED, "No packages to audit."),), EXIT_INCOMPLETE)

    findings: list[Finding] = []
    for package in packages:
        if package.skip_reason:
            findings.append(
                Finding(NOT_AUDITED, f"{package.name} {package.version} was not audited: {package.skip_reason}")
            )
    auditable = [package for package in packages if not package.skip_reason]
    for start in range(0, len(auditable), BATCH_SIZE):
        findings += _audit_batch(auditable[start : start + BATCH_SIZE])
    if not findings:
        message = f"Audited {len(auditable)} packages against {_get_advisory_host()}: no known vulnerabilities."
        findings.append(Finding(OK, message))

    levels = {finding.level for finding in findings}
    if ERROR in levels:
        exit_code = EXIT_VULNERABLE
    elif NOT_AUDITED in levels:
        exit_code = EXIT_INCOMPLETE
    else:
        exit_code = EXIT_CLEAN
    return AuditReport(tuple(findings), exit_code)


def list_installed_packages() -> list[Package]:
    """Return every importable package once, sorted by name."""
    by_name = {}
    for distribution in distributions():
        if package := _build_package(distribution):
            by_name[package.name.lower()] = package
    return [by_name[name] for name in sorted(by_name)]


def _build_package(distribution: Distribution) -> Package | None:
    name = distribution.metadata["Name"] or ""
    version = distribution.version or ""
    if not name:
        return None
    if name == "rollback-portal":
        return None  # our own package
    if not version:
        return Package(name, "?", skip_reason="the package metadata has no version.")
    if distribution.read_text("direct_url.json"):  # written for an install from a URL or a local path (PEP 610)
        return Package(name, version, skip_reason="advisories only cover packages installed from PyPI.")
    return Package(name, version)


def _audit_batch(packages: Sequence[Package]) -> Iterator[Finding]:
    """Yield the findings for these packages, or one NOT_AUDITED finding if the lookup fails."""
    try:
        ids_per_package = _query_advisory_ids(packages)
    except ProviderError as error:
        names = ", ".join(package.name for package in packages)
        yield Finding(NOT_AUDITED, f"{len(packages)} packages were not audited: {error} Skipped packages: {names}.")
        return
    for package, advisory_ids in zip(packages, ids_per_package, strict=True):
        for advisory_id in advisory_ids:
            if description := _describe_advisory(package, advisory_id):
                yield Finding(ERROR, description)


def _query_advisory_ids(packages: Sequence[Package]) -> list[list[str]]:
    """Return the advisory ids of each package, in the order of `packages`. Raises ProviderError."""
    payload = {
        "queries": [
            {"package": {"name": package.name, "ecosystem": "PyPI"}, "version": package.version} for package in packages
        ]
    }
    body = json.dumps(payload).encode()
    response_body = _request_json("POST", "/v1/querybatch", body)
    results = response_body.get("results") if isinstance(response_body, dict) else None
    if not isinstance(results, list) or len(results) != len(packages):
        raise http_client.InvalidResponseError(f"{_get_advisory_host()} did not return a result for every package.")
    return [_parse_advisory_ids(result) for result in results]


def _parse_advisory_ids(result: Any) -> list[str]:
    if not isinstance(result, dict) or result.get("next_page_token"):
        raise http_client.InvalidResponseError(f"{_get_advisory_host()} returned incomplete results.")
    try:
        return [str(advisory["id"]) for advisory in result.get("vulns") or []]
    except TypeError, KeyError:
        raise http_client.InvalidResponseError(f"{_get_advisory_host()} returned an advisory without an ID.") from None


def _describe_advisory(package: Package, advisory_id: str) -> str:
    """Describe an advisory; empty if it was withdrawn. If its details cannot be fetched, only its id is given."""
    try:
        advisory = _request_json("GET", f"/v1/vulns/{quote(advisory_id, safe='')}")
    except ProviderError:
        advisory = {}
    if not isinstance(advisory, dict):
        advisory = {}
    if advisory.get("withdrawn"):
        return ""
    full_summary = str(advisory.get("summary") or "details unavailable")
    first_line = full_summary.splitlines()[0]
    summary = first_line[:MAX_SUMMARY_LENGTH]
    fixed_versions = sorted(set(_iter_fixed_versions(advisory, package.name)))
    advice = f" Fixed in {', '.join(fixed_versions)}." if fixed_versions else ""
    return f"{package.name} {package.version} has a known vulnerability ({advisory_id}): {summary}.{advice}"


def _iter_fixed_versions(advisory: dict[str, Any], package_name: str) -> Iterator[str]:
    """Yield the versions of the package that fix the vulnerability, from an advisory in OSV format."""
    for affected in advisory.get("affected") or []:
        affected_package = affected.get("package", {})
        affected_name = str(affected_package.get("name", ""))
        if affected_name.lower() != package_name.lower():
            continue
        for version_range in affected.get("ranges") or []:
            for event in version_range.get("events") or []:
                if "fixed" in event:
                    yield str(event["fixed"])


def _request_json(method: str, path: str, body: bytes = b"") -> Any:
    headers = {"Content-Type": "application/json"} if body else {}
    request = http_client.Request(_get_advisory_host(), method, f"{settings.ADVISORIES_URL}{path}", headers, body)
    response = http_client.send(request, LIMITS)
    if not response.ok:
        raise http_client.InvalidResponseError(f"{_get_advisory_host()} returned {response.status}.")
    return response.json()


def _get_advisory_host() -> str:
    if has_credentials(settings.ADVISORIES_URL):  # the HTTP client refuses such a URL, and messages must not quote it
        return "ADVISORIES_URL"
    return settings.ADVISORIES_URL.split("://", 1)[-1].partition("/")[0]
