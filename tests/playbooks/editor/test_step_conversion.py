"""Converting a manual step to an action in place, and undoing that."""

from __future__ import annotations

from typing import Any

import pytest
from django.test import Client

from apps.core.exceptions import InvalidInputError
from apps.playbooks.definition.playbook import ActionStep, HumanStep
from apps.playbooks.editor import conversion, conversion_choices, drafts, step_order
from apps.playbooks.file_format.parser import parse
from apps.playbooks.models import Playbook
from tests.html import compact_html
from tests.playbooks.factories import RevisionFactory
from tests.support.clients import sign_in

STEPS_URL = "/playbooks/shop/draft/steps"
PLAYBOOK = """\
version: 1
slug: shop  # never renamed
name: Shop rollback
approvals: {any_of: [technical-lead]}
steps:
  # Agreed with the platform team.
  - name: Run the command
    manual: |
      ```sh
      kubectl rollout undo deployment/web
      ```
    approvals: {all_of: [founder]}
    only_if: incident.externally_visible
    on_failure: ask
    expected_seconds: 600

  - name: Open the deployments
    manual: Open **Deployments**.

  # The console moved in March.
  - name: Click the menu
    manual: Click the menu, then **Instant Rollback**.
  - {name: Confirm, manual: Confirm the dialog.}
  - name: Restore the database
    manual: Restore last night's backup.
    risk: destructive
    restores_database: true
  - name: Verify  # by the on-call engineer
    check: {path: /, status: 200}
"""


@pytest.fixture
def playbook(mavericks: Any) -> Playbook:
    return RevisionFactory(organisation=mavericks, content=PLAYBOOK, published=True).playbook


def get_text(playbook: Playbook) -> str:
    return drafts.get_content(playbook)


def post(client: Client, playbook: Playbook, path: str, **data: Any) -> Any:
    """Post to a step URL from a page that shows the current draft."""
    return client.post(f"{STEPS_URL}/{path}/", {"base": get_text(playbook), **data})


def test_offer_converts_in_place_and_keeps_safeguards_and_comments(playbook: Playbook, rae: Any) -> None:
    client = sign_in(rae, force=True)
    assert compact_html(client.get(f"{STEPS_URL}/1/")).count('value="offer:hosting.rollback"') == 1
    response = post(client, playbook, "1/conversion", action="offer:hosting.rollback")
    assert response.headers["Location"] == f"{STEPS_URL}/1/"
    (original, *others), (action, *new_others) = parse(PLAYBOOK).steps, parse(get_text(playbook)).steps
    assert isinstance(action, ActionStep)
    assert (action.use, action.parameters) == ("hosting.rollback", {"deployment": "{target.reference}"})
    assert action.name != original.name
    assert (action.approvals, action.only_if, action.on_failure) == (original.approvals, original.only_if, "ask")
    assert action.expected_seconds is None
    assert new_others == others
    assert [line for line in get_text(playbook).split("\n") if "#" in line] == [
        line for line in PLAYBOOK.split("\n") if "#" in line
    ]


def test_offer_removes_the_steps_that_it_covers_and_undo_restores_them(mavericks: Any, rae: Any) -> None:
    text = (
        "version: 1\nslug: shop\nname: Shop rollback\nsteps:\n"
        "  - {name: Stop, manual: Run `docker compose down`. Put up the banner.}\n"
        "  - {name: Look, manual: Run `git log -5`.}\n"
        "  - {name: Reset, manual: Run `git reset --hard v1`., risk: destructive}\n"
        "  - {name: Start, manual: Run `docker compose up -d`. Pin the tag.}\n"
    )
    playbook, client = (
        RevisionFactory(organisation=mavericks, content=text, published=True).playbook,
        sign_in(rae, force=True),
    )
    response = post(client, playbook, "4/conversion", action="offer:hosting.rollback")
    assert response.headers["Location"] == f"{STEPS_URL}/3/"
    banner, look, action, pin = parse(get_text(playbook)).steps
    assert (banner.instructions, look, pin.instructions) == ("Put up the banner.", parse(text).steps[1], "Pin the tag.")
    assert "git reset --hard v1" in action.original_instructions
    assert client.get(f"{STEPS_URL}/3/").context["form"]["replaces"].value() == action.original_instructions
    post(client, playbook, "conversion/undo")
    assert get_text(playbook) == text


def test_action_absorbs_adjacent_steps_and_undo_restores_them(playbook: Playbook, rae: Any) -> None:
    client = sign_in(rae, force=True)
    response = post(client, playbook, "3/conversion", action="use:hosting.rollback", absorb=[2, 4], name="Verify")
    assert [step.name for step in parse(get_text(playbook)).steps] == [
        "Run the command",
        "Verify (2)",
        "Restore the database",
        "Verify",
    ]
    assert "# The console moved in March." in get_text(playbook)
    assert f'action="{STEPS_URL}/conversion/undo/"' in compact_html(client.get(response.headers["Location"]))
    assert post(client, playbook, "conversion/undo").headers["Location"] == f"{STEPS_URL}/2/"
    assert get_text(playbook) == PLAYBOOK
    post(client, playbook, "conversion/undo")
    assert get_text(playbook) == PLAYBOOK


def test_undo_follows_a_moved_step_and_removes_only_its_own_inputs(mavericks: Any, rae: Any) -> None:
    text = PLAYBOOK.replace("kubectl rollout undo deployment/web", "kubectl scale deployment/web --replicas=<COUNT>")
    playbook, client = (
        RevisionFactory(organisation=mavericks, content=text, published=True).playbook,
        sign_in(rae, force=True),
    )
    post(client, playbook, "1/conversion", action="offer:hosting.scale")
    assert parse(get_text(playbook)).inputs
    post(client, playbook, "1/move", destination="2")
    post(client, playbook, "conversion/undo")
    definition = parse(get_text(playbook))
    assert (definition.inputs, definition.steps[1]) == ((), parse(text).steps[0])


@pytest.mark.parametrize(
    ("position", "absorb"),
    [(2, [4]), (2, [1]), (4, [5]), (5, [6])],
    ids=["gap", "other approvals and conditions", "destructive", "not manual"],
)
def test_steps_that_cannot_be_absorbed(playbook: Playbook, rae: Any, position: int, absorb: list[int]) -> None:
    with pytest.raises(InvalidInputError) as raised:
        conversion.convert(playbook, position, "check", by=rae, base=PLAYBOOK, absorb=absorb)
    assert raised.value.extra["field"] == "absorb"


@pytest.mark.parametrize(
    ("position", "action"),
    [(2, "use:cache.flush"), (5, "use:code.dispatch_workflow")],
    ids=["destructive action", "action that escapes the rules for restores"],
)
def test_risk_must_be_accepted_for_the_selected_action(
    playbook: Playbook, rae: Any, position: int, action: str
) -> None:
    client, path = sign_in(rae, force=True), f"{position}/conversion"
    for confirm in ([], ["on"], ["use:database.restore"]):
        assert post(client, playbook, path, action=action, confirm=confirm).status_code == 422
    assert not playbook.revisions.filter(state="draft").exists()
    assert post(client, playbook, path, action=action, confirm=action).status_code == 302
    assert f"use:{parse(get_text(playbook)).steps[position - 1].use}" == action


def test_destructive_offer_has_no_one_click_button(mavericks: Any, rae: Any) -> None:
    text = PLAYBOOK.replace("kubectl rollout undo deployment/web", "redis-cli flushall")
    playbook, client = (
        RevisionFactory(organisation=mavericks, content=text, published=True).playbook,
        sign_in(rae, force=True),
    )
    [offer] = conversion_choices.list_offers(parse(text).steps[0])
    assert offer.is_destructive
    html = compact_html(client.get(f"{STEPS_URL}/1/"))
    assert f'value="{offer.key}"' not in html
    assert f"{STEPS_URL}/1/conversion/?action=offer" in html
    assert post(client, playbook, "1/conversion", action=offer.key).status_code == 422
    assert get_text(playbook) == text


def test_invalid_request_changes_nothing(playbook: Playbook, rae: Any) -> None:
    client = sign_in(rae, force=True)
    assert post(client, playbook, "6/conversion", action="check").status_code == 302
    assert post(client, playbook, "99/conversion", action="check").status_code == 404
    for data in ({"action": "use:no.such"}, {"action": "offer:hosting.rollback"}, {"action": "check", "absorb": "x"}):
        assert post(client, playbook, "2/conversion", **data).status_code == 422
    assert not playbook.revisions.filter(state="draft").exists()


def test_picker_suggests_few_connected_actions_with_the_rollback_first() -> None:
    step = HumanStep("Click the menu", instructions="Click the menu.")
    connections = {("hosting", "vercel"), ("flags", "launchdarkly")}
    suggested, hosting, *_, unconnected = conversion_choices.list_groups(step, connections)
    assert [choice.key for choice in suggested.replacements] == ["use:hosting.rollback", "use:flags.flags_off", "check"]
    assert {choice.note for choice in hosting.replacements} == {"Hosting: Vercel"}
    assert "use:hosting.scale" in {choice.key for choice in unconnected.replacements}
    assert conversion_choices.list_groups(step, ())[0].replacements[0].key == "use:hosting.rollback"


def test_every_replacement_gives_a_parseable_step() -> None:
    groups = conversion_choices.list_groups(HumanStep("Manual", instructions="Do it."), ())
    assert groups
    for group in groups:
        lines = "\n".join(step_order.render_step(dict(choice.steps[0])) for choice in group.replacements)
        steps = parse(step_order.replace(PLAYBOOK, range(1, 7), lines)).steps
        assert len(steps) == len(group.replacements)


def test_conversion_does_not_overwrite_a_concurrent_edit(playbook: Playbook, rae: Any, ada: Any) -> None:
    edited = drafts.save(playbook, by=ada, base=PLAYBOOK, content=PLAYBOOK.replace("**Deployments**", "**Releases**"))
    post(sign_in(rae, force=True), playbook, "2/conversion", action="check", base=PLAYBOOK)
    assert get_text(playbook) == edited
