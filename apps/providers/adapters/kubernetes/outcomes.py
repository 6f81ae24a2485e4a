"""Judge what the API server answered to a change, with what to do about it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from apps.providers.adapters.kubernetes import client
from rollback_portal.sdk.contract import Access, Outcome, OutcomeKind
from rollback_portal.sdk.http_client import Answer, NotSent
from rollback_portal.sdk.outcomes import outcome_of, refused

ADVICE = (  # what the server's text holds, and what helps
    ("exceeded quota", "Raise the quota of the namespace, or free something in it."),
    ("admission webhook", "A rule of the cluster refuses it: ask those who keep that webhook."),
    ("violates PodSecurity", "The namespace's security level refuses such pods."),
    ("cannot patch resource", "Give the service account the Role from the provider's README."),
)


def outcome(access: Access, answer: Answer, doing: str) -> Outcome:
    """Return how a change that was not accepted ended; `doing` completes "asked to …"."""
    said = client.said(access, answer)
    if answer.status == 409 or (answer.status == 422 and "rejected our request due to an error" in said):
        # Every change tests what it was made for, so a conflict means that nothing was written.
        text = (
            f"Somebody else changed it at the same moment, so Kubernetes did not {doing}. This request changed nothing."
        )
        return refused(f"{text} Look at what it is now, and try again.", answer=answer)
    ended = outcome_of(answer, doing, said, unchanged="This request changed nothing")
    advice = next((text for sign, text in ADVICE if sign in said), "")
    return replace(ended, message=f"{ended.message} {advice}") if advice else ended


def in_turn(*deeds: Callable[[], Outcome | None]) -> Outcome:
    """Make one change after the other until one fails, and say then what was done before it. None: nothing was needed.

    Each sets an absolute state, so all of them may be asked for again.
    """
    done: list[Outcome] = []
    for deed in deeds:
        try:
            ended = deed()
        except NotSent as error:
            if not done:
                raise
            ended = Outcome(OutcomeKind.REJECTED, str(error), retryable=True)
        if ended and ended.kind is not OutcomeKind.SUCCEEDED:
            return replace(ended, message=" ".join([*(one.message for one in done), ended.message]))
        done += [ended] if ended else []
    return replace(done[-1], message=" ".join(one.message for one in done))
