"""Registers the app, and lists in `ready()` what other apps call back into this one."""

from django.apps import AppConfig


class PlaybooksConfig(AppConfig):
    """The playbooks app."""

    name = "apps.playbooks"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        """List what other apps call back into this one, and when; models can be imported only now."""
        from apps.accounts.people.erasure import forget_with_person
        from apps.accounts.permission_codes import SEE_INTERNAL
        from apps.accounts.permissions import may_somewhere
        from apps.accounts.pickers.registry import offer_picker
        from apps.accounts.roles.unfilled import offer_needs
        from apps.approvals.requests.lifecycle import when_decided
        from apps.approvals.rules.procedures import procedures_come_from
        from apps.deployments.plans import plans_come_from
        from apps.playbooks import library, lifecycle, pickers, review, shipped
        from apps.playbooks.editor import unsaved
        from apps.providers.connections.allowed_queries import questions_come_from
        from apps.timeline.audit_log import event_recorded

        # Questions: when the last vote decides one of them.
        when_decided(review.KIND, granted=lifecycle.when_publication_is_granted, facts=review.facts)

        # Events: after the commit of each one. A new environment gets the shipped playbooks.
        event_recorded.connect(shipped.listen, dispatch_uid="playbooks.shipping")

        # Pickers: what forms let people choose from.
        offer_picker("playbooks", pickers.playbooks, to=lambda person: may_somewhere(person, SEE_INTERNAL))
        looking_back = pickers.playbooks_of_all_times
        offer_picker("playbooks-of-all-times", looking_back, to=lambda person: may_somewhere(person, SEE_INTERNAL))

        # Databases are asked by hand only what a published playbook asks.
        questions_come_from(library.texts)

        # People: what goes with somebody who is erased.
        forget_with_person(unsaved.forget_all)

        # Pages: the roles that nobody can fill, the approval rules, and the way back of a service.
        offer_needs(library.needs)
        procedures_come_from(library.procedures)
        plans_come_from(exists=library.exists, fitting=library.fitting_slugs)
