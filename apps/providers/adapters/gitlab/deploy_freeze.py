"""Freeze deployments at GitLab by a freeze period of our own, and lift that freeze.

GitLab then gives every pipeline the variable CI_DEPLOY_FREEZE, by which the rules of .gitlab-ci.yml hold deployments
back. A period has no name: ours is known by its two times. Source: GitLab's OpenAPI document (freeze_periods),
docs.gitlab.com “Prevent unintentional releases by setting a deploy freeze”.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from apps.providers.adapters.gitlab import outcomes
from apps.providers.adapters.gitlab.client import change, listed
from rollback_portal.sdk.contract import Access, Call, Observation, Outcome, ProviderError, Seen, Sending
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.shared.action_handler import Deed, prepared

# From the year's first minute to its last one, in UTC: it is on from now until it is lifted, whatever the day.
OURS = {"freeze_start": "0 0 1 1 *", "freeze_end": "59 23 31 12 *", "cron_timezone": "UTC"}


def periods(access: Access) -> list[Any]:
    """Return every freeze period of the project. Raises ProviderError."""
    found = list(listed(access, "/freeze_periods", {}, "The freeze periods"))
    if any(not isinstance(dig(one, "freeze_start"), str) for one in found):
        raise ProviderError("GitLab answered with something that is not a list of freeze periods.")
    return found


def ours(access: Access) -> list[Any]:
    """Return our own freeze periods. Raises ProviderError."""
    return [one for one in periods(access) if all(dig(one, name) == value for name, value in OURS.items())]


def _observe_frozen(access: Access, call: Call, sending: Sending | None) -> Observation:
    return _seen(access, wanted=True)


def _observe_lifted(access: Access, call: Call, sending: Sending | None) -> Observation:
    return _seen(access, wanted=False)


def _seen(access: Access, *, wanted: bool) -> Observation:
    frozen = bool(ours(access))
    text = f"Deployments of the project are {'frozen' if frozen else 'not frozen'} by us."
    seen = Seen.DESIRED if frozen is wanted else Seen.OTHER
    return Observation(seen, text, {"freeze": "frozen" if frozen else "free"})


def _apply_frozen(access: Access, call: Call, sending: Sending) -> Outcome:
    if prepared(partial(ours, access)):
        return outcomes.there("Deployments of the project are frozen by us already.")
    answer = change(access, sending, "POST", "/freeze_periods", OURS)
    if not answer.ok:
        return outcomes.failed(access, answer, "freeze the project's deployments")
    if dig(answer.json(), "freeze_start") != OURS["freeze_start"]:
        return outcomes.unconfirmed(answer, "a freeze period")
    text = "GitLab froze the project's deployments: pipelines that respect CI_DEPLOY_FREEZE hold them back."
    return outcomes.confirmed(answer, text, evidence={"freeze_period": dig(answer.json(), "id")})


def _apply_lifted(access: Access, call: Call, sending: Sending) -> Outcome:
    """Delete our freeze period, and each other one that two freezes at once have made."""
    outcome = outcomes.there("Deployments of the project are not frozen by us.")
    for one in prepared(partial(ours, access)):
        answer = change(access, sending, "DELETE", f"/freeze_periods/{dig(one, 'id')}")
        if answer.status not in (204, 404):
            doing = "lift the freeze of the project's deployments"
            if answer.ok:
                return outcomes.unconfirmed(answer, "the end of the freeze")
            return outcomes.failed(access, answer, doing)
        outcome = outcomes.confirmed(answer, "GitLab lifted the freeze of the project's deployments.")
    return outcome


FROZEN = Deed(_observe_frozen, _apply_frozen)
LIFTED = Deed(_observe_lifted, _apply_lifted)
