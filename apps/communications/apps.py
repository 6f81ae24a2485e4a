"""Registers the app, and lists in `ready()` what other apps call back into this one."""

from django.apps import AppConfig


class CommunicationsConfig(AppConfig):
    """The communications app."""

    name = "apps.communications"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        """List what other apps call back into this one, and when; models can be imported only now."""
        self._after_questions()
        self._after_events()
        self._periodically()
        self._on_pages()
        self._when_somebody_is_erased()

    def _after_questions(self) -> None:
        """Questions: when the last vote decides one of them, and how people hear of them."""
        from apps.approvals.requests.lifecycle import when_decided
        from apps.approvals.requests.reminders import offer_ways
        from apps.communications.maintenance import approval as maintenance_approval
        from apps.communications.notifications import dispatcher, reachability
        from apps.communications.updates import approval

        when_decided(approval.KIND, granted=approval.grant, facts=approval.facts)
        when_decided(maintenance_approval.KIND, granted=maintenance_approval.grant, facts=maintenance_approval.facts)
        offer_ways(dispatcher.ways_to_ask_again, reachability.unreached)

    def _after_events(self) -> None:
        """Events once they are committed; webhooks once for each delivery, in the transaction that takes it."""
        from apps.communications.chat import buttons, role_mentions
        from apps.communications.notifications import dispatcher, phone_reports
        from apps.communications.subscribers import mailing
        from apps.providers.connections.webhooks import hook_received
        from apps.rollbacks.planning import approved_plan
        from apps.timeline.audit_log import event_recorded

        approved_plan.offer_calls(role_mentions.called_by_step)  # whom “@role” calls in the messages of runs
        event_recorded.connect(dispatcher.listen, dispatch_uid="communications.telling")
        hook_received.connect(buttons.hear, dispatch_uid="communications.pressing")
        hook_received.connect(mailing.hear, dispatch_uid="communications.mailing")
        hook_received.connect(phone_reports.hear, dispatch_uid="communications.calling")

    def _periodically(self) -> None:
        """Periodic work: every worker, each so many seconds."""
        from apps.communications.chat import live_messages
        from apps.communications.notifications import alarms, delivery, follow_up_alerts, run_news, stopped_runs
        from apps.communications.subscribers import maintenance_news, subscriptions
        from apps.periodic_tasks import register_periodic_task

        register_periodic_task("deliver notifications", delivery.deliver_due, interval_seconds=2)
        register_periodic_task("update live chat messages", live_messages.keep_true, interval_seconds=2)
        register_periodic_task("page on-call responders", alarms.page_on_call, interval_seconds=3)
        register_periodic_task("announce run progress", run_news.tell, interval_seconds=2)
        register_periodic_task("notify about stopped runs", stopped_runs.call_people, interval_seconds=2)
        register_periodic_task("warn of failed follow-up checks", follow_up_alerts.warn, interval_seconds=5)
        register_periodic_task("announce maintenance", maintenance_news.tell_of_maintenance, interval_seconds=5)
        register_periodic_task("delete unconfirmed subscribers", subscriptions.tidy, interval_seconds=600)

    def _on_pages(self) -> None:
        """Pages: live ones, the profile, what is due in the organisation, and what was promised about an incident."""
        from apps.accounts.people.pages import add_to_profile
        from apps.communications.chat import accounts
        from apps.communications.notifications import reachability
        from apps.communications.status_page import live, shared_links
        from apps.communications.updates import playbook_words, posting
        from apps.incidents.commitments import offer_pledges
        from apps.incidents.next_step import offer_promises, offer_reminder
        from apps.timeline.live import stream

        stream.register(live.NEWEST_FIRST, concerns=live.concerns, render=live.newest_first, moves=live.goes_on)
        stream.register(live.OLDEST_FIRST, concerns=live.concerns, render=live.oldest_first, moves=live.goes_on)
        stream.ADMISSIONS[live.LINK] = shared_links.living_keys

        add_to_profile("communications/_reached.html", reachability.of_person)
        add_to_profile("communications/_chat_accounts.html", accounts.on_profile)
        offer_promises(posting.next_updates)
        offer_reminder(posting.nobody_told)
        offer_pledges(posting.pledges)
        offer_pledges(playbook_words.pledges)

    def _when_somebody_is_erased(self) -> None:
        """People: what goes with somebody who is erased."""
        from apps.accounts.people.erasure import forget_with_person
        from apps.communications.notifications import erasure

        forget_with_person(erasure.forget)
