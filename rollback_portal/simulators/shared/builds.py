"""Links the GitHub simulator to Vercel builds and to the Supabase database.

A build is defined by the set of changes in its commit. Reverting a change removes it from the build, together with the
failure that it caused.
"""

from rollback_portal.simulators.server.world import World

from .git import Repository
from .vercel_records import Project


def describe_branch_build(world: World, project: Project, branch: str) -> dict[str, object] | None:
    """Describe a build of a branch's head, or return None if the project's repository or the branch is missing."""
    repositories = world.state("github")["repositories"].values()
    repository = next((candidate for candidate in repositories if candidate["name"] == project["name"]), None)
    if repository is None:
        return None
    sha = repository["refs"].get(f"heads/{branch}")
    return describe_build(world, project, repository, sha) if sha else None


def describe_build(world: World, project: Project, repository: Repository, sha: str) -> dict[str, object]:
    """Return a build's version, commit, author, message and `broken` flag.

    The version is that of the latest release in the commit, with a "+SHA" suffix if there are other changes. The build
    is broken if it includes a broken release, unless the name of another change contains "fix".
    """
    commit = repository["commits"][sha]
    changes = set(repository["trees"][commit["tree"]])  # a simulated tree lists release versions and other changes
    deployments = [
        deployment
        for deployment in world.state("vercel")["deployments"].values()
        if deployment["project"] == project["id"]
    ]
    included_releases = [deployment for deployment in deployments if deployment["version"] in changes]
    included_releases.sort(key=lambda deployment: deployment["created"])
    extra_changes = changes - {deployment["version"] for deployment in included_releases}
    version = included_releases[-1]["version"] if included_releases else "v0.0.0"
    has_broken_release = any(deployment["broken"] for deployment in included_releases)
    has_fix = any("fix" in change.lower() for change in extra_changes)
    return {
        "version": f"{version}+{sha[:7]}" if extra_changes else version,
        "commit": sha,
        "author": commit["author"]["name"],
        "message": commit["message"].splitlines()[0],
        "broken": has_broken_release and not has_fix,
    }


def trigger_production_build(world: World, repository: Repository, sha: str) -> None:
    """Start a Vercel build of a production branch commit. It goes live unless production was rolled back."""
    projects = world.state("vercel")["projects"].values()
    project = next((candidate for candidate in projects if candidate["name"] == repository["name"]), None)
    if project is None:
        return
    build_seconds = world.settings("vercel")["build_seconds"]
    params = {
        "project": project["id"],
        "build_seconds": build_seconds,
        **describe_build(world, project, repository, sha),
    }
    world.simulators["vercel"].control_actions["push"](world, params)
    world.save("vercel")


def revert_migration(world: World, repository: Repository, migration: str) -> None:
    """Simulate the team's script reverting a migration in the matching Supabase project."""
    for project in world.state("supabase")["projects"].values():
        if project["name"] != repository["name"]:
            continue
        # Keep the history entry, but clear its migration so that it no longer counts as applied.
        project["history"] = [
            {**entry, "migration": ""} if entry.get("migration") == migration else entry for entry in project["history"]
        ]
    world.save("supabase")
