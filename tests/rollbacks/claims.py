"""Compares what the portal says about a run with what the simulators' journal shows that it did."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from html import unescape
from typing import Any

from django.test import Client
from django.urls import reverse
from django.utils.html import strip_tags

from apps.accounts.models import Person
from apps.rollbacks.models import Rollback
from apps.timeline.consumers import consume_events
from rollback_portal.simulators import Simulators
from tests.support.clients import make_api_client, sign_in

PROVIDERS = ("vercel", "github", "launchdarkly", "http", "neon", "supabase", "convex")
SWITCHES = {"vercel.rollback", "vercel.alias", "github.update_ref", "convex.dispatch"}
# A question, such as the incident's "Roll back to v2?", claims nothing.
RELEASE_CLAIM = re.compile(
    r"(?i)\broll(?:ed|ing)? (?:back|forward)\b[^.?]{0,40}\bto v[\d.]+(?![\d.]*\?)|v[\d.]+ to v\d"
)
STAKEHOLDER_RELEASE_CLAIM = re.compile(r"(?i)\broll(?:ed|ing) back\b")
RESULT_WORDS = {
    "release": r"[Rr]olled back to|Live now v|\(completed, not verified\)",
    "flags": r"[Tt]urned off",
    "data": r"[Rr]estored data to \d",
    "configuration": r"[Rr]everted [A-Z_]+",
    "build": r"[Ss]hipped hotfix/|[Rr]evert(ed)? #\d+",
}


@dataclass
class Journal:
    """The changes at the providers since this object was created."""

    world: Simulators
    manual_effects: frozenset[str] = frozenset()
    offsets: dict[str, int] = field(init=False)

    def __post_init__(self) -> None:
        self.offsets = {slug: len(self.world.effects(slug)) for slug in PROVIDERS}

    def list_changes(self) -> list[tuple[str, dict[str, Any]]]:
        return [(slug, change) for slug in PROVIDERS for change in self.world.effects(slug)[self.offsets[slug] :]]

    def get_effect_kinds(self) -> set[str]:
        """Classify the changes without the portal's rules. A flag that was turned off and on again has not changed."""
        changes = self.list_changes()
        names = {f"{slug}.{change['kind']}" for slug, change in changes}
        flags = {change["flag"]: change["on"] for _, change in changes if change["kind"] == "flag"}
        has_new_build = "vercel.create_deployment" in names
        is_kind_present = {
            "release": names & SWITCHES
            or ("vercel.promote" in names and not has_new_build and "github.merge" not in names),
            "flags": "http.flags" in names or not all(flags.values()),
            "data": names & {"neon.restore", "supabase.restore", "convex.import"},
            "configuration": "vercel.set_env" in names,
            "build": "github.merge" in names or (has_new_build and "vercel.set_env" not in names),
        }
        return {kind for kind, is_present in is_kind_present.items() if is_present} | self.manual_effects


def read_text(client: Client, url: str) -> str:
    """Return the text of a page's main element."""
    response = client.get(url)
    assert response.status_code == 200, url
    main = response.content.decode().partition("<main")[2].partition(">")[2].partition("</main>")[0]
    return " ".join(unescape(strip_tags(main.replace("<", " <"))).split())


def read_pages_before_approval(rollback: Rollback) -> dict[str, str]:
    client = sign_in(rollback.requester, force=True)
    query = {"incident": rollback.incident_id, "kind": rollback.kind}
    query |= {"playbook": rollback.revision.playbook.slug, "target": rollback.target_id}
    query |= {f"input-{name}": value for name, value in rollback.inputs.items() if isinstance(value, str)}
    return {
        "proposal": read_text(client, reverse("rollbacks:new", query=query)),
        "approval": read_text(client, rollback.get_absolute_url()),
    }


def assert_claims_match_journal(
    rollback: Rollback, journal: Journal, earlier_pages: dict[str, str], stakeholder: Person
) -> None:
    """Check the API, the run's pages, the incident with its timeline, and the stakeholders' page."""
    consume_events()
    kinds = journal.get_effect_kinds()
    client = sign_in(rollback.requester, force=True)
    pages = {
        **earlier_pages,
        "result": read_text(client, rollback.get_absolute_url()),
        "incident": read_text(client, rollback.incident.get_absolute_url()),
    }
    status = read_text(sign_in(stakeholder, force=True), rollback.incident.status_url)
    run = make_api_client(rollback.requester).get(f"/api/v1/rollbacks/{rollback.pk}").json()

    assert {effect["kind"] for effect in run["planned_effects"]} - {"other"} == kinds
    assert {effect["outcome"] for effect in run["effect_results"]} <= {"done", "unverified"}
    unverified_kinds = {effect["kind"] for effect in run["effect_results"] if effect["outcome"] == "unverified"}
    for kind in kinds if "release" not in kinds else ["release"]:
        is_manual = kind != "release" and kind in unverified_kinds
        assert re.search("not verified" if is_manual else RESULT_WORDS[kind], pages["result"]), (kind, pages["result"])
    if "release" in kinds:
        assert all(rollback.target.version in text for text in pages.values())
    else:
        claims = {name: match[0] for name, text in pages.items() if (match := RELEASE_CLAIM.search(text))}
        assert claims == {}
        assert not STAKEHOLDER_RELEASE_CLAIM.search(status), status
    assert "no action" not in status.lower()
