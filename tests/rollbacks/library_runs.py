"""The ways through the shipped playbooks, one each or more, and what is there afterwards at the simulated providers."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

from apps.deployments import lifecycle
from apps.deployments.models import Environment
from apps.deployments.production import host_watch
from apps.deployments.production.live_release import went_live
from apps.providers.simulation import Simulators
from apps.timeline.audit_log import SYSTEM
from tests.simulators import ask

Look = Callable[[Simulators], Any]
Deed = Callable[[Simulators, Environment], None]
PROJECTS = {  # at Vercel
    "motion-mavericks": "prj_portal", "partpulse": "prj_partpulse", "derrimut": "prj_derrimut", "pulse": "prj_pulse",
}  # fmt: skip
AN_HOUR_AGO = (datetime.now(UTC) - timedelta(hours=1)).isoformat(timespec="seconds")


def nothing(*_: Any) -> None:
    """What most runs need before they begin, and most steps of people."""


@dataclass(frozen=True)
class Run:
    """One way through a playbook: whose it is, what is filled in, and what is there afterwards, seen outside.

    `by_hand` is what people do at a step for them, by its name; `before` what has happened until then. `target` is a
    version; without it the newest known good one is taken.
    """

    playbook: str
    team: str
    seen: Look
    wanted: Any
    inputs: dict[str, Any] = field(default_factory=dict)
    variant: str = ""
    severity: str = "P1"
    by: str = "incident-commander"
    target: str = ""
    kind: str = "production"  # of the environment
    before: Deed = nothing
    by_hand: dict[str, Look] = field(default_factory=dict)

    @property
    def project(self) -> str:
        """What Vercel calls the project that it is about."""
        return PROJECTS[self.team] + ("staging" if self.kind == "staging" else "")

    def __str__(self) -> str:
        return f"{self.playbook}{self.variant and '-'}{self.variant}"


def live(outside: Simulators, project: str) -> str:
    """Return the version that every address of a project serves."""
    found = outside.do("vercel", "look", project=project)["live"]
    return str(outside.state("vercel")["deployments"][found]["version"]) if found else ""


def goes_live_alone(outside: Simulators) -> bool:
    """Say whether a new release of the portal gets the production addresses without anybody's hand."""
    return bool(outside.state("vercel")["projects"]["prj_portal"]["autoAssignCustomDomains"])


def kinds(outside: Simulators, slug: str) -> list[str]:
    """Return what was changed at a provider, in order."""
    return [effect["kind"] for effect in outside.effects(slug)]


def variable(outside: Simulators, project: str, name: str) -> str:
    """Return the value that a production variable has for the next build."""
    rows = outside.state("vercel")["projects"][project]["env"]
    return next(str(row["value"]) for row in rows if row["key"] == name and "production" in row["target"])


def flags(outside: Simulators, organisation: str) -> set[str]:
    """Return the flags that are on at LaunchDarkly."""
    every = outside.state("launchdarkly")["accounts"][organisation]["flags"]
    return {name for name, flag in every.items() if flag["environments"]["production"]["on"]}


def cached(outside: Simulators, organisation: str, prefix: str) -> int:
    """Return how many keys of the cache begin so."""
    return sum(key.startswith(prefix) for key in outside.state("upstash")["databases"][organisation])


def code(outside: Simulators, repository: str) -> list[str]:
    """Return the releases that are in the code of production."""
    found = outside.state("github")["repositories"][repository]
    changes: list[str] = found["trees"][found["commits"][found["refs"]["heads/main"]]["tree"]]
    return changes


def workflows(outside: Simulators) -> list[str]:
    """Return the workflows that were started, in order."""
    started = [effect for effect in outside.effects("github") if effect["kind"] == "dispatch"]
    return [effect["workflow"].rpartition("/")[2] for effect in started]


def database(outside: Simulators, slug: str, organisation: str) -> dict[str, Any]:
    """Return what a database provider has after the run."""
    found: dict[str, Any] = outside.do(slug, "look", organisation=organisation)
    return found


def backend(outside: Simulators) -> dict[str, Any]:
    """Return Derrimut's deployment at Convex."""
    found: dict[str, Any] = outside.state("convex")["deployments"]["derrimut"]
    return found


def spoil(project: str, organisation: str) -> Deed:
    """Return how somebody gives a variable a wrong value, by Vercel's own API."""

    def deed(outside: Simulators, environment: Environment) -> None:
        about = outside.describe()["vercel"]["organisations"][organisation]
        row = next(one for one in outside.state("vercel")["projects"][project]["env"] if one["key"] == "PUBLIC_API_URL")
        url = f"{outside.address('vercel')}/v9/projects/{project}/env/{row['id']}"
        headers = {"Authorization": f"Bearer {about['credentials']['token']}"}
        assert ask(url, "PATCH", headers=headers, data={"value": "https://wrong.example"}).status == 200

    return deed


def migrate(outside: Simulators, environment: Environment) -> None:
    """Let the live release have run a migration that older code does not fit."""
    assert environment.live
    environment.live.migrations = [{"id": "20260301_orders", "kind": "destructive", "reversible": False, "down": ""}]
    environment.live.save(update_fields=["migrations"])


def go_back(outside: Simulators, environment: Environment) -> None:
    """Go back to v2.30.4, which pins production."""
    good = environment.deployments.get(version="v2.30.4")
    token = outside.describe()["vercel"]["credentials"]["token"]
    url = f"{outside.address('vercel')}/v1/projects/prj_portal/rollback/{good.reference}"
    assert ask(url, "POST", headers={"Authorization": f"Bearer {token}"}).status == 201
    outside.advance(60)
    went_live(environment, good, by=SYSTEM, pinned=True)
    environment.refresh_from_db()


def promote_by_hand(outside: Simulators, environment: Environment) -> None:
    """Let the team promote each release by hand, and build the fix after a rollback."""
    token = outside.describe()["vercel"]["credentials"]["token"]
    url, headers = f"{outside.address('vercel')}/v9/projects/prj_portal", {"Authorization": f"Bearer {token}"}
    assert ask(url, "PATCH", headers=headers, data={"autoAssignCustomDomains": False}).status == 200
    host_watch.look(environment)
    build_the_fix(outside, environment)


def build_the_fix(outside: Simulators, environment: Environment) -> None:
    """Go back first, and then build the fix."""
    go_back(outside, environment)
    built = outside.do("vercel", "push", project="prj_portal", version="v2.31.1")
    lifecycle.register_deployment(environment, by=SYSTEM, reference=built["deployment"], version="v2.31.1", good=True)
    environment.refresh_from_db()


def write_the_fix(outside: Simulators) -> None:
    """Push a commit to the branch of the hotfix."""
    outside.do("github", "commit", repository="motion-mavericks/portal", branch="hotfix/MOT-12", message="Fix")


RUNS = (
    Run(
        "portal-release-rollback", "motion-mavericks",
        lambda outside: (live(outside, "prj_portal"), "new-share-links" in flags(outside, "motion-mavericks"),
                         cached(outside, "motion-mavericks", "share:")),
        ("v2.30.4", False, 0),
    ),
    Run(
        "portal-release-rollback", "motion-mavericks",
        lambda outside: (live(outside, "prj_portal"), workflows(outside)),
        ("v2.30.4", ["database.yml"]), {"migration": "20250918120000"}, "with-its-migration",
    ),
    Run(
        "portal-rollback", "motion-mavericks",
        lambda outside: (live(outside, "prj_portal"), variable(outside, "prj_portal", "SHARE_SIGNING_KEY_ID"),
                         "notification-digests" in flags(outside, "motion-mavericks"), kinds(outside, "resend"),
                         workflows(outside)),
        ("v2.30.4", "1", True, ["send"], ["share-links.yml"]), {"setting": "SHARE_SIGNING_KEY_ID"}, by="technical-lead",
    ),
    Run(
        "portal-hotfix", "motion-mavericks",
        lambda outside: (live(outside, "prj_portal").partition("+")[0], workflows(outside), kinds(outside, "vercel")),
        ("v2.30.4", ["hotfix.yml", "hotfix.yml"], ["rollback", "create_deployment", "promote"]), {"issue": "MOT-12"},
        before=go_back,
        by_hand={"The fix has tests of its own": write_the_fix},
    ),
    Run(
        "portal-disaster-recovery", "motion-mavericks",
        lambda outside: (live(outside, "prj_portal"),
                         "v2_31_0" in database(outside, "neon", "motion-mavericks")["schema"]),
        ("v2.30.4", False), {"moment": AN_HOUR_AGO, "still_live": "yes"},
    ),
    Run(
        "portal-disaster-recovery", "motion-mavericks", lambda outside: live(outside, "prj_portal"), "v2.31.0",
        {"moment": AN_HOUR_AGO, "still_live": "no"}, "of-the-data-alone",
    ),
    Run(
        "partpulse-dashboard-rollback", "partpulse",
        lambda outside: (live(outside, "prj_partpulse"), kinds(outside, "statuspage")), ("v1.1.1", ["incident"]),
    ),
    Run(
        "partpulse-git-rollback", "partpulse",
        lambda outside: ("v1.2.0" in code(outside, "partpulse/partpulse"), kinds(outside, "github")),
        (False, ["open_pull_request", "merge"]), {"pull_request": "43"}, "revert",
    ),
    Run(
        "partpulse-git-rollback", "partpulse", lambda outside: code(outside, "partpulse/partpulse"),
        ["v1.1.0", "v1.1.1"], {"method": "reset"}, "reset",
    ),
    Run(
        "partpulse-database-rollback", "partpulse",
        lambda outside: (live(outside, "prj_partpulse"), workflows(outside)), ("v1.1.1", ["database.yml"] * 3),
        variant="reverse-migration",
    ),
    Run(
        "partpulse-database-rollback", "partpulse",
        lambda outside: (live(outside, "prj_partpulse"), database(outside, "supabase", "partpulse")["restores"]),
        ("v1.2.0", 1), {"method": "restore", "moment": AN_HOUR_AGO}, "restore",
    ),
    Run(
        "partpulse-database-rollback", "partpulse",
        lambda outside: (live(outside, "prj_partpulse"), database(outside, "supabase", "partpulse")["restores"]),
        ("v1.1.1", 1), {"method": "restore", "moment": AN_HOUR_AGO}, "restore-from-before-a-migration", before=migrate,
    ),
    Run(
        "partpulse-settings-rollback", "partpulse",
        lambda outside: (live(outside, "prj_partpulse"), variable(outside, "prj_partpulse", "PUBLIC_API_URL")),
        ("v1.2.0", "https://partpulse.example/v2"), {"variable": "PUBLIC_API_URL"},
        before=spoil("prj_partpulse", "partpulse"),
    ),
    Run("derrimut-vercel-rollback", "derrimut", lambda outside: live(outside, "prj_derrimut"), "v3.4.2"),
    Run(
        "derrimut-vercel-rollback", "derrimut", lambda outside: live(outside, "prj_derrimut"), "v3.4.2",
        variant="at-once", severity="P0",
    ),
    Run("derrimut-convex-rollback", "derrimut", lambda outside: backend(outside)["commit"], "0c7d8e5"),
    Run(
        "derrimut-database-restore", "derrimut",
        lambda outside: ([one["state"] for one in backend(outside)["imports"]],
                         ask(f"{outside.address('site')}/derrimut/").status),
        (["completed"], 200), {"snapshot": "1772330400000000000"}, severity="P0",
    ),
    Run(
        "derrimut-variable-rollback", "derrimut",
        lambda outside: (live(outside, "prj_derrimut"), variable(outside, "prj_derrimut", "PUBLIC_API_URL")),
        ("v3.5.0", "https://www.derrimut.example/v2"), {"variable": "PUBLIC_API_URL"},
        before=spoil("prj_derrimut", "derrimut"),
    ),
    Run(
        "pulse-feature-flag", "pulse",
        lambda outside: ([name for name, one in outside.state("http")["flags"]["pulse"].items() if one["enabled"]],
                         live(outside, "prj_pulse")), ([], "v1.2.3"),
    ),
    Run(
        "pulse-instant-rollback", "pulse", lambda outside: (live(outside, "prj_pulse"), kinds(outside, "cachet")),
        ("v1.2.2", ["incident"]),
    ),
    Run(
        "pulse-git-revert", "pulse", lambda outside: code(outside, "pulse/pulse-messages"), ["v1.2.2"],
        {"pull_request": "42"},
    ),
    Run(
        "pulse-database-rollback", "pulse",
        lambda outside: (live(outside, "prj_pulse"), database(outside, "supabase", "pulse")["migrations"],
                         workflows(outside)),
        ("v1.2.2", [], [*["database.yml"] * 3, "smoke.yml"]), {"migration": "20250118_split_view"},
    ),
    Run("pulse-blue-green", "pulse", lambda outside: (live(outside, "prj_pulse"), kinds(outside, "vercel")),
        ("v1.2.2", ["alias", "alias"])),
    Run(
        "pulse-chaos-drill", "pulse", lambda outside: live(outside, "prj_pulsestaging"), "v1.2.2",
        {"scenario": "database"}, kind="staging",
    ),
    Run("quick-rollback", "derrimut", lambda outside: live(outside, "prj_derrimut"), "v3.4.2"),
    Run("instant-rollback", "pulse", lambda outside: live(outside, "prj_pulse"), "v1.2.2"),
    Run("go-forward", "motion-mavericks",
        lambda outside: (live(outside, "prj_portal"), goes_live_alone(outside)), ("v2.31.1", True), target="v2.31.1",
        before=build_the_fix),
    Run("go-forward", "motion-mavericks",
        lambda outside: (live(outside, "prj_portal"), goes_live_alone(outside)), ("v2.31.1", False), target="v2.31.1",
        variant="promoting-by-hand", before=promote_by_hand),
)  # fmt: skip
