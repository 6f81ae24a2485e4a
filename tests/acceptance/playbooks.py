"""The playbooks of the acceptance tests. The first is copied verbatim from the contract."""

from typing import Any

from tests.acceptance.client import PortalApi

RELEASE_PLAYBOOK = """version: 1
slug: portal-release-rollback
name: Portal release rollback
approvals: {all_of: [founder, client-success-lead], due_minutes: 5}
steps:
  - {name: Turn off the flags of the release, use: flags.flags_off, with: {flags: "{release.flags}"}}
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
  - {name: Clear cached share links, use: cache.delete_prefix, with: {prefix: "share:"}}
  - {name: The portal answers, check: {path: /api/health, status: 200, within_seconds: 60}}
  - {name: Tell the team, use: chat.post, with: {text: "Rollback initiated: {incident.title} ({release.version})."}, on_failure: continue}
"""  # noqa: E501

_HEADER_TEMPLATE = "version: 1\nslug: {slug}\nname: {name}\n"
_APPROVALS_YAML = "approvals: {all_of: [founder, client-success-lead], due_minutes: 5}\nsteps:\n"


def _build_playbook(slug: str, *steps: str) -> str:
    header = _HEADER_TEMPLATE.format(slug=slug, name=slug.replace("-", " ").capitalize())
    return header + _APPROVALS_YAML + "".join(f"  - {step}\n" for step in steps)


PLAYBOOKS = {
    "portal-release-rollback": RELEASE_PLAYBOOK,
    "only-hosting": _build_playbook(
        "only-hosting",
        '{name: Put it back, use: hosting.rollback, with: {deployment: "{target.reference}"}}',
    ),
    "only-flags": _build_playbook(
        "only-flags", '{name: Turn the flags off, use: flags.flags_off, with: {flags: "{release.flags}"}}'
    ),
    "only-cache": _build_playbook(
        "only-cache", '{name: Clear links, use: cache.delete_prefix, with: {prefix: "share:"}}'
    ),
    "only-flush": _build_playbook("only-flush", "{name: Empty the cache, use: cache.flush}"),
    "only-chat": _build_playbook(
        "only-chat", '{name: Tell the team, use: chat.post, with: {text: "Going back from {release.version}"}}'
    ),
    "only-page": _build_playbook(
        "only-page", '{name: Page, use: paging.trigger, with: {summary: "Rollback of {release.version}"}}'
    ),
    "flags-then-cache": _build_playbook(
        "flags-then-cache",
        '{name: Turn the flags off, use: flags.flags_off, with: {flags: "{release.flags}"}}',
        '{name: Clear links, use: cache.delete_prefix, with: {prefix: "share:"}}',
    ),
    "no-vote": (
        "version: 1\nslug: no-vote\nname: At once\napprovals: {all_of: []}\nsteps:\n"
        '  - {name: Turn the flags off, use: flags.flags_off, with: {flags: "{release.flags}"}}\n'
    ),
    "with-checklist": _build_playbook(
        "with-checklist", '{name: Turn the flags off, use: flags.flags_off, with: {flags: "{release.flags}"}}'
    )
    + "checklists:\n  - title: Afterwards\n    items: [{text: Check share links}, {text: Tell the clients}]\n",
    "unobservable": _build_playbook(
        "unobservable",
        "{name: Tell the old system, use: code.request, with: {method: POST, path: /switch, json: {to: old}}}",
    ),
    "put-back": _build_playbook(
        "put-back",
        '{name: Turn the flags off, use: flags.flags_off, with: {flags: "{release.flags}"}}',
        '{name: Go back, use: hosting.rollback, with: {deployment: "{target.reference}"}, on_failure: compensate}',
    ),
    "checked": _build_playbook(
        "checked",
        '{name: Put it back, use: hosting.rollback, with: {deployment: "{target.reference}"}}',
        "{name: It answers, check: {path: /api/health, status: 200, within_seconds: 4}}",
        '{name: Clear links, use: cache.delete_prefix, with: {prefix: "share:"}}',
    ),
    "noted": _build_playbook(
        "noted", "{name: Note it, use: paging.note, with: {incident: PINC001, content: Going back}}"
    ),
    "by-hand": _build_playbook("by-hand", "{name: Call the bank, human: Call them and ask., evidence: true}"),
}


def publish_playbook(author: PortalApi, slug: str) -> dict[str, Any]:
    """Publish one of PLAYBOOKS and return its revision."""
    headers = {"Content-Type": "application/yaml"}
    draft = author.post("/playbooks", content=PLAYBOOKS[slug], headers=headers).expect_status(201)
    path = f"/playbooks/{slug}/revisions/{draft['revision']}/publication"
    return author.post(path, {"comment": "For the tests"}).expect_status(201)
