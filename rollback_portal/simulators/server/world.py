"""Shared simulator state and clock, and the definition of a simulator. Provider-independent."""

import json
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any, TypedDict

from rollback_portal.simulators.shared.organisations import ORGANISATIONS, Organisation, organisation_from_params

from .messages import Request, Response, json_response
from .routing import Routes
from .storage import Storage
from .websocket import WebSocketConnection

State = dict[str, Any]
ControlAction = Callable[["World", dict[str, object]], object]


def default_settings(**specific_settings: object) -> State:
    """Return a simulator's own settings merged with the settings that all simulators have."""
    return {"require_attempt_id": False, "latency_ms": 0, **specific_settings}


class ConnectionDetails(TypedDict):
    """What an organisation enters to connect to a simulator, and the IDs of the objects that it finds there."""

    settings: dict[str, str]
    credentials: Mapping[str, object]
    objects: dict[str, object]


@dataclass(frozen=True)
class ErrorDetails:
    """A provider-independent error, which each simulator renders in its own format."""

    status: int
    message: str
    retry_after: str | None = None

    def to_response(self, body: object) -> Response:
        """Return a JSON response with this error's status and `Retry-After` header."""
        headers = {"retry_after": self.retry_after} if self.retry_after else {}
        return json_response(self.status, body, **headers)


@dataclass(frozen=True)
class Simulator:
    """One provider's simulator: its routes, initial state and hooks."""

    slug: str
    routes: Routes
    build_initial_state: Callable[[float], State]  # epoch in seconds → state
    describe_connection: Callable[[State, Organisation], ConnectionDetails]
    error_response: Callable[[ErrorDetails], Response]
    control_actions: dict[str, ControlAction] = field(default_factory=dict)
    normalise_path: Callable[[str], str] = lambda path: path
    authorize: Callable[["World", Request], Response | None] = lambda world, request: None
    mutates: Callable[[Request], bool] | None = None  # if method and path are not enough
    finalize_response: Callable[["World", Request, Response], Response] = lambda world, request, response: response
    accept_websocket: Callable[["World", Request], State | None] | None = None  # → {name, hello}, or None to reject
    on_websocket_message: Callable[["World", WebSocketConnection, State], None] | None = None
    secondary_url_setting: str = ""  # the setting that holds the URL of a second system that it also simulates
    default_organisation: Organisation = ORGANISATIONS[0]  # its connection details are described at the top level


class LazyStates(dict[str, State]):
    """States by slug. A missing state is seeded and saved on first access."""

    def __init__(self, world: "World") -> None:
        super().__init__(world.storage.load_states())
        self._world = world

    def __missing__(self, slug: str) -> State:
        initial_state = self._world.simulators[slug].build_initial_state(self._world.started_at)
        self[slug] = initial_state
        self._world.storage.save_states({slug: initial_state})
        return initial_state


class World:
    """All providers' states by slug, with a shared clock that tests can advance."""

    def __init__(self, simulators: dict[str, Simulator], storage: Storage) -> None:
        self.simulators = simulators
        self.storage = storage
        self._stale_states: dict[str, State] = {}
        self.websockets: list[WebSocketConnection] = []  # open connections
        self.websocket_messages: list[State] = []  # received, oldest first
        self._load()

    def _load(self) -> None:
        """Restore the simulated clock and the simulators' states from storage."""
        started_at = self.storage.meta("started_at")
        if not started_at:  # this is the first start
            started_at = repr(time.time())
            self.storage.meta("started_at", value=started_at)  # passing `value` writes it
        self.started_at = float(started_at)
        self._clock_offset = float(self.storage.meta("ahead_seconds") or 0)  # simulated time minus real time
        self._backfill_stored_states()
        self._states = LazyStates(self)

    def _backfill_stored_states(self) -> None:
        """Add the keys and settings that a state saved by an earlier version lacks."""
        for slug, stored in self.storage.load_states().items():
            if slug not in self.simulators:
                continue
            initial = self.simulators[slug].build_initial_state(self.started_at)
            state = {**initial, **stored}
            if "simulation" in initial:
                state["simulation"] = {**initial["simulation"], **state["simulation"]}
            if state != stored:
                self.storage.save_states({slug: state})

    def now(self) -> float:
        """Return the simulated time in epoch seconds."""
        return time.time() + self._clock_offset

    def now_ms(self) -> int:
        """Return the simulated time in epoch milliseconds."""
        return int(self.now() * 1000)

    def advance(self, seconds: float) -> None:
        """Advance the clock, so that pending jobs and delayed events become due."""
        self._clock_offset += seconds
        self.storage.meta("ahead_seconds", repr(self._clock_offset))

    def state(self, slug: str) -> State:
        """Return a provider's mutable state. A handler that changes it must call `request.record_effect`."""
        return self._stale_states.get(slug) or self._states[slug]

    def settings(self, slug: str) -> State:
        """Return a provider's settings (delays, plan, quirks), which the control API can change."""
        return self._states[slug]["simulation"]

    def copy_state(self, slug: str) -> State:
        """Return a deep copy of a provider's state."""
        return json.loads(json.dumps(self._states[slug]))

    def set_state(self, slug: str, state: State) -> None:
        """Replace a provider's state in memory, without saving it."""
        self._states[slug] = state

    def save(self, *slugs: str, journal_id: int | None = None, effects: Sequence[object] = ()) -> None:
        """Save the named states and the journal entry's effects in one transaction."""
        self.storage.save_states({slug: self._states[slug] for slug in slugs}, journal_id, effects)

    @contextmanager
    def use_stale_state(self, slug: str, stale_state: State) -> Iterator[None]:
        """Within the block, readers of `slug` see `stale_state`."""
        self._stale_states[slug] = stale_state
        try:
            yield
        finally:
            self._stale_states.pop(slug, None)

    def reload(self) -> None:
        """Discard unsaved changes by reloading from storage, after a handler failed partway through."""
        self._states = LazyStates(self)

    def reset(self) -> None:
        """Restore the initial states and the real clock, and clear the journal."""
        self.storage.clear()
        self.websocket_messages.clear()
        self.storage.meta("started_at", repr(time.time()))
        self.storage.meta("ahead_seconds", "0")
        self._load()


def build_join_action(slug: str, add_organisation: Callable[[State, Organisation, float], None]) -> ControlAction:
    """Return the control action that seeds a new organisation and returns its connection details."""

    def join(world: World, params: dict[str, object]) -> ConnectionDetails:
        organisation = organisation_from_params(params)
        add_organisation(world.state(slug), organisation, world.now())
        return world.simulators[slug].describe_connection(world.state(slug), organisation)

    return join
