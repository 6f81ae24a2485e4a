"""The picker registry and search endpoint. The picker classes and form fields are in `apps.core.pickers`."""

from apps.web.pickers.registry import get_picker, picker_factory, with_search_url
