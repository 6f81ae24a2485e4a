CREATE OR REPLACE FUNCTION public.erase_person(who uuid, OUT changed integer, OUT entries bigint, OUT digest text)
 RETURNS record
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'public', 'pg_temp'
AS $function$
DECLARE
  p accounts_person;
  w record;
  t record;
  newest bigint;
  pseudonym text := 'Erased user ' || right(who::text, 6);
  address text := right(who::text, 12) || '@erased.invalid';
BEGIN
  SELECT * INTO p FROM accounts_person WHERE id = who FOR NO KEY UPDATE;
  IF p.id IS NULL OR p.active OR p.erased_at IS NOT NULL THEN
    RAISE EXCEPTION 'Only a deactivated user who has not been erased can be erased.' USING ERRCODE = 'RG003';
  END IF;
  SELECT * INTO entries, digest FROM redacted_events_digest(p.organisation_id);
  IF entries > 0 AND digest IS DISTINCT FROM (SELECT details ->> 'digest' FROM timeline_event
      WHERE organisation_id = p.organisation_id AND subject_kind = 'person' AND kind = 'person.erased'
      ORDER BY seq DESC LIMIT 1) THEN
    RAISE EXCEPTION 'Cannot erase the user: audit events were modified after an earlier erasure.'
      USING ERRCODE = 'RG003';
  END IF;
  SELECT * INTO w FROM redaction_rules(p, pseudonym, address);
  PERFORM set_config('app.erases', 'on', true);
  FOR t IN
    SELECT c.oid::regclass AS its,
      string_agg(format('%1$I = apply_redactions(%1$I%2$s, $2)::%3$s', a.attname,
        CASE a.atttypid WHEN 'varchar'::regtype THEN '::text' WHEN 'varchar[]'::regtype THEN '::text[]' ELSE '' END,
        format_type(a.atttypid, a.atttypmod)), ', ') AS changes,
      string_agg(format(CASE a.atttypid WHEN 'bytea'::regtype THEN 'apply_redactions(%1$I, $2) <> %1$I' ELSE '%1$I::text ~* $3' END,
        a.attname), ' OR ') AS found,
      c.relname ~ ('^(accounts_(accessreview|cover|idempotentanswer)|approvals_(question|vote|debt|breakglass|controlchange)'
        '|checklists_(item|tick)|communications_(notice|page|update|waiting)|deployments_(freeze|occupancy)|drills_drill'
        '|incidents_(incident|note)|postmortems_wording|rollbacks_)') AS sentences
    FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped AND a.attgenerated = ''
    WHERE c.relkind = 'r' AND c.relnamespace = 'public'::regnamespace
      AND c.relname NOT IN ('timeline_event', 'timeline_head', 'accounts_person')
      AND (c.relname, a.attname) <> ('incidents_attachment', 'content')  -- evidence, with a digest of its own
      AND a.atttypid = ANY ('{text,varchar,jsonb,text[],varchar[],bytea}'::regtype[])
      AND EXISTS (SELECT FROM pg_attribute o WHERE o.attrelid = c.oid AND o.attname = 'organisation_id')
    GROUP BY c.oid, c.relname ORDER BY c.relname
  LOOP
    EXECUTE format('UPDATE %s SET %s WHERE organisation_id = $1 AND (%s)', t.its, t.changes, t.found)
      USING p.organisation_id, CASE WHEN t.sentences THEN w.everywhere || w.alone ELSE w.everywhere END, w.seek;
  END LOOP;
  UPDATE accounts_person SET name = pseudonym, email = address, phone = '', user_id = NULL, membership = 'closed',
      invitation_due_at = NULL, erased_at = clock_timestamp() WHERE id = who;

  SELECT seq INTO newest FROM timeline_head WHERE organisation_id = p.organisation_id;
  changed := redact_audit_events(p.organisation_id, who, pseudonym, w.seek, w.everywhere || w.alone, w.theirs, 0, newest);
  PERFORM 1 FROM timeline_head WHERE organisation_id = p.organisation_id FOR UPDATE;
  changed := changed
    + redact_audit_events(p.organisation_id, who, pseudonym, w.seek, w.everywhere || w.alone, w.theirs, newest, 9223372036854775807);
  SELECT * INTO entries, digest FROM redacted_events_digest(p.organisation_id);
  PERFORM set_config('app.erases', 'off', true);
END $function$;
