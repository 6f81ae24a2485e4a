"""Registers the app, and lists in `ready()` what other apps call back into this one."""

from functools import partial

from django.apps import AppConfig


class RollbacksConfig(AppConfig):
    """The rollbacks app."""

    name = "apps.rollbacks"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        """List what other apps call back into this one, and when; models can be imported only now."""
        self._after_questions()
        self._after_webhooks()
        self._periodically()
        self._on_pages()

    def _after_questions(self) -> None:
        """Questions: when the last vote decides one of them, or its time is up."""
        from apps.approvals.requests.lifecycle import when_decided
        from apps.rollbacks import lifecycle, paused_runs, step_questions
        from apps.rollbacks.engine import step_approvals
        from apps.rollbacks.interventions import results
        from apps.rollbacks.planning import approval_rules

        when_decided(
            lifecycle.KIND,
            granted=lifecycle.start,
            rejected=lifecycle.reject,
            expired=lifecycle.expire,
            consumes=False,  # the start's own trigger counts the votes
            alone=True,
        )
        for kind in approval_rules.KINDS:
            when_decided(
                kind,
                granted=step_approvals.grant,
                rejected=step_approvals.reject,
                expired=step_approvals.expire,
                facts=step_approvals.facts,
            )
        when_decided(step_questions.RESUME, granted=lifecycle.resume_as_agreed, facts=paused_runs.facts)
        when_decided(step_questions.SKIP, granted=results.skip, facts=results.facts)
        when_decided(step_questions.ADOPT, granted=results.adopt, facts=results.facts)
        when_decided(step_questions.RETRY, granted=results.send_again, facts=results.facts)

    def _after_webhooks(self) -> None:
        """Webhooks: once for each signed delivery, in the transaction that takes it."""
        from apps.providers.connections.webhooks import hook_received
        from apps.rollbacks import wake

        hook_received.connect(wake.hear)

    def _periodically(self) -> None:
        """Periodic work: every worker, each so many seconds."""
        from apps.periodic_tasks import register_periodic_task
        from apps.rollbacks import events, step_questions
        from apps.rollbacks.engine import drift_watch, step_approvals
        from apps.rollbacks.lease import spool
        from apps.rollbacks.planning import approval_rules
        from apps.rollbacks.verification import follow_up_checks, row_count_baselines
        from apps.timeline.anchors import writer

        register_periodic_task("withdraw obsolete step approvals", step_questions.withdraw_settled, interval_seconds=3)
        register_periodic_task(
            "withdraw outdated approval requests", approval_rules.withdraw_outdated, interval_seconds=3
        )
        register_periodic_task(
            "fail steps with withdrawn approvals", step_approvals.refuse_taken_back, interval_seconds=3
        )
        register_periodic_task("import spooled outcomes", spool.bring_in, interval_seconds=5)
        register_periodic_task("run follow-up checks", follow_up_checks.ask_due, interval_seconds=5)
        register_periodic_task("detect drift after runs", drift_watch.watch_finished, interval_seconds=30)
        register_periodic_task("count production rows", row_count_baselines.count_due, interval_seconds=60)
        # Registered here because the end of a run is anchored immediately, and only this app knows those event kinds.
        register_periodic_task(
            "anchor the audit log",
            partial(writer.anchor_due, [kind.name for kind in events.ENDS]),
            interval_seconds=writer.TICK_SECONDS,
        )

    def _on_pages(self) -> None:
        """Pages: the incident's next step, outlook and chart, what is due, freezes, the gate, and a run's live page."""
        from apps.accounts.people.erasure import hinder_erasure
        from apps.accounts.permission_codes import PROPOSE
        from apps.accounts.permissions import may_somewhere
        from apps.accounts.pickers.registry import offer_picker
        from apps.deployments.freezes import held_runs
        from apps.deployments.production import live_sync
        from apps.deployments.releases import gate
        from apps.incidents import next_step
        from apps.incidents.page import chart
        from apps.rollbacks import contributions, events
        from apps.rollbacks.advice.questions import judged_while_declared
        from apps.rollbacks.views import fitting_playbooks, run_page
        from apps.timeline.live import stream

        next_step.offer_next_step(contributions.next_step)
        next_step.offer_outlook(contributions.outlook)
        next_step.offer_promises(contributions.playbook_reviews)
        next_step.offer_judgement(judged_while_declared)
        next_step.keep_open(contributions.what_is_still_on)
        chart.mark(events.STARTED.name, "Approved", outside="Rollback approved")
        chart.mark(events.BEGUN.name, "Rollback sent", short="Sent", dotted=True, outside="Going back")
        chart.mark(events.SUCCEEDED.name, "Done", outside="Done")
        offer_picker("fitting-playbooks", fitting_playbooks.picker, to=lambda person: may_somewhere(person, PROPOSE))
        held_runs.offer(contributions.held_runs)
        hinder_erasure(contributions.run_that_names)
        live_sync.offer_cause(contributions.cause_of)
        gate.offer_check(contributions.a_fix_goes_first)
        stream.register("rollback", concerns=run_page.concerns, render=run_page.fragments)
