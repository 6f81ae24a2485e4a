"""Registers the app, and lists in `ready()` what other apps call back into this one."""

from django.apps import AppConfig


class DeploymentsConfig(AppConfig):
    """The deployments app."""

    name = "apps.deployments"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        """List what other apps call back into this one, and when; models can be imported only now."""
        from apps.accounts.dual_control import when_agreed
        from apps.accounts.permission_codes import SEE
        from apps.accounts.permissions import may_somewhere
        from apps.accounts.pickers.registry import offer_picker
        from apps.approvals.requests.lifecycle import when_decided
        from apps.deployments import lifecycle, permissions, pickers
        from apps.deployments.freezes import held_runs, lifting, shared_accounts
        from apps.deployments.production import account_history, host_watch, shared_connections
        from apps.deployments.releases import redeployment
        from apps.deployments.targets import probe as target_probe
        from apps.periodic_tasks import register_periodic_task
        from apps.providers.connections.changes import offer_around, offer_remarks
        from apps.providers.connections.webhooks import hook_received

        # Questions: when the last vote decides one of them. Lifting counts the votes itself, once it holds the
        # organisation.
        when_decided(lifting.LIFT, granted=lifting.when_lifting_is_granted, facts=held_runs.facts, consumes=False)
        when_decided(redeployment.KIND, granted=redeployment.grant, facts=redeployment.facts)

        # Connections: what production has reached is remembered, freezes follow, and their pages say where they lead.
        offer_around(shared_accounts.around_a_change)
        offer_remarks(shared_connections.remarks)

        # Pickers: what forms let people choose from.
        offer_picker("services", pickers.services, to=lambda person: may_somewhere(person, SEE))
        offer_picker("environments", pickers.environments, to=lambda person: may_somewhere(person, SEE))
        offer_picker("places", pickers.places, to=lambda person: may_somewhere(person, SEE))
        offer_picker("places-to-freeze", pickers.places_to_freeze, to=permissions.may_freeze_somewhere)
        offer_picker("releases", pickers.releases, to=permissions.may_see_releases)

        # Webhooks: a host that reports something is asked at once what is live.
        hook_received.connect(host_watch.hear, dispatch_uid="deployments.host_watch")

        # Controls: what is production no longer, once somebody else has agreed.
        when_agreed(account_history.RELEASE, account_history.release_agreed)
        when_agreed(lifecycle.OTHER_KIND, lifecycle.change_kind_agreed)

        register_periodic_task("poll hosting providers", host_watch.look_due, interval_seconds=2)
        register_periodic_task("probe rollback targets", target_probe.probe_due, interval_seconds=15)
