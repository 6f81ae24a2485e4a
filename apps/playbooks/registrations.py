"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.approvals.requests import register_decision_handlers
from apps.approvals.rules import register_procedure_provider
from apps.people.roles import register_role_requirements
from apps.people.users import register_erasure_cleanup
from apps.playbooks import legacy_autosaves, library, lifecycle, shipped
from apps.playbooks.lifecycle import review
from apps.playbooks.views import contexts

# Approval requests: called when a request is decided.
register_decision_handlers(
    review.APPROVAL_KIND,
    granted=lifecycle.on_publication_granted,
    facts=review.list_facts,
    section=contexts.build_review_section,
)

# People: data to delete when a person is erased.
register_erasure_cleanup(legacy_autosaves.delete_for_person)

# Pages: unfilled roles, and the playbooks that approval rules and service slugs refer to.
register_role_requirements(library.iter_required_roles)
register_procedure_provider(library.list_procedures)
