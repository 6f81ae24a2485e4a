"""Tags that include the stylesheets and scripts listed in bundles.py."""

from functools import cache

from django.conf import settings
from django.templatetags.static import static
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from apps.portal.assets.bundles import CSS_BUNDLE, JS_BUNDLE, Bundle


@cache
def stylesheets() -> SafeString:
    """Render the stylesheet links. The print stylesheet does not block rendering."""
    links = format_html_join("\n", '<link rel="stylesheet" href="{}">', _list_bundle_urls(CSS_BUNDLE))
    return links + format_html('\n<link rel="stylesheet" href="{}" media="print">', static("css/print.css"))


@cache
def scripts() -> SafeString:
    """Render the script tags: the theme before first paint, all others deferred and in order."""
    deferred = format_html_join("\n", '<script defer src="{}"></script>', _list_bundle_urls(JS_BUNDLE))
    return format_html('<script src="{}"></script>\n', static("js/theme.js")) + deferred


def _list_bundle_urls(bundle: Bundle) -> list[tuple[str]]:
    """Return the bundle's URL or, with DEBUG, the URL of each part."""
    names = bundle.parts if settings.DEBUG else [bundle.name]
    return [(static(name),) for name in names]
