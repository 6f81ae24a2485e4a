"""Drafts, reviews, publishes and retires playbooks."""

from apps.playbooks.lifecycle.publication import UNCHECKED_IMPORT, lint_revision
from apps.playbooks.lifecycle.review import list_open_reviews
from apps.playbooks.lifecycle.revisions import (
    MAX_COMMENT_LENGTH,
    RESERVED_SLUGS,
    build_parse_error,
    build_slug_mismatch_error,
    create_draft,
    discard,
    get_or_create_playbook,
    lock_playbook,
    on_publication_granted,
    parse_content,
    publish,
    publish_built_in,
    restore,
    revise,
)
from apps.playbooks.lifecycle.upkeep import REVIEW_AFTER_USE_DAYS, list_current_stale_reasons, record_use
