"""Which responses are the same page, and how their titles are read."""

import html
import json
import random
from dataclasses import asdict

import pytest

from apps.health.fingerprints import MAX_BODY_BYTES, build_fingerprint
from apps.health.page_comparison import deduplicate, describe_difference, list_differences, select_usual_variants
from apps.health.path_types import Fingerprint
from rollback_portal.sdk.http_client import Response

PRODUCT = "<p>A product</p>"
NOTICE = "<h1>We will be back soon</h1>"
NAVIGATION = "<nav>" + "<a href='/'>Another department</a>" * 400 + "</nav>"
SHELL = "<div id='app'></div><script src='/a1.js'></script>"
OFFERS = ("Half-price seeds", "Tools", "Free delivery this week", "Last chance")


def read(body, content_type="text/html", url="/", encoding=""):
    headers = {"content-type": content_type, "content-encoding": encoding}
    response = Response("site", 200, headers, body.encode() if isinstance(body, str) else body, 0)
    return build_fingerprint(response, url, is_redirected=url != "/")


def page(title="Shop", body=PRODUCT * 300, url="/"):
    return read(f"<title>{title}</title>{body}", url=url)


def write_prose(seed, word_count=400):
    generator = random.Random(seed)
    return " ".join("".join(generator.choices("abcdefgh", k=5)) for _ in range(word_count))


def other_site(url):
    return Fingerprint(url, is_redirected=True, is_other_site=True)


SAME_PAGES = {
    "counter": (page("Inbox"), page("(12) Inbox")),
    "date": (page("Sunday 31 January"), page("Monday 1 February 2027")),
    "version": (page("Shop v1.9.0"), page("Shop v2.0.0-3fa9c1")),
    "headline": (page("Markets rally | News", write_prose(1)), page("Storm hits coast | News", write_prose(2))),
    "headline alone": (page("Markets rally on hopes", write_prose(1)), page("Storm hits the coast", write_prose(2))),
    "edit": (page(), page("Shop - Summer sale", PRODUCT * 250 + "<p>Sale</p>")),
    "renamed shell": (page(body=SHELL), page("Orders", "<link rel=icon>" + SHELL.replace("a1", "b2"))),
    "growth": (page(), page(body=PRODUCT * 3000)),
    "empty feed": (page(body=NAVIGATION + PRODUCT * 300), page(body=NAVIGATION)),
    "empty list": (read(json.dumps([1] * 900), "application/json"), read("[]", "application/hal+json")),
    "styles moved out": (page(body=f"<style>{'a{}' * 15000}</style>{PRODUCT * 300}"), page()),
    "token": (page(url="/s/a81f/login;jsessionid=a"), page(url="/s/77c0/login;jsessionid=b")),
    "token of letters": (page(url="/login/abcdef"), page(url="/login/fedcba")),
    "locale": (page(url="/en/"), page("Laden", write_prose(1), url="/de-DE/")),
    "canonical host": (page(), page(url="https://www.shop.example/")),
    "identity provider": (other_site("https://id.example/a"), other_site("https://id.example/b")),
    "truncated": (page(body=PRODUCT * 50000), page(body=PRODUCT * 4200)),
    "title cut off": (page(), read("<br>" + " " * (MAX_BODY_BYTES - 13) + "<title>Shop</title>")),
    "undecoded": (page(), read(b"\x1b\x03", encoding="br")),
    "earlier version": (Fingerprint("/"), page()),
}
OTHER_PAGES = {
    "short with the same title": (page(), page(body=NOTICE), "48 bytes instead of 4,819"),
    "same size": (page(), page("Down for maintenance"), "“Down for maintenance” instead of “Shop”"),
    "in the layout": (
        page("Home | Shop", NAVIGATION + PRODUCT * 9),
        page("Sorry | Shop", NAVIGATION + NOTICE),
        "Sorry",
    ),
    "padded": (page(), page("Maintenance - Shop", "<p>Back soon</p>" * 300), "Maintenance"),
    "nginx": (page("Welcome to Shop"), page("Welcome to nginx!", write_prose(1, 50)), "nginx"),
    "nginx for a shell": (
        page("Welcome to Shop", "<div></div>"),
        page("Welcome to nginx!", write_prose(1, 50)),
        "nginx",
    ),
    "another shell": (page(body=SHELL), page("Installer", SHELL.replace("app", "setup")), "Installer"),
    "notice in a shell": (page(body=SHELL), page("Closed", f"{SHELL}Back soon"), "Closed"),
    "heading in a shell": (page(body=SHELL), page("Closed", f"{SHELL}<h1>Closed</h1>"), "Closed"),
    "shell without its script": (page(body=SHELL), page("Closed", "<div id='app'></div>"), "Closed"),
    "empty": (page(), read("\n"), "empty"),
    "empty data": (read("[]", "application/json"), read("", ""), "empty"),
    "type": (read("{}", "application/json"), page(), "HTML instead of JSON"),
    "redirect": (page(), page(url="/maintenance"), "/maintenance instead of /"),
    "redirect with digits": (Fingerprint("/site/a1/"), page(url="/site/placeholder1a/"), "/placeholder"),
    "sibling": (page(url="/hub/login"), page(body=NAVIGATION + NOTICE, url="/hub/closed"), "/hub/closed"),
    "other site": (page(), other_site("https://parked.example/"), "parked.example"),
}


@pytest.mark.parametrize("case", SAME_PAGES)
def test_ordinary_variation_is_the_same_page(case):
    known, current = SAME_PAGES[case]
    assert describe_difference([known], current) == ""


@pytest.mark.parametrize("case", OTHER_PAGES)
def test_another_page_is_described(case):
    known, current, description = OTHER_PAGES[case]
    assert description in describe_difference([known], current)


def test_rotating_page_is_learned_and_still_differs_from_a_maintenance_page():
    for seed in range(20):
        generator = random.Random(seed)
        pages = [page(generator.choice(OFFERS), PRODUCT * generator.randint(10, 400)) for _ in range(17)]
        for earlier in ([], [page()]):
            known = deduplicate(select_usual_variants(earlier, pages[:12]))
            assert not all(list_differences(known, pages[12:])), seed
            assert describe_difference(known, page("Maintenance", NAVIGATION + NOTICE)), seed


def test_random_article_may_be_any_in_its_section():
    *known, article = (page(name, write_prose(name), f"/wiki/{name}") for name in ("Ant", "Bee", "Cat", "Dog", "Eel"))
    assert describe_difference(select_usual_variants([], known), article) == ""
    assert describe_difference(known, page("Ant", write_prose(1), "/maintenance"))


def test_pages_at_the_edges_of_a_first_observation_are_not_learned():
    notice = page("Starting", NOTICE)
    assert set(select_usual_variants([], [notice, *[page()] * 6, notice])) == {page()}


def test_title_is_found_among_decoys_in_any_encoding():
    decoys = [
        "<svg><svg/><title>Icon</title></svg>",
        "<!-- <title>Old</title> -->",
        "<script>'<title>'</script>",
        "<svg/>",
    ]
    for seed in range(200):
        generator = random.Random(seed)
        words = generator.choices(["Café", "<b>", "R&D", "x"], k=generator.randint(1, 8))
        title = html.escape(generator.choice([" ", "\n\t", "\0"]).join(words))
        charset = generator.choice(["utf-8", "windows-1252", "utf-16", "gb18030"])
        before = "".join(generator.choices(decoys, k=3))
        document = f"<meta charset='{charset}'>{before}<TITLE lang=en>{title}</title ><title>Second</title>"
        assert read(document.encode(charset)).title == " ".join(words), seed


def test_any_body_has_a_storable_fingerprint_that_matches_itself():
    fragments = [b"<title>", b"</title>", b"<svg>", b"<!--", b"<", b"\0", b"&#xd800;", b"&#" + b"9" * 5000, b"\xff\xfe"]
    for seed in range(500):
        generator = random.Random(seed)
        body = b"".join(generator.choices([*fragments, generator.randbytes(40)], k=generator.randint(0, 12)))
        charset = generator.choice(["utf-8", "utf-7", "utf-16", "idna", "hex", "unicode_escape", "unknown", "\0"])
        fingerprint = read(body, f"text/html; charset={charset}")
        assert fingerprint.title.isprintable(), seed
        assert len(fingerprint.title) <= 200, seed
        assert Fingerprint.from_json(json.loads(json.dumps(asdict(fingerprint)))) == fingerprint, seed
        assert describe_difference([fingerprint], fingerprint) == "", seed
