# PartPulse: a migration has gone wrong. Prisma has no way back of its own, so there are two, both with a copy first.
version: 1
slug: partpulse-database-rollback
name: PartPulse database rollback
summary: >-
  Applies a reverse migration that people have written, or restores the database to a moment before the damage. High
  risk; a forward fix is better wherever it is possible.
owner: Governance Liaison
edition: 1.0.0
review_every_days: 91
language: en
tags: [database, prisma, supabase]
links:
  - {title: Prisma on going back, url: "https://www.prisma.io/docs/orm/prisma-migrate/workflows/generating-down-migrations"}
contacts:
  - {name: Supabase, reason: a restore does not end, url: "https://supabase.com/dashboard/support/new"}
fits: {organisations: [partpulse]}

recovery:
  usual_minutes: 30
  downtime_minutes: 20
  reach: data
  data_loss: possible
  impact: With a restore, everything written after the chosen moment is gone.
  best_for: Data is corrupted, or the schema keeps the application from working.
when_to_use:
  - A migration has damaged data, or the application cannot work with it.
when_not_to_use:
  - A forward fix is possible. Undoing a migration can cost data.
decisions:
  - {issue: Data is corrupted, wrong: [data], severity: P0}
safeguards:
  - The reverse migration only adds or renames, and was tried in staging.
  - There is a backup from before the migration.

target_minutes: 105
rto_minutes: 120
approvals: {all_of: [human-owner], due_minutes: 10}

inputs:
  method: {title: How, kind: choice, choices: [reverse migration, restore], default: reverse migration}
  moment: {title: "With a restore: the moment to go back to", kind: time}

steps:
  - name: Keep a restore point
    use: database.create_restore_point
    with: {name: "before-{incident.number}"}
  - name: List the migrations that have run          # npx prisma migrate status
    use: code.dispatch_workflow
    with: {workflow: database.yml, inputs: {task: status}}
    gives_up_seconds: 180
    only_if: inputs.method is reverse migration
  - name: Write the reverse migration
    human: >-
      Find the migration in the log of the workflow before. Make an empty one with “npx prisma migrate dev --create-only”,
      write into it what undoes the harm, merge it, and link the pull request.
    evidence: true
    only_if: inputs.method is reverse migration
  - name: Put the application back that fits        # code that needs the new schema must not meet the old one
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
    only_if: inputs.method is reverse migration
  - name: Apply the reverse migration               # status before, deploy, and the schema after
    use: code.dispatch_workflow
    with: {workflow: database.yml, inputs: {task: deploy}}
    gives_up_seconds: 600
    only_if: inputs.method is reverse migration
  - name: Put the application of that moment back   # restored data has the schema from before the migration
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
    only_if: [release.migrations, inputs.method is restore]
  - name: Restore the database
    use: database.restore_to_time
    with: {time: "{inputs.moment}", restore_point: "before-{incident.number}"}
    gives_up_seconds: 2400
    only_if: inputs.method is restore
  - name: The database is healthy
    check: {use: database.health, with: {services: [db, rest]}, within_seconds: 120}
  - name: Schema and data are as expected            # npx prisma db pull, and the validation queries
    use: code.dispatch_workflow
    with: {workflow: database.yml, inputs: {task: verify}}
    gives_up_seconds: 300
  - name: The application loads
    check: {path: /api/health, status: 200, within_seconds: 180}
  - name: Tell the team
    use: chat.post
    with: {text: "The database of {service.name} was taken back ({inputs.method}): {incident.title}. {rollback.url}"}
    on_failure: continue

checklists:
  - title: The state of the database
    items:
      - text: Compare the schema (npx prisma db pull) and run the validation queries.
        role: technical-lead
        due_minutes: 30
        proven_by: Schema and data are as expected
      - {text: Recent transactions and user data are intact up to the moment that was restored., due_minutes: 60}
      - {text: Tell everybody whose data is gone., role: human-owner, due_minutes: 240}
