"""Seed environment variables: the projects' current ones and those that older deployments were built with."""

from rollback_portal.simulators.shared.organisations import MOTION_MAVERICKS, Organisation, Release
from rollback_portal.simulators.shared.vercel_records import Project

KEY_ROTATION_DEPLOYMENT = "dpl_7Qm2xVtR"  # the Motion Mavericks release with the new signing key
MINUTE_MS = 60_000


def build_project_variables(organisation: Organisation, created_ms: int, epoch: float) -> list[dict[str, object]]:
    """Return plain variables, an encrypted one changed by the latest release, and a sensitive one."""
    changed_ms = created_ms
    if organisation is MOTION_MAVERICKS:  # in this demo organisation, the latest release rotated the signing key
        changed_ms = int(epoch * 1000) - 20 * MINUTE_MS
    rows = (
        ("SHARE_SIGNING_KEY_ID", "2", "encrypted", ["production"], changed_ms),
        ("PUBLIC_API_URL", f"https://{organisation.domains[-1]}/v2", "plain", ["production", "preview"], created_ms),
        ("MAIL_API_KEY", f"re_simulated_{organisation.slug}", "sensitive", ["production"], created_ms),
        ("PUBLIC_API_URL", "http://localhost:3000/v2", "plain", ["development"], created_ms),
    )
    return [
        {
            "id": f"env_{organisation.id_fragment.lower()}{number}",
            "key": key,
            "value": value,
            "type": variable_type,
            "target": targets,
            "gitBranch": None,
            "createdAt": created_ms,
            "updatedAt": updated_ms,
        }
        for number, (key, value, variable_type, targets, updated_ms) in enumerate(rows, start=1)
    ]


def build_deployment_variables(project: Project, release: Release) -> dict[str, str]:
    """Return the environment variables that a simulated release was built with: normally the project's current ones."""
    target = "production" if release.state != "PREVIEW" else "preview"
    env = {variable["key"]: variable["value"] for variable in project["env"] if target in variable["target"]}
    # In the Motion Mavericks demo, the latest release rotated a signing key, so all the others have the old key ID.
    predates_rotation = project["id"] == MOTION_MAVERICKS.project and release.deployment != KEY_ROTATION_DEPLOYMENT
    if predates_rotation and target == "production":
        env["SHARE_SIGNING_KEY_ID"] = "1"
    return {**env, **release.variables}
