"""The `pre_start` hooks that Compose runs, since 5.3, before it starts a new container. They often migrate data."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from rollback_portal.runner.compose.definitions import resolve_definition
from rollback_portal.runner.compose.history import History, Release
from rollback_portal.runner.compose.project import ProjectConfig
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.text import join_names

SKIP_ADVICE = (
    "To skip them, select “Skip pre_start hooks” when you propose the rollback, set skip_hooks in the step, or pass "
    "--skip-hooks on the server."
)


@dataclass(frozen=True)
class PreStartHooks:
    """`tokens` has one for each replaced service with hooks. Those of `risky_services` run an older image."""

    version: str
    tokens: Mapping[str, str]
    risky_services: Collection[str]
    are_skipped: bool

    @classmethod
    def plan(
        cls,
        state: ProjectState,
        history: History,
        release: Release,
        config: ProjectConfig,
        replaced: Collection[str],
        *,
        are_skipped: bool,
    ) -> PreStartHooks:
        """Find the hooks of the `replaced` services in `config`, the configuration after the switch."""
        older_names = {config.get_image(service) for service in _list_downgraded_services(state, history, release)}
        tokens, risky_services = {}, []
        for service in replaced:
            if not (names := _list_hook_images(config, service)):
                continue
            # The token leaves out the images, so that it also covers undoing the switch.
            hooks = resolve_definition(config, service)["pre_start"]
            tokens[service] = history.configurations.compute_token(service, "pre_start", hooks)
            follows_tag = names != _list_hook_images(state.config, service)  # as in `migrations:${TAG}`
            if not are_skipped and older_names and (follows_tag or older_names.intersection(names)):
                risky_services.append(service)
        return cls(release.version, tokens, risky_services, are_skipped)

    def require_reviewed(self, tokens: Collection[str]) -> None:
        """Raise JobRejectedError if hooks that are a risk were not in the plan that has these tokens."""
        if services := [service for service in self.risky_services if self.tokens[service] not in tokens]:
            raise JobRejectedError(
                f"The pre_start hooks of {join_names(services)} were not reviewed. Plan the rollback again."
            )

    def list_risks(self) -> list[str]:
        """Return what an approver must accept."""
        return [
            f"The pre_start hooks of {service} run with the older image of {self.version}, against today's data. If "
            f"one fails or hangs, {service} is started without them. {SKIP_ADVICE}"
            for service in self.risky_services
        ]

    def list_notes(self) -> Iterator[tuple[str, str]]:
        """Yield a level and a text on the hooks that are no risk."""
        names = join_names(service for service in self.tokens if service not in self.risky_services)
        if names and self.are_skipped:
            yield "warning", f"The pre_start hooks of {names} are skipped, so {self.version} must start without them."
        elif names:
            yield "ok", f"The pre_start hooks of {names} run. If one fails or hangs, its service starts without them."


def _list_hook_images(config: ProjectConfig, service: str) -> list[str]:
    return [hook.get("image") or config.get_image(service) for hook in config.services[service].get("pre_start") or ()]


def _list_downgraded_services(state: ProjectState, history: History, release: Release) -> Iterator[str]:
    """Yield the services for which a newer image than the release's may have run, and so may have changed the data."""
    releases = history.list_releases()
    for service in release.images.keys() & state.containers.keys():
        earlier = [other for other in releases if service in other.images and other.created_at <= release.created_at]
        earlier_ids = {image_id for other in earlier for image_id in other.images[service].ids}
        used_ids = state.get_image_ids(service) | {
            other.image_ids[service] for other in releases if service in other.images and other.has_served is not False
        }
        if used_ids - earlier_ids:
            yield service
