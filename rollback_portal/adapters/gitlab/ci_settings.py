"""GitLab CI/CD settings that block a step. GitLab returns them only to Maintainers and Owners.

Sources: gitlabhq/gitlabhq app/models/project_ci_cd_setting.rb, app/models/concerns/ci/deployable.rb and
lib/api/entities/project.rb.
"""

from __future__ import annotations

from rollback_portal.sdk.outcomes import dig

DEVELOPER_LEVEL, MAINTAINER_LEVEL, OWNER_LEVEL = 30, 40, 50
LEVEL_BY_ROLE = {"developer": DEVELOPER_LEVEL, "maintainer": MAINTAINER_LEVEL, "owner": OWNER_LEVEL}


def get_access_level(project_data: object) -> int | None:
    """Return the highest access level of the token's user, or None if it has no role, like an administrator."""
    levels = [dig(project_data, "permissions", source, "access_level") for source in ("project_access", "group_access")]
    return max((level for level in levels if isinstance(level, int)), default=None)


def get_variables_blocker(project_data: object) -> str:
    """Return the reason why the token cannot set pipeline variables, or "" if none is known."""
    min_role = str(dig(project_data, "ci_pipeline_variables_minimum_override_role"))
    access_level = get_access_level(project_data)
    if min_role == "no_one_allowed":
        reason = "No role is allowed to set pipeline variables"
    elif access_level is not None and access_level < LEVEL_BY_ROLE.get(min_role, 0):
        reason = f"Setting pipeline variables requires the {min_role.capitalize()} role"
    else:
        return ""
    return f"{reason}, so the token cannot run a workflow. Change the minimum role in Settings → CI/CD → Variables."


def get_rollback_blocker(project_data: object) -> str:
    """Return the reason why the job of an earlier deployment cannot be retried, or "" if none is known."""
    prevents_outdated_jobs = dig(project_data, "ci_forward_deployment_enabled")
    forbids_rollback_retries = dig(project_data, "ci_forward_deployment_rollback_allowed") is False  # None if unknown
    if not (prevents_outdated_jobs and forbids_rollback_retries):
        return ""
    return (
        "The project prevents outdated deployment jobs, so GitLab will reject an environment rollback. Select “Allow "
        "job retries for rollback deployments” in Settings → CI/CD → General pipelines."
    )
