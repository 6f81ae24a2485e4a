"""Judge what LaunchDarkly answered to a change of a flag, and put a flag's state into words."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from apps.providers.adapters.launchdarkly import approvals
from apps.providers.adapters.launchdarkly.client import API
from rollback_portal.sdk.contract import Access, Outcome, OutcomeKind
from rollback_portal.sdk.http_client import Answer
from rollback_portal.sdk.outcomes import dig, later, outcome_of, quoted, refused, unknown

RETRY_AFTER_CONFLICT_SECONDS = 1.0


def refusal(access: Access, answer: Answer, flag: str, doing: str, done: str, standing: Callable[[], str]) -> Outcome:
    """Return how a change of one flag ended that LaunchDarkly did not confirm.

    `doing` completes “asked to …”, `done` “have it …”; `standing` says which approval request waits there.
    """
    said = API.said(access, answer)
    quote = f" It says: “{said}”." if said else ""
    if approvals.wanted(answer, said):
        where = access.settings.get("environment_key")
        return refused(
            f"LaunchDarkly wants an approval for changes in {where}.{quote} {flag} was not changed; trying again "
            f"cannot help. {standing()} Have it {done} there, then adopt this step.",
            needs_operator=True,
            answer=answer,
        )
    if answer.status == 409:
        # Documented: all or nothing, and safe to send again.
        text = f"Somebody changed {flag} at the same moment (409).{quote} It was not {done}."
        return later(text, answer, RETRY_AFTER_CONFLICT_SECONDS)
    if answer.status == 404:
        return refused(
            f"LaunchDarkly knows no flag {flag} in this project, or the token may not see it.{quote} "
            f"{flag} was not changed. Correct the list of flags.",
            answer=answer,
        )
    # Earlier flags of this step may have been switched, so the message names only this one.
    return outcome_of(answer, doing, said, unchanged=f"{flag} was not changed")


def confirmed(answer: Answer, flag: str, environment: str, wanted: bool) -> Outcome:
    """Return the outcome of an answer of success to the turning of a flag."""
    body = answer.json()
    if dig(body, "key") != flag:
        return unknown(f"LaunchDarkly answered {answer.status}, but not with the flag {flag}.", answer)
    if dig(body, "environments", environment, "on") not in (wanted, None):
        return unknown(f"LaunchDarkly answered {answer.status}, but shows {flag} unchanged.", answer)
    return Outcome(
        OutcomeKind.SUCCEEDED,
        f"LaunchDarkly turned {flag} {'on' if wanted else 'off'} in {environment}.",
        status=answer.status,
        evidence={"version": dig(body, "environments", environment, "version") or dig(body, "_version")},
    )


def words(body: Any, environment: str) -> str:
    """Return a flag's state in words, with what it serves while it is off."""
    if dig(body, "environments", environment, "on"):
        return "on"
    index = dig(body, "environments", environment, "offVariation")
    variation = dig(body, "variations", index) if isinstance(index, int) else None
    if variation is None:
        return "off; applications use their own default"
    return f"off, serves {quoted(dig(variation, 'name') or dig(variation, 'value'))}"
