"""The GitLab projects at the first start, and how to connect to them."""

from typing import Any

from apps.providers.simulation import git
from apps.providers.simulation.organisations import DAY, ORGANISATIONS, Organisation, Release
from apps.providers.simulation.world import State, habits

FIRST_REQUEST = 41


def token(organisation: Organisation) -> str:
    """The project access token of an organisation."""
    return f"glpat-simulated-{organisation.slug}"


def path(organisation: Organisation) -> str:
    """The project's path: in a group within a group."""
    return f"{organisation.slug}/web/{organisation.project_name}"


def start(epoch: float) -> State:
    """One project for every organisation: a merged merge request, a tag and a deployment for each release."""
    state: State = {
        "simulation": habits(
            role="maintainer",
            scopes=["api"],
            token_lives=True,
            run_seconds=60,
            run_status="success",
            run_waits=False,
            revert_conflicts=False,
            approvals=0,
            merge_trains=False,
            variables="developer",
            respects_freeze=True,
        ),
        "tokens": {},
        "projects": {},
        "renamed": {},
        "last_number": 9000,
    }
    for organisation in ORGANISATIONS:
        add(state, organisation, epoch)
    return state


def add(state: State, organisation: Organisation, epoch: float) -> None:
    """Puts an organisation with its project into the world."""
    state["tokens"][token(organisation)] = {"organisation": organisation.slug}
    project: dict[str, Any] = {
        "id": 100 + len(state["projects"]),
        "organisation": organisation.slug,
        "path": path(organisation),
        "name": organisation.project_name,
        "web_url": f"https://gitlab.example/{path(organisation)}",
        "default_branch": "main",
        "protected": {"main": {"force": True}},
        **{name: {} for name in ("commits", "trees", "refs", "tags")},
        **{name: [] for name in ("requests", "pipelines", "deployments", "freezes")},
    }
    state["projects"][path(organisation)] = project
    first = git.commit(project, tree_sha=git.tree(project, []), parents=[], message="Begin", at=epoch - 90 * DAY)
    project["refs"]["heads/main"] = first
    for release in sorted(organisation.releases, key=lambda one: one.age, reverse=True):
        if release.state in ("PROMOTED", "ERROR"):
            _release(state, project, release, epoch)


def describe(state: State) -> dict[str, Any]:
    """Settings, credentials and objects; the first organisation's at the top."""
    each = {organisation.slug: described(state, organisation) for organisation in ORGANISATIONS}
    return {**each[ORGANISATIONS[0].slug], "organisations": each}


def described(state: State, organisation: Organisation) -> dict[str, Any]:
    """One organisation's settings, credentials and objects."""
    project = state["projects"][path(organisation)]
    return {
        "settings": {"project": path(organisation), "branch": "main"},
        "credentials": {"token": token(organisation)},
        "objects": {
            "id": project["id"],
            "merge_requests": {str(one["iid"]): one["title"] for one in project["requests"]},
        },
    }


def _release(state: State, project: dict[str, Any], release: Release, epoch: float) -> None:
    """Merges the release's change by a merge request, tags it and deploys it."""
    at, base = epoch - release.age, project["refs"]["heads/main"]
    author = {"name": release.author, "email": f"{release.author.split()[0].lower()}@example.com"}
    tree = git.tree(project, sorted({*git.changes_of(project, base), release.version}))
    work = git.commit(project, tree_sha=tree, parents=[base], message=release.message, at=at - 3600, author=author)
    branch, number = f"feature/{release.version}", FIRST_REQUEST + len(project["requests"])
    message = f"Merge branch '{branch}' into 'main'\n\n{release.message}"
    whole = release.commit + git.sha_of(release.commit)[len(release.commit) :]
    sha = git.commit(project, tree_sha=tree, parents=[base, work], message=message, at=at, author=author, sha=whole)
    project["refs"].update({"heads/main": sha, f"tags/{release.version}": sha})
    project["requests"].append(
        {
            "iid": number, "title": release.message, "description": None, "source": branch, "target": "main",
            "sha": work, "state": "merged", "created": at - 7200, "merged": at, "merge_commit_sha": sha, "waits": False,
        }
    )  # fmt: skip
    state["last_number"] += 2
    run = {"id": state["last_number"] - 1, "iid": len(project["pipelines"]) + 1, "ref": "main", "sha": sha}
    will = "failed" if release.state == "ERROR" else "success"
    times = {"created": at, "ends": at + 90, "waits": False, "will": will}
    project["pipelines"].append({**run, **times, "source": "push", "variables": []})
    about = {"id": state["last_number"], "ref": "main", "sha": sha, "at": at, "run": run["id"], "status": ""}
    project["deployments"].append({**about, "environment": "production"})
