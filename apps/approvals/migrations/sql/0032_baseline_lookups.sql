CREATE OR REPLACE FUNCTION has_other_baseline_approver(organisation uuid, person uuid)
 RETURNS boolean
 LANGUAGE plpgsql
 STABLE
AS $function$
BEGIN
  -- Without MATERIALIZED, Postgres looks up every assignment in the baseline before it applies the other conditions.
  RETURN EXISTS (
    WITH approving AS MATERIALIZED (
      SELECT a.id FROM list_usable_assignments(organisation) a
       WHERE a.person_id <> person AND 'approve' = ANY (a.permissions))
    SELECT FROM approving WHERE is_permission_approved(approving.id, 'approve', NULL));
END $function$;

CREATE OR REPLACE FUNCTION compare_with_baseline(organisation uuid, selectors jsonb)
 RETURNS TABLE(kind text, subject_id uuid, part text, approved jsonb, live jsonb)
 LANGUAGE plpgsql
 STABLE
AS $function$
DECLARE
  s record;
BEGIN
  -- Each subject is read once, however many of its parts are selected.
  FOR s IN SELECT selector.kind, selector.subject_id, array_agg(selector.part) AS parts,
                  bool_or(selector.part IS NULL) AS has_all_parts
             FROM jsonb_to_recordset(selectors) AS selector (kind text, subject_id uuid, part text)
            GROUP BY selector.kind, selector.subject_id LOOP
    RETURN QUERY
      SELECT s.kind, v.subject_id, v.part, (array_agg(v.content) FILTER (WHERE v.is_approved))[1],
             (array_agg(v.content) FILTER (WHERE NOT v.is_approved))[1]
        FROM (SELECT e.subject_id, e.part, e.content, true AS is_approved FROM approvals_baselineentry e
               WHERE e.organisation_id = organisation AND e.kind = s.kind AND e.subject_id
                     BETWEEN coalesce(s.subject_id, '00000000-0000-0000-0000-000000000000')
                         AND coalesce(s.subject_id, 'ffffffff-ffff-ffff-ffff-ffffffffffff')
              UNION ALL
              SELECT c.*, false FROM read_configuration(organisation, s.kind, s.subject_id) c) v
       WHERE s.has_all_parts OR v.part = ANY (s.parts) GROUP BY v.subject_id, v.part;
  END LOOP;
END $function$;
