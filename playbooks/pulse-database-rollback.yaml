# Pulse Messages: option 4 of the team's procedures, a migration taken back.
version: 1
slug: pulse-database-rollback
name: Pulse database rollback
summary: >-
  Keeps a restore point, puts the application back that fits the older schema, takes the migration back, verifies the
  data and clears the cache.
owner: DevOps Team
edition: "2025-01"
review_every_days: 31
drill_every_days: 31
language: en
tags: [database, supabase, critical]
links:
  - Database backup strategy
contacts:
  - {name: Supabase, reason: the database cannot be reached, email: help@supabase.example}
fits: {organisations: [pulse]}

recovery:
  usual_minutes: 30
  downtime_minutes: 5
  reach: data
  data_loss: possible
  impact: The database schema is that of before the migration. What was written into new columns is gone.
  best_for: Issues of a database migration.
when_to_use:
  - A migration has changed the schema, and the application cannot work with it.
when_not_to_use:
  - The migration only added something. Then the application can go back alone.
decisions:
  - {issue: A migration damaged data, wrong: [data], severity: P0, respond_minutes: 5}

target_minutes: 90
rto_minutes: 120
update_cadence_minutes: 5
approvals: {all_of: [cto], due_minutes: 10}
inputs:
  migration: {title: "Newest migration, as schema_migrations names it", required: true}

steps:
  - name: The migration is in the database          # a name that nobody ran would seem taken back afterwards
    check: {use: database.migration_applied, with: {migration: "{inputs.migration}"}, within_seconds: 60}
  - name: Keep a restore point
    use: database.create_restore_point
    with: {name: "before-{incident.number}"}
  - name: Put the application back that fits        # code that needs the new schema must not meet the old one
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
  - name: Take the migration back                   # npm run migrate:rollback
    use: code.dispatch_workflow
    with: {workflow: database.yml, inputs: {task: rollback, migration: "{inputs.migration}"}}
    gives_up_seconds: 600
    losses:
      - name: new-columns
        text: What people wrote into columns of the migration is gone from the database. A restore point is kept.
  - name: The database no longer holds the migration  # schema_migrations, whatever the script said
    check: {use: database.migration_taken_back, with: {migration: "{inputs.migration}"}, within_seconds: 60}
  - name: Verify the data                           # npm run db:verify
    use: code.dispatch_workflow
    with: {workflow: database.yml, inputs: {task: verify}}
    gives_up_seconds: 600
  - name: Clear the application's cache             # npm run cache:clear
    use: code.dispatch_workflow
    with: {workflow: database.yml, inputs: {task: clear-cache}}
    gives_up_seconds: 600
  - name: The database is healthy
    check: {use: database.health, with: {services: [db, rest]}, within_seconds: 120}
  - name: The application is healthy
    check: {path: /health, status: 200, within_seconds: 120}
  - name: Tell the team
    use: chat.post
    with: {text: "The migration {inputs.migration} of {service.name} was taken back: {incident.title}. {rollback.url}"}
    on_failure: continue
  - name: Login, sending, reading, threads and search work  # npm run test:smoke
    use: code.dispatch_workflow
    with: {workflow: smoke.yml}
    gives_up_seconds: 300
    only_if: connected.code

messages:
  - name: Interruption because of our database
    audience: public
    subject: Pulse was unavailable for a short while
    text: >-
      We had to take a change of our database back. Messages are sent and received again. We are checking whether
      anything written during the interruption is missing, and will tell those concerned.
checklists:
  - title: After the rollback
    items:
      - {text: Compare the newest messages with the restore point., role: technical-lead, due_minutes: 60}
      - text: Try login, sending, reading, threads and search.
        due_minutes: 15
        proven_by: Login, sending, reading, threads and search work
