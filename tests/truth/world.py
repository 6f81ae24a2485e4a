"""Makes random changes at the simulated provider without notifying the portal: builds, promotions, switches."""

from __future__ import annotations

import random
from dataclasses import dataclass
from typing import Any

import httpx

from rollback_portal.simulators import Simulators


@dataclass(frozen=True)
class ProductionState:
    """The releases that a project currently serves, and whether new releases are blocked."""

    serves: frozenset[str]
    latest: str  # during a rolling release, the incoming deployment
    percent: float | None
    pinned: bool  # a provider rollback blocks new releases
    broken: bool  # whether a served release returns errors
    is_switch_back: bool = False  # whether the rolling release's deployment may count as a rollback

    @property
    def live_shares(self) -> dict[str, float | None]:
        """The deployments that may be called live, with their share. A rollback is live only at 100%."""
        if self.percent is not None and self.is_switch_back:
            return {self.latest: self.percent} | dict.fromkeys(self.serves - {self.latest}, 100 - self.percent)
        return {self.latest: self.percent}


class SimulatedProject:
    """One project at the hosting provider. Every action returns a description of what happened."""

    def __init__(self, outside: Simulators, project: str, rng: random.Random) -> None:
        self.outside, self.project, self.rng = outside, project, rng
        self.build_count = 0
        self.newest_unreleased = ""  # the latest build, until it has served production

    def get_state(self) -> ProductionState:
        """Return the current production state."""
        vercel = self.outside.state("vercel")
        state, rolling = vercel["projects"][self.project], vercel["simulation"]["rolling_release"]
        serves = frozenset(alias["deployment"] for alias in state["aliases"].values())
        current, percent = next(iter(serves)), None
        broken = any(vercel["deployments"][deployment]["broken"] for deployment in serves)
        if rolling and rolling["deployment"] != current:
            current, percent = rolling["deployment"], float(rolling["percent"])
        if self.newest_unreleased in serves:
            self.newest_unreleased = ""
        is_pinned, is_switch_back = bool(state["rollbackDescription"]), current != self.newest_unreleased
        return ProductionState(serves | {current}, current, percent, is_pinned, broken, is_switch_back)

    def make_random_change(self) -> str:
        """Perform a random action without notifying the portal."""
        actions = (
            self.build,
            self.build,
            self.switch_aliases,
            self.promote,
            self.roll_back,
            self.toggle_rolling_release,
            self.randomise_auto_promotion,
            self.fail_build,
        )
        return self.rng.choice(actions)()

    def build(self) -> str:
        """Push a possibly broken release, which goes live unless the project blocks new releases."""
        build_result = self._push(broken=self.rng.random() < 0.4)
        self.newest_unreleased = build_result["deployment"]
        return f"{build_result['deployment']} was built and is {build_result['substate']}"

    def fail_build(self) -> str:
        """Start a build and fail it."""
        deployment_id = self._push(build_seconds=3600)["deployment"]
        self.outside.run_action("vercel", "fail_build", deployment=deployment_id)
        return f"{deployment_id} failed to build"

    def switch_aliases(self) -> str:
        """Point every alias at another deployment."""
        self._end_rolling()
        target = self._pick_other_deployment()
        self.outside.run_action("vercel", "move", project=self.project, deployment=target)
        return f"the aliases were switched to {target}"

    def promote(self) -> str:
        """Promote another deployment at the provider."""
        return self._request_switch("promote", "v10")

    def roll_back(self) -> str:
        """Perform an Instant Rollback at the provider, which blocks new releases."""
        return self._request_switch("rollback", "v9")

    def toggle_rolling_release(self) -> str:
        """Start a rolling release, or abort the one in progress."""
        if self._end_rolling():
            return "the rolling release was aborted"
        candidate, percent = self._pick_other_deployment(), self.rng.choice([5, 25, 50])
        self.outside.update_settings("vercel", rolling_release={"deployment": candidate, "percent": percent})
        return f"{candidate} receives {percent}% of traffic"

    def randomise_auto_promotion(self) -> str:
        """Enable or disable automatic promotion; build instead if a rollback has pinned the project."""
        if self.get_state().pinned:
            return self.build()
        enabled = self.rng.random() < 0.5
        self._call_api("PATCH", f"/v9/projects/{self.project}", autoAssignCustomDomains=enabled)
        return f"releases go live automatically: {enabled}"

    def _push(self, **params: Any) -> Any:
        self.build_count += 1
        version = f"v{self.rng.randrange(50, 99)}.{self.build_count}.0"
        return self.outside.run_action("vercel", "push", project=self.project, version=version, **params)

    def _end_rolling(self) -> bool:
        if self.get_state().latest == self.newest_unreleased:
            self.newest_unreleased = ""
        was_rolling = bool(self.outside.state("vercel")["simulation"]["rolling_release"])
        self.outside.update_settings("vercel", rolling_release=False)
        return was_rolling

    def _request_switch(self, verb: str, api_version: str) -> str:
        self._end_rolling()
        target = self._pick_other_deployment(served=verb == "rollback")
        self._call_api("POST", f"/{api_version}/projects/{self.project}/{verb}/{target}")
        self.outside.run_action("vercel", "arrive")
        return f"{verb} to {target} at the hosting provider"

    def _pick_other_deployment(self, *, served: bool = False) -> str:
        """Return a deployment that is not serving production; with `served`, one that previously did."""
        deployments = self.outside.state("vercel")["deployments"].values()
        serving = self.get_state().serves
        candidates = [
            deployment["id"]
            for deployment in deployments
            if deployment["project"] == self.project
            and deployment["target"] == "production"
            and deployment["state"] == "READY"
            and not deployment.get("removed")
            and deployment["id"] not in serving
            and (deployment["substate"] == "PROMOTED" or not served)
        ]
        return str(self.rng.choice(sorted(candidates)))

    def _call_api(self, method: str, path: str, **body: Any) -> None:
        state = self.outside.state("vercel")
        team = state["projects"][self.project]["accountId"]
        token = next(token for token, token_team in state["tokens"].items() if token_team == team)
        response = httpx.request(
            method,
            f"http://127.0.0.1:{self.outside.port}/vercel{path}",
            params={"teamId": team},
            json=body,
            headers={"Authorization": f"Bearer {token}"},
        )
        response.raise_for_status()
