"""Manual fallback instructions for each automated action, for use while the portal is unavailable."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any

# `{parameter}` is replaced with the step's parameter. Text in backticks is typed verbatim.
MANUAL_INSTRUCTIONS: Mapping[str, str] = {
    "hosting.rollback": "Type `vercel rollback {deployment}`. Or in Vercel: the project → Deployments → {deployment} → "
    "“…” → Instant Rollback → confirm. "
    "In Kubernetes: kubectl rollout undo deployment/NAME --to-revision={deployment}. "
    "With Argo Rollouts: kubectl argo rollouts abort NAME, then undo NAME --to-revision={deployment}.",
    "hosting.promote": "Type `vercel promote {deployment}`. Or in Vercel: Deployments → {deployment} → “…” → Promote. "
    "In Kubernetes: kubectl rollout undo deployment/NAME --to-revision={deployment}.",
    "hosting.restart": "Type `kubectl rollout restart deployment/NAME`.",
    "hosting.scale": "Type `kubectl scale deployment/NAME --replicas={replicas}`.",
    "hosting.put_configuration_back": "Type `kubectl apply` with the earlier file of {configuration}.",
    "hosting.pause_rollout": "Type `kubectl rollout pause deployment/NAME`.",
    "hosting.resume_rollout": "Type `kubectl rollout resume deployment/NAME`.",
    "hosting.switch_alias": "Type `vercel alias set {deployment} {alias}`.",
    "hosting.redeploy": "Type `vercel redeploy {deployment}`. Or in Vercel: {deployment} → “…” → Redeploy.",
    "hosting.build": "Type `vercel deploy --prod --skip-domain` on the branch {branch}. Nobody gets it yet.",
    "hosting.promote_build": "Type `vercel promote` with the deployment that was built just before.",
    "hosting.hold_releases": "In Vercel: Settings → Environments → Production. Switch off “Auto-assign Custom "
    "Production Domains”.",
    "hosting.cut_off_pages": "In Vercel: Settings → Advanced → Skew Protection. End it for older deployments.",
    "hosting.stop_rolling_release": "In Vercel: the project → Rolling Release → Abort.",
    "hosting.continue_rolling_release": "In Vercel: the project → Rolling Release → Approve the next stage.",
    "hosting.finish_rolling_release": "In Vercel: the project → Rolling Release → Complete.",
    "hosting.put_variable_back": "In Vercel: Settings → Environment Variables → {variable} → Edit. "
    "Put in the value from before the change, and save.",
    "hosting.maintenance_on": "In Vercel: the project → Redirects. Lead everything (`/*`) to {page} with a 307.",
    "hosting.maintenance_off": "In Vercel: take away the redirect to the maintenance page.",
    "hosting.pause": "In Vercel: Settings → General → Pause Project.",
    "hosting.unpause": "In Vercel: Settings → General → Resume Service.",
    "flags.flags_off": "In the flag system, for this environment, turn off each of: {flags}.",
    "flags.flags_on": "In the flag system, for this environment, turn on each of: {flags}.",
    "flags.restore_targeting": "In LaunchDarkly: {flags} → History. Put the targeting back to what it was before.",
    "flags.annotation": "In PostHog: Data management → Annotations → New: {text}",
    "cache.delete_prefix": "Type `redis-cli --scan --pattern '{prefix}*' | xargs redis-cli unlink`.",
    "cache.flush": "Type `redis-cli flushdb`. Everything in it is gone.",
    "cache.backup": "In Upstash: the database → Backups → Create: {name}",
    "code.create_branch": "Type `git push origin {source}:refs/heads/{branch}`.",
    "code.revert_pull_request": "In GitHub: pull request {pull_request} → Revert → Create pull request.",
    "code.restore_branch": "On the branch {branch} type `git restore --source {commit} :/`, commit, and push.",
    "code.open_pull_request": "In GitHub: Pull requests → New, from {branch}: {title}",
    "code.merge_pull_request": "In GitHub: open the pull request, wait for its checks, press Merge.",
    "code.keep_branch": "Type `git push origin origin/main:refs/heads/kept-before-rollback`.",
    "code.reset_branch": "Type `git push --force-with-lease origin {commit}:main`. Commits after it leave the branch.",
    "code.dispatch_workflow": "In GitHub: Actions → {workflow} → Run workflow. Wait until it is green.",
    "code.dispatch_unmarked": "In GitHub: Actions → {workflow} → Run workflow. Wait until it is green.",
    "code.deployment_status": "Nothing to do: GitHub's list of deployments says {state} later.",
    "code.roll_back_environment": "In GitLab: Operate → Environments → {environment} → the release before → Roll back.",
    "code.freeze": "In GitHub: Settings → Rules → New ruleset for the production branch: restrict updates.",
    "code.lift_freeze": "In GitHub: Settings → Rules. Delete the ruleset that restricts updates.",
    "database.run": "Run the team's command `{command}` where it is installed.",
    "database.run_script": 'Type `psql "$DATABASE_URL" -1 -v ON_ERROR_STOP=1` and paste: {script}',
    "database.run_seen_script": 'Type `psql "$DATABASE_URL" -1 -v ON_ERROR_STOP=1` and paste: {script}',
    "database.copy_tables": 'Keep a copy of {tables}: `pg_dump "$DATABASE_URL" -t TABLE -f copy.sql` for each.',
    "database.restore": "In Neon: Backup & Restore → the branch → to {time}. Keep the state before under a name.",
    "database.restore_preserved": "In Neon: Backup & Restore → the branch → from the branch {preserved}.",
    "database.safety_copy": "In Neon: Branches → New branch from the current state. Name it for this rollback.",
    "database.preview_restore": "In Neon: Branches → New branch {name}, from an earlier time. Look at the data there.",
    "database.delete_preview": "In Neon: Branches → {name} → Delete.",
    "database.create_restore_point": "Make a dump first: `supabase db dump --linked -f {name}.sql`.",
    "database.restore_to_time": "In Supabase: Database → Backups → Point in time → {time}. Do not interrupt it.",
    "database.restore_backup": "In Supabase: Database → Backups → Scheduled → {backup} → Restore. Do not interrupt it.",
    "database.restore_to_point": "In Supabase: Database → Backups → {name} → Restore. Do not interrupt it.",
    "data.counts": "Before the first step and again now: `select count(*) from TABLE` for each of {tables}. Compare.",
    "backend.redeploy": "Type `git checkout {commit}` and `npx convex deploy`.",
    "backend.export_snapshot": "Type `npx convex export --prod --path before-the-rollback.zip`.",
    "backend.import_snapshot": "Type `npx convex import --prod --replace-all FILE`: the file of snapshot {snapshot}.",
    "backend.run": "Run the team's command `{command}` where it is installed.",
    "chat.post": "Write in {channel}: {text}",
    "chat.reply": "Answer in the thread of the rollback: {text}",
    "chat.update": "Change the message about the rollback: {text}",
    "paging.trigger": "Call whoever is on call, or in PagerDuty: New Incident: {summary}",
    "paging.acknowledge": "In PagerDuty: the incident → Acknowledge.",
    "paging.resolve": "In PagerDuty: the incident → Resolve.",
    "paging.note": "In PagerDuty: the incident → Add note: {content}",
    "paging.request_responders": "In PagerDuty: the incident → Add responders: {message}",
    "paging.status_update": "In PagerDuty: the incident → Post status update: {message}",
    "status.create": "On the status page: New incident “{name}”: {body}",
    "status.update": "On the status page: update the incident: {body}",
    "status.resolve": "On the status page: resolve the incident: {body}",
    "status.component_status": "On the status page: set {component} to {status}.",
    "backend.pause": "In Convex: Settings → Pause & Delete → Pause deployment.",
    "backend.unpause": "In Convex: Settings → Pause & Delete → Resume deployment.",
    "database.restore_snapshot": "In Neon: Backup & Restore → {snapshot} → Restore, into the same branch.",
    "phone.call": "Call {to} and say: {text}",
    "phone.text": "Text {to}: {text}",
    "mail.send": "Write to {to}, subject “{subject}”: {text}",
    "tracker.create_issue": "In the tracker: New issue “{title}”.",
    "tracker.comment": "In the tracker: comment on {issue}: {body}",
    "tracker.link": "In the tracker: add {url} to {issue}.",
    "tracker.set_status": "In the tracker: set {issue} to {status}.",
    "errors.release": "Nothing to do: Sentry is told about {version} later.",
    "errors.deploy": "Nothing to do: Sentry is told about the deploy of {version} later.",
    "metrics.event": "Nothing to do: the event is written later.",
}
# The same action, reached through another role of the same provider.
ACTION_ALIASES = {
    "database.pause": "backend.pause",
    "database.unpause": "backend.unpause",
    "database.redeploy": "backend.redeploy",
    "database.export_snapshot": "backend.export_snapshot",
    "database.import_snapshot": "backend.import_snapshot",
    "metrics.annotation": "flags.annotation",
    "metrics.flags_off": "flags.flags_off",
    "metrics.flags_on": "flags.flags_on",
}
PARAMETER_FALLBACKS = {"channel": "the team's channel", "page": "the maintenance page", "time": "the chosen moment"}
PARAMETER_RE = re.compile(r"\{([a-z_]+)\}")
HTTP_ACTIONS = ("request", "send", "set")


def format_manual_instruction(use: str, parameters: Mapping[str, Any], *, verb: str = "Do") -> str:
    """Return manual instructions for the action or check `use`. Placeholders in `parameters` are already rendered.

    `verb` begins the generic sentence that is used when there are no specific instructions.
    """
    formatted = {name: _format_parameter(value) for name, value in parameters.items()}
    if use.partition(".")[2] in HTTP_ACTIONS and "path" in formatted:
        body = f" with `{formatted['json']}`" if "json" in formatted else ""
        request_line = f"{formatted.get('method', 'POST')} {formatted['path']}"
        return f"Send `{request_line}`{body} to the system behind “{use.partition('.')[0]}”."
    template = MANUAL_INSTRUCTIONS.get(ACTION_ALIASES.get(use, use))
    if template is None:
        parameter_list = ", ".join(f"{name}: {value}" for name, value in formatted.items())
        return f"{verb} what `{use}` does{f' ({parameter_list})' if parameter_list else ''}."
    return PARAMETER_RE.sub(
        lambda match: formatted.get(match[1]) or PARAMETER_FALLBACKS.get(match[1], f"the {match[1].replace('_', ' ')}"),
        template,
    )


def _format_parameter(value: Any) -> str:
    if isinstance(value, str):
        return value
    if isinstance(value, (list, tuple)):
        return ", ".join(_format_parameter(element) for element in value)
    return json.dumps(value, ensure_ascii=False, default=dict)
