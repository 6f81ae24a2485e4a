"""A long message fits its receiver's limit after escaping, and keeps its link and its last sentences."""

import random

import pytest

from apps.providers.registry import get_provider
from rollback_portal.adapters.slack import blocks, conversation_blocks
from rollback_portal.sdk.capabilities.chat import Message
from rollback_portal.sdk.contract import ActionCall
from rollback_portal.sdk.shortening import LONG_LOSS_NOTICE, fit_message, shorten_text

LINK = "https://portal.example/incidents/7/"
NOTICE = "Orders placed since 08:30 are lost."


def build_text(seed: int, length: int) -> str:
    return "".join(random.Random(seed).choices(["<", "&", "я", "障", "🔥", "word ", ". ", "\n"], k=length))


@pytest.mark.parametrize("seed", range(20))
def test_shortened_text_fits_and_keeps_its_link(seed):
    before, after = build_text(seed, seed * 40), build_text(seed + 1, 900 - seed * 45)
    text = shorten_text(f"{before} {LINK} {after}", 400, lambda part: len(part.encode()))
    assert len(text.encode()) <= 400
    assert text.count(LINK) == 1


@pytest.mark.parametrize(
    ("slug", "action", "extra"),
    [
        ("slack", "post", {"title": "T" * 400, "facts": [f"Cause: {'&' * 3000}", "Version: 1"]}),
        ("teams", "post", {"title": "Rolled back"}),
        ("twilio", "text", {"to": ["+61400000000"]}),
    ],
)
def test_message_is_shortened_until_its_provider_accepts_it(slug, action, extra):
    provider = get_provider(slug)
    call = fit_message(provider, ActionCall(action, {"text": f"Cause: {'障<' * 9000}. {NOTICE} {LINK}", **extra}))
    assert not provider.validate_action(call)
    assert call.parameters["text"].startswith("Cause: " + "障<" * 200)
    assert call.parameters["text"].endswith(f"… {NOTICE} {LINK}")


@pytest.mark.parametrize(
    ("slug", "call"),
    [
        ("statuspage", ActionCall("create", {"name": "Data loss", "body": "x" * 30_000})),
        ("slack", ActionCall("post", {"text": "x" * 4000, "link": "not a link"})),
    ],
)
def test_other_invalid_calls_are_unchanged(slug, call):
    assert get_provider(slug).validate_action(call)
    assert fit_message(get_provider(slug), call) == call


def test_slack_edit_keeps_the_correction_and_the_link():
    message = Message("Подробности этого сбоя. " * 110 + f"Use server B.\n{LINK}")
    text = conversation_blocks.build_update_payload("C1", message, "marker", "1.2")["text"]
    assert len(text.encode()) <= blocks.MAX_UPDATE_LENGTH
    assert text.endswith(f"Use server B.\n{LINK}")


@pytest.mark.parametrize("seed", range(40))
@pytest.mark.parametrize("label", ["Data loss", "Data loss notice"])
def test_loss_notice_is_whole_or_replaced(label, seed):
    notice = f"{label}: " + (NOTICE + ("\n\n" if "notice" in label else " ")) * (seed // 2) + "Заказы."
    after = "" if "notice" in label else build_text(seed, seed % 3 * 200)
    message = f"Checkout is down. {build_text(seed, 600)}\n{notice}\n{after}\n{LINK}"
    text = shorten_text(message, 600, lambda part: len(part.encode()))
    assert len(text.encode()) <= 600
    assert text.startswith("Checkout is down.")
    assert text.endswith(LINK)
    if seed < 26:
        assert notice in text
    elif seed >= 28:
        assert LONG_LOSS_NOTICE in text
        assert NOTICE not in text


@pytest.mark.parametrize(("count", "expected"), [(30, f"{NOTICE} " * 30), (60, LONG_LOSS_NOTICE)], ids=["fits", "long"])
def test_sms_shortens_other_text_before_a_loss(count, expected):
    text = f"{'Trace. ' * 400}\nData loss: {f'{NOTICE} ' * count}\n{LINK}"
    call = fit_message(get_provider("twilio"), ActionCall("text", {"to": ["+61400000000"], "text": text}))
    assert expected in call.parameters["text"]
    assert call.parameters["text"].endswith(LINK)
