"""Seed data and connection details of the GitHub simulator."""

from typing import Any

from rollback_portal.simulators.server.world import ConnectionDetails, State, default_settings
from rollback_portal.simulators.shared import git
from rollback_portal.simulators.shared.organisations import ORGANISATIONS, Organisation, Release

from . import history
from .app_key import get_app_key

APP_ID = 246813
FIRST_PULL_NUMBER = 41
FIRST_ISSUE_NUMBER = 11
ISSUE_TITLES = ("Compensate the migration of share links", "Share links fail after the release")
MARKER_EXPRESSION = "${{ inputs.rollback_portal }}"
DEPLOY_WORKFLOW = f"""name: Deploy
run-name: Deploy {MARKER_EXPRESSION}
on:
  push: {{branches: [main]}}
  workflow_dispatch:
    inputs:
      rollback_portal: {{required: false, default: ""}}
jobs: {{deploy: {{runs-on: ubuntu-latest, environment: production, steps: [{{run: ./deploy}}]}}}}
"""
RELEASE_WORKFLOW = f"""name: Release
run-name: Release ${{{{ inputs.version }}}} {MARKER_EXPRESSION}
on:
  workflow_dispatch:
    inputs:
      version: {{required: true}}
      rollback_portal: {{required: false, default: ""}}
jobs: {{release: {{runs-on: ubuntu-latest, steps: [{{run: ./release}}]}}}}
"""
NIGHTLY_WORKFLOW = """name: Nightly
on:
  workflow_dispatch:
    inputs:
      suite: {required: false, default: all}
jobs: {nightly: {runs-on: ubuntu-latest, steps: [{run: ./nightly}]}}
"""
DATABASE_WORKFLOW = f"""name: Database
run-name: Database ${{{{ inputs.task }}}} {MARKER_EXPRESSION}
on:
  workflow_dispatch:
    inputs:
      task: {{required: true}}
      migration: {{required: false, default: ""}}
      rollback_portal: {{required: false, default: ""}}
jobs: {{database: {{runs-on: ubuntu-latest, environment: production, steps: [{{run: ./database}}]}}}}
"""
SHARE_LINKS_WORKFLOW = f"""name: Share links
run-name: Revoke share links of ${{{{ inputs.signed_by }}}} {MARKER_EXPRESSION}
on:
  workflow_dispatch:
    inputs:
      signed_by: {{required: true}}
      rollback_portal: {{required: false, default: ""}}
jobs: {{revoke: {{runs-on: ubuntu-latest, environment: production, steps: [{{run: ./revoke-share-links}}]}}}}
"""
HOTFIX_WORKFLOW = f"""name: Hotfix
run-name: Hotfix ${{{{ inputs.stage }}}} {MARKER_EXPRESSION}
on:
  workflow_dispatch:
    inputs:
      stage: {{required: true}}
      rollback_portal: {{required: false, default: ""}}
jobs: {{hotfix: {{runs-on: ubuntu-latest, steps: [{{run: ./hotfix}}]}}}}
"""
SMOKE_WORKFLOW = f"""name: Smoke
run-name: Smoke {MARKER_EXPRESSION}
on:
  workflow_dispatch:
    inputs:
      rollback_portal: {{required: false, default: ""}}
jobs: {{smoke: {{runs-on: ubuntu-latest, steps: [{{run: npm run test:smoke}}]}}}}
"""
CI_WORKFLOW = "name: CI\non: [push]\njobs: {test: {runs-on: ubuntu-latest, steps: [{run: ./test}]}}\n"


def get_token(organisation: Organisation) -> str:
    """Return the organisation's fine-grained personal access token."""
    return f"github_pat_simulated_{organisation.slug.replace('-', '_')}"


def get_app_token(organisation: Organisation) -> str:
    """Return the installation token of the GitHub App `APP_ID` for the organisation."""
    return f"ghs_simulated_{organisation.slug.replace('-', '_')}"


def get_full_name(organisation: Organisation) -> str:
    """Return the `owner/name` of the organisation's repository."""
    return f"{organisation.slug}/{organisation.project_name}"


def build_initial_state(epoch: float) -> State:
    """Seed one repository per organisation, with a merged pull request, tag and deployment per release."""
    state: State = {
        "simulation": default_settings(
            rights="admin",  # the token's access level
            signs_in_with="fine-grained",  # the token type
            expires_in_days=90,
            plan="free",
            sso=False,
            tells_run=True,  # a workflow dispatch may return the run that it created
            knows_return_run_details=True,  # the dispatch API accepts `return_run_details`
            list_delay_seconds=0,  # until a new run appears in lists
            run_seconds=60,
            run_conclusion="success",
            run_waits=False,  # whether runs wait for a reviewer's approval
            revert_conflicts=False,
            may_change_workflows=True,
            merge_methods=["merge", "squash", "rebase"],  # those that the repository's settings allow
            requests_left=4900,
            reviews=0,  # the number of approving reviews required to merge
            merge_queue="",
            queue_seconds=60,
            queue_fails="",  # if set, the reason why the merge queue removes pull requests
            issues=True,
        ),
        "tokens": {},
        "repositories": {},
        "renamed": {},
        "last_number": 7000,  # the last allocated object ID
    }
    for organisation in ORGANISATIONS:
        add_organisation(state, organisation, epoch)
    return state


def add_organisation(state: State, organisation: Organisation, epoch: float) -> None:
    """Add an organisation with its tokens and repository. Its history is dated backwards from the time `epoch`."""
    state["tokens"][get_token(organisation)] = {"organisation": organisation.slug}
    state["tokens"][get_app_token(organisation)] = {"organisation": organisation.slug, "app_id": APP_ID}
    repository: dict[str, Any] = {
        "id": 1000 * (len(state["repositories"]) + 1),
        "organisation": organisation.slug,
        "full_name": get_full_name(organisation),
        "name": organisation.project_name,
        "private": True,
        "archived": False,
        "default_branch": "main",
        **{name: {} for name in ("commits", "trees", "refs", "tags", "protections", "statuses")},
        **{name: [] for name in ("pulls", "rulesets", "runs", "deployments")},
        "workflows": _build_workflows(),
        "issues": [
            _build_issue(number, title, epoch) for number, title in enumerate(ISSUE_TITLES, start=FIRST_ISSUE_NUMBER)
        ],
    }
    state["repositories"][get_full_name(organisation).lower()] = repository
    root_commit = history.write_commit(
        repository,
        tree_sha=history.write_tree(repository, []),
        parents=[],
        message="Begin",
        timestamp=epoch - 90 * 86400,
    )
    repository["refs"]["heads/main"] = root_commit
    for release in sorted(organisation.releases, key=lambda release: release.age, reverse=True):
        was_deployed = release.state in ("PROMOTED", "ERROR")  # successfully or not
        if was_deployed:
            _seed_release(state, repository, release, epoch)


def get_release_sha(release: Release) -> str:
    """Return the full SHA of a release's merge commit, which starts with the shared seed's short SHA."""
    return release.commit + history.compute_sha(release.commit)[len(release.commit) :]


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    """Return the settings and credentials for connecting to an organisation's simulated repository.

    "objects" lists what the repository contains, such as its tags and workflow file names.
    """
    repository = state["repositories"][get_full_name(organisation).lower()]
    tags = {
        ref.removeprefix("tags/"): history.peel_tag(repository, sha)
        for ref, sha in repository["refs"].items()
        if ref.startswith("tags/")
    }
    return {
        "settings": {"repository": get_full_name(organisation), "branch": "main"},
        "credentials": {"token": get_token(organisation)},
        "objects": {
            "tags": tags,
            "issues": {str(issue["number"]): issue["title"] for issue in repository.get("issues", [])},
            "pull_requests": {str(pull["number"]): pull["title"] for pull in repository["pulls"]},
            "workflows": [workflow["path"].rpartition("/")[2] for workflow in repository["workflows"]],
            "app": {"app_id": str(APP_ID), "private_key": get_app_key(state)},
        },
    }


def _seed_release(state: State, repository: dict[str, Any], release: Release, epoch: float) -> None:
    """Merge the release through a pull request, tag it (every second tag is annotated) and deploy it."""
    timestamp = epoch - release.age
    base = repository["refs"]["heads/main"]
    author = git.build_author(release.author)
    # A simulated tree holds no files, only the list of release versions that it includes.
    changes = sorted({*history.get_changes(repository, base), release.version})
    tree = history.write_tree(repository, changes)
    commits = release.branch_commits or [(release.author, release.message)]
    feature_commit = git.write_branch(repository, base, commits, tree_sha=tree, finished_at=timestamp - 3600)

    pull_number = FIRST_PULL_NUMBER + len(repository["pulls"])
    branch = f"feature/{release.version}"
    message = f"Merge pull request #{pull_number} from {branch}\n\n{release.message}"
    sha = history.write_commit(
        repository,
        tree_sha=tree,
        parents=[base, feature_commit],
        message=message,
        timestamp=timestamp,
        author=author,
        sha=get_release_sha(release),
    )
    repository["refs"]["heads/main"] = sha
    repository["pulls"].append(
        {
            "number": pull_number,
            "title": release.message,
            "body": None,
            "head": branch,
            "base": "main",
            "head_sha": feature_commit,
            "state": "closed",
            "draft": False,
            "created": timestamp - 7200,
            "merged": timestamp,
            "merge_commit_sha": sha,
        }
    )
    _seed_tag(repository, release, sha, timestamp)
    _seed_deployment(state, repository, sha, timestamp, release)


def _seed_tag(repository: dict[str, Any], release: Release, sha: str, timestamp: float) -> None:
    """Tag the release's commit, alternating between annotated and lightweight tags."""
    ref = f"tags/{release.version}"
    annotated_count = len(repository["tags"])  # lightweight tags are stored only as refs
    release_count = len(repository["pulls"])  # each release has one pull request
    is_lightweight = annotated_count >= release_count / 2  # keeps half of the tags annotated
    if is_lightweight:
        repository["refs"][ref] = sha
        return
    tag_sha = history.compute_sha("tag", release.version, sha)
    repository["tags"][tag_sha] = {"tag": release.version, "object": sha, "at": timestamp}
    repository["refs"][ref] = tag_sha


def _seed_deployment(state: State, repository: dict[str, Any], sha: str, timestamp: float, release: Release) -> None:
    """Add a release's finished runs of the push workflows, and its production deployment."""
    finished_at = timestamp + 90
    conclusion = "failure" if release.state == "ERROR" else "success"
    for workflow in repository["workflows"]:
        if "push" in workflow["on"]:
            run = {
                "id": _allocate_id(state),
                "workflow_id": workflow["id"],
                "run_number": len(repository["runs"]) + 1,
                "created": timestamp,
                "listed": timestamp,  # when it appears in run lists
                "ends": finished_at,
                "waits": False,  # for a reviewer's approval
                "attempt": 1,
                "deployed": True,  # its effects are already applied, so no second deployment is created
                "branch": "main",
                "head_sha": sha,
                "event": "push",
                "title": release.message,
                "will": conclusion,  # the conclusion reported once it ends
            }
            repository["runs"].append(run)

    deployment_id = _allocate_id(state)
    status = {"id": _allocate_id(state), "state": conclusion, "description": "", "at": finished_at}
    deployment = {
        "id": deployment_id,
        "sha": sha,
        "at": timestamp,
        "environment": "production",
        "statuses": [status],
    }
    repository["deployments"].append(deployment)


def _allocate_id(state: State) -> int:
    state["last_number"] += 1
    return int(state["last_number"])


def _build_issue(number: int, title: str, epoch: float) -> dict[str, object]:
    fields = {"number": number, "title": title, "body": None, "state": "open", "reason": None, "closed": None}
    return {**fields, "labels": [], "assignees": [], "comments": [], "created": epoch - 86400}


def _build_workflows() -> list[dict[str, object]]:
    """Return the GitHub Actions workflows of a simulated repository."""

    def build_workflow(workflow_id: int, file_name: str, source: str, **overrides: object) -> dict[str, object]:
        # Splitting "key: value" lines is enough to read the workflow's names from its YAML.
        yaml_fields = dict(line.split(": ", 1) for line in source.splitlines() if ": " in line)
        path = f".github/workflows/{file_name}"
        fields = {
            "id": workflow_id,
            "path": path,
            "name": yaml_fields["name"],
            "run_name": yaml_fields.get("run-name", ""),
        }
        return {**fields, "text": source, "state": "active", "deploys": False, "inputs": {}, **overrides}

    # The portal passes an identifier in this input, so that it can find the run that it dispatched.
    marker_input = {"rollback_portal": {"default": ""}}
    push_or_manual = ["push", "workflow_dispatch"]
    manual_only = ["workflow_dispatch"]
    return [
        build_workflow(101, "deploy.yml", DEPLOY_WORKFLOW, on=push_or_manual, inputs=marker_input, deploys=True),
        build_workflow(102, "ci.yml", CI_WORKFLOW, on=["push"]),
        build_workflow(
            103, "release.yml", RELEASE_WORKFLOW, on=manual_only, inputs={"version": {"required": True}, **marker_input}
        ),
        build_workflow(104, "nightly.yml", NIGHTLY_WORKFLOW, on=manual_only, inputs={"suite": {"default": "all"}}),
        build_workflow(
            105,
            "database.yml",
            DATABASE_WORKFLOW,
            on=manual_only,
            inputs={"task": {"required": True}, "migration": {"default": ""}, **marker_input},
        ),
        build_workflow(107, "smoke.yml", SMOKE_WORKFLOW, on=manual_only, inputs=marker_input),
        build_workflow(
            108,
            "share-links.yml",
            SHARE_LINKS_WORKFLOW,
            on=manual_only,
            inputs={"signed_by": {"required": True}, **marker_input},
        ),
        build_workflow(
            106, "hotfix.yml", HOTFIX_WORKFLOW, on=manual_only, inputs={"stage": {"required": True}, **marker_input}
        ),
    ]
