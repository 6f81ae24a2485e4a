"""The promise every provider keeps: what it can do, declared as data, and four verbs: check, observe, apply,
verify.

An adapter never imports models, requests or HTML. It gets an `Access` (address, settings, opened credentials)
and a `Call` (what the approved plan says), and answers with values. It never repeats a mutating request by
itself.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from rollback_portal.sdk.account_identity.account import Account, plain_address
from rollback_portal.sdk.declarations import (
    Action,
    Check,
    Field,
    IdempotencyClass,
    Parameter,
    Reversibility,
    Risk,
    misfits,
    window_problems,
)
from rollback_portal.sdk.results import (
    Airlock,
    CheckResult,
    Finding,
    Observation,
    Outcome,
    OutcomeKind,
    Proof,
    ProviderError,
    Seen,
    Settled,
    Verification,
)
from rollback_portal.sdk.webhook_signatures import Hook

__all__ = [
    "Access",
    "Action",
    "Airlock",
    "Call",
    "Check",
    "CheckResult",
    "Course",
    "Field",
    "Finding",
    "IdempotencyClass",
    "Observation",
    "Outcome",
    "OutcomeKind",
    "Parameter",
    "Proof",
    "Provider",
    "ProviderError",
    "Reversibility",
    "Risk",
    "Seen",
    "Sending",
    "Settled",
    "Verification",
    "always_permitted",
]


@dataclass(frozen=True)
class Access:
    """How to reach one connected account: where, which settings, which opened credentials."""

    base_url: str
    settings: Mapping[str, str]
    credentials: Mapping[str, Any]
    name: str = ""


@dataclass(frozen=True)
class Call:
    """One approved use of an action. `part` names one item of its `parts_of` parameter, or is empty."""

    action: str
    parameters: Mapping[str, Any]
    part: str = ""


def always_permitted() -> bool:
    """Permit every request; what a `Sending` says when nobody can withdraw the permission."""
    return True


class Course:
    """What a call that may take minutes says, and is told, while it runs. This one belongs to a call nobody follows."""

    def tell(self, line: str) -> None:
        """Say how far it is, in a line without secrets; people see the newest ones."""

    def why_end(self) -> str:
        """Return why the call must end now, as a sentence, or an empty text. Cheap: ask it a few times a second."""
        return ""


UNFOLLOWED = Course()


@dataclass(frozen=True)
class Sending:
    """What identifies one attempt to the provider.

    `idempotency_key` is the same for all attempts of a step; `attempt_id` is unique; `marker` is a short text
    that a class C action leaves behind to be found again; `reason` is a human sentence; `deadline_seconds`
    bounds the call. `permit` is asked at the last moment before every mutating request, when the connection
    already stands: where it says no (a freeze, a lost lease), that request is not sent. `course` follows a call of an
    action with `call_seconds`.

    Three facts make a safety copy one of its own step and run. `run` is a short text that all steps of a run share, and
    no other run: a copy carries it in its name, and what overwrites data insists on it. `run_began` is for copies that
    have no name. For an action that `keeps_copy`, `before` are the readings of the look before the step's first
    attempt, None until there is one: what stood there then is not the step's doing.
    """

    idempotency_key: str
    attempt_id: str
    marker: str
    reason: str
    deadline_seconds: float = 20.0
    permit: Callable[[], bool] = always_permitted
    course: Course = UNFOLLOWED
    run: str = ""
    run_began: datetime | None = None
    before: Mapping[str, Any] | None = None


class Provider(ABC):
    """A system we can read and act on. Subclasses declare data and implement the verbs."""

    slug: str
    name: str
    settings: tuple[Field, ...] = ()
    credentials: tuple[Field, ...] = ()
    actions: tuple[Action, ...] = ()
    checks: tuple[Check, ...] = ()
    default_base_url: str = ""
    address_schemes: tuple[str, ...] = ("https", "http")  # of a connection's address; () where it has none
    address_example = ""  # how one looks, where it has none of its own
    address_required = True  # where it has no address of its own; False: it can do without, as what only sends to us
    roles: tuple[str, ...] = ()  # connection roles this provider can fill
    account_settings: tuple[str, ...] = ()  # settings that say on which account or project it acts, besides the address
    account_in_credentials = False  # whether `accounts` needs the opened credentials: they say which database it is
    hook: Hook | None = None  # how it signs what it sends to us by itself
    support: str = ""  # where to get help from the vendor

    def action(self, name: str) -> Action:
        """Return the declared action called `name`. Raises KeyError for an unknown one."""
        for action in self.actions:
            if action.name == name:
                return action
        raise KeyError(name)

    @staticmethod
    def offers(role: str, what: Action | Check) -> bool:
        """Say whether an action or check is there for connections in this role."""
        return not what.roles or role in what.roles

    def accounts(self, access: Access) -> tuple[Account, ...]:
        """Return what a connection acts on: two that have one of these in common lead to the same place. Asks nobody.

        A provider whose ids are the same wherever they are asked leaves the address out of the name.
        """
        address = self.address_of(access)
        told = [access.settings.get(name) for name in self.account_settings]
        return (Account.of(self.slug, address, account=" ".join([plain_address(address), *map(_plain, told)])),)

    def signs_in_as_portal(self, access: Access) -> bool:
        """Say whether a connection uses rights that the portal itself has been given, and not those of a credential.

        Several organisations would share them, so such a connection can be made only where there is one.
        """
        return False

    def address_of(self, access: Access) -> str:
        """Return the address that is called, with the settings that stand in it."""
        address = access.base_url or self.default_base_url
        for name, value in access.settings.items():
            address = address.replace(f"<{name}>", str(value).strip())
        return address

    def declared_check(self, name: str) -> Check:
        """Return the declared check called `name`. Raises KeyError for an unknown one."""
        for check in self.checks:
            if check.name == name:
                return check
        raise KeyError(name)

    def problems(self, call: Call) -> Sequence[str]:
        """Sentences that say why the call can never be made as it is written; empty when it can."""
        try:
            action = self.action(call.action)
        except KeyError:
            return (f"{self.name} has no action “{call.action}”.",)
        return misfits(action.title, action.parameters, call.parameters)

    def questions(self, call: Call) -> Sequence[str]:
        """Texts in which a call asks a database whatever somebody wrote; by hand only published ones are asked."""
        return ()

    def check_problems(self, call: Call) -> Sequence[str]:
        """Sentences that say why a check can never be asked as it is written; `call.action` names it."""
        try:
            check = self.declared_check(call.action)
        except KeyError:
            return (f"{self.name} has no check “{call.action}”.",)
        found = misfits(check.title, check.takes(), call.parameters)
        return found or window_problems(self.name, check, call.parameters)

    def settle(self, access: Access, call: Call) -> Settled:
        """Say, while the plan is made, what a call leaves to the provider, so that people approve exactly what is sent.

        Reads only. Raises ProviderError where it cannot be told; the step then stops for a person.
        """
        return Settled()

    @abstractmethod
    def check(self, access: Access) -> list[Finding]:
        """Sign in and ask for every right the actions need; change nothing."""

    @abstractmethod
    def observe(self, access: Access, call: Call, sending: Sending | None = None) -> Observation:
        """Read what the call is about. Never raises for an unreadable answer: says Seen.UNREADABLE."""

    @abstractmethod
    def apply(self, access: Access, call: Call, sending: Sending) -> Outcome:
        """Make the one mutating request. Never repeats it, never raises: every ending is an Outcome."""

    def verify(self, access: Access, call: Call, sending: Sending) -> Verification:
        """Say whether the effect is seen. The default asks `observe` again."""
        seen = self.observe(access, call, sending)
        if seen.seen is Seen.DESIRED:
            return Verification(Proof.SATISFIED, seen.summary)
        return Verification(Proof.NOT_YET, seen.summary)

    def examine(self, access: Access, call: Call) -> CheckResult:
        """Ask the check that `call.action` names; reads only, never raises. Providers with `checks` have this."""
        return CheckResult(None, f"{self.name} has no check “{call.action}”.")

    def airlock(self, access: Access, call: Call) -> Airlock | None:
        """Say what a destructive call loses and which copy is kept first; reads only. None for every other call.

        Raises ProviderError when it cannot be told, which keeps the plan from being made.
        """
        return None

    def call_seconds(self, access: Access, call: Call) -> float:
        """Return how long this very call may take at most; 0 when it needs no longer than any other."""
        return self.action(call.action).call_seconds

    def inverse_of(self, call: Call, baseline: Observation) -> Call | None:
        """Return the call that puts `baseline` back, or None where nothing can or needs to be put back."""
        return None

    def what_stays(self, call: Call) -> Sequence[str]:
        """Sentences for "what does not go back" when this call is made."""
        return ()

    def what_stays_for(self, access: Access, call: Call) -> Sequence[str]:
        """Return `what_stays` for a connection. Override it if the text depends on the settings. Sends no request."""
        return self.what_stays(call)

    def link(self, access: Access, call: Call) -> str:
        """Address of the provider's own page about the thing the call changes, or an empty text."""
        return ""


def _plain(value: Any) -> str:
    return str(value or "").strip().strip("/").lower()
