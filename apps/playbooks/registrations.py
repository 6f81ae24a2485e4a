"""Registers this app's callbacks with the hooks and signals of other modules."""

from apps.accounts.people.erasure import register_erasure_cleanup
from apps.accounts.roles.staffing import register_role_requirements
from apps.approvals.requests.lifecycle import register_decision_handlers
from apps.approvals.rules.procedures import register_procedure_provider
from apps.playbooks import library, lifecycle, review, shipped
from apps.playbooks.editor import unsaved
from apps.playbooks.views import contexts
from apps.timeline.audit_log import event_recorded

# Approval requests: called when a request is decided.
register_decision_handlers(
    review.APPROVAL_KIND,
    granted=lifecycle.on_publication_granted,
    facts=review.list_facts,
    section=contexts.build_review_section,
)

# Audit events: called after each commit. A new environment gets the built-in playbooks.
event_recorded.connect(shipped.on_event_recorded, dispatch_uid="playbooks.shipping")

# People: data to delete when a person is erased.
register_erasure_cleanup(unsaved.discard_all)

# Pages: unfilled roles, and the playbooks that approval rules and service slugs refer to.
register_role_requirements(library.iter_required_roles)
register_procedure_provider(library.list_procedures)
