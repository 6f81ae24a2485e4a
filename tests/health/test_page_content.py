"""Required text, suggestions and streamed errors in a single response."""

import pytest

from apps.health.probes import ProbeResult, contains_text, list_text_suggestions
from apps.health.probes.streaming import StreamOutcome, read_stream
from rollback_portal.sdk.http_client import Response

HTML, JSON = "text/html", "application/json"
CRASH = '<script>$RX("B:0","123")</script>'
EARLY_CRASH = '<!--$!--><template data-dgst="123"></template>'


def respond(body, content_type=HTML):
    return Response("site", 200, {"content-type": content_type}, body.encode() if isinstance(body, str) else body, 0)


@pytest.mark.parametrize(
    ("body", "content_type", "text", "is_present"),
    [
        ("Tom &amp; Jerry&#x27;s", HTML, "Tom & Jerry’s", True),
        ("Your\n   cart&nbsp;is <b>empty</b>.", HTML, "Your cart is empty.", True),
        ("<td>Name</td><td>Pri&shy;ce</td>", HTML, "Name\tPrice", True),
        ("Hello, <!-- -->Ada<!-- -->!", HTML, "Hello, Ada!", True),
        ("<span>Total</span><span>due</span>", HTML, "Total due", True),
        ('<div id="app">', HTML, 'id="app"', True),
        ("Größe €".encode("cp1252"), "text/html; charset=ISO-8859-1", "Größe €", True),
        ('<meta charset="Shift_JIS">商品'.encode("shift_jis"), HTML, "商品", True),
        ("cafe\u0301", "text/plain; charset=unknown", "café", True),
        ('{"city":"K\\u00f6ln"}', JSON, '"city": "Köln"', True),
        ('{"ok": true}', JSON, '"ok":true', True),
        ("support", HTML, "UP", False),
        ("unhealthy", HTML, " healthy", False),
        ("<p>to</p><p>keep</p>", HTML, "ok", False),
        pytest.param("&#" + "1" * 5000, HTML, "cart", False, id="overlong reference"),
    ],
)
def test_text_is_matched_as_people_copy_it(body, content_type, text, is_present):
    assert contains_text(ProbeResult("/", respond(body, content_type)), text) is is_present


@pytest.mark.parametrize(
    ("body", "content_type", "suggestions"),
    [
        ("<title>Shop</title><nav><h1>Menu</h1></nav><h1>3 items</h1><h2>Cart</h2>", HTML, ["Cart"]),
        ("<div hidden><div></div><h1>Error</h1></div><p class=sr-only>Skip</p><h2>Cart</h2>", HTML, ["Cart"]),
        ('<h1 style="display: none">Offline</h1><div hidden id="S:0"><h1>Cart</h1></div>', HTML, ["Cart"]),
        ("<!--$?--><h1>Loading</h1><!--/$--><article><h2>Headline</h2></article><h1>Key •••</h1>", HTML, []),
        ('{"time": 5, "status": "ok"}', JSON, ['"status": "ok"', '"time":', '"status":']),
        (b"\x89PNG", "image/png", []),
    ],
)
def test_suggestions_omit_text_that_changes_or_that_an_error_page_has(body, content_type, suggestions):
    assert list_text_suggestions(respond(body, content_type)) == suggestions


@pytest.mark.parametrize("marker", [CRASH, EARLY_CRASH])
@pytest.mark.parametrize(
    ("digest", "outcome"),
    [
        ("123", StreamOutcome(500)),
        ("NEXT_NOT_FOUND", StreamOutcome(404)),
        ("NEXT_REDIRECT;replace;/a;b;307;", StreamOutcome(location="/a;b")),
        ("BAILOUT_TO_CLIENT_SIDE_RENDERING", StreamOutcome()),
        ("", StreamOutcome()),
    ],
)
def test_digest_decides_the_outcome(marker, digest, outcome):
    assert read_stream(respond(marker.replace("123", digest))) == outcome


@pytest.mark.parametrize(
    "response",
    [
        respond(f"<textarea>{EARLY_CRASH}{CRASH}</textarea>"),
        respond(f"<a title='{EARLY_CRASH}{CRASH}'>"),
        respond(f"<!-- {CRASH} -->"),
        respond(f"""<script>const example = '{EARLY_CRASH};$RX("B:0","123")'</script>"""),
        respond('<code>$RX("B:0","123")</code>'),
        respond(CRASH, "text/plain"),
    ],
)
def test_quoted_marker_is_no_error(response):
    assert read_stream(response) == StreamOutcome()


def test_page_of_combining_marks_is_searched_to_its_end():
    response = respond("\u0301\u0316" * 400_000 + " cafe\u0301")
    assert contains_text(ProbeResult("https://shop.invalid/", response), "café")
