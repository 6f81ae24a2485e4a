"""Seed data and connection details for the Lighthouse CI simulator."""

from typing import TypedDict

from rollback_portal.simulators.server.world import ConnectionDetails, State, default_settings
from rollback_portal.simulators.shared.organisations import ORGANISATIONS, Organisation

HEALTHY_SCORES = {"performance": 0.94, "accessibility": 0.97, "best-practices": 1.0, "seo": 0.92, "pwa": 0.5}
BROKEN_SCORES = {**HEALTHY_SCORES, "performance": 0.61, "best-practices": 0.83}
BUILD_DELAY_SECONDS = 120  # after a release goes live
PAGE_PATHS = ("/", "/share/1")


class Run(TypedDict):
    url: str
    scores: dict[str, float]  # by category


class Build(TypedDict):
    id: str
    hash: str
    branch: str
    lifecycle: str
    message: str
    author: str
    at: float
    ancestor: str
    runs: list[Run]


class Project(TypedDict):
    id: str
    slug: str
    name: str
    baseBranch: str
    externalUrl: str
    token: str
    address: str
    number: int
    builds: list[Build]


def build_project_id(number: int) -> str:
    return f"5f4c1a2e-0000-4000-8000-{number:012d}"


def format_build_id(project_number: int, number: int) -> str:
    return f"7a9d3b60-{project_number:04d}-4000-8000-{number:012d}"


def derive_child_id(build_id: str, number: int) -> str:
    """Return the ID of a run or statistic: its build's ID with `number` as the last four digits."""
    return f"{build_id[:-4]}{number:04d}"


def build_initial_state(epoch: float) -> State:
    """Seed one project per organisation, with a build for each release that went live."""
    return {
        "simulation": default_settings(
            password="",  # if set, basic authentication is required
            averages=False,  # True reports averages instead of medians, as older servers do
        ),
        "projects": {
            organisation.slug: _build_project(organisation, number, epoch)
            for number, organisation in enumerate(ORGANISATIONS, start=1)
        },
    }


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    return {
        "settings": {"project": organisation.project_name},
        "credentials": {},
        "objects": {
            "project": state["projects"][organisation.slug]["id"],
            "build_token": state["projects"][organisation.slug]["token"],
            "builds": [build["hash"] for build in state["projects"][organisation.slug]["builds"]],
        },
    }


def create_runs(host: str, scores: dict[str, float]) -> list[Run]:
    """Return one run per page, with the scores of its median run."""
    return [{"url": f"https://{host}{path}", "scores": scores} for path in PAGE_PATHS]


def _build_project(organisation: Organisation, number: int, epoch: float) -> Project:
    host = organisation.domains[0]
    promoted_releases = [release for release in organisation.releases if release.state == "PROMOTED"]
    builds: list[Build] = [
        {
            "id": format_build_id(number, build_number),
            "hash": (release.commit * 6)[:40],  # repeat the short SHA to the length of a full one
            "branch": "main",
            "lifecycle": "sealed",
            "message": release.message,
            "author": release.author,
            "at": epoch - release.age + BUILD_DELAY_SECONDS,
            "ancestor": "",
            "runs": create_runs(host, BROKEN_SCORES if release.broken else HEALTHY_SCORES),
        }
        for build_number, release in enumerate(promoted_releases, start=1)
    ]
    return {
        "id": build_project_id(number),
        "slug": organisation.project_name,
        "name": organisation.project_name,
        "baseBranch": "main",
        "externalUrl": f"https://{host}",
        "token": f"build-token-{organisation.slug}",
        "address": host,
        "number": number,
        "builds": builds,
    }
