"""Decides whether a path still serves the same page. No I/O.

A known page is a list of variants, oldest first. A property differs only if it fits none of them, and is compared
less strictly if it varies between them.
"""

from __future__ import annotations

import math
import re
from collections.abc import Hashable, Iterable, Sequence
from dataclasses import replace
from itertools import pairwise
from statistics import median

from apps.health.fingerprints import DIGIT_RE, HTML, MAX_BODY_BYTES, NUMBER, split_words
from apps.health.path_types import Fingerprint

MAX_VARIANTS = 12
MIN_VARYING_VALUES = 3
MIN_ROTATIONS = 3  # a maintenance page that comes and goes makes two
MAX_SHRINK_FACTOR = 4
MIN_LOST_BYTES = 100
SIZE_STEP = 1.5  # sizes that are closer count as one variant
MIN_RETAINED_TEXT = 2 / 3
INTACT_TEXT, MIN_INTACT_WORDS = 0.9, 50  # with fewer words, unrelated texts can have similar histograms
MAX_SHELL_WORDS = 2
MIN_HEADLINE_WORDS = 4
TITLE_SEPARATOR_RE = re.compile(r"\s[^\w\s&]{1,2}\s")
LOCALE_RE = re.compile(r"[a-z]{2}(?:[-_][a-z]{2,4})?")
ORIGIN_RE = re.compile(r"https?://(?:www\.)?([^/]*)")

Variants = Sequence[Fingerprint]


def describe_difference(known: Variants, page: Fingerprint) -> str:
    """Return how the page differs from the known one, or "" if it is the same page or none is known."""
    if not known:
        return ""
    if _has_moved(known, page):
        return f"It leads to {page.url} instead of {known[-1].url}."
    sizes = [variant.size for variant in known if variant.size is not None]
    if page.size == 0:
        return "The response is empty." if sizes and all(sizes) else ""
    content_types = [variant.content_type for variant in known if variant.content_type and variant.size != 0]
    if page.content_type and content_types and page.content_type not in content_types:
        return f"It returns {page.content_type} instead of {content_types[-1]}."
    if page.content_type != HTML:  # the size of data says nothing about its source
        return ""
    documents = [variant for variant in known if variant.content_type == HTML and variant.size]
    return f"{_describe_title_change(documents, page)} {_describe_shrinkage(documents, page)}".strip()


def list_differences(known: Variants, pages: Variants) -> list[str]:
    """Compare consecutive responses. Unknown titles that keep changing are content, since a stand-in has only one."""
    differences = {page: describe_difference(known, page) for page in set(pages)}
    titles = [_get_title_key(page) for page in pages if differences[page]][-MAX_VARIANTS:]
    if sum(first != second for first, second in pairwise(titles)) >= MIN_ROTATIONS:
        differences = {page: describe_difference(known, replace(page, title=None)) for page in differences}
    return [differences[page] for page in pages]


def select_variants(pages: Variants, example: Fingerprint) -> list[Fingerprint]:
    """Return those of consecutive responses that are the same page as `example`, or all if they keep alternating."""
    if sum(bool(describe_difference([first], second)) for first, second in pairwise(pages)) >= MIN_ROTATIONS:
        return list(pages)
    return [page for page in pages if not describe_difference([example], page)]


def select_usual_variants(known: Variants, pages: Variants) -> list[Fingerprint]:
    """Return what to remember of a good release's responses. Other releases may have sent the first and the last."""
    if known or not pages:
        return [page for page, difference in zip(pages, list_differences(known, pages), strict=True) if not difference]
    return select_variants(pages, pages[(len(pages) - 1) // 2])


def deduplicate(pages: Variants) -> list[Fingerprint]:
    """Return the latest MAX_VARIANTS distinct variants, oldest first."""
    latest: dict[Hashable, Fingerprint] = {}
    for page in reversed(pages):
        latest.setdefault(get_variant_key(page), page)
    return list(latest.values())[:MAX_VARIANTS][::-1]


def get_variant_key(page: Fingerprint) -> Hashable:
    return _get_route(page), page.content_type, _get_title_key(page), round(math.log(page.size or 1, SIZE_STEP))


def is_placeholder_for(earlier: Variants, pages: Variants) -> bool:
    """Return True if `earlier` was another, far smaller page, so that its latency is no measure for `pages`."""
    is_smaller = bool(earlier) and all(_describe_shrinkage(pages, variant) for variant in set(earlier))
    return is_smaller and all(list_differences(deduplicate(earlier), pages))


def _has_moved(known: Variants, page: Fingerprint) -> bool:
    if not page.is_redirected:  # if a redirect was removed, the other properties decide
        return False
    route = _get_route(page)
    if any(route == _get_route(variant) for variant in known if variant.is_redirected):
        return False
    if page.is_other_site:
        return True
    if any(_list_segments(page) == _list_segments(variant) for variant in known if not variant.is_other_site):
        return False
    redirected = [variant for variant in known if variant.is_redirected and not variant.is_other_site]
    routes = {_get_route(variant) for variant in redirected}
    if len(routes) >= MIN_VARYING_VALUES:  # such as a random article
        sections = {known_route[:1] for known_route in routes}
        return len(sections) == 1 and route[:1] not in sections
    # Such as the latest article, or a token without a digit.
    siblings = [variant for variant in redirected if len(route) > 1 and _get_route(variant)[:-1] == route[:-1]]
    return not any(any(variant.word_counts) for variant in siblings) or _has_lost_text(siblings, page)


def _get_route(page: Fingerprint) -> tuple[str, ...]:
    """Return another site's host, or else the segments of the path without locales, IDs and tokens."""
    if page.is_other_site and (origin := ORIGIN_RE.match(page.url)):
        return (f"//{origin[1]}",)
    return tuple(NUMBER if DIGIT_RE.search(segment) else segment for segment in _list_segments(page))


def _list_segments(page: Fingerprint) -> list[str]:
    return [segment for segment in _split_path(page) if not LOCALE_RE.fullmatch(segment)]


def _get_locales(page: Fingerprint) -> list[str]:
    return [segment for segment in _split_path(page) if LOCALE_RE.fullmatch(segment)]


def _split_path(page: Fingerprint) -> list[str]:
    path = ORIGIN_RE.sub("", page.url.lower(), count=1).partition("?")[0].partition(";")[0]
    return [segment for segment in path.split("/") if segment]


def _describe_title_change(known: Variants, page: Fingerprint) -> str:
    """A replaced title makes another page. An edited one does so only if much of the text went with it."""
    titled = [variant for variant in known if variant.title is not None]
    keys = {_get_title_key(variant) for variant in titled}
    if page.title is None or not titled or _get_title_key(page) in keys:
        return ""
    if page.is_redirected and all(_get_locales(variant) != _get_locales(page) for variant in titled):
        return ""  # a translation
    same_shells = [variant for variant in titled if page.shell_digest and variant.shell_digest == page.shell_digest]
    if any(variant.word_counts == page.word_counts for variant in same_shells):
        return ""  # a renamed application, whose content comes from its scripts
    has_no_fixed_part = len(keys) >= MIN_VARYING_VALUES and not frozenset.intersection(*keys)
    is_edited = has_no_fixed_part or any(_is_related_title(variant.title or "", page.title) for variant in titled)
    if is_edited and not _has_lost_text(titled, page):
        return ""
    new, old = (f"“{title}”" if title else "empty" for title in (page.title, titled[-1].title))
    return f"Its title is {new} instead of {old}."


def _get_title_key(page: Fingerprint) -> frozenset[str]:
    return frozenset(split_words(page.title or "")) - {NUMBER}


def _is_related_title(old_title: str, new_title: str) -> bool:
    old, new = split_words(old_title), split_words(new_title)
    if not old or not new:
        return not old
    if min(len(old), len(new)) >= MIN_HEADLINE_WORDS and not TITLE_SEPARATOR_RE.search(old_title):
        return True  # headlines without the site's name
    if NUMBER in old and NUMBER in new:
        return True  # such as dates
    keeps_site_name = not {old[0], old[-1]}.isdisjoint({new[0], new[-1]})
    return keeps_site_name or 2 * len(set(old) & set(new)) >= min(len(set(old)), len(set(new)))


def _has_lost_text(known: Variants, page: Fingerprint) -> bool:
    usual_share = 1.0
    if len(known) >= MIN_VARYING_VALUES:
        usual_share = median(
            _get_retained_share([*known[:index], *known[index + 1 :]], variant) for index, variant in enumerate(known)
        )
    return _get_retained_share(known, page) < MIN_RETAINED_TEXT * usual_share


def _get_retained_share(known: Iterable[Fingerprint], page: Fingerprint) -> float:
    """Estimate how much of the closest variant's text the page has kept, or replaced with as much other prose."""
    histograms = [variant.word_counts for variant in known]
    # A script's shell has no text to lose. It is gone if the page now has text of its own.
    shell_share = float(sum(page.word_counts) <= MAX_SHELL_WORDS)
    shares = [
        sum(map(min, counts, page.word_counts)) / sum(counts) if any(counts) else shell_share for counts in histograms
    ]
    return max(shares, default=0)


def _describe_shrinkage(known: Variants, page: Fingerprint) -> str:
    smallest = min((variant.size for variant in known if variant.size), default=0)
    if page.size is None or page.size * MAX_SHRINK_FACTOR >= smallest or smallest - page.size < MIN_LOST_BYTES:
        return ""
    with_text = [variant for variant in known if sum(variant.word_counts) >= MIN_INTACT_WORDS]
    if _get_retained_share(with_text, page) >= INTACT_TEXT:  # only markup went, such as inline styles
        return ""
    return f"It has {page.size:,} bytes instead of {'at least ' if smallest == MAX_BODY_BYTES else ''}{smallest:,}."
