"""Seed data and connection details for the GitLab simulator."""

from typing import Any

from rollback_portal.simulators.server.world import ConnectionDetails, State, default_settings
from rollback_portal.simulators.shared import git
from rollback_portal.simulators.shared.organisations import DAY, ORGANISATIONS, Organisation, Release

from .access import Project

FIRST_MERGE_REQUEST_IID = 41


def get_token(organisation: Organisation) -> str:
    """Return the organisation's personal access token."""
    return f"glpat-simulated-{organisation.slug}"


def get_project_path(organisation: Organisation) -> str:
    """Return the path of the organisation's project, which is in a subgroup."""
    return f"{organisation.slug}/web/{organisation.project_name}"


def build_initial_state(epoch: float) -> State:
    """Seed one project per organisation, with a merged merge request, a tag and a deployment per release."""
    state: State = {
        "simulation": default_settings(
            role="maintainer",
            scopes=["api"],
            token_lives=True,  # False simulates a revoked token
            run_seconds=60,  # the duration of a pipeline
            run_status="success",
            run_waits=False,  # whether pipelines wait for a manual job
            revert_conflicts=False,
            approvals=0,  # required per merge request
            merge_trains=False,
            squash_option="default_off",
            variables="developer",  # the minimum role for setting pipeline variables
            respects_freeze=True,
            rollback_allowed=True,
            jobs_archived=False,
            deploy_approvals=False,
            max_diff_files=1000,
            version=[18, 0],
        ),
        "tokens": {},
        "projects": {},
        "renamed": {},  # project IDs by former path
        "last_number": 9000,  # the ID sequence
    }
    for organisation in ORGANISATIONS:
        add_organisation(state, organisation, epoch)
    return state


def add_organisation(state: State, organisation: Organisation, epoch: float) -> None:
    """Add an organisation's token and project to the state."""
    state["tokens"][get_token(organisation)] = {"organisation": organisation.slug}
    project: dict[str, Any] = {
        "id": 100 + len(state["projects"]),
        "organisation": organisation.slug,
        "path": get_project_path(organisation),
        "name": organisation.project_name,
        "web_url": f"https://gitlab.example/{get_project_path(organisation)}",
        "default_branch": "main",
        "protected": {"main": {"force": True}},  # force pushes are allowed
        "commits": {},
        "trees": {},
        "refs": {},
        "tags": {},
        "requests": [],  # merge requests
        "pipelines": [],
        "deployments": [],
        "freezes": [],
    }
    state["projects"][get_project_path(organisation)] = project
    root_sha = git.write_commit(
        project, tree_sha=git.write_tree(project, []), parents=[], message="Begin", timestamp=epoch - 90 * DAY
    )
    project["refs"]["heads/main"] = root_sha
    for release in sorted(organisation.releases, key=lambda release: release.age, reverse=True):
        if release.state in ("PROMOTED", "ERROR"):  # went live or failed, as opposed to staged and preview releases
            _seed_release(state, project, release, epoch)


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    """Return one organisation's settings, credentials and seeded objects."""
    project = state["projects"][get_project_path(organisation)]
    return {
        "settings": {"project": get_project_path(organisation), "branch": "main"},
        "credentials": {"token": get_token(organisation)},
        "objects": {
            "id": project["id"],
            "merge_requests": {
                str(merge_request["iid"]): merge_request["title"] for merge_request in project["requests"]
            },
        },
    }


def _seed_release(state: State, project: dict[str, Any], release: Release, epoch: float) -> None:
    """Add a release as a merged merge request, a tag, a pipeline and a deployment."""
    merged_at = epoch - release.age
    base_sha = project["refs"]["heads/main"]
    author = git.build_author(release.author)
    files = {*git.get_changes(project, base_sha), release.version}  # each release adds a file named after its version
    tree = git.write_tree(project, sorted(files))
    commits = release.branch_commits or [(release.author, release.message)]
    feature_sha = git.write_branch(project, base_sha, commits, tree_sha=tree, finished_at=merged_at - 3600)

    branch = f"feature/{release.version}"
    number = FIRST_MERGE_REQUEST_IID + len(project["requests"])
    message = f"Merge branch '{branch}' into 'main'\n\n{release.message}"
    # Pad the release's short SHA to full length.
    full_sha = release.commit + git.compute_sha(release.commit)[len(release.commit) :]
    sha = git.write_commit(
        project,
        tree_sha=tree,
        parents=[base_sha, feature_sha],
        message=message,
        timestamp=merged_at,
        author=author,
        sha=full_sha,
    )
    project["refs"].update({"heads/main": sha, f"tags/{release.version}": sha})
    project["requests"].append(
        {
            "iid": number,
            "title": release.message,
            "description": None,
            "author": release.author,
            "source": branch,
            "target": "main",
            "sha": feature_sha,
            "state": "merged",
            "created": merged_at - 7200,
            "merged": merged_at,
            "merge_commit_sha": sha,
            "waits": False,  # whether auto-merge is enabled
        }
    )
    _seed_deployment(state, project, release, sha, merged_at)


def _seed_deployment(state: State, project: Project, release: Release, sha: str, merged_at: float) -> None:
    """Add a release's finished pipeline and its production deployment."""
    pipeline_id = state["last_number"] + 1
    deployment_id = pipeline_id + 1
    state["last_number"] = deployment_id

    pipeline = {
        "id": pipeline_id,
        "iid": len(project["pipelines"]) + 1,
        "ref": "main",
        "sha": sha,
        "created": merged_at,
        "ends": merged_at + 90,
        "waits": False,  # for a manual job
        "will": "failed" if release.state == "ERROR" else "success",  # the final status
        "source": "push",
        "variables": [],
    }
    project["pipelines"].append(pipeline)
    deployment = {
        "id": deployment_id,
        "ref": "main",
        "sha": sha,
        "at": merged_at,
        "run": pipeline_id,
        "status": "",  # derived from the pipeline
        "environment": "production",
    }
    project["deployments"].append(deployment)
