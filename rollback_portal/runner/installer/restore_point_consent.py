"""Asks which Postgres database gets restore points, and says how to take one in the deploy script."""

from __future__ import annotations

import os
from collections.abc import Callable

from rollback_portal.runner.compose.project import Role
from rollback_portal.runner.installer.config_file import ConfigFile
from rollback_portal.runner.installer.consent import Consent, record_answer
from rollback_portal.runner.installer.host import Host, InstallError
from rollback_portal.runner.installer.planning import InstallRequest
from rollback_portal.runner.installer.schema_consent import UNCHANGED, find_databases
from rollback_portal.runner.protocol import READ_SCHEMA_COMMAND, DatabaseEngine
from rollback_portal.runner.recovery_protocol import RESTORE_POINTS_KEY
from rollback_portal.runner.restore_points.capture import OVERRIDE_VARIABLE

RESTORE_POINTS = Consent(
    RESTORE_POINTS_KEY,
    "take and restore dumps of",
    "Restore points",
    "A restore point is a dump from just before a deployment. If a migration breaks the previous release, one approval "
    "restores that release with its data. Later writes are then removed, and kept in a safety copy.\n"
    "Dumps stay on this server for up to seven days, unencrypted. The portal receives no rows or credentials.",
)


def record_restore_point_consent(
    config: ConfigFile, request: InstallRequest, run_discovery: Callable[[str], str]
) -> list[str]:
    """Store the answers, and return the labels of the tables that got a yes. Raises InstallError."""

    def list_choices(label: str) -> dict[str, object]:
        table = config.parse_tables()[label]
        stored = table[RESTORE_POINTS_KEY] if isinstance(table.get(RESTORE_POINTS_KEY), dict) else {}
        selection = request.restore_point_database
        if stored and not selection:
            return {f"{stored.get('service')}:{stored.get('name')}": stored}
        database_ids = [
            database.id
            for database in find_databases(label, run_discovery).databases
            if database.engine is DatabaseEngine.POSTGRES
            and table.get("roles", {}).get(database.service, Role.DATA_STORE) == Role.DATA_STORE
        ]
        if selection in database_ids or (not database_ids and ":" in selection):  # the project may not have run yet
            database_ids = [selection]
        if request.allows_restore_points and (len(database_ids) != 1 or selection not in ("", *database_ids)):
            raise InstallError(
                "Restore points need one Postgres database in a data store. Name it, as in "
                f"--restore-points {next(iter(database_ids), 'db:shop')}. {UNCHANGED}"
            )
        names = {database_id: database_id.split(":", 1) for database_id in database_ids}
        return {key: {**stored, "service": service, "name": name} for key, (service, name) in names.items()}

    return record_answer(config, request, RESTORE_POINTS, request.allows_restore_points, list_choices)


def describe_deployment(host: Host, config: ConfigFile, label: str) -> str:
    """Return the deploy script's line and its sudoers rule. The shell reads the override, which sudo would drop."""
    tables = config.parse_tables()
    arguments = f"{host.executable} restore-point" + (f" --target {label}" if len(tables) > 1 else "")
    user = os.environ.get("SUDO_USER") or "DEPLOY_USER"
    lines = [
        f"To take restore points of [{label}], put this line before any migration in your deploy script:",
        f'    sudo python3 {arguments} || [ "${{{OVERRIDE_VARIABLE}:-}}" = 1 ] || exit 1',
        "Allow it for the user who deploys, with “sudo visudo -f /etc/sudoers.d/restore-point”:",
        f"    {user} ALL=(root) NOPASSWD: {host.find_program('python3') or '/usr/bin/python3'} {arguments}",
    ]
    database = {key: tables[label][RESTORE_POINTS_KEY].get(key) for key in ("service", "name")}
    if {"engine": DatabaseEngine.POSTGRES, **database} not in tables[label].get("databases", ()):
        lines.append(f"To tell which point fits a release, the portal also needs the structure: {READ_SCHEMA_COMMAND}")
    return "\n".join(lines)
