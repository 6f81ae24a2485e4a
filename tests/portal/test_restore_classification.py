"""Every kind of event and credential is reapplied by a restore, listed for review, or known to be harmless."""

import re
from collections import Counter

from django.apps import apps
from django.db.models import Model

from apps.portal.backup.revocations import kinds
from apps.portal.backup.revocations.credentials import PERMANENT_ENDS
from apps.portal.backup.revocations.redaction import KEPT_FIELDS_BY_MODEL
from apps.portal.backup.revocations.snapshot import FIELDS_BY_MODEL
from apps.timeline.event_kinds import EVENT_KINDS

HARMLESS_KINDS_BY_REASON = {
    "They grant, create or lift something, so losing them leaves less access": """
        alert_rule.made baseline.approved baseline.reviewed break_glass.allowed break_glass.opened break_glass.upgraded
        break_glass.used chat_account.linked connection.created connection.credentials_released deployment.marked_good
        deployment.pages_accepted deployment.redeployment_allowed deployment.rollback_mark_withdrawn
        deployment.verification_restored device.added drill_calendar.shared environment.given_back environment.restored
        environment.fix_block_lifted
        environment.unpinned freeze.cancelled freeze.global_lift_approved freeze.lifted freeze.lifting_asked
        freeze.schedule_lifted group.mapped incident.reassessment_confirmed incident.suspect_cleared
        invite_link.approved invite_link.copied link.shared organisation.created person.added
        person.sign_in_tied person.told_apart playbook.file_restored playbook.offered_again playbook.unlinked
        pre_approval.resumed production.released production.separated question.agreed_beforehand question.approved
        question.confirmed question.granted question.requester_confirmed question.vote_moved readiness.overridden
        redeployment_requirement.removed release.verified role.created runner.created
        schema_exemption.recorded second_factor.released service.created service.restored standing_agreement.given
        status_page.opened token.created watch.begun webhook.created webhook.enabled
    """,
    "Any restriction has an event of its own, which is reapplied or reviewed": """
        control.changed deployment.smoke_test_finished incident.commander_access_revoked incident.commander_deactivated
        incident.commander_unassigned incident.duplicate_added incident.resolved_anyway playbook.force_pushed
        playbook.pushed pre_approval.reissued rollback.paused rollback.rejected rollback_group.rejected
        runner.local_rollback_reported status_page.emails_disabled
    """,
    "A restore signs everyone out": """
        person.sessions_ended person.signed_out person.signed_out_by_service
    """,
    "The portal repeats them, from a stored deadline or when it is prepared": """
        playbook.shipped pre_approval.expired question.expired rollback.expired rollback_group.expired rule.shipped
    """,
    "They are a restore's own records, which the next restore derives again or repeats": """
        restore.changes_skipped restore.review_required restore.revocation_reapplied restore.revocation_skipped
    """,
    "They are the progress of a run. A restore freezes rollbacks and stops every run": """
        rollback.adoption_asked rollback.agreement_asked rollback.approved rollback.attempt_ended
        rollback.attempt_intended rollback.authorised rollback.compensation_started rollback.credentials_accepted
        rollback.drifted rollback.found_ineffective rollback.held_by_freeze rollback.held_by_reach rollback.helped
        rollback.holding_begun rollback.holding_interrupted rollback.left_unassessed rollback.loss_accepted
        rollback.nobody_called rollback.partly_helped rollback.people_asked_again rollback.people_called
        rollback.person_needed rollback.proof_failed rollback.proof_passed rollback.proof_seen rollback.proof_superseded
        rollback.proof_unknown rollback.proposed rollback.queued rollback.regression_ended rollback.repeat_agreed
        rollback.repeat_asked rollback.resumed rollback.resumption_asked rollback.retry_asked rollback.risk_accepted
        rollback.rows_counted rollback.rows_not_counted rollback.skip_asked rollback.step_accepted rollback.step_adopted
        rollback.step_agreed rollback.step_already_so rollback.step_done_by_person rollback.step_failed
        rollback.step_passed_over rollback.step_put_back rollback.step_refused rollback.step_reported rollback.step_seen
        rollback.step_skipped rollback.step_started rollback.step_succeeded rollback.taken_up rollback.target_tried
        rollback.target_recovered
        rollback.roll_forward_assessed
        rollback.undo_accepted rollback.undo_assessed rollback_group.approved rollback_group.continued
        rollback_group.failed rollback_group.operator_needed rollback_group.proposed rollback_group.resumed
        rollback_group.stage_started rollback_group.state_changed rollback_group.succeeded
    """,
    "They are settings that decide neither access nor what may change production": """
        chat_group.named environment.outage_notifications_changed environment.renamed loudness.changed
        organisation.time_zone_changed organisation.working_days_changed person.renamed release_window.cancelled
        release_window.planned service.renamed severity.defined status_page.logo_changed targets.changed
    """,
    "They record an observation, a message, a request or work, and restrict nothing": """
        access.reviewed alarm.judged alarm.raised alert.changed alert.ended alert.late alert.suppressed alert.told
        break_glass.confirmed break_glass.declined channel.failed channel.recovered chat_channel.created
        chat_channel.failed checklist.item_added checklist.item_closed checklist.item_closed_outside checklist.item_done
        checklist.item_ruled_out checklist.item_undone checklist.opened checklist.task_assigned clock.confirmed
        clock.corrected clock.jumped
        connection.asked connection.checked connection.contract_checked connection.test_switch_requested
        counterpart.named debt.acknowledged debt.missed debt.owed deed.refused demo_account.switched deployment.blocked
        deployment.confirmed deployment.merged deployment.redeployment_asked deployment.reference_changed
        deployment.registered deployment.rollout_stalled deployment.seen_live deployment.served_after_run
        deployment.smoke_test_started deployment.verification_requested deployment.went_live drill.held drill.moved
        drill.planned drill.skipped drill.started environment.certificate_expiry_detected environment.errors_fallen
        environment.errors_risen environment.host_status_changed environment.queried environment.requested
        environment.logs_viewed
        environment.schema_status_changed environment.targets_changed failure.checks_signed_out failure.closed
        failure.reported file.taken group.not_followed group.not_told hook.received incident.data_loss_announced
        incident.declared incident.failure_detected incident.files_added incident.firing_alerts_overridden
        incident.identified incident.investigation_resumed incident.local_rollback_linked incident.monitored
        incident.noted incident.recalled incident.recovered incident.recovery_begun incident.recovery_halted
        incident.relapsed incident.reopened incident.source_alert_recorded incident.unhealthy_environment_accepted
        maintenance.announced notice.delivered notice.given_up notice.sent_blindly page.acknowledged
        page.answered_by_command page.cancelled page.exhausted page.externally_acknowledged page.resolved page.routed
        page.sent page.unanswered page.unassigned page.undelivered
        person.deactivation_failed person.sign_in_failed person.signed_in
        playbook.confirmed playbook.draft_changed playbook.draft_discarded playbook.drafted playbook.imported
        playbook.revision_restored postmortem.begun postmortem.edits_discarded postmortem.published
        postmortem.review_requested postmortem.reviewed postmortem.revised pre_approval.expiry_announced question.asked
        question.asked_again question.overdue question.rung_reached readiness.changed record.exported
        release.left_unverified runner.disconnected runner.inventory_changed runner.late_result_received
        runner.found_outdated runner.reconnected runner.upgraded subscribers.mailed subscribers.notified
        update.data_loss_written update.overdue update.posted update.promised
        update.proposed user_report.taken watch.proposed watch.refused watch.waited
        watch.unknown_migrations_announced way.chosen webhook.requeued
        webhook.tested
    """,
}

SECRET_FIELD_RE = re.compile(r"secret|token|password|credential|cipher|encrypted|nonce|^key$|_key$")
END_FIELD_RE = re.compile(
    r"^(revoked|ended|retired|removed|erased|withdrawn|cancelled|archived|disabled|deleted|used|consumed)_at$"
    r"|^(is_)?(active|retired|deleted|disabled|revoked)$"
)
REAPPLIED_MODELS = {
    *(end.model._meta.label for end in PERMANENT_ENDS),
    "accounts.Person",
    "accounts.User",
    "approvals.Rule",  # a waiver; other rules are reviewed
    "mfa.Authenticator",
    "notifications.DeviceCredential",  # deleted with its device
    "sessions.Session",  # all are deleted
    "usersessions.UserSession",
    "webhooks.WebhookEndpoint",
}
# By the event that gets the Review line.
REVIEWED_MODELS = {
    "accounts.ScimUser": "person.deprovisioned",
    "approvals.Vote": "question.vote_withdrawn",
    "databases.SchemaExemption": "schema_exemption.revoked",
    "deployments.Environment": "environment.archived",
    "deployments.MonitoringHeaders": "environment.changed",
    "deployments.Service": "service.archived",
    "deployments.ServiceComponent": "service.changed",
    "detection.AlertRule": "alert_rule.retired",
    "detection.Watch": "watch.ended",
    "drills.Drill": "drill.cancelled",
    "incidents.Client": "client.named",
    "playbooks.Playbook": "playbook.retired",
    "status_pages.Maintenance": "maintenance.cancelled",
}
HARMLESS_MODELS_BY_REASON = {
    "The portal stores no rows in them": "account.EmailConfirmation socialaccount.SocialApp socialaccount.SocialToken",
    "It expires, and works only while no organisation exists": "accounts.SetUpLink",
    "Only the worker that queued a job can let it start": "providers.RunnerJob",
    "They only refer to a token": "accounts.IdempotentResponse accounts.ScimDirectory",
    "Their key identifies or deduplicates something, and is no credential": """
        checklists.Checklist databases.SchemaBaseline databases.SchemaSource deployments.Release detection.Alert
        detection.PageRequest health.Failure notifications.ChannelFailure notifications.Notification paging.Page
        rollbacks.Attempt rollbacks.KnownKeys rollbacks.RowCount
    """,
    "They are periods that grant nothing": "deployments.LivePeriod deployments.ReleaseWindow",
}


def split_names(names_by_reason: dict[str, str]) -> list[str]:
    return [name for names in names_by_reason.values() for name in names.split()]


def has_secret_or_end(model: type[Model]) -> bool:
    names = [field.name for field in model._meta.concrete_fields]
    is_authenticator = model._meta.label == "mfa.Authenticator"  # its secret is in `data`
    return is_authenticator or any(SECRET_FIELD_RE.search(name) or END_FIELD_RE.search(name) for name in names)


def test_every_event_kind_is_classified_once() -> None:
    counts = Counter(kind.name for kind in (*set(kinds.REAPPLIED_KINDS), *kinds.REVIEWED_KINDS))
    counts.update(split_names(HARMLESS_KINDS_BY_REASON))
    names = [name for name in EVENT_KINDS if not name.startswith("test.")]  # other tests register their own
    assert sorted(set(names) - set(counts)) == [], (
        "If a restore that loses this event would lift a restriction, add it to "
        "apps/portal/backup/revocations/kinds.py. Otherwise add it to HARMLESS_KINDS_BY_REASON."
    )
    assert counts == Counter(names)


def test_every_model_with_a_secret_or_an_end_is_classified_once() -> None:
    labels = [model._meta.label for model in apps.get_models() if has_secret_or_end(model)]
    counts = Counter([*REAPPLIED_MODELS, *REVIEWED_MODELS, *split_names(HARMLESS_MODELS_BY_REASON)])
    assert sorted(set(labels) - set(counts)) == [], (
        "A restore would bring back its ended rows or older secrets. Reapply those in apps/portal/backup/revocations, "
        "or list the model above as reviewed or harmless."
    )
    assert counts == Counter(labels)
    assert {EVENT_KINDS[name] for name in REVIEWED_MODELS.values()} <= set(kinds.REVIEWED_KINDS)


def test_permanent_ends_are_saved_and_kept() -> None:
    for end in PERMANENT_ENDS:
        assert end.event_kind in kinds.REAPPLIED_KINDS
        assert end.field in set(FIELDS_BY_MODEL[end.model]) & set(KEPT_FIELDS_BY_MODEL[end.model])


def test_history_keeps_no_secret_field() -> None:
    names = {name for fields in KEPT_FIELDS_BY_MODEL.values() for name in fields}
    assert "revoked_at" in names
    assert [name for name in names if SECRET_FIELD_RE.search(name) or name in {"data", "uid", "email"}] == []
