-- Wait for running erasures, whose redaction rules have the previous keys.
LOCK TABLE accounts_person IN EXCLUSIVE MODE;

-- CREATE OR REPLACE cannot rename parameters.
DROP FUNCTION erase_person, redact_audit_events, redaction_rules, apply_redactions(text, jsonb),
  apply_redactions(text[], jsonb), apply_redactions(jsonb, jsonb), apply_redactions(bytea, jsonb);

-- Each rule holds the arguments of one regexp_replace() call.
CREATE OR REPLACE FUNCTION apply_redactions(content bytea, rules jsonb)
RETURNS bytea LANGUAGE plpgsql IMMUTABLE STRICT AS $$
BEGIN
  RETURN convert_to(apply_redactions(convert_from(content, 'UTF8'), rules), 'UTF8');
EXCEPTION WHEN character_not_in_repertoire OR untranslatable_character THEN
  RETURN content;  -- binary data
END $$;

CREATE OR REPLACE FUNCTION apply_redactions(content jsonb, rules jsonb)
RETURNS jsonb LANGUAGE plpgsql IMMUTABLE STRICT AS $$
BEGIN
  RETURN CASE jsonb_typeof(content)
    WHEN 'string' THEN to_jsonb(apply_redactions(content #>> '{}', rules))
    WHEN 'array' THEN (SELECT coalesce(jsonb_agg(apply_redactions(element, rules) ORDER BY ordinal), '[]')
                         FROM jsonb_array_elements(content) WITH ORDINALITY elements(element, ordinal))
    WHEN 'object' THEN (
      SELECT coalesce(jsonb_object_agg(apply_redactions(key, rules), apply_redactions(value, rules)), '{}')
        FROM jsonb_each(content))
    ELSE content END;
END $$;

CREATE OR REPLACE FUNCTION apply_redactions(content text, rules jsonb)
RETURNS text LANGUAGE plpgsql IMMUTABLE STRICT AS $$
DECLARE
  rule jsonb;
BEGIN
  IF content IS JSON OBJECT OR content IS JSON ARRAY THEN
    RETURN CASE WHEN apply_redactions(content::jsonb, rules) = content::jsonb THEN content
      ELSE apply_redactions(content::jsonb, rules)::text END;
  END IF;
  FOR rule IN SELECT * FROM jsonb_array_elements(rules) LOOP
    content := regexp_replace(content, rule ->> 'pattern', rule ->> 'replacement', rule ->> 'flags');
  END LOOP;
  RETURN content;
END $$;

CREATE OR REPLACE FUNCTION apply_redactions(content text[], rules jsonb)
RETURNS text[] LANGUAGE sql IMMUTABLE STRICT AS $$
  SELECT ARRAY(SELECT apply_redactions(element, rules)
                 FROM unnest(content) WITH ORDINALITY elements(element, ordinal) ORDER BY ordinal)
$$;

-- Returns a person's redaction rules by scope. Version 0.7.0 reads the first two columns by name.
--   everywhere      full names, email addresses and phone numbers
--   alone           one-word names, which are replaced only in prose
--   own_events      ambiguous values, which are replaced only in audit events by or about the person
--   search_pattern  finds the rows that the first two may change
CREATE OR REPLACE FUNCTION redaction_rules(person accounts_person, pseudonym text, address text, OUT everywhere jsonb,
  OUT alone jsonb, OUT own_events jsonb, OUT search_pattern text)
RETURNS record LANGUAGE plpgsql STABLE AS $$
BEGIN
  WITH names AS (
    SELECT DISTINCT btrim(name) AS word FROM (
      SELECT person.name
      UNION SELECT unnest(ARRAY[details ->> 'before', details ->> 'name']) FROM timeline_event
        WHERE organisation_id = person.organisation_id AND subject_kind = 'person' AND subject_id = person.id::text
          AND kind = 'person.renamed'
      UNION SELECT name FROM accounts_user WHERE id = person.user_id
      UNION SELECT name FROM communications_chataccount WHERE person_id = person.id) candidates(name)
    WHERE btrim(name) <> '' AND lower(btrim(name)) NOT IN (
      SELECT unnest(ARRAY[lower(slug), lower(name)]) FROM accounts_role WHERE organisation_id = person.organisation_id)
  ), words AS (
    SELECT word, '(?<![[:alnum:]_])' AS lookbehind, '(?![[:alnum:]_])' AS lookahead, pseudonym AS replacement,
        CASE WHEN EXISTS (SELECT FROM accounts_person other WHERE other.organisation_id = person.organisation_id
                          AND other.id <> person.id AND lower(btrim(other.name)) = lower(word)) THEN 'own_events'
             WHEN word ~ '\s' THEN 'everywhere' WHEN word ~ '[^a-z0-9._-]' THEN 'alone' ELSE 'own_events' END AS scope
      FROM names
    UNION ALL SELECT DISTINCT lower(email), '(?<![[:alnum:]._%+-])', '(?![[:alnum:]-]|\.[[:alnum:]])', address,
      'everywhere'
      FROM (SELECT person.email UNION SELECT email FROM accounts_user WHERE id = person.user_id
        UNION (SELECT unnest(other_emails) FROM accounts_scimuser WHERE person_id = person.id
               EXCEPT SELECT email FROM accounts_person
                 WHERE organisation_id = person.organisation_id)) candidates(email)
    UNION ALL SELECT DISTINCT details ->> 'email', '(?<![[:alnum:]._%+-])', '(?![[:alnum:]-]|\.[[:alnum:]])', address,
      'own_events'
      FROM timeline_event WHERE organisation_id = person.organisation_id AND subject_kind = 'person'
        AND subject_id = person.id::text AND kind = 'person.email_released'
    UNION ALL SELECT DISTINCT details ->> 'place', '(?<![[:alnum:].:])', '(?![[:alnum:]:]|\.[0-9])', 'an erased place',
      'own_events'
      FROM timeline_event WHERE organisation_id = person.organisation_id AND actor_id = person.id
        AND kind = 'person.signed_in' AND details ->> 'place' <> 'this machine'
    UNION ALL SELECT person.phone, '(?<![0-9])', '(?![0-9])', pseudonym, 'everywhere' WHERE length(person.phone) > 5
  ), rules AS (
    SELECT scope, length(word) AS word_length, word, jsonb_build_object('replacement', replacement,
        'flags', CASE scope WHEN 'everywhere' THEN 'gi' ELSE 'g' END,
        'pattern', lookbehind
          || regexp_replace(regexp_replace(word, '([]{}().*+?^$|\\[])', '\\\1', 'g'), '\s+', '\\s+', 'g') || lookahead
      ) AS rule
    FROM words
  )
  SELECT coalesce(jsonb_agg(rule ORDER BY word_length DESC) FILTER (WHERE scope = 'everywhere'), '[]'),
    coalesce(jsonb_agg(rule ORDER BY word_length DESC) FILTER (WHERE scope = 'alone'), '[]'),
    coalesce(jsonb_agg(rule ORDER BY word_length DESC) FILTER (WHERE scope = 'own_events'), '[]'),
    string_agg(regexp_replace(word, '[^[:alnum:]]+', '.{1,60}', 'g'), '|') FILTER (WHERE scope <> 'own_events')
  INTO everywhere, alone, own_events, search_pattern FROM rules;
END $$;

-- Whether a one-word name is replaced in the column. Elsewhere it may be part of a value, as in Australia/Sydney.
CREATE OR REPLACE FUNCTION is_prose_column(table_name name, column_name name)
RETURNS boolean LANGUAGE sql IMMUTABLE AS $$
  SELECT (table_name, column_name) = ('postmortems_reviewsnapshot', 'public_sections')
    OR (column_name <> 'time_zone' AND table_name ~ (
      '^(accounts_(accessreview|cover|idempotentanswer)|approvals_(question|vote|debt|breakglass|controlchange)'
      '|checklists_(item|tick)|communications_(notice|page|update|waiting)|deployments_(freeze|occupancy)|drills_drill'
      '|incidents_(incident|note)|postmortems_wording|rollbacks_)'))
$$;

CREATE OR REPLACE FUNCTION redact_audit_events(organisation uuid, erased_id uuid, pseudonym text, search_pattern text,
  common_rules jsonb, own_event_rules jsonb, after_seq bigint, last_seq bigint)
RETURNS integer LANGUAGE plpgsql AS $$
DECLARE
  original timeline_event;
  redacted timeline_event;
  rules jsonb;
  changed integer := 0;
BEGIN
  FOR original IN SELECT * FROM timeline_event
    WHERE organisation_id = organisation AND seq > after_seq AND seq <= last_seq
      AND (actor_id = erased_id OR (subject_kind = 'person' AND subject_id = erased_id::text) OR body ~* search_pattern)
    ORDER BY seq
  LOOP
    redacted := original;
    rules := common_rules;
    IF redacted.actor_id = erased_id
       OR (redacted.subject_kind = 'person' AND redacted.subject_id = erased_id::text) THEN
      rules := common_rules || own_event_rules;
    END IF;
    redacted.text := apply_redactions(redacted.text, rules);
    redacted.details := apply_redactions(redacted.details, rules);
    redacted.actor_name := CASE WHEN redacted.actor_id = erased_id THEN pseudonym ELSE redacted.actor_name END;
    CONTINUE WHEN redacted IS NOT DISTINCT FROM original;
    IF NOT original.body::jsonb ? 'erased' AND original.hash <> sha256(original.previous_hash || int8send(original.seq)
        || sha256(convert_to(original.body, 'UTF8')) || convert_to(original.actor_name, 'UTF8')
        || int8send((extract(epoch from original.recorded_at) * 1000000)::bigint)) THEN
      RAISE EXCEPTION 'Cannot erase the user: audit event % failed verification.', redacted.seq
        USING ERRCODE = 'RG003';
    END IF;
    redacted.body := (audit_event_body(redacted)
      || jsonb_build_object('salt', gen_random_uuid(), 'erased', true))::text;
    UPDATE timeline_event SET text = redacted.text, details = redacted.details, actor_name = redacted.actor_name,
      body = redacted.body WHERE id = redacted.id;
    changed := changed + 1;
  END LOOP;
  RETURN changed;
END $$;

CREATE OR REPLACE FUNCTION redacted_events_digest(organisation uuid, OUT entries bigint, OUT digest text)
RETURNS record LANGUAGE sql STABLE AS $$
  SELECT count(*), encode(sha256(coalesce(string_agg(
      previous_hash || hash || sha256(convert_to(body, 'UTF8')), ''::bytea ORDER BY seq), ''::bytea)), 'hex')
    FROM timeline_event
   WHERE organisation_id = organisation
     AND CASE WHEN body LIKE '%"erased": true%' AND body IS JSON OBJECT THEN body::jsonb ? 'erased' END
$$;

CREATE OR REPLACE FUNCTION erase_person(erased_id uuid, OUT changed integer, OUT entries bigint, OUT digest text)
RETURNS record LANGUAGE plpgsql SECURITY DEFINER SET search_path TO 'public', 'pg_temp' AS $$
DECLARE
  person accounts_person;
  rules record;
  target record;
  last_seq bigint;
  pseudonym text := 'Erased user ' || right(erased_id::text, 6);
  address text := right(erased_id::text, 12) || '@erased.invalid';
BEGIN
  SELECT * INTO person FROM accounts_person WHERE id = erased_id FOR NO KEY UPDATE;
  IF person.id IS NULL OR person.active OR person.erased_at IS NOT NULL THEN
    RAISE EXCEPTION 'Only a deactivated user who has not been erased can be erased.' USING ERRCODE = 'RG003';
  END IF;
  SELECT * INTO entries, digest FROM redacted_events_digest(person.organisation_id);
  IF entries > 0 AND digest IS DISTINCT FROM (SELECT details ->> 'digest' FROM timeline_event
      WHERE organisation_id = person.organisation_id AND subject_kind = 'person' AND kind = 'person.erased'
      ORDER BY seq DESC LIMIT 1) THEN
    RAISE EXCEPTION 'Cannot erase the user: audit events were modified after an earlier erasure.'
      USING ERRCODE = 'RG003';
  END IF;
  SELECT * INTO rules FROM redaction_rules(person, pseudonym, address);
  PERFORM set_config('app.erases', 'on', true);
  FOR target IN
    SELECT c.oid::regclass AS table_name,
      string_agg(format('%1$I = apply_redactions(%1$I%2$s, %4$s)::%3$s', a.attname,
        CASE a.atttypid WHEN 'varchar'::regtype THEN '::text' WHEN 'varchar[]'::regtype THEN '::text[]' ELSE '' END,
        format_type(a.atttypid, a.atttypmod), rules_parameter), ', ') AS assignments,
      string_agg(format(
        CASE a.atttypid WHEN 'bytea'::regtype THEN 'apply_redactions(%1$I, %2$s) <> %1$I' ELSE '%1$I::text ~* $4' END,
        a.attname, rules_parameter), ' OR ') AS condition
    FROM pg_class c
      JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped AND a.attgenerated = '',
      LATERAL (SELECT CASE WHEN is_prose_column(c.relname, a.attname) THEN '$3' ELSE '$2' END) r (rules_parameter)
    WHERE c.relkind = 'r' AND c.relnamespace = 'public'::regnamespace
      AND c.relname NOT IN ('timeline_event', 'timeline_head', 'accounts_person')
      AND (c.relname, a.attname) <> ('incidents_attachment', 'content')  -- evidence, with a digest of its own
      AND a.atttypid = ANY ('{text,varchar,jsonb,text[],varchar[],bytea}'::regtype[])
      AND EXISTS (SELECT FROM pg_attribute o WHERE o.attrelid = c.oid AND o.attname = 'organisation_id')
    GROUP BY c.oid, c.relname ORDER BY c.relname
  LOOP
    EXECUTE format('UPDATE %s SET %s WHERE organisation_id = $1 AND (%s)',
                   target.table_name, target.assignments, target.condition)
      USING person.organisation_id, rules.everywhere, rules.everywhere || rules.alone, rules.search_pattern;
  END LOOP;
  UPDATE accounts_person SET name = pseudonym, email = address, phone = '', user_id = NULL, membership = 'closed',
      invitation_due_at = NULL, erased_at = clock_timestamp() WHERE id = erased_id;

  SELECT seq INTO last_seq FROM timeline_head WHERE organisation_id = person.organisation_id;
  changed := redact_audit_events(person.organisation_id, erased_id, pseudonym, rules.search_pattern,
    rules.everywhere || rules.alone, rules.own_events, 0, last_seq);
  PERFORM 1 FROM timeline_head WHERE organisation_id = person.organisation_id FOR UPDATE;
  changed := changed
    + redact_audit_events(person.organisation_id, erased_id, pseudonym, rules.search_pattern,
      rules.everywhere || rules.alone, rules.own_events, last_seq, 9223372036854775807);
  SELECT * INTO entries, digest FROM redacted_events_digest(person.organisation_id);
  PERFORM set_config('app.erases', 'off', true);
END $$;

CREATE OR REPLACE FUNCTION is_erasure_running()
RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
  IF current_setting('app.erases', true) IS DISTINCT FROM 'on' THEN RETURN false; END IF;
  RETURN current_user::regrole::oid = (SELECT relowner FROM pg_class WHERE oid = 'timeline_event'::regclass);
END $$;

CREATE OR REPLACE FUNCTION reject_change()
RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  IF TG_OP = 'UPDATE' AND is_erasure_running() THEN RETURN NEW; END IF;
  RAISE EXCEPTION 'Rows in % are immutable.', TG_TABLE_NAME USING ERRCODE = 'RG011';
END $$;

CREATE OR REPLACE FUNCTION check_audit_event_change()
RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
  masked timeline_event;
BEGIN
  IF TG_OP = 'UPDATE' AND OLD.seq IS NULL AND NEW.seq IS NOT NULL THEN
    masked := NEW;
    masked.seq := NULL; masked.recorded_at := OLD.recorded_at; masked.body := OLD.body;
    masked.previous_hash := OLD.previous_hash; masked.hash := OLD.hash;
    IF masked IS NOT DISTINCT FROM OLD THEN RETURN NEW; END IF;
  ELSIF TG_OP = 'UPDATE' AND OLD.seq IS NOT NULL AND is_erasure_running() THEN
    masked := NEW;
    masked.text := OLD.text; masked.details := OLD.details;
    masked.actor_name := OLD.actor_name; masked.body := OLD.body;
    IF masked IS NOT DISTINCT FROM OLD AND NEW.body::jsonb - 'salt' = audit_event_body(NEW) || '{"erased": true}' THEN
      RETURN NEW;
    END IF;
  END IF;
  RAISE EXCEPTION 'The audit log is append-only.' USING ERRCODE = 'RG011';
END $$;

CREATE OR REPLACE FUNCTION preserve_approved_hash()
RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  NEW.approved_hash := OLD.hash;
  RETURN NEW;
END $$;
