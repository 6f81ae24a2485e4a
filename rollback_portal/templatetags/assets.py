"""How every page asks for its style sheets and scripts; bundles.py lists them."""

from functools import cache

from django.conf import settings
from django.templatetags.static import static
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from rollback_portal.bundles import ALL_SCRIPTS, ALL_SHEETS, Bundle


@cache
def stylesheets() -> SafeString:
    """Links to every style sheet; the one for paper does not hold up the screen."""
    links = format_html_join("\n", '<link rel="stylesheet" href="{}">', _addresses(ALL_SHEETS))
    return links + format_html('\n<link rel="stylesheet" href="{}" media="print">', static("css/print.css"))


@cache
def scripts() -> SafeString:
    """The theme before the first paint, everything else deferred, in order."""
    deferred = format_html_join("\n", '<script defer src="{}"></script>', _addresses(ALL_SCRIPTS))
    return format_html('<script src="{}"></script>\n', static("js/theme.js")) + deferred


def _addresses(bundle: Bundle) -> list[tuple[str]]:
    """Return the address of a bundle; whoever works on its parts (DEBUG) gets each as it is now."""
    return [(static(name),) for name in (bundle.parts if settings.DEBUG else [bundle.name])]
