"""Test cases for every built-in playbook, with the expected final state of the provider simulators."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import Any

from apps.deployments.models import Environment
from apps.providers.connections import load_config
from apps.releases.tracking import host_polling
from apps.releases.tracking.live_release import record_went_live
from apps.releases.tracking.registration import register_deployment
from apps.rollbacks.planning import StepSpec
from apps.timeline.audit_log import SYSTEM
from rollback_portal.simulators import Simulators
from tests.simulators.fixtures import send_request

SimulatorCallback = Callable[[Simulators], Any]
SetupAction = Callable[[Simulators, Environment], None]
PROJECTS = {  # Vercel IDs
    "motion-mavericks": "prj_portal", "partpulse": "prj_partpulse", "derrimut": "prj_derrimut", "pulse": "prj_pulse",
}  # fmt: skip
AN_HOUR_AGO = (datetime.now(UTC) - timedelta(hours=1)).isoformat(timespec="seconds")


def noop(*_: Any) -> None:
    """Default for setup hooks and manual steps."""


@dataclass(frozen=True)
class PlaybookCase:
    """One path through a playbook: organisation, inputs and expected provider state.

    `manual_steps` maps a manual step's name to the operator's action. `setup` runs first. `target` is a version and
    defaults to the latest known-good one. `unavailable_steps` is like `manual_steps`, for the steps that the planner
    must convert; the action also gets the step's plan entry. `manual_effects` names the kinds of effect, such as
    "data", that the operator causes without an entry in the simulators' journal. With `starting_point`, the playbook
    is created as the editor suggests it. `rolled_back_to` is the version to which production is pinned beforehand.
    """

    playbook: str
    team: str
    read_state: SimulatorCallback
    expected: Any
    inputs: dict[str, Any] = field(default_factory=dict)
    variant: str = ""
    severity: str = "P1"
    by: str = "incident-commander"
    target: str = ""
    kind: str = "production"  # environment kind
    setup: SetupAction = noop
    manual_steps: dict[str, SimulatorCallback] = field(default_factory=dict)
    unavailable_steps: dict[str, Callable[[Simulators, StepSpec], Any]] = field(default_factory=dict)
    manual_effects: frozenset[str] = frozenset()
    starting_point: str = ""
    rolled_back_to: str = ""
    vercel_plan: str = "hobby"

    @property
    def project(self) -> str:
        """The Vercel project ID."""
        return PROJECTS[self.team] + ("staging" if self.kind == "staging" else "")

    def __str__(self) -> str:
        return f"{self.playbook}{self.variant and '-'}{self.variant}{self.rolled_back_to and '-pinned'}"


def get_live_version(outside: Simulators, project: str) -> str:
    """Return the version served on all of a project's domains."""
    deployment_id = outside.run_action("vercel", "look", project=project)["live"]
    return str(outside.state("vercel")["deployments"][deployment_id]["version"]) if deployment_id else ""


def is_auto_promote_enabled(outside: Simulators) -> bool:
    """Return True if new releases are assigned the production domains automatically."""
    return bool(outside.state("vercel")["projects"]["prj_portal"]["autoAssignCustomDomains"])


def list_effect_kinds(outside: Simulators, slug: str) -> list[str]:
    """Return the kinds of the changes made at a provider, oldest first."""
    return [effect["kind"] for effect in outside.effects(slug)]


def get_env_variable(outside: Simulators, project: str, name: str) -> str:
    """Return the value that a production variable has for the next build."""
    rows = outside.state("vercel")["projects"][project]["env"]
    return next(str(row["value"]) for row in rows if row["key"] == name and "production" in row["target"])


def get_enabled_flags(outside: Simulators, organisation: str) -> set[str]:
    """Return the flags that are on at LaunchDarkly."""
    all_flags = outside.state("launchdarkly")["accounts"][organisation]["flags"]
    return {name for name, flag in all_flags.items() if flag["environments"]["production"]["on"]}


def count_cache_keys(outside: Simulators, organisation: str, prefix: str) -> int:
    """Return the number of cache keys with this prefix."""
    return sum(key.startswith(prefix) for key in outside.state("upstash")["databases"][organisation])


def list_releases_on_main(outside: Simulators, repository: str) -> list[str]:
    """Return the releases whose changes are on the main branch at GitHub."""
    repository_state = outside.state("github")["repositories"][repository]
    changes: list[str] = repository_state["trees"][
        repository_state["commits"][repository_state["refs"]["heads/main"]]["tree"]
    ]
    return changes


def list_dispatched_workflows(outside: Simulators) -> list[str]:
    """Return the names of the dispatched workflows, oldest first."""
    dispatches = [effect for effect in outside.effects("github") if effect["kind"] == "dispatch"]
    return [effect["workflow"].rpartition("/")[2] for effect in dispatches]


def get_database_state(outside: Simulators, slug: str, organisation: str) -> dict[str, Any]:
    """Return the simulated state of an organisation's database at the provider `slug`."""
    state: dict[str, Any] = outside.run_action(slug, "look", organisation=organisation)
    return state


def get_convex_deployment(outside: Simulators) -> dict[str, Any]:
    """Return Derrimut's deployment at Convex."""
    deployment: dict[str, Any] = outside.state("convex")["deployments"]["derrimut"]
    return deployment


def send_to_vercel(outside: Simulators, team: str, method: str, path: str, body: dict[str, Any]) -> None:
    """Change a team's project outside the portal. `path` is relative to the project."""
    token = outside.describe()["vercel"]["organisations"][team]["credentials"]["token"]
    url = f"{outside.get_url('vercel')}/v9/projects/{PROJECTS[team]}{path}"
    assert send_request(url, method, headers={"Authorization": f"Bearer {token}"}, data=body).status in (200, 201)


def set_variable(team: str, name: str, value: str) -> Callable[[Simulators, object], None]:
    """Return a setup action, or an operator's action, that edits a production variable in Vercel."""

    def action(outside: Simulators, context: object) -> None:
        rows = outside.state("vercel")["projects"][PROJECTS[team]]["env"]
        variable_id = next(row["id"] for row in rows if row["key"] == name)
        send_to_vercel(outside, team, "PATCH", f"/env/{variable_id}", {"value": value})

    return action


def promote_and_hold_releases(outside: Simulators, step: StepSpec) -> None:
    """Follow the instructions for a rollback of Derrimut that the Hobby plan does not allow."""
    send_to_vercel(outside, "derrimut", "POST", f"/promote/{step['parameters']['deployment']}", {})
    outside.advance(60)
    send_to_vercel(outside, "derrimut", "PATCH", "", {"autoAssignCustomDomains": False})


def add_destructive_migration(outside: Simulators, environment: Environment) -> None:
    """Give the live release a migration that is incompatible with older code."""
    assert environment.live
    environment.live.migrations = [{"id": "20260301_orders", "kind": "destructive", "reversible": False, "down": ""}]
    environment.live.save(update_fields=["migrations"])


def roll_back_and_pin(outside: Simulators, environment: Environment) -> None:
    """Roll back to v2.30.4, which pins production."""
    good = environment.deployments.get(version="v2.30.4")
    token = outside.describe()["vercel"]["credentials"]["token"]
    url = f"{outside.get_url('vercel')}/v1/projects/prj_portal/rollback/{good.reference}"
    assert send_request(url, "POST", headers={"Authorization": f"Bearer {token}"}).status == 201
    outside.advance(60)
    record_went_live(environment, good, by=SYSTEM, pinned=True)
    environment.refresh_from_db()


def roll_back_at_vercel(outside: Simulators, environment: Environment, case: PlaybookCase) -> None:
    """Pin production to `case.rolled_back_to`. If that is live, first deploy another release to roll back."""
    target = environment.deployments.get(version=case.rolled_back_to)
    host_polling.poll_host_now(environment)
    if target == environment.live:
        outside.run_action("vercel", "push", project=case.project, version="v9.0.0")
        outside.advance(60)
        host_polling.poll_host_now(environment)
    token = load_config(environment.connections.get(role="hosting").connection).credentials["token"]
    url = f"{outside.get_url('vercel')}/v1/projects/{case.project}/rollback/{target.reference}"
    assert send_request(url, "POST", headers={"Authorization": f"Bearer {token}"}).status == 201
    outside.advance(60)
    host_polling.poll_host_now(environment)
    environment.refresh_from_db()
    assert environment.pins.get(lifted_at=None).deployment == target


def set_up_manual_promotion(outside: Simulators, environment: Environment) -> None:
    """Disable automatic promotion, then roll back and build the fix."""
    token = outside.describe()["vercel"]["credentials"]["token"]
    url, headers = f"{outside.get_url('vercel')}/v9/projects/prj_portal", {"Authorization": f"Bearer {token}"}
    assert send_request(url, "PATCH", headers=headers, data={"autoAssignCustomDomains": False}).status == 200
    host_polling.poll_host_now(environment)
    roll_back_and_build_fix(outside, environment)


def roll_back_and_build_fix(outside: Simulators, environment: Environment) -> None:
    """Roll back to v2.30.4, then build and register the fix, v2.31.1, without promoting it."""
    roll_back_and_pin(outside, environment)
    build_fix(outside, environment)


def stage_fix(outside: Simulators, environment: Environment) -> None:
    """Build the fix for a team that promotes manually and has not rolled back."""
    send_to_vercel(outside, "motion-mavericks", "PATCH", "", {"autoAssignCustomDomains": False})
    host_polling.poll_host_now(environment)
    build_fix(outside, environment)


def build_fix(outside: Simulators, environment: Environment) -> None:
    build = outside.run_action("vercel", "push", project="prj_portal", version="v2.31.1")
    register_deployment(environment, by=SYSTEM, reference=build["deployment"], version="v2.31.1", good=True)
    environment.refresh_from_db()


def push_hotfix_commit(outside: Simulators) -> None:
    outside.run_action("github", "commit", repository="motion-mavericks/portal", branch="hotfix/MOT-12", message="Fix")


def push_hotfix_branch(outside: Simulators, environment: Environment) -> None:
    outside.run_action("github", "propose", repository="motion-mavericks/portal", branch="hotfix/MOT-12", message="Fix")


def build_suggested_case(starting_point: str, expected: str, **fields: Any) -> PlaybookCase:
    """Return the case of a starting point, after which the live build is based on the version `expected`."""
    return PlaybookCase(
        playbook=f"new-{starting_point}",
        team="motion-mavericks",
        read_state=lambda outside: get_live_version(outside, "prj_portal").partition("+")[0],
        expected=expected,
        starting_point=starting_point,
        **fields,
    )


BASE_CASES = (
    build_suggested_case("release", "v2.30.4"),
    build_suggested_case("flags", "v2.31.0", inputs={"flags": ["new-share-links"]}),
    build_suggested_case("data", "v2.31.0", inputs={"time": AN_HOUR_AGO}),
    build_suggested_case(
        "configuration",
        "v2.31.0",
        inputs={"variable": "SHARE_SIGNING_KEY_ID"},
        unavailable_steps={
            "Restore an environment variable": set_variable("motion-mavericks", "SHARE_SIGNING_KEY_ID", "1")
        },
    ),
    build_suggested_case("revert", "v2.30.5", inputs={"pull_request": "47"}),
    build_suggested_case("build", "v2.31.0", inputs={"branch": "hotfix/MOT-12"}, setup=push_hotfix_branch),
    PlaybookCase(
        playbook="portal-release-rollback",
        team="motion-mavericks",
        read_state=lambda outside: (
            get_live_version(outside, "prj_portal"),
            "new-share-links" in get_enabled_flags(outside, "motion-mavericks"),
            count_cache_keys(outside, "motion-mavericks", "share:"),
        ),
        expected=("v2.30.4", False, 0),
    ),
    PlaybookCase(
        playbook="portal-release-rollback",
        team="motion-mavericks",
        read_state=lambda outside: (get_live_version(outside, "prj_portal"), list_dispatched_workflows(outside)),
        expected=("v2.30.4", ["database.yml"]),
        inputs={"migration": "20250918120000"},
        variant="with-its-migration",
    ),
    PlaybookCase(
        playbook="portal-rollback",
        team="motion-mavericks",
        read_state=lambda outside: (
            get_live_version(outside, "prj_portal"),
            get_env_variable(outside, "prj_portal", "SHARE_SIGNING_KEY_ID"),
            "notification-digests" in get_enabled_flags(outside, "motion-mavericks"),
            list_effect_kinds(outside, "resend"),
            list_dispatched_workflows(outside),
        ),
        expected=("v2.30.4", "1", True, ["send"], ["share-links.yml"]),
        inputs={"setting": "SHARE_SIGNING_KEY_ID"},
        unavailable_steps={
            "Restore the environment variable": set_variable("motion-mavericks", "SHARE_SIGNING_KEY_ID", "1")
        },
        by="technical-lead",
    ),
    PlaybookCase(
        playbook="portal-hotfix",
        team="motion-mavericks",
        read_state=lambda outside: (
            get_live_version(outside, "prj_portal").partition("+")[0],
            list_dispatched_workflows(outside),
            list_effect_kinds(outside, "vercel"),
        ),
        expected=("v2.30.4", ["hotfix.yml", "hotfix.yml"], ["rollback", "create_deployment", "promote"]),
        inputs={"issue": "MOT-12"},
        setup=roll_back_and_pin,
        manual_steps={"Commit the fix with tests": push_hotfix_commit},
    ),
    PlaybookCase(
        playbook="portal-disaster-recovery",
        team="motion-mavericks",
        read_state=lambda outside: (
            get_live_version(outside, "prj_portal"),
            "v2_31_0" in get_database_state(outside, "neon", "motion-mavericks")["schema"],
        ),
        expected=("v2.30.4", False),
        inputs={"moment": AN_HOUR_AGO, "still_live": "yes"},
    ),
    PlaybookCase(
        playbook="portal-disaster-recovery",
        team="motion-mavericks",
        read_state=lambda outside: get_live_version(outside, "prj_portal"),
        expected="v2.31.0",
        inputs={"moment": AN_HOUR_AGO, "still_live": "no"},
        variant="of-the-data-alone",
    ),
    PlaybookCase(
        playbook="partpulse-dashboard-rollback",
        team="partpulse",
        read_state=lambda outside: (
            get_live_version(outside, "prj_partpulse"),
            list_effect_kinds(outside, "statuspage"),
        ),
        expected=("v1.1.1", ["incident"]),
    ),
    PlaybookCase(
        playbook="partpulse-git-rollback",
        team="partpulse",
        read_state=lambda outside: (
            "v1.2.0" in list_releases_on_main(outside, "partpulse/partpulse"),
            list_effect_kinds(outside, "github"),
        ),
        expected=(False, ["open_pull_request", "merge"]),
        inputs={"pull_request": "43"},
        variant="revert",
    ),
    PlaybookCase(
        playbook="partpulse-git-rollback",
        team="partpulse",
        read_state=lambda outside: list_releases_on_main(outside, "partpulse/partpulse"),
        expected=["v1.1.0", "v1.1.1"],
        inputs={"method": "reset"},
        variant="reset",
    ),
    PlaybookCase(
        playbook="partpulse-database-rollback",
        team="partpulse",
        read_state=lambda outside: (get_live_version(outside, "prj_partpulse"), list_dispatched_workflows(outside)),
        expected=("v1.1.1", ["database.yml"] * 3),
        variant="reverse-migration",
    ),
    PlaybookCase(
        playbook="partpulse-database-rollback",
        team="partpulse",
        read_state=lambda outside: (
            get_live_version(outside, "prj_partpulse"),
            get_database_state(outside, "supabase", "partpulse")["restores"],
        ),
        expected=("v1.2.0", 1),
        inputs={"method": "restore", "moment": AN_HOUR_AGO},
        variant="restore",
    ),
    PlaybookCase(
        playbook="partpulse-database-rollback",
        team="partpulse",
        read_state=lambda outside: (
            get_live_version(outside, "prj_partpulse"),
            get_database_state(outside, "supabase", "partpulse")["restores"],
        ),
        expected=("v1.1.1", 1),
        inputs={"method": "restore", "moment": AN_HOUR_AGO},
        variant="restore-before-migration",
        setup=add_destructive_migration,
    ),
    PlaybookCase(
        playbook="partpulse-settings-rollback",
        team="partpulse",
        read_state=lambda outside: (
            get_live_version(outside, "prj_partpulse"),
            get_env_variable(outside, "prj_partpulse", "PUBLIC_API_URL"),
        ),
        expected=("v1.2.0", "https://partpulse.example/v2"),
        inputs={"variable": "PUBLIC_API_URL"},
        setup=set_variable("partpulse", "PUBLIC_API_URL", "https://wrong.example"),
        unavailable_steps={
            "Restore the previous value": set_variable("partpulse", "PUBLIC_API_URL", "https://partpulse.example/v2")
        },
    ),
    PlaybookCase(
        playbook="derrimut-vercel-rollback",
        team="derrimut",
        read_state=lambda outside: get_live_version(outside, "prj_derrimut"),
        expected="v3.4.2",
    ),
    PlaybookCase(
        playbook="derrimut-vercel-rollback",
        team="derrimut",
        read_state=lambda outside: get_live_version(outside, "prj_derrimut"),
        expected="v3.4.2",
        variant="at-once",
        severity="P0",
    ),
    PlaybookCase(
        playbook="derrimut-vercel-rollback",
        team="derrimut",
        read_state=lambda outside: get_live_version(outside, "prj_derrimut"),
        expected="v3.4.0",
        target="v3.4.0",
        variant="beyond-the-hobby-limit",
        unavailable_steps={"Roll back to the last stable deployment": promote_and_hold_releases},
    ),
    PlaybookCase(
        playbook="derrimut-convex-rollback",
        team="derrimut",
        read_state=lambda outside: get_convex_deployment(outside)["commit"],
        expected="0c7d8e5",
    ),
    PlaybookCase(
        playbook="derrimut-database-restore",
        team="derrimut",
        read_state=lambda outside: (
            [data_import["state"] for data_import in get_convex_deployment(outside)["imports"]],
            send_request(f"{outside.get_url('site')}/derrimut/").status,
        ),
        expected=(["completed"], 200),
        inputs={"snapshot": "1772330400000000000"},
        severity="P0",
    ),
    PlaybookCase(
        playbook="derrimut-variable-rollback",
        team="derrimut",
        read_state=lambda outside: (
            get_live_version(outside, "prj_derrimut"),
            get_env_variable(outside, "prj_derrimut", "PUBLIC_API_URL"),
        ),
        expected=("v3.5.0", "https://www.derrimut.example/v2"),
        inputs={"variable": "PUBLIC_API_URL"},
        setup=set_variable("derrimut", "PUBLIC_API_URL", "https://wrong.example"),
        unavailable_steps={
            "Restore the previous value": set_variable("derrimut", "PUBLIC_API_URL", "https://www.derrimut.example/v2")
        },
    ),
    PlaybookCase(
        playbook="pulse-feature-flag",
        team="pulse",
        read_state=lambda outside: (
            [name for name, flag in outside.state("http")["flags"]["pulse"].items() if flag["enabled"]],
            get_live_version(outside, "prj_pulse"),
        ),
        expected=([], "v1.2.3"),
    ),
    PlaybookCase(
        playbook="pulse-instant-rollback",
        team="pulse",
        read_state=lambda outside: (get_live_version(outside, "prj_pulse"), list_effect_kinds(outside, "cachet")),
        expected=("v1.2.2", ["incident"]),
    ),
    PlaybookCase(
        playbook="pulse-git-revert",
        team="pulse",
        read_state=lambda outside: list_releases_on_main(outside, "pulse/pulse-messages"),
        expected=["v1.2.2"],
        inputs={"pull_request": "42"},
    ),
    PlaybookCase(
        playbook="pulse-database-rollback",
        team="pulse",
        read_state=lambda outside: (
            get_live_version(outside, "prj_pulse"),
            get_database_state(outside, "supabase", "pulse")["migrations"],
            list_dispatched_workflows(outside),
        ),
        expected=("v1.2.2", [], [*["database.yml"] * 3, "smoke.yml"]),
        inputs={"migration": "20250118_split_view"},
    ),
    PlaybookCase(
        playbook="pulse-blue-green",
        team="pulse",
        read_state=lambda outside: (get_live_version(outside, "prj_pulse"), list_effect_kinds(outside, "vercel")),
        expected=("v1.2.2", ["alias", "alias"]),
    ),
    PlaybookCase(
        playbook="pulse-chaos-drill",
        team="pulse",
        read_state=lambda outside: get_live_version(outside, "prj_pulsestaging"),
        expected="v1.2.2",
        inputs={"scenario": "database"},
        kind="staging",
    ),
    PlaybookCase(
        playbook="quick-rollback",
        team="derrimut",
        read_state=lambda outside: get_live_version(outside, "prj_derrimut"),
        expected="v3.4.2",
    ),
    PlaybookCase(
        playbook="instant-rollback",
        team="pulse",
        read_state=lambda outside: get_live_version(outside, "prj_pulse"),
        expected="v1.2.2",
    ),
    PlaybookCase(
        playbook="go-forward",
        team="motion-mavericks",
        read_state=lambda outside: (get_live_version(outside, "prj_portal"), is_auto_promote_enabled(outside)),
        expected=("v2.31.1", True),
        target="v2.31.1",
        setup=roll_back_and_build_fix,
    ),
    PlaybookCase(
        playbook="go-forward",
        team="motion-mavericks",
        read_state=lambda outside: (get_live_version(outside, "prj_portal"), is_auto_promote_enabled(outside)),
        expected=("v2.31.1", False),
        target="v2.31.1",
        variant="promoting-by-hand",
        setup=set_up_manual_promotion,
    ),
)
LIVE_VERSIONS = {"motion-mavericks": "v2.31.0", "partpulse": "v1.2.0", "derrimut": "v3.5.0", "pulse": "v1.2.3"}
# By default, a case's counterpart follows a rollback that did not help, which leaves the same work to do.
# It needs Pro, because the simulated Hobby plan refuses a second rollback.
COUNTERPART_FIELDS: dict[str, dict[str, Any]] = {
    "new-revert": {"rolled_back_to": "v2.30.4"},
    "new-build": {"rolled_back_to": "v2.30.4"},
    "pulse-git-revert": {"rolled_back_to": "v1.2.2"},
    "partpulse-git-rollback-revert": {"rolled_back_to": "v1.1.1", "target": "v1.1.0"},
    "portal-hotfix": {
        "variant": "unpinned",
        "setup": noop,
        "expected": ("v2.31.0", ["hotfix.yml", "hotfix.yml"], ["create_deployment", "promote"]),
    },
    "go-forward-promoting-by-hand": {"variant": "unpinned", "setup": stage_fix},
    "derrimut-vercel-rollback-beyond-the-hobby-limit": {"rolled_back_to": "v3.5.0"},
    "pulse-blue-green": {"rolled_back_to": "v1.2.3", "expected": ("v1.2.2", ["rollback", "alias", "alias"])},
}
# Every playbook runs both before and after a rollback.
PLAYBOOK_CASES = BASE_CASES + tuple(
    replace(
        case, **COUNTERPART_FIELDS.get(str(case), {"rolled_back_to": LIVE_VERSIONS[case.team], "vercel_plan": "pro"})
    )
    for case in BASE_CASES
    if str(case) != "go-forward"  # without a rollback, auto-promotion leaves nothing to promote
)
