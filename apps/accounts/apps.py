"""Registers the app, and lists in `ready()` what other apps call back into this one."""

from django.apps import AppConfig


class AccountsConfig(AppConfig):
    """The accounts app."""

    name = "apps.accounts"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        """List what other apps call back into this one, and when; models can be imported only now."""
        from apps.accounts import lifecycle, mfa_policy, sessions
        from apps.accounts.dual_control import when_agreed
        from apps.accounts.people import duplicate_accounts, invitations
        from apps.accounts.people.people_picker import people, people_and_invited
        from apps.accounts.permission_codes import SEE_INTERNAL
        from apps.accounts.permissions import may_somewhere
        from apps.accounts.pickers.registry import offer_picker
        from apps.accounts.roles import changes, directory_groups
        from apps.accounts.sign_in import audit
        from apps.periodic_tasks import register_periodic_task
        from apps.timeline.live import stream

        # Live pages: every open stream asks every two seconds whether what it was opened with is still valid.
        stream.ADMISSIONS[sessions.SESSION] = sessions.living_sessions
        stream.ADMISSIONS[sessions.TOKEN] = sessions.living_tokens

        # Pickers: what forms let people choose from.
        offer_picker("people", people, to=lambda person: may_somewhere(person, SEE_INTERNAL))
        offer_picker("people-and-invited", people_and_invited, to=lambda person: may_somewhere(person, SEE_INTERNAL))

        # Controls: what is done once somebody else has agreed to it.
        when_agreed(mfa_policy.RELEASE, mfa_policy.release_agreed)
        when_agreed("role.give", lifecycle.give_agreed)
        when_agreed("person.reactivate", lifecycle.reactivate_agreed)
        when_agreed("person.apart", duplicate_accounts.apart_agreed)
        when_agreed("role.change", changes.change_agreed)
        when_agreed("role.grant", changes.grant_agreed)
        when_agreed("role.substitutes", changes.substitutes_agreed)
        when_agreed("group.map", directory_groups.map_agreed)

        register_periodic_task("audit failed sign-ins", audit.tell_failures, interval_seconds=2)
        register_periodic_task("send bulk invitations", invitations.send_due, interval_seconds=5)
