"""Interprets Lambda versions: their names, their state, and what changes between two of them. No I/O."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence

from rollback_portal.adapters.aws_lambda.client import Record
from rollback_portal.sdk.capabilities.hosting import HostedDeployment
from rollback_portal.sdk.capabilities.variables import fingerprint_variables
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.timestamps import parse_timestamp
from rollback_portal.text import join_names

VERSION_RE = re.compile(r"v?[0-9]{1,9}\.[0-9][0-9A-Za-z.+-]{0,60}")
COMMIT_RE = re.compile(r"(?![0-9]{7,39}$)[0-9a-f]{7,40}")  # a shorter number is probably a date or a build
WORD_SEPARATOR_RE = re.compile(r"[\s,;:=()]")
MAX_LISTED_NAMES = 20
COMPARED_SETTINGS = {
    "Role": "execution role",
    "Runtime": "runtime",
    "Layers": "layers",
    "MemorySize": "memory size",
    "Timeout": "timeout",
    "VpcConfig": "VPC configuration",
}


def build_releases(access: ConnectionConfig, versions: Sequence[Record]) -> tuple[HostedDeployment, ...]:
    """Convert Lambda versions to releases, taking a version name and a commit hash from each description.

    A version that is published without a description inherits the function's, so only unique descriptions are parsed.
    """
    description_counts = Counter(version.get("Description") for version in versions)
    releases = []
    for version in versions:
        description = sanitise_text(version.get("Description"))
        is_unique = description_counts[version.get("Description")] == 1
        words = WORD_SEPARATOR_RE.split(description) if is_unique else []
        qualified_name = sanitise_text(f"{version['FunctionName']}:{version['Version']}")
        version_name = next(filter(VERSION_RE.fullmatch, words), qualified_name)
        commit = next(filter(COMMIT_RE.fullmatch, words), "")
        values = dig(version, "Environment", "Variables") or {}
        release = HostedDeployment(
            version["Version"],
            parse_timestamp(version.get("LastModified") or ""),
            ready=True,
            served_production=None,  # unknown: Lambda does not record which versions an alias pointed to
            version=version_name,
            commit=commit,
            message=description,
            variables=None if dig(version, "Environment", "Error") else fingerprint_variables(access, values.items()),
        )
        releases.append(release)
    return tuple(releases)


def is_idle(version: Record) -> bool:
    """Return True if Lambda deactivated the version only because it was not invoked."""
    return version.get("State") == "Inactive" and version.get("StateReasonCode", "Idle") == "Idle"


def describe_unavailability(version: Record) -> str:
    """Return why the version cannot be invoked now, or "" if it can."""
    status = version.get("State", "Active")
    if status == "Active":
        return ""
    if is_idle(version):
        return (
            f"Lambda version {version['Version']} is inactive after being idle. The first invocation reactivates it, "
            "and invocations fail until that completes."
        )
    reason = sanitise_text(version.get("StateReason") or version.get("StateReasonCode")).rstrip(".")
    return (
        f"Lambda version {version['Version']} is in the state {sanitise_text(status)} ({reason or 'no reason given'})."
    )


def list_variable_risks(current: Record, target: Record) -> list[str]:
    """Return a statement for each way in which the environment variables change. It has names, never values."""
    if dig(current, "Environment", "Error") or dig(target, "Environment", "Error"):
        return ["The environment variables could not be decrypted for comparison. A rotated secret may be restored."]
    old_values = dig(current, "Environment", "Variables") or {}
    new_values = dig(target, "Environment", "Variables") or {}
    common_names = old_values.keys() & new_values.keys()
    changed_names = {name for name in common_names if old_values[name] != new_values[name]}
    names_by_statement = {
        "Environment variables that change value, even if they are rotated secrets": changed_names,
        "Environment variables that are removed": old_values.keys() - new_values.keys(),
        "Environment variables that are added": new_values.keys() - old_values.keys(),
    }
    return [
        f"{statement}: {join_names(map(sanitise_text, sorted(names)), limit=MAX_LISTED_NAMES)}."
        for statement, names in names_by_statement.items()
        if names
    ]


def list_changed_settings(current: Record, target: Record) -> list[str]:
    """Return the labels of the settings that differ between two versions."""
    return [label for key, label in COMPARED_SETTINGS.items() if current.get(key) != target.get(key)]
