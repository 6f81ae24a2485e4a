# Derrimut: procedure 1 of the team's plan, application code back to the previous version.
version: 1
slug: derrimut-vercel-rollback
name: Derrimut Vercel rollback
summary: Reverts the application code to the previous version in about 5 minutes. The database is not touched.
owner: Engineering Lead
edition: 1.0.0
review_every_days: 31
language: en-AU
tags: [vercel]
links:
  - {title: Backend functions, playbook: derrimut-convex-rollback}
  - {title: Database restore, playbook: derrimut-database-restore}
  - {title: Environment variable, playbook: derrimut-variable-rollback}
  - Incident response plan
contacts:
  - {name: Engineering Lead, role: engineering-lead, reason: approves P1}
  - {name: CTO, role: cto, reason: approves every restore of the database}
  - {name: On-call engineer, role: on-call-engineer, reason: is told of every P0}
  - {name: Engineering, reason: everybody, email: engineering@derrimut.example}
fits: {organisations: [derrimut]}

recovery:
  usual_minutes: 5
  downtime_minutes: 1
  reach: application
  data_loss: never
  impact: The application code goes back to the previous version.
  best_for: Anything that came with the last release.
when_to_use:
  - The site is down, nobody can sign in or no payment goes through.
  - A critical security hole was found.
  - A major feature is broken for more than half of the users.
when_not_to_use:
  - The database is damaged. Restoring it needs the CTO.
  - A small flaw with a quick hotfix.

triggers:
  - {text: Requests fail, signal: error_rate_percent, above: 10, for_minutes: 15, use: errors.error_rate}
  - {text: The site is slow, signal: p95_milliseconds, above_usual_percent: 100, for_minutes: 15, use: errors.latency_p95}
  - {text: Payments fail, signal: payment_failure_percent, above: 50}
  - Wrong data is shown to members.
decisions:                                          # the team's matrix
  - {issue: Site completely down, wrong: [outage], severity: P0}
  - {issue: Security vulnerability, wrong: [security], severity: P0}
  - {issue: Payments fail completely, wrong: [payments], severity: P0}
  - {issue: Nobody can sign in, wrong: [sign-in], severity: P0}
  - {issue: More than 10 % of requests fail, wrong: [errors], severity: P1}
  - {issue: Major feature broken, wrong: [feature], above_percent: 10, severity: P1}
  - {issue: Performance degradation, wrong: [slow], severity: P1}
  - {issue: Minor feature broken, wrong: [feature], up_to_percent: 10, severity: P2, choose: hotfix}
  - {issue: Appearance only, wrong: [appearance], severity: P2, choose: later}
safeguards:
  - The target was successful, is older than the issue, has served production, and its preview was looked at.

target_minutes: 15
rto_minutes: 60
update_cadence_minutes: 15

approvals:
  any_of: [engineering-lead, cto]
  due_minutes: 5
  by_severity:
    P0: {all_of: [], told_after: [engineering-lead, cto, on-call-engineer]}  # at once, and tell afterwards

inputs:
  impact: {title: What members notice, default: some pages may not load for a minute}

steps:
  - name: Tell the team that it begins
    use: chat.post
    with:
      text: >-
        We are rolling back to {target.reference} because of a {incident.severity} incident: {incident.title}. This takes
        about 5 minutes. Effect on members: {inputs.impact}. We post an update every
        {playbook.update_cadence_minutes} minutes. cc @cto @engineering-lead {incident.url}
    on_failure: continue
  - name: Promote the last stable deployment
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
  - name: Cut open pages off from the bad release    # with skew protection they would go on using its server
    use: hosting.cut_off_pages
    with: {deployment: "{previous.reference}"}
    on_failure: continue
  - name: The health address answers
    check: {path: /api/health, status: 200, within_seconds: 60}
  - name: Members can sign in
    check: {use: identity.signing_keys, within_seconds: 30}
  - name: Payments can be reached
    check: {use: payments.balance, within_seconds: 30}

if_it_fails: derrimut-convex-rollback
verification:
  - title: Error rates
    from_minutes: 1
    until_minutes: 15
    checks:
      - {name: Requests go on succeeding, check: {use: errors.error_rate, with: {window_minutes: 5, below: 1}}}

messages:
  - name: Rollback in progress
    audience: internal
    channel: "#incidents"
    text: >-
      We are rolling back to {target.reference} because of a {incident.severity} incident: {incident.title}. Effect on
      members: {inputs.impact}. We post an update every {playbook.update_cadence_minutes} minutes. cc @cto @engineering-lead
  - name: Rollback complete
    audience: internal
    channel: "#incidents"
    text: >-
      As of {time.now} the site runs steadily on {target.reference}, with an error rate of {now.error_rate}. We now look
      for the cause and prepare a patch. The post-mortem takes place within 24 hours.
checklists:
  - title: First 15 minutes
    items:
      - {text: The error rate in Sentry is below 1 %., due_minutes: 15}
      - {text: Login works., due_minutes: 15}
      - {text: The membership page works., due_minutes: 15}
      - {text: Trainer booking works., due_minutes: 15}
      - {text: The marketplace works., due_minutes: 15}
      - {text: The AI plan generator works., due_minutes: 15}
      - {text: The Engineering Lead and the CTO have been told., role: on-call-engineer, due_minutes: 15}
      - {text: "Write down the timeline and what was done.", due_minutes: 15}
  - title: Critical flows
    items:
      - {text: "Sign-in: with email and password", due_minutes: 60}
      - {text: "Sign-in: with Google", due_minutes: 60}
      - {text: "Sign-in: the session survives a refresh", due_minutes: 60}
      - {text: "Sign-in: signing out", due_minutes: 60}
      - {text: "Membership: the page loads", due_minutes: 60}
      - {text: "Membership: the tiers are right", due_minutes: 60}
      - {text: "Membership: the Stripe checkout opens", due_minutes: 60}
      - {text: "Membership: existing members have the right status", due_minutes: 60}
      - {text: "Trainer booking: the list loads", due_minutes: 60}
      - {text: "Trainer booking: a trainer can be chosen", due_minutes: 60}
      - {text: "Trainer booking: date and time can be chosen", due_minutes: 60}
      - {text: "Trainer booking: the Stripe checkout opens", due_minutes: 60}
      - {text: "Marketplace: products are shown", due_minutes: 60}
      - {text: "Marketplace: a product goes into the cart", due_minutes: 60}
      - {text: "Marketplace: the cart survives a refresh", due_minutes: 60}
      - {text: "Marketplace: the checkout opens", due_minutes: 60}
      - {text: "Admin dashboard: it loads", due_minutes: 60}
      - {text: "Admin dashboard: the users load", due_minutes: 60}
      - {text: "Admin dashboard: the organisations load", due_minutes: 60}
      - {text: "Admin dashboard: the reports open", due_minutes: 60}
  - title: First day
    items:
      - {text: Notify engineering and product. Notify support where customers felt it., due_minutes: 60}
      - {text: "Find the cause, say whether data was lost, and plan the hotfix.", due_minutes: 60}
      - {text: "Hold the post-mortem with the engineers and the product lead: why it broke, and how to stop a repeat.", role: engineering-lead, due_minutes: 1440}
      - {text: Update the documentation and the knowledge base., role: engineering-lead, due_business_days: 3}
      - {text: "Fix it, test in staging, and deploy with monitoring.", role: engineering-lead, due_business_days: 5}
records: [The incident ticket]
