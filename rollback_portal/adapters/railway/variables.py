"""Compares the variables of deployments. Values are never stored, logged or shown."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from rollback_portal.adapters.railway.client import run_query
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.text import join_names

Variables = Mapping[str, str | None]  # a sealed variable has no value
GENERATED_PREFIXES = ("RAILWAY_GIT_", "RAILWAY_DEPLOYMENT_ID", "RAILWAY_SNAPSHOT_ID", "RAILWAY_REPLICA_")
MAX_LISTED_NAMES = 20


def fetch_variables(access: ConnectionConfig, deployment_ids: Sequence[str]) -> dict[str, Variables]:
    """Return the variables by deployment ID, with one request. Unreadable snapshots are left out."""
    # Each deployment gets a GraphQL alias, which also names the query variable that holds its ID.
    ids_by_alias = {f"d{index}": deployment_id for index, deployment_id in enumerate(deployment_ids)}
    declarations = ", ".join(f"${alias}: String!" for alias in ids_by_alias)
    fields = " ".join(f"{alias}: deploymentSnapshot(deploymentId: ${alias}) {{ variables }}" for alias in ids_by_alias)
    data, _ = run_query(access, f"query Snapshots({declarations}) {{ {fields} }}", ids_by_alias, "The variables")

    variables_by_id: dict[str, Variables] = {}
    for alias, deployment_id in ids_by_alias.items():
        variables = dig(data, alias, "variables")
        if isinstance(variables, dict):
            variables_by_id[deployment_id] = {
                name: value for name, value in variables.items() if not name.startswith(GENERATED_PREFIXES)
            }
    return variables_by_id


def describe_differences(current: Variables, target: Variables) -> str:
    """Describe how the environment variables differ, by name only. Return "" if they are the same.

    Railway hides the value of a sealed variable (None here), so it cannot be compared.
    """
    shared = current.keys() & target.keys()
    sealed = {name for name in shared if current[name] is None or target[name] is None}
    names_by_effect = {
        "Values that change": {name for name in shared - sealed if current[name] != target[name]},
        "Removed": current.keys() - shared,
        "Added": target.keys() - shared,
        "Sealed, so they may change": sealed,
    }
    return " ".join(
        f"{effect}: {join_names(map(sanitise_text, sorted(names)), limit=MAX_LISTED_NAMES)}."
        for effect, names in names_by_effect.items()
        if names
    )
