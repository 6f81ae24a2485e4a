"""Judge what GitLab answered to a change. A wrong token is 401, but so is a merge that its user may not do."""

from __future__ import annotations

from typing import Any

from apps.providers.adapters.gitlab.client import Moved, advice, said, unreadable
from rollback_portal.sdk.contract import Access, Outcome, OutcomeKind
from rollback_portal.sdk.http_client import Answer
from rollback_portal.sdk.outcomes import LOOK, outcome_of, refused, unknown


def failed(access: Access, answer: Answer, doing: str) -> Outcome:
    """Return how a change ended that GitLab did not confirm. `doing` completes “asked to …”.

    Raises Moved for a redirect to the project's number, by which nothing was changed.
    """
    if isinstance(elsewhere := unreadable(access, answer, ""), Moved):
        raise elsewhere
    words = said(access, answer)
    if answer.status in (401, 403, 404):
        quote = f" It says: “{words}”." if words else ""
        text = f"GitLab answered {answer.status} when asked to {doing}.{quote} Nothing was changed."
        return refused(text + advice(answer, words), answer=answer)
    return outcome_of(answer, doing, words)


def confirmed(answer: Answer, text: str, *, evidence: dict[str, Any] | None = None, page: Any = "") -> Outcome:
    """Return the outcome of a change that GitLab confirmed; `page` is where people see it."""
    return Outcome(
        OutcomeKind.SUCCEEDED, text, status=answer.status, evidence=evidence or {}, external_url=str(page or "")
    )


def unconfirmed(answer: Answer, what: str) -> Outcome:
    """Return the outcome of a 2xx that is not about what we asked for."""
    return unknown(f"GitLab answered {answer.status}, but not with {what}. {LOOK}", answer)


def there(text: str, evidence: dict[str, Any] | None = None, page: Any = "") -> Outcome:
    """Return the outcome of a change that finds its effect there already."""
    return Outcome(OutcomeKind.SUCCEEDED, text, evidence=evidence or {}, external_url=str(page or ""))
