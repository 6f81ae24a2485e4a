"""Maintain the search documents with triggers, index the existing text, and add the index lookups.

Not atomic, so that it locks one table at a time. Every statement can be repeated after an interruption.
"""

from django.db import migrations

INDEXING_SQL = """
CREATE OR REPLACE FUNCTION list_search_sources()
RETURNS TABLE (organisation_id uuid, incident_id uuid, survivor_id uuid, source_id uuid, kind text, content text)
STABLE LANGUAGE sql AS $$
  SELECT incident.organisation_id, incident.id, coalesce(incident.merged_into_id, incident.id),
         source.id, source.kind, source.content
  FROM (
    SELECT id, id, 'title'::text, title::text FROM incidents_incident
    UNION ALL
    SELECT id, id, 'summary', summary FROM incidents_incident
    UNION ALL
    SELECT id, incident_id, 'note', text FROM incidents_note
    UNION ALL
    -- A resolution note and the reason for a reopening exist only in the audit log.
    SELECT id, incident_id, 'note', coalesce(details ->> 'note', '') FROM timeline_event
      WHERE kind = 'incident.noted' AND subject_kind = 'incident'
    UNION ALL
    SELECT id, incident_id,
           CASE WHEN audience IN ('stakeholder', 'public') THEN 'external_update' ELSE 'internal_update' END, text
      FROM communications_update
    UNION ALL
    SELECT postmortem.id, postmortem.incident_id, 'postmortem', latest.content
      FROM postmortems_postmortem postmortem, LATERAL (
        SELECT concat_ws(' ', summary, impact, causes, went_well, went_badly) AS content FROM postmortems_wording
        WHERE postmortem_id = postmortem.id ORDER BY number DESC LIMIT 1) latest
  ) source (id, incident_id, kind, content)
  JOIN incidents_incident incident ON incident.id = source.incident_id
$$;

CREATE OR REPLACE FUNCTION refresh_search_documents() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
  id_column text := TG_ARGV[0];
  changed_id uuid := coalesce(to_jsonb(NEW), to_jsonb(OLD)) ->> id_column;
BEGIN
  DELETE FROM incidents_searchdocument WHERE source_id = changed_id;
  INSERT INTO incidents_searchdocument (id, organisation_id, incident_id, survivor_id, source_id, kind, text)
    SELECT gen_random_uuid(), source.* FROM list_search_sources() source WHERE source.source_id = changed_id
    ON CONFLICT (source_id, kind) DO UPDATE SET text = excluded.text;
  RETURN NULL;
END $$;

CREATE OR REPLACE FUNCTION move_search_documents() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  UPDATE incidents_searchdocument SET survivor_id = coalesce(NEW.merged_into_id, NEW.id) WHERE incident_id = NEW.id;
  RETURN NULL;
END $$;

CREATE OR REPLACE FUNCTION backfill_search_documents() RETURNS void LANGUAGE sql AS $$
  INSERT INTO incidents_searchdocument (id, organisation_id, incident_id, survivor_id, source_id, kind, text)
    SELECT gen_random_uuid(), source.* FROM list_search_sources() source ON CONFLICT DO NOTHING;
  -- Catch up with the merges that committed during the insert.
  UPDATE incidents_searchdocument document SET survivor_id = incident.merged_into_id FROM incidents_incident incident
    WHERE incident.id = document.incident_id AND incident.merged_into_id <> document.survivor_id;
$$;
"""
TRIGGERS = [
    """CREATE OR REPLACE TRIGGER text_is_indexed AFTER INSERT OR UPDATE OF title, summary ON incidents_incident
       FOR EACH ROW EXECUTE FUNCTION refresh_search_documents('id')""",
    """CREATE OR REPLACE TRIGGER search_follows_merge AFTER UPDATE OF merged_into_id ON incidents_incident
       FOR EACH ROW EXECUTE FUNCTION move_search_documents()""",
    """CREATE OR REPLACE TRIGGER text_is_indexed AFTER INSERT OR DELETE OR UPDATE OF text, incident_id
       ON incidents_note FOR EACH ROW EXECUTE FUNCTION refresh_search_documents('id')""",
    """CREATE OR REPLACE TRIGGER text_is_indexed AFTER INSERT OR DELETE OR UPDATE OF text, audience, incident_id
       ON communications_update FOR EACH ROW EXECUTE FUNCTION refresh_search_documents('id')""",
    """CREATE OR REPLACE TRIGGER text_is_indexed AFTER INSERT OR DELETE OR UPDATE ON postmortems_wording
       FOR EACH ROW EXECUTE FUNCTION refresh_search_documents('postmortem_id')""",
    """CREATE OR REPLACE TRIGGER text_is_indexed AFTER INSERT OR UPDATE OF details ON timeline_event
       FOR EACH ROW WHEN (NEW.kind = 'incident.noted' AND NEW.subject_kind = 'incident')
       EXECUTE FUNCTION refresh_search_documents('id')""",
]
BULK_STATEMENTS = [
    "SELECT backfill_search_documents()",
    """CREATE INDEX IF NOT EXISTS approval_title_trigrams ON approvals_question
       USING gin (fold_search_text(title) gin_trgm_ops) WITH (fastupdate = off)""",
    """CREATE INDEX IF NOT EXISTS approval_title_short_substrings ON approvals_question
       USING gin (list_short_substrings(fold_search_text(title))) WITH (fastupdate = off)""",
    """CREATE INDEX IF NOT EXISTS deployment_version_trigrams ON deployments_deployment
       USING gin (fold_search_text(version) gin_trgm_ops) WITH (fastupdate = off)""",
]
# client_min_messages hides the notice that a term is a stop word. Without enable_seqscan = off, the LIMIT would make
# the planner scan a table in the hope of early matches. A custom plan reduces each CASE to one indexable condition.
LOOKUPS_SQL = """
CREATE OR REPLACE FUNCTION count_search_terms(terms text[], texts text[], vectors tsvector[]) RETURNS integer
STABLE LANGUAGE plpgsql SET client_min_messages = warning AS $$
DECLARE
  content text := array_to_string(texts, ' ');
  term text;
  total integer := 0;
BEGIN
  FOREACH term IN ARRAY terms LOOP
    IF strpos(content, term) > 0 OR plainto_tsquery('english', term) @@ ANY (vectors) THEN
      total := total + 1;
    END IF;
  END LOOP;
  RETURN total;
END $$;

CREATE OR REPLACE FUNCTION is_tenant_accessible(organisation uuid) RETURNS boolean STABLE LANGUAGE sql AS $$
  -- The row-level security policy, for the functions that bypass it.
  SELECT coalesce(organisation = nullif(current_setting('app.organisation', true), '')::uuid, true)
$$;

CREATE OR REPLACE FUNCTION find_incident_candidates(organisation uuid, term text, max_hits integer, titles_only boolean)
RETURNS SETOF uuid STABLE LANGUAGE plpgsql SECURITY DEFINER SET search_path = public, pg_temp
SET client_min_messages = warning SET enable_seqscan = off SET plan_cache_mode = force_custom_plan AS $$
DECLARE
  pattern text := '%' || term || '%';
  stem tsquery := plainto_tsquery('english', term);
  service_ids uuid[];
BEGIN
  IF NOT is_tenant_accessible(organisation) THEN RETURN; END IF;
  service_ids := ARRAY(SELECT id FROM deployments_service
    WHERE organisation_id = organisation AND normalise_search_text(name) LIKE pattern);
  -- IS TRUE keeps the planner from reading all of the organisation's rows through its B-tree index.
  RETURN QUERY
    SELECT id FROM incidents_incident WHERE service_id = ANY (service_ids)
    UNION ALL
    SELECT incident_id FROM incidents_affectedenvironment
      WHERE environment_id = ANY (ARRAY(SELECT id FROM deployments_environment WHERE service_id = ANY (service_ids)))
    UNION ALL
    SELECT survivor_id FROM incidents_searchdocument
      WHERE (organisation_id = organisation) IS TRUE AND (kind = 'title' OR NOT titles_only)
        AND (CASE WHEN length(term) >= 3 THEN normalised_text LIKE pattern
                  ELSE list_short_substrings(normalised_text) @> ARRAY[term] END OR vector @@ stem)
    LIMIT max_hits;
END $$;

CREATE OR REPLACE FUNCTION intersect_incident_candidates(
  organisation uuid, terms text[], min_count integer, titles_only boolean
) RETURNS SETOF uuid STABLE LANGUAGE sql AS $$
  SELECT id FROM unnest(terms) term,
    LATERAL (SELECT DISTINCT find_incident_candidates(organisation, term, NULL, titles_only) AS id) hits
  GROUP BY id HAVING count(*) >= min_count
$$;

CREATE OR REPLACE FUNCTION find_rollback_candidates(organisation uuid, term text, max_hits integer)
RETURNS SETOF uuid STABLE LANGUAGE plpgsql SECURITY DEFINER SET search_path = public, pg_temp
SET enable_seqscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET plan_cache_mode = force_custom_plan AS $$
DECLARE
  pattern text := '%' || term || '%';
BEGIN
  IF NOT is_tenant_accessible(organisation) THEN RETURN; END IF;
  -- A nested loop stops at the limit. A hash join reads every rollback, which pays off only without a limit.
  IF max_hits IS NULL THEN PERFORM set_config('enable_hashjoin', 'on', true); END IF;
  RETURN QUERY
    WITH requests AS MATERIALIZED (
      SELECT id FROM approvals_question
      WHERE (organisation_id = organisation) IS TRUE
        AND CASE WHEN length(term) >= 3 THEN fold_search_text(title) LIKE pattern
                 ELSE list_short_substrings(fold_search_text(title)) @> ARRAY[term] END
    ), incidents AS MATERIALIZED (
      SELECT incident_id AS id FROM incidents_searchdocument
      WHERE (organisation_id = organisation) IS TRUE AND kind = 'title'
        AND CASE WHEN length(term) >= 3 THEN normalised_text LIKE pattern
                 ELSE list_short_substrings(normalised_text) @> ARRAY[term] END
    ), releases AS MATERIALIZED (
      SELECT id FROM deployments_deployment
      WHERE (organisation_id = organisation) IS TRUE AND length(term) >= 3 AND fold_search_text(version) LIKE pattern
    )
    SELECT run.id FROM incidents JOIN rollbacks_rollback run ON run.incident_id = incidents.id
    UNION ALL
    SELECT run.id FROM requests JOIN rollbacks_rollback run ON run.question_id = requests.id
    UNION ALL
    SELECT run.id FROM requests JOIN rollbacks_rollbackgroup run_group ON run_group.joint_approval_id = requests.id
      JOIN rollbacks_rollback run ON run.group_id = run_group.id
    UNION ALL
    SELECT id FROM rollbacks_rollback
      WHERE target_id = ANY (ARRAY(SELECT id FROM releases)) OR previous_id = ANY (ARRAY(SELECT id FROM releases))
    LIMIT max_hits;
END $$;

-- Otherwise any role that can connect could test for text. `grant_privileges` grants them to the application.
REVOKE EXECUTE ON FUNCTION find_incident_candidates, find_rollback_candidates FROM PUBLIC;
"""
REVERSE_SQL = """
DROP INDEX approval_title_trigrams, approval_title_short_substrings, deployment_version_trigrams;
DROP FUNCTION IF EXISTS find_rollback_candidates, find_incident_candidates, is_tenant_accessible, count_search_terms,
  backfill_search_documents, move_search_documents, refresh_search_documents, list_search_sources,
  intersect_incident_candidates CASCADE;
DELETE FROM incidents_searchdocument;
"""


class Migration(migrations.Migration):
    atomic = False
    dependencies = [
        ("approvals", "0013_rename_constraints"),
        ("communications", "0013_maintenance_relations"),
        ("deployments", "0026_organisation_environments"),
        ("incidents", "0012_search_index"),
        ("postmortems", "0003_rename_constraints"),
        ("rollbacks", "0028_organisation_attempts"),
    ]
    operations = [
        migrations.RunSQL(
            [
                INDEXING_SQL,
                *TRIGGERS,
                *(f"SET LOCAL statement_timeout = 0; {statement}" for statement in BULK_STATEMENTS),
                LOOKUPS_SQL,
            ],
            REVERSE_SQL,
        )
    ]
