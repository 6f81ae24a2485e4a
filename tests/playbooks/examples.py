"""Example playbooks shared by several tests."""

import re


def extract_slug(text: str) -> str | None:
    """Return the slug for use as a test ID, so that the full text is not passed between processes."""
    match = re.search(r"(?m)^slug: ([\w-]+)", text)
    return match and match[1]


MINIMAL_PLAYBOOK = """\
version: 1
slug: portal-release-rollback
name: Portal release rollback
approvals: {all_of: [founder, client-success-lead], due_minutes: 5}
steps:
  - {name: Turn off the flags of the release, use: flags.flags_off, with: {flags: "{release.flags}"}}
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
  - {name: Clear cached share links, use: cache.delete_prefix, with: {prefix: "share:"}}
  - {name: The portal answers, check: {path: /api/health, status: 200, within_seconds: 60}}
  - {name: Tell the team, use: chat.post, with: {text: "Rollback initiated: {incident.title} ({release.version})."}, on_failure: continue}
"""  # noqa: E501

FULL_PLAYBOOK = """\
version: 1
slug: everything
name: Everything a playbook can say
kind: rollback
summary: |
  Two lines,
  and the second one.
owner: Reliability Partner
edition: 0.2.0
reviewers: [technical-lead, security-specialist]
review_every_days: 90
drill_every_days: 30
only_practice: true
keeps_release: true
language: en-AU
tags: [vercel, release]
links:
  - Release checklist
  - {title: The host's dashboard, url: "https://vercel.example/portal?tab=deployments"}
  - {title: Disaster recovery, playbook: disaster-recovery}
contacts:
  - {name: Engineering Lead, role: technical-lead, phone: "+61 2 5550 1234", email: lead@example.com}
  - {name: Vercel support, reason: the host itself fails, url: "https://vercel.example/help"}
fits: {organisations: [motion-mavericks], services: [portal]}
recovery:
  usual_minutes: 25
  downtime_minutes: 15
  reach: data
  data_loss: possible
  impact: What was written since the backup is gone.
  best_for: Data that is wrong everywhere.
when_to_use:
  - "P0 or P1: caused by the release"
when_not_to_use: [The infrastructure is gone]
triggers:
  - Failed migration
  - {signal: error_rate_percent, above: 1, for_minutes: 10}
  - {text: Slow, signal: p95_milliseconds, above: 300.5}
  - {signal: error_rate_percent, above_usual_percent: 100, for_minutes: 5, level: warning, use: errors.error_rate}
  - {text: Users report it, signal: user_reports, above: 10, within_minutes: 60, level: critical}
decisions:
  - {issue: The site is down, wrong: [outage, sign-in], above_percent: 50, severity: P0, respond_minutes: 5}
  - {issue: A small flaw, up_to_percent: 10, severity: P2, choose: hotfix}
  - {issue: The fix takes long, fix_above_minutes: 240, no_workaround: true}
safeguards: [The previous deployment still passes its smoke checks.]
targets: {notice_minutes: 5, decide_minutes: 2, recover_minutes: 5, close_minutes: 15}
target_minutes: 30
rto_minutes: 60
update_cadence_minutes: 15
approvals:
  any_of: [founder, technical-lead, on-call-engineer]
  needed: 2
  due_minutes: 5
  expires_minutes: 90
  ladder: [{minutes: 5, roles: [on-call-engineer]}, {minutes: 15, roles: [cto, founder]}]
  by_severity:
    P0: {all_of: [], told_after: [technical-lead, cto]}
    P1: {all_of: [cto], due_minutes: 10}
inputs:
  impact: {title: Expected impact, required: true}
  scope: {title: Scope, kind: choice, choices: [all, some], default: some}
  links: {title: Links, kind: list, default: [a, b]}
  restore_to: {title: Restore to, kind: time}
  corrupted: {title: Is data wrong?, kind: yes_no, default: "no"}
  share: {title: Share of users, kind: number}
losses:
  - Share links made since the release stop opening.
steps:
  - name: Clear the cache
    use: cache.delete_prefix
    with: {prefix: "share:", deep: {list: [1, 2.5, true, null, "x"], "odd key": {}}}
    on_failure: compensate
    usual_seconds: 5
    gives_up_seconds: 120
    losses: [{name: share-links, text: "{inputs.impact}"}]
  - name: Look
    check:
      url: https://example.com/{target.version}
      method: HEAD
      status: 204
      contains: '{"ok": {"deep": true}}'
      header: {X-Version: "{target.version}"}
      json: {status: ok}
      within_seconds: 30
  - {name: Ask Mux, human: Press the button., evidence: true, on_failure: halt}
  - name: Put the maintenance page up
    human: Turn the redirect on.
    risk: disruptive
    changes: Every visitor sees the maintenance page.
    expect: The page says that we are back soon.
    turns_on: maintenance
    only_if: [release.destructive_migrations, not release.reversible_migrations, inputs.scope is all]
    if_it_fails: disaster-recovery
  - {name: Take the maintenance page down, human: Turn the redirect off., turns_off: maintenance}
  - {name: Tell, use: chat.post, with: {text: "{{literal}} {time.now}"}, on_failure: halt}
  - name: Errors stay low
    check: {use: metrics.error_rate, with: {window_minutes: 5, below: 1.5}, within_seconds: 300, holds_minutes: 15}
if_it_fails: disaster-recovery
verification:
  - title: The first five minutes
    until_minutes: 5
    checks: [{name: The portal answers, check: {path: /api/health, status: 200}}]
  - {title: Until tomorrow, from_minutes: 120, until_minutes: 1440, items: [Read the logs]}
messages:
  - {name: Internal, audience: internal, channel: "#incidents", text: "Impact: {inputs.impact}"}
  - {name: Public, audience: public, subject: Sorry, text: "Back at {playbook.update_cadence_minutes}"}
checklists:
  - title: Afterwards
    items:
      - Compare row counts
      - {id: tokens, text: Validate tokens, role: technical-lead, due_minutes: 60}
      - {text: Review, due_business_days: 3}
  - {title: First, when: before, items: [Breathe]}
records: [The change log]
"""
