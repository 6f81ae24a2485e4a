"""Registers the app, and lists in `ready()` what other apps call back into this one."""

from django.apps import AppConfig


class ApprovalsConfig(AppConfig):
    """The approvals app."""

    name = "apps.approvals"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        """List what other apps call back into this one, and when; models can be imported only now."""
        from apps.accounts.dual_control import agreement_comes_from, when_agreed
        from apps.accounts.permission_codes import SEE_INTERNAL
        from apps.accounts.permissions import may_somewhere
        from apps.accounts.pickers.registry import offer_picker
        from apps.accounts.roles.unfilled import offer_needs
        from apps.approvals import control_changes, rule_lifecycle
        from apps.approvals.break_glass import lifecycle as break_glass
        from apps.approvals.requests import expiry, lapsed_votes
        from apps.approvals.requests.lifecycle import when_decided
        from apps.approvals.rules import deciders, needed_roles, standard_rules
        from apps.periodic_tasks import register_periodic_task
        from apps.timeline.audit_log import event_recorded

        # Events: after the commit of each one. A new organisation gets the rules that everybody starts with; whoever
        # leaves frees their seats.
        event_recorded.connect(standard_rules.listen, dispatch_uid="approvals.standard_rules")

        event_recorded.connect(lapsed_votes.listen, dispatch_uid="approvals.lapsed_votes")

        # Pickers: what forms let people choose from.
        offer_picker("deciders", deciders.picker, to=lambda person: may_somewhere(person, SEE_INTERNAL))

        # Pages: the list of roles that are needed and that nobody can fill.
        offer_needs(needed_roles.needs)

        # Controls: who asks one more person about what loosens them, and what follows when that person agrees.
        agreement_comes_from(control_changes.ask_another, control_changes.waiting_about)
        when_decided(control_changes.KIND, granted=control_changes.grant, facts=control_changes.facts)
        when_agreed("rule.make", rule_lifecycle.make_agreed)
        when_agreed("rule.change", rule_lifecycle.change_agreed)
        when_agreed("rule.retire", rule_lifecycle.retire_agreed)
        when_agreed("break_glass.allow", break_glass.allow_agreed)

        register_periodic_task("expire approval requests", expiry.close_overdue, interval_seconds=5)
