"""The component gallery: every UI component with sample data, for developers. Read-only."""

from rollback_portal.gallery.pages import PAGES, build_sample_context, gallery

__all__ = ["PAGES", "build_sample_context", "gallery"]
