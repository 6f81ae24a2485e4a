"""The check that a newer build has taken the place of a deployment: what a merged revert must lead to.

A green merge says nothing of what visitors get: the build may fail, or wait because production was rolled back.
"""

from __future__ import annotations

from typing import Any

from apps.providers.adapters.vercel import client, production_state
from apps.providers.adapters.vercel.client import API
from rollback_portal.sdk.api_client import segment
from rollback_portal.sdk.contract import Access, Call, Check, CheckResult, Parameter, ProviderError
from rollback_portal.sdk.outcomes import dig, quoted

REPLACED = Check(
    name="replaced",
    title="Visitors get a newer build",
    parameters=(Parameter("deployment", "Deployment", help="The id of the deployment that must not serve any more."),),
)


def examine(access: Access, call: Call) -> CheckResult:
    """Compare what is live with the deployment. Raises ProviderError."""
    old, now = call.parameters["deployment"], production_state.production(access)
    if not now.live.reference:
        raise ProviderError("Vercel does not say which single deployment is live.")
    if now.live.reference == old:
        held = " New builds wait, because production was rolled back: promote the new one." if now.pinned else ""
        text = f"Visitors still get {old}.{held}"
        return CheckResult(False, text, (("failed", text),))
    live, before = _deployment(access, now.live.reference), _deployment(access, old)
    commit = (
        f"{str(dig(live, 'meta', 'githubCommitSha') or '')[:7]} “{quoted(dig(live, 'meta', 'githubCommitMessage'))}”"
    )
    newer = live["createdAt"] > before["createdAt"]
    text = f"Visitors get {now.live.reference}, {'newer' if newer else 'older'} than {old}: commit {commit}."
    return CheckResult(newer, text, (("done" if newer else "failed", text),))


def _deployment(access: Access, reference: str) -> dict[str, Any]:
    answer = API.read(access, f"/v13/deployments/{segment(reference, 'a deployment id')}", client.scope(access))
    body = answer.json() if answer.ok else None
    if not isinstance(body, dict) or not isinstance(dig(body, "createdAt"), int | float):
        raise API.unreadable(access, answer, f"The deployment {reference}")
    return body
