"""App configuration. `ready()` registers this app's callbacks with other apps."""

from django.apps import AppConfig


class PlaybooksConfig(AppConfig):
    """The playbooks app."""

    name = "apps.playbooks"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        """Register callbacks with other apps. Imports are local because models are not loaded earlier."""
        from apps.accounts.people.erasure import register_erasure_cleanup
        from apps.accounts.permission_codes import SEE_INTERNAL
        from apps.accounts.permissions import may_in_any_scope
        from apps.accounts.pickers.registry import register_picker
        from apps.accounts.roles.staffing import register_role_requirements
        from apps.accounts.search.registry import ResultKind, register_search_source
        from apps.approvals.requests.lifecycle import register_decision_handlers
        from apps.approvals.rules.procedures import register_procedure_provider
        from apps.playbooks import library, lifecycle, pickers, review, search, shipped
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

        # Pickers: choices for form fields.
        register_picker(
            "playbooks",
            pickers.available_playbooks,
            permission_check=lambda person: may_in_any_scope(person, SEE_INTERNAL),
        )
        register_picker(
            "playbooks-of-all-times",
            pickers.all_published_playbooks,
            permission_check=lambda person: may_in_any_scope(person, SEE_INTERNAL),
        )

        register_search_source(ResultKind.PLAYBOOK, search.search_playbooks)

        # People: data to delete when a person is erased.
        register_erasure_cleanup(unsaved.discard_all)

        # Pages: unfilled roles, and the playbooks that approval rules and service slugs refer to.
        register_role_requirements(library.iter_required_roles)
        register_procedure_provider(library.list_procedures)
