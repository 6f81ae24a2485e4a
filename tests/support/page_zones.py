"""Reads the time zones that a page names."""

import re

from django.utils.html import strip_tags


def list_zones(browser, url):
    """Return the zones that the page's times name, and the one of its label."""
    response = browser.get(url)
    assert response.status_code == 200, url
    text = strip_tags(response.text)
    zones = re.findall(r"\d:\d\d ([A-Z]{3,4})\b", text)
    return {zone.replace("AEST", "AEDT") for zone in (*zones, re.search(r"Times are in (\w+)", text)[1])}
