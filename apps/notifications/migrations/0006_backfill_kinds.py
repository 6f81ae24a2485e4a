"""Store the kind of the notifications that versions up to 0.9.0 queued. Their deduplication keys identify it."""

from django.db import migrations, models

BACKFILL_SQL = """
UPDATE communications_notice SET kind = CASE split_part(reason, ':', 1)
    WHEN 'alarm' THEN 'alert'
    WHEN 'break-glass' THEN 'break_glass'
    WHEN 'break-glass-upgrade' THEN 'break_glass'
    WHEN 'certificate-expiry' THEN 'certificate_expiry'
    WHEN 'channel' THEN 'channel_card'
    WHEN 'corrected' THEN 'pager_update'
    WHEN 'deployment-blocked' THEN 'blocked_deployment'
    WHEN 'did-not-help' THEN 'run_warning'
    WHEN 'ended' THEN 'run_outcome'
    WHEN 'failure-ended' THEN 'failure_end'
    WHEN 'incident' THEN 'thread_root'
    WHEN 'incident-outcome' THEN 'incident_outcome'
    WHEN 'made-worse' THEN 'run_warning'
    WHEN 'not-well' THEN 'run_warning'
    WHEN 'outage' THEN 'failure_report'
    WHEN 'portal-problem' THEN 'portal_problem'
    WHEN 'rollout-stuck' THEN 'failure_report'
    WHEN 'runner-outage' THEN 'runner_outage'
    WHEN 'signed-out' THEN 'signed_out_checks'
    WHEN 'stopped' THEN 'stopped_run'
    WHEN 'subscribers' THEN 'subscriber_email'
    WHEN 'subscription' THEN 'subscription_confirmation'
    WHEN 'token-expiry' THEN 'token_expiry'
    WHEN 'trigger-met' THEN 'failure_report'
    WHEN 'unreachable' THEN 'failure_report'
    WHEN 'verification-failed' THEN 'failure_report'
    WHEN 'worse' THEN 'failure_report'
    ELSE 'other' END
 WHERE kind = ''
"""


class Migration(migrations.Migration):
    dependencies = [("notifications", "0005_kinds_and_quotas")]
    operations = [
        migrations.AlterField(
            "notification", "kind", models.CharField(max_length=32, default="other", db_default="other")
        ),
        migrations.RunSQL([BACKFILL_SQL], migrations.RunSQL.noop),
    ]
