-- Generated from the migrations by `python -m tests.portal.schema_dump`. Do not edit.

CREATE EXTENSION IF NOT EXISTS pg_trgm WITH SCHEMA public;

COMMENT ON EXTENSION pg_trgm IS 'text similarity measurement and index searching based on trigrams';

CREATE FUNCTION public.active_toggles(organisation uuid, rollback uuid) RETURNS SETOF text
    LANGUAGE sql STABLE
    AS $$
  WITH switches AS (
    SELECT s.*, said ->> 'turns_on' AS turns_on, said ->> 'turns_off' AS turns_off
      FROM rollbacks_rollback r
      JOIN rollbacks_plan p ON p.organisation_id = r.organisation_id AND p.id = r.plan_id
      CROSS JOIN jsonb_array_elements(convert_from(p.canonical, 'UTF8')::jsonb -> 'steps') said
      JOIN rollbacks_step s ON s.organisation_id = r.organisation_id AND s.rollback_id = r.id
       AND s.position = (said ->> 'position')::integer
     WHERE r.organisation_id = organisation AND r.id = rollback AND said ?| array['turns_on', 'turns_off'])
  SELECT DISTINCT on_step.turns_on FROM switches on_step
   WHERE on_step.turns_on IS NOT NULL AND NOT on_step.compensated
     AND (on_step.state = 'succeeded'
          OR (on_step.kind = 'human' AND on_step.state IN ('running','unknown','failed'))
          OR EXISTS (SELECT FROM rollbacks_attempt a WHERE a.organisation_id = organisation AND a.step_id = on_step.id
                      AND a.kind = 'apply'
                      AND a.state IN ('succeeded','reconciled_applied','in_flight','ambiguous','conflict')))
     AND NOT EXISTS (SELECT FROM switches off_step WHERE off_step.turns_off = on_step.turns_on
                      AND off_step.position > on_step.position AND off_step.state = 'succeeded')
$$;

CREATE FUNCTION public.apply_baseline() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  DELETE FROM approvals_baselineentry e
   USING jsonb_to_recordset(NEW.changes) AS c (kind text, subject_id uuid, part text, content jsonb)
   WHERE (e.organisation_id, e.kind, e.subject_id, e.part) = (NEW.organisation_id, c.kind, c.subject_id, c.part);
  INSERT INTO approvals_baselineentry (id, organisation_id, baseline_id, kind, subject_id, part, content)
  SELECT gen_random_uuid(), NEW.organisation_id, NEW.id, c.*
    FROM jsonb_to_recordset(NEW.changes) AS c (kind text, subject_id uuid, part text, content jsonb)
   WHERE c.content IS NOT NULL;
  RETURN NULL;
END $$;

CREATE FUNCTION public.apply_redactions(content text[], rules jsonb) RETURNS text[]
    LANGUAGE sql IMMUTABLE STRICT
    AS $$
  SELECT ARRAY(SELECT apply_redactions(element, rules)
                 FROM unnest(content) WITH ORDINALITY elements(element, ordinal) ORDER BY ordinal)
$$;

CREATE FUNCTION public.apply_redactions(content bytea, rules jsonb) RETURNS bytea
    LANGUAGE plpgsql IMMUTABLE STRICT
    AS $$
BEGIN
  RETURN convert_to(apply_redactions(convert_from(content, 'UTF8'), rules), 'UTF8');
EXCEPTION WHEN character_not_in_repertoire OR untranslatable_character THEN
  RETURN content;  -- binary data
END $$;

CREATE FUNCTION public.apply_redactions(content jsonb, rules jsonb) RETURNS jsonb
    LANGUAGE plpgsql IMMUTABLE STRICT
    AS $$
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

CREATE FUNCTION public.apply_redactions(content text, rules jsonb) RETURNS text
    LANGUAGE plpgsql IMMUTABLE STRICT
    AS $$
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

CREATE TABLE public.rollbacks_rollback (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    number integer NOT NULL,
    kind character varying(12) NOT NULL,
    incident_id uuid NOT NULL,
    service_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    revision_id uuid NOT NULL,
    target_id uuid NOT NULL,
    previous_id uuid,
    inputs jsonb NOT NULL,
    requester_id uuid NOT NULL,
    plan_id uuid NOT NULL,
    plan_hash character varying(64) NOT NULL,
    question_id uuid NOT NULL,
    state character varying(20) NOT NULL,
    reason text NOT NULL,
    fence bigint NOT NULL,
    lease_owner character varying(200) NOT NULL,
    lease_expires_at timestamp with time zone,
    lease_epoch integer NOT NULL,
    decisions integer NOT NULL,
    wake_at timestamp with time zone,
    pause_requested boolean NOT NULL,
    cancel_requested boolean NOT NULL,
    compensating boolean NOT NULL,
    proposed_at timestamp with time zone NOT NULL,
    approved_at timestamp with time zone,
    first_call_at timestamp with time zone,
    finished_at timestamp with time zone,
    accepted_versions jsonb DEFAULT '{}'::jsonb NOT NULL,
    paused_at timestamp with time zone,
    group_id uuid,
    group_stage smallint DEFAULT 0 NOT NULL,
    reserved boolean DEFAULT false NOT NULL,
    approval_renewed_at timestamp with time zone,
    wait_duration interval DEFAULT '00:00:00'::interval NOT NULL,
    is_unattended_drill boolean DEFAULT false NOT NULL,
    effects jsonb,
    stored_outcome jsonb,
    is_being_assessed boolean DEFAULT false NOT NULL,
    undoes_id uuid,
    restores_flags_of uuid,
    CONSTRAINT only_group_members_have_a_stage CHECK ((((group_id IS NULL) AND (group_stage = 0) AND (NOT reserved)) OR ((group_id IS NOT NULL) AND (group_stage > 0)))),
    CONSTRAINT rollback_state_is_valid CHECK (((state)::text = ANY ((ARRAY['awaiting_approval'::character varying, 'cancelled'::character varying, 'cancelling'::character varying, 'expired'::character varying, 'failed'::character varying, 'needs_operator'::character varying, 'paused'::character varying, 'queued'::character varying, 'rejected'::character varying, 'running'::character varying, 'succeeded'::character varying, 'superseded'::character varying])::text[]))),
    CONSTRAINT rollbacks_rollback_decisions_check CHECK ((decisions >= 0)),
    CONSTRAINT rollbacks_rollback_group_stage_check CHECK ((group_stage >= 0)),
    CONSTRAINT rollbacks_rollback_lease_epoch_check CHECK ((lease_epoch >= 0)),
    CONSTRAINT rollbacks_rollback_number_check CHECK ((number >= 0))
);

CREATE FUNCTION public.approval_validity(run public.rollbacks_rollback) RETURNS text
    LANGUAGE plpgsql
    AS $$
DECLARE
  moment timestamptz := clock_timestamp();
  deadline timestamptz;
  lifetime interval;
  waited_too_long boolean;
BEGIN
  IF run.cancel_requested OR run.compensating THEN RETURN 'valid'; END IF;
  SELECT q.expires_at, q.expires_at - q.asked_at INTO STRICT deadline, lifetime FROM approvals_question q
    WHERE q.organisation_id = run.organisation_id AND q.id = run.question_id;
  deadline := greatest(deadline, run.approval_renewed_at + lifetime);
  waited_too_long := run.wait_duration + coalesce(moment - run.paused_at, '0') > lifetime;
  IF moment < deadline AND NOT waited_too_long THEN RETURN 'valid'; END IF;

  IF NOT EXISTS (SELECT FROM rollbacks_attempt a WHERE a.rollback_id = run.id) AND NOT EXISTS (
      SELECT FROM rollbacks_step s WHERE s.rollback_id = run.id AND s.kind = 'human' AND s.state = 'succeeded') THEN
    RETURN 'expired';
  END IF;
  IF NOT EXISTS (SELECT FROM approvals_seat s
                  WHERE s.organisation_id = run.organisation_id AND s.question_id = run.question_id) THEN
    RETURN 'valid';
  END IF;
  IF waited_too_long THEN RETURN 'needs_renewal'; END IF;

  -- A run that began its changes in time may be slow. Notifications and rejected requests are not changes.
  IF EXISTS (SELECT FROM rollbacks_step s WHERE s.rollback_id = run.id AND (
      (s.kind = 'human' AND s.state = 'succeeded' AND s.finished_at < deadline)
      OR (s.role NOT IN ('chat','mail','paging','phone','status','tracker') AND EXISTS (
        SELECT FROM rollbacks_attempt a WHERE a.rollback_id = run.id AND a.step_id = s.id
           AND a.state NOT IN ('not_sent','rejected','reconciled_not_applied'))))) THEN
    RETURN 'valid';
  END IF;
  RETURN 'needs_renewal';
END $$;

CREATE TABLE public.timeline_event (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    seq bigint,
    kind character varying(80) NOT NULL,
    text text NOT NULL,
    details jsonb NOT NULL,
    visibility character varying(12) NOT NULL,
    actor_id uuid,
    actor_name character varying(200) NOT NULL,
    subject_kind character varying(40) NOT NULL,
    subject_id character varying(64) NOT NULL,
    incident_id uuid,
    revises_id uuid,
    occurred_at timestamp with time zone NOT NULL,
    recorded_at timestamp with time zone,
    transaction bigint,
    body text,
    previous_hash bytea,
    hash bytea
);

CREATE FUNCTION public.audit_event_body(e public.timeline_event) RETURNS jsonb
    LANGUAGE sql STABLE
    AS $$
  SELECT jsonb_build_object('id', e.id, 'kind', e.kind, 'text', e.text, 'details', e.details, 'visibility', e.visibility,
    'actor', e.actor_id, 'actor_name', e.actor_name, 'subject_kind', e.subject_kind, 'subject_id', e.subject_id,
    'incident', e.incident_id, 'revises', e.revises_id,
    'occurred_at', (extract(epoch from e.occurred_at) * 1000000)::bigint)
$$;

CREATE FUNCTION public.backfill_search_documents() RETURNS void
    LANGUAGE sql
    AS $$
  INSERT INTO incidents_searchdocument (id, organisation_id, incident_id, survivor_id, source_id, kind, text)
    SELECT gen_random_uuid(), source.* FROM list_search_sources() source ON CONFLICT DO NOTHING;
  -- Catch up with the merges that committed during the insert.
  UPDATE incidents_searchdocument document SET survivor_id = incident.merged_into_id FROM incidents_incident incident
    WHERE incident.id = document.incident_id AND incident.merged_into_id <> document.survivor_id;
$$;

CREATE FUNCTION public.fold_search_text(content text) RETURNS text
    LANGUAGE sql IMMUTABLE PARALLEL SAFE
    RETURN CASE WHEN (octet_length(content) = length(content)) THEN (lower((content COLLATE "C")) COLLATE "default") ELSE replace(translate(lower(regexp_replace(NORMALIZE(content, NFKD), '[\u0300-\u036f]'::text, ''::text, 'g'::text)), 'øłđħ'::text, 'oldh'::text), 'ß'::text, 'ss'::text) END;

CREATE FUNCTION public.build_search_vector(content text) RETURNS tsvector
    LANGUAGE sql IMMUTABLE PARALLEL SAFE
    RETURN strip(to_tsvector('english'::regconfig, regexp_replace(public.fold_search_text(content), '[^[:alnum:]]+'::text, ' '::text, 'g'::text)));

CREATE FUNCTION public.can_change_systems(role text, provider text) RETURNS boolean
    LANGUAGE sql IMMUTABLE
    AS $$
  -- Notifications change nothing, but the generic HTTP provider can send any request, whatever its role.
  SELECT role NOT IN ('chat','mail','paging','phone','status','tracker') OR provider = 'http'
$$;

CREATE FUNCTION public.chain_audit_event() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'public', 'pg_temp'
    AS $$
DECLARE
  head timeline_head;
  what text;
BEGIN
  IF TG_WHEN = 'BEFORE' THEN
    NEW.transaction := pg_current_xact_id()::text::bigint;
    IF current_setting('app.chain_at_once', true) IS DISTINCT FROM 'on' THEN
      NEW.seq := NULL; NEW.recorded_at := NULL; NEW.body := NULL; NEW.previous_hash := NULL; NEW.hash := NULL;
      RETURN NEW;
    END IF;
  END IF;
  SELECT * INTO head FROM timeline_head WHERE organisation_id = NEW.organisation_id FOR UPDATE;
  IF NOT FOUND THEN
    INSERT INTO timeline_head (organisation_id, seq, hash)
      VALUES (NEW.organisation_id, 0, sha256(convert_to(NEW.organisation_id::text, 'UTF8'))) ON CONFLICT DO NOTHING;
    SELECT * INTO head FROM timeline_head WHERE organisation_id = NEW.organisation_id FOR UPDATE;
  END IF;
  what := (audit_event_body(NEW) || jsonb_build_object('salt', gen_random_uuid()))::text;
  NEW.seq := head.seq + 1;
  NEW.recorded_at := clock_timestamp();
  NEW.body := what;
  NEW.previous_hash := head.hash;
  NEW.hash := sha256(head.hash || int8send(NEW.seq) || sha256(convert_to(what, 'UTF8'))
    || convert_to(NEW.actor_name, 'UTF8') || int8send((extract(epoch from NEW.recorded_at) * 1000000)::bigint));
  UPDATE timeline_head SET seq = NEW.seq, hash = NEW.hash WHERE organisation_id = NEW.organisation_id;
  PERFORM pg_notify('timeline', NEW.organisation_id::text);
  IF TG_WHEN = 'AFTER' THEN
    UPDATE timeline_event SET seq = NEW.seq, recorded_at = NEW.recorded_at, body = NEW.body,
      previous_hash = NEW.previous_hash, hash = NEW.hash WHERE id = NEW.id;
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_acknowledgement_change() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF TG_OP = 'DELETE' OR OLD.acknowledged_at IS NOT NULL
     OR (to_jsonb(NEW) - 'acknowledged_at' - 'overdue_recorded_at')
        IS DISTINCT FROM (to_jsonb(OLD) - 'acknowledged_at' - 'overdue_recorded_at') THEN
    RAISE EXCEPTION 'A pending acknowledgement cannot be edited or deleted.' USING ERRCODE = 'RG011';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_approval_request_change() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF (NEW.id, NEW.organisation_id, NEW.requester_id, NEW.content_hash, NEW.rule, NEW.expires_at, NEW.losses,
    NEW.confirm,
      NEW.kind, NEW.service_id, NEW.environment_id, NEW."right")
     IS DISTINCT FROM
     (OLD.id, OLD.organisation_id, OLD.requester_id, OLD.content_hash, OLD.rule, OLD.expires_at, OLD.losses,
       OLD.confirm,
      OLD.kind, OLD.service_id, OLD.environment_id, OLD."right") THEN
    RAISE EXCEPTION 'The content of an approval request is immutable.' USING ERRCODE = 'RG011';
  END IF;
  IF NEW.break_glass_id IS DISTINCT FROM OLD.break_glass_id
    AND (OLD.break_glass_id IS NOT NULL OR OLD.state <> 'open') THEN
    RAISE EXCEPTION 'The decision on an approval request is immutable.' USING ERRCODE = 'RG011';
  END IF;
  IF OLD.state <> 'open' AND NEW.state <> OLD.state AND NOT (OLD.state = 'granted' AND NEW.state = 'void') THEN
    RAISE EXCEPTION 'An approval request that is % cannot change state.', OLD.state USING ERRCODE = 'RG013';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_assistant_proposal() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
  request approvals_question;
BEGIN
  IF TG_OP = 'UPDATE' AND OLD.state <> 'awaiting_approval' THEN RETURN NEW; END IF;
  SELECT * INTO request FROM approvals_question q WHERE q.id = NEW.question_id;
  IF TG_OP = 'UPDATE' AND NEW.question_id <> OLD.question_id AND NOT request.via_assistant
     AND EXISTS (SELECT FROM approvals_question q WHERE q.id = OLD.question_id AND q.via_assistant) THEN
    RAISE EXCEPTION 'The origin of a proposal is immutable.' USING ERRCODE = 'RG011';
  END IF;
  IF NEW.state = 'queued' AND request.via_assistant
     AND request.confirmed_by_id IS NULL AND request.break_glass_id IS NULL
     AND NOT EXISTS (SELECT FROM approvals_vote v
                      WHERE v.question_id = request.id AND v.decision = 'approve' AND v.withdrawn_at IS NULL) THEN
    RAISE EXCEPTION 'A person must approve or start a rollback that an assistant proposed.' USING ERRCODE = 'RG009';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_audit_event_change() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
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

CREATE FUNCTION public.check_baseline() RETURNS trigger
    LANGUAGE plpgsql
    AS $_$
DECLARE
  previous approvals_baseline;
  change approvals_controlchange;
BEGIN
  PERFORM lock_baseline(NEW.organisation_id);
  SELECT b.number, b.hash INTO previous.number, previous.hash FROM approvals_baseline b
   WHERE b.organisation_id = NEW.organisation_id ORDER BY b.number DESC LIMIT 1;
  NEW.number := coalesce(previous.number, 0) + 1;
  NEW.hash := encode(sha256(convert_to(coalesce(previous.hash, '') || NEW.changes::text, 'UTF8')), 'hex');

  IF NEW.authority = 'upgrade' AND NEW.number > 1 THEN
    RAISE EXCEPTION 'An upgrade can create only the first baseline.' USING ERRCODE = 'RG023';
  ELSIF NEW.authority = 'sole_approver'
        AND (NEW.person_id IS NULL OR has_other_baseline_approver(NEW.organisation_id, NEW.person_id)) THEN
    RAISE EXCEPTION 'Another user must approve this change to the baseline.' USING ERRCODE = 'RG023';
  ELSIF NEW.authority = 'sole_approver' AND NEW.changes @? '$[*] ? (@.kind == "break_glass" && @.content != null)'
        AND NOT works_alone(NEW.organisation_id, NEW.person_id) THEN
    RAISE EXCEPTION 'Only a team of one can widen break-glass without approval.' USING ERRCODE = 'RG023';
  ELSIF NEW.authority = 'restriction' AND EXISTS (
      SELECT FROM jsonb_to_recordset(NEW.changes) AS e (kind text, content jsonb)
       WHERE e.kind IS DISTINCT FROM 'break_glass' OR e.content IS NOT NULL) THEN
    RAISE EXCEPTION 'A restriction can only narrow break-glass.' USING ERRCODE = 'RG023';
  ELSIF NEW.authority = 'approval' THEN
    IF NOT has_baseline_vote(NEW.organisation_id, NEW.approval_request_id) THEN
      RAISE EXCEPTION 'No approver under the previous baseline approved this change.' USING ERRCODE = 'RG023';
    END IF;
    -- Each entry was either listed in the request, or is what the approved action has just written.
    SELECT * INTO change FROM approvals_controlchange c WHERE c.question_id = NEW.approval_request_id;
    IF EXISTS (
      SELECT FROM (
        SELECT * FROM jsonb_to_recordset(NEW.changes) AS e (kind text, subject_id uuid, part text, content jsonb)
        EXCEPT
        SELECT * FROM jsonb_to_recordset(change.binding -> 'changes')
                      AS listed (kind text, subject_id uuid, part text, live jsonb)) e
       WHERE change.deed = 'baseline.review' OR e.content IS DISTINCT FROM (
         SELECT c.content FROM read_configuration(NEW.organisation_id, e.kind, e.subject_id) c WHERE c.part = e.part))
    THEN
      RAISE EXCEPTION 'The change to the baseline differs from what was approved.' USING ERRCODE = 'RG023';
    END IF;
  END IF;
  RETURN NEW;
END $_$;

CREATE FUNCTION public.check_break_glass_grant() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF NOT is_covered_by_break_glass(NEW) THEN
    RAISE EXCEPTION 'Break-glass does not cover this request.' USING ERRCODE = 'RG015';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_break_glass_session() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF TG_OP = 'DELETE' THEN RAISE EXCEPTION 'A break-glass session cannot be deleted.' USING ERRCODE = 'RG011'; END IF;
  IF TG_OP = 'INSERT' THEN
    IF NOT is_break_glass_in_force(NEW.organisation_id, '') OR NEW.reviewed_at IS NOT NULL THEN
      RAISE EXCEPTION 'Break-glass must be enabled, and a new session cannot have a review.' USING ERRCODE = 'RG015';
    END IF;
    NEW.opened_at := clock_timestamp();
    NEW.ends_at := NEW.opened_at + interval '4 hours';
    RETURN NEW;
  END IF;
  IF (to_jsonb(NEW) - 'ends_at' - 'reviewed_at' - 'reviewed_by_id' - 'review')
     IS DISTINCT FROM (to_jsonb(OLD) - 'ends_at' - 'reviewed_at' - 'reviewed_by_id' - 'review')
     OR NEW.ends_at > OLD.ends_at OR OLD.reviewed_at IS NOT NULL THEN
    RAISE EXCEPTION 'A break-glass session cannot be edited or extended.' USING ERRCODE = 'RG011';
  END IF;
  IF NEW.reviewed_at IS NOT NULL AND (NEW.reviewed_by_id IS NULL OR NEW.review = '') THEN
    RAISE EXCEPTION 'A review requires a reviewer and a comment.' USING ERRCODE = 'RG015';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_group_freeze() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
  parent_id uuid := (SELECT r.group_id FROM rollbacks_rollback r WHERE r.id = NEW.rollback_id);
BEGIN
  IF parent_id IS NULL THEN RETURN NEW; END IF;
  IF (SELECT bool_or(frozen) FROM (
      SELECT f.frozen FROM deployments_freezeswitch f JOIN rollbacks_rollback r ON r.environment_id = f.environment_id
        WHERE r.group_id = parent_id ORDER BY f.id FOR SHARE OF f) switches) THEN
    RAISE EXCEPTION 'Rollbacks are frozen in an environment of this group.' USING ERRCODE = 'RG001';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_group_member() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
  parent rollbacks_rollbackgroup;
BEGIN
  IF TG_OP = 'UPDATE' AND (NEW.group_id, NEW.group_stage) IS DISTINCT FROM (OLD.group_id, OLD.group_stage) THEN
    RAISE EXCEPTION 'The group and stage of a rollback are immutable.' USING ERRCODE = 'RG011';
  END IF;
  IF NEW.group_id IS NULL THEN
    IF NEW.state = 'queued' AND EXISTS (SELECT FROM approvals_question q
        WHERE q.organisation_id = NEW.organisation_id AND q.id = NEW.question_id AND q.joint_id IS NOT NULL) THEN
      RAISE EXCEPTION 'A joint approval cannot start a separate rollback.' USING ERRCODE = 'RG009';
    END IF;
    RETURN NEW;
  END IF;
  SELECT * INTO parent FROM rollbacks_rollbackgroup g
    WHERE g.organisation_id = NEW.organisation_id AND g.id = NEW.group_id;
  IF TG_OP = 'INSERT' THEN
    IF NEW.state <> 'awaiting_approval' OR parent.state <> 'awaiting_approval' THEN
      RAISE EXCEPTION 'A rollback can only join a group before approval.' USING ERRCODE = 'RG005';
    END IF;
  ELSIF OLD.state = 'awaiting_approval' AND NEW.state = 'queued' THEN
    IF EXISTS (SELECT FROM rollbacks_rollback r JOIN approvals_question q ON q.id = r.question_id
        WHERE r.group_id = parent.id
          AND (q.state <> 'granted' OR q.joint_id IS DISTINCT FROM parent.joint_approval_id)) THEN
      RAISE EXCEPTION 'Every member of the group must be approved first.' USING ERRCODE = 'RG009';
    END IF;
    IF (SELECT j.content_hash FROM approvals_jointapproval j WHERE j.id = parent.joint_approval_id) IS DISTINCT FROM (
        SELECT encode(sha256(convert_to(string_agg(r.group_stage || ':' || r.plan_hash || chr(10), ''
          ORDER BY r.group_stage, r.plan_hash COLLATE "C"), 'UTF8')), 'hex')
        FROM rollbacks_rollback r WHERE r.group_id = parent.id) THEN
      RAISE EXCEPTION 'The plans of the group do not match what was approved.' USING ERRCODE = 'RG009';
    END IF;
  ELSIF NEW.state IN ('running', 'paused') AND NEW.group_stage > parent.current_stage THEN
    RAISE EXCEPTION 'Stage % has not started.', NEW.group_stage USING ERRCODE = 'RG004';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_group_progress() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF OLD.finished_at IS NOT NULL AND NEW.state <> OLD.state THEN
    RAISE EXCEPTION 'A group that is % cannot change state.', OLD.state USING ERRCODE = 'RG013';
  END IF;
  IF OLD.state <> 'awaiting_approval' AND NEW.joint_approval_id <> OLD.joint_approval_id THEN
    RAISE EXCEPTION 'The plans of an approved group are immutable.' USING ERRCODE = 'RG011';
  END IF;
  IF NEW.current_stage = OLD.current_stage THEN RETURN NEW; END IF;
  IF NEW.pause_requested OR NEW.cancel_requested THEN
    RAISE EXCEPTION 'No stage can start while the group is paused or cancelled.' USING ERRCODE = 'RG003';
  END IF;
  IF OLD.current_stage = 0 AND EXISTS (
      SELECT FROM rollbacks_rollback r WHERE r.group_id = NEW.id AND NOT (r.reserved AND r.state = 'queued')) THEN
    RAISE EXCEPTION 'Every environment must be reserved before the first stage.' USING ERRCODE = 'RG003';
  END IF;
  IF NEW.current_stage <> OLD.current_stage + 1 OR EXISTS (
      SELECT FROM rollbacks_rollback r WHERE r.group_id = NEW.id AND r.state <> 'succeeded'
        AND r.group_stage > OLD.accepted_stage AND r.group_stage <= OLD.current_stage) THEN
    RAISE EXCEPTION 'A stage starts only after the previous one is verified or accepted.' USING ERRCODE = 'RG004';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_incident_merge() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  -- Only the survivor and the merge time may change, which happens when the survivor is itself merged.
  -- The suspect may only move to the deployment that it is merged into.
  IF OLD.merged_into_id IS NOT NULL AND (
       NEW.merged_into_id IS NULL
       OR (NEW.suspect_id IS DISTINCT FROM OLD.suspect_id
           AND NOT is_deployment_duplicate(OLD.suspect_id, NEW.suspect_id))
       OR (NEW.title, NEW.summary, NEW.severity, NEW.state, NEW.environment_id, NEW.commander_id,
           NEW.started_at, NEW.resolved_at, NEW.closed_at, NEW.next_update_at,
           NEW.externally_visible, NEW.affected_users_percent, NEW.privacy_at_risk)
          IS DISTINCT FROM
          (OLD.title, OLD.summary, OLD.severity, OLD.state, OLD.environment_id, OLD.commander_id,
           OLD.started_at, OLD.resolved_at, OLD.closed_at, OLD.next_update_at,
           OLD.externally_visible, OLD.affected_users_percent, OLD.privacy_at_risk)) THEN
    RAISE EXCEPTION 'INC-% was merged into another incident.', OLD.number USING ERRCODE = 'RG013';
  END IF;
  IF NEW.merged_into_id IS DISTINCT FROM OLD.merged_into_id THEN
    -- The lock serializes this merge with a merge of the survivor, so one of two opposite merges fails.
    PERFORM FROM incidents_incident WHERE id = NEW.merged_into_id AND merged_into_id IS NULL FOR SHARE;
    IF NOT FOUND OR EXISTS (SELECT FROM incidents_incident WHERE merged_into_id = NEW.id) THEN
      RAISE EXCEPTION 'Merged incidents cannot form a chain or a cycle.' USING ERRCODE = 'RG003';
    END IF;
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_pending_update_request() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF NOT EXISTS (SELECT 1 FROM approvals_question q
    WHERE q.organisation_id = NEW.organisation_id AND q.id = NEW.question_id
      AND q.kind = 'message.external' AND q.requester_id = NEW.author_id
      AND q.content_hash = encode(sha256(convert_to(concat_ws(E'\n', nullif(NEW.data_loss_notice, '') || E'\n\n',
          nullif(NEW.instructions, '') || E'\n',
          nullif(NEW.subject, ''), NEW.incident_id::text,
          NEW.audience, NEW.phase, coalesce(NEW.next_update_minutes::text, ''), NEW.text), 'UTF8')), 'hex')) THEN
    RAISE EXCEPTION 'This status update has no matching approval request.' USING ERRCODE = 'RG009';
  END IF;
  RETURN NEW;
END $$;

CREATE TABLE public.approvals_question (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    kind character varying(40) NOT NULL,
    title character varying(300) NOT NULL,
    url character varying(300) NOT NULL,
    subject_kind character varying(40) NOT NULL,
    subject_id character varying(64) NOT NULL,
    incident_id uuid,
    service_id uuid,
    environment_id uuid,
    "right" character varying(40) NOT NULL,
    break_glass_id uuid,
    beforehand_id uuid,
    requester_id uuid NOT NULL,
    content_hash character varying(64) NOT NULL,
    rule jsonb NOT NULL,
    rule_reason character varying(300) NOT NULL,
    losses jsonb NOT NULL,
    confirm character varying(100) NOT NULL,
    state character varying(12) NOT NULL,
    asked_at timestamp with time zone NOT NULL,
    due_at timestamp with time zone,
    expires_at timestamp with time zone NOT NULL,
    overdue_recorded_at timestamp with time zone,
    decided_at timestamp with time zone,
    involved uuid[] DEFAULT '{}'::uuid[] NOT NULL,
    causes jsonb DEFAULT '{}'::jsonb NOT NULL,
    joint_id uuid,
    confirmed_by_id uuid,
    risks jsonb DEFAULT '[]'::jsonb NOT NULL,
    needs_confirmation boolean DEFAULT false NOT NULL,
    via_assistant boolean DEFAULT false NOT NULL,
    is_automatic boolean DEFAULT false NOT NULL,
    monitor_owner_id uuid,
    request_reason text DEFAULT ''::text NOT NULL,
    CONSTRAINT approval_request_state_is_valid CHECK (((state)::text = ANY ((ARRAY['open'::character varying, 'granted'::character varying, 'rejected'::character varying, 'expired'::character varying, 'void'::character varying])::text[]))),
    CONSTRAINT assistant_proposal_has_own_decision CHECK (((NOT via_assistant) OR ((joint_id IS NULL) AND (beforehand_id IS NULL))))
);

CREATE FUNCTION public.check_pre_approval(q public.approvals_question) RETURNS boolean
    LANGUAGE plpgsql
    AS $_$
DECLARE
  request approvals_question;
  pre_approval detection_standingagreement;
  covering_id uuid;
  run rollbacks_rollback;
  plan jsonb;
  missing int;
  moment timestamptz;
BEGIN
  IF q.beforehand_id IS NULL THEN RETURN false; END IF;
  SELECT * INTO run FROM rollbacks_rollback r WHERE r.organisation_id = q.organisation_id AND r.question_id = q.id;
  IF run.is_unattended_drill THEN
    SELECT s.pre_approval_id INTO covering_id FROM drills_drill d JOIN drills_drillschedule s ON s.id = d.schedule_id
      WHERE d.organisation_id = q.organisation_id AND d.incident_id = run.incident_id AND d.state = 'under_way';
  ELSE
    SELECT a.id INTO covering_id
      FROM detection_proposal p JOIN detection_standingagreement a ON a.id = p.agreement_id AND a.watch_id = p.watch_id
      WHERE p.organisation_id = q.organisation_id AND p.rollback_id = run.id AND p.release_id = run.previous_id;
  END IF;
  SELECT * INTO pre_approval FROM detection_standingagreement a
    WHERE a.organisation_id = q.organisation_id AND a.id = covering_id AND a.question_id = q.beforehand_id
    FOR NO KEY UPDATE;
  SELECT * INTO request FROM approvals_question s WHERE s.organisation_id = q.organisation_id AND s.id = q.beforehand_id;
  moment := clock_timestamp();
  IF pre_approval.id IS NULL OR pre_approval.is_pending_renewal OR request.state <> 'granted'
     OR request.kind <> (CASE WHEN run.is_unattended_drill THEN 'drill.pre_approval' ELSE 'rollback.standing' END) THEN
    RAISE EXCEPTION 'No pre-approval covers this rollback.' USING ERRCODE = 'RG017';
  END IF;
  IF pre_approval.ended_at IS NOT NULL OR moment >= pre_approval.until THEN
    RAISE EXCEPTION 'The pre-approval has expired or been revoked.' USING ERRCODE = 'RG017';
  END IF;
  IF NOT EXISTS (SELECT FROM approvals_seat s WHERE s.organisation_id = q.organisation_id AND s.question_id = request.id)
     AND NOT may_self_approve_run(run, request.requester_id) THEN
    RAISE EXCEPTION 'The pre-approval was self-approved, and self-approval has ended.' USING ERRCODE = 'RG017';
  END IF;
  IF run.revision_id <> pre_approval.revision_id OR run.environment_id <> request.environment_id
     OR run.requester_id <> request.requester_id OR run.kind <> 'rollback' THEN
    RAISE EXCEPTION 'The plan does not match the pre-approval.' USING ERRCODE = 'RG017';
  END IF;
  SELECT convert_from(p.canonical, 'UTF8')::jsonb INTO plan FROM rollbacks_plan p
    WHERE p.organisation_id = run.organisation_id AND p.id = run.plan_id;
  IF run.is_unattended_drill THEN PERFORM require_covered_drill(run, pre_approval, plan); END IF;
  IF jsonb_array_length(plan -> 'losses') > 0 OR plan @? '$.steps[*] ? (@.risk == "destructive")' THEN
    RAISE EXCEPTION 'Data loss and destructive steps cannot be pre-approved.' USING ERRCODE = 'RG017';
  END IF;
  IF (plan #> '{approvals,all_of}', plan #> '{approvals,any_of}', plan #> '{approvals,needed}', q."right")
     IS DISTINCT FROM (request.rule -> 'all_of', request.rule -> 'any_of', request.rule -> 'needed', request."right")
     OR plan #> '{approvals,also}' IS DISTINCT FROM request.rule -> 'also' THEN
    RAISE EXCEPTION 'The required approvers differ from those of the pre-approval.' USING ERRCODE = 'RG017';
  END IF;
  PERFORM 1 FROM deployments_freezeswitch f
    WHERE f.organisation_id = run.organisation_id AND f.environment_id = run.environment_id AND NOT f.frozen FOR SHARE;
  IF NOT FOUND THEN
    RAISE EXCEPTION 'Rollbacks are frozen in this environment.' USING ERRCODE = 'RG017';
  END IF;
  -- Starts under the pre-approvals that this one continues count too.
  IF EXISTS (SELECT 1 FROM approvals_question started JOIN rollbacks_rollback r ON r.question_id = started.id
        JOIN detection_standingagreement used ON used.question_id = started.beforehand_id
      WHERE started.organisation_id = run.organisation_id AND r.id <> run.id
        AND (used.id = pre_approval.id OR (used.watch_id = pre_approval.watch_id AND r.approved_at >= pre_approval.starts_at))
        AND r.approved_at > moment - make_interval(mins => pre_approval.every_minutes)) THEN
    RAISE EXCEPTION 'An automatic rollback started less than % minutes ago.', pre_approval.every_minutes USING ERRCODE = 'RG017';
  END IF;
  SELECT count(*) INTO missing FROM approvals_seat s
    WHERE s.organisation_id = request.organisation_id AND s.question_id = request.id AND NOT EXISTS (
      SELECT 1 FROM approvals_vote v JOIN accounts_person p ON p.id = v.person_id AND p.organisation_id = v.organisation_id
      WHERE v.organisation_id = request.organisation_id AND v.seat_id = s.id AND v.question_id = request.id
        AND v.decision = 'approve' AND v.content_hash = request.content_hash
        AND v.withdrawn_at IS NULL AND v.consumed_at IS NOT NULL AND p.active AND p.id <> run.requester_id
        AND EXISTS (SELECT 1 FROM accounts_user u WHERE u.id = p.user_id AND u.is_active)
        AND EXISTS (SELECT 1 FROM permitted_slot_assignments(request, s) r
                    WHERE r.person_id = p.id AND (cardinality(s.roles) = 0 OR r.slug = ANY (s.roles))));
  IF missing > 0 THEN
    RAISE EXCEPTION 'A user who gave the pre-approval is no longer an eligible approver.' USING ERRCODE = 'RG017';
  END IF;
  RETURN true;
END $_$;

CREATE FUNCTION public.check_pre_approval_change() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
  mutable text[] := ARRAY['ended_at'];
BEGIN
  -- A renewal takes its predecessor's place once, when it is granted.
  IF TG_OP = 'UPDATE' AND OLD.is_pending_renewal AND NOT NEW.is_pending_renewal THEN
    mutable := ARRAY['is_pending_renewal', 'starts_at'];
  END IF;
  IF TG_OP = 'DELETE' OR OLD.ended_at IS NOT NULL
     OR (to_jsonb(NEW) - mutable) IS DISTINCT FROM (to_jsonb(OLD) - mutable) THEN
    RAISE EXCEPTION 'A pre-approval cannot be edited or reactivated.' USING ERRCODE = 'RG011';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_pre_approval_link() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF OLD.beforehand_id IS NOT NULL OR OLD.state <> 'open' OR NEW.beforehand_id = NEW.id THEN
    RAISE EXCEPTION 'The decision on an approval request is immutable.' USING ERRCODE = 'RG011';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_production_approval() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
  production jsonb;
BEGIN
  IF TG_OP = 'UPDATE' THEN
    IF OLD.state <> 'awaiting_approval' THEN RETURN NEW; END IF;
  END IF;
  SELECT convert_from(p.canonical, 'UTF8')::jsonb -> 'production' INTO production
    FROM rollbacks_plan p WHERE p.organisation_id = NEW.organisation_id AND p.id = NEW.plan_id;
  IF production IS NOT NULL
     AND NOT EXISTS (SELECT FROM approvals_seat s
                      WHERE s.organisation_id = NEW.organisation_id AND s.question_id = NEW.question_id)
     AND NOT EXISTS (SELECT FROM approvals_rule r
                      WHERE r.organisation_id = NEW.organisation_id AND r.id::text = production ->> 'excused_by' AND r.active
                        AND coalesce(r.demand -> 'all_of', '[]') = '[]' AND coalesce(r.demand -> 'any_of', '[]') = '[]')
     AND NOT may_self_approve_run(NEW, NEW.requester_id)
  THEN
    RAISE EXCEPTION 'Production changes require approval from someone other than the requester.' USING ERRCODE = 'RG009';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_proposal_change() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
  merge_columns text[] := ARRAY['release_id', 'is_repeat_proposal', 'is_repeat_start'];
BEGIN
  IF TG_OP = 'INSERT' THEN
    IF NEW.is_repeat_start THEN
      RAISE EXCEPTION 'Only a merge of deployments can mark an automatic start as a repeat.' USING ERRCODE = 'RG011';
    END IF;
    IF NEW.is_repeat_proposal AND (
      SELECT bool_and(r.state = 'cancelled' AND r.approved_at IS NULL AND EXISTS (
          SELECT FROM timeline_event e WHERE e.organisation_id = r.organisation_id AND e.subject_kind = 'rollback'
             AND e.subject_id = r.id::text AND e.kind = 'rollback.cancellation_asked' AND e.actor_id IS NULL))
        FROM detection_proposal p JOIN rollbacks_rollback r ON r.id = p.rollback_id
       WHERE p.organisation_id = NEW.organisation_id AND p.watch_id = NEW.watch_id AND p.release_id = NEW.release_id
    ) IS NOT TRUE THEN
      RAISE EXCEPTION 'A proposal can be repeated only if the portal withdrew it.' USING ERRCODE = 'RG011';
    END IF;
    RETURN NEW;
  END IF;
  IF TG_OP = 'UPDATE' AND is_erasure_running() THEN RETURN NEW; END IF;
  IF TG_OP = 'UPDATE' AND is_deployment_duplicate(OLD.release_id, NEW.release_id)
     AND to_jsonb(NEW) - merge_columns = to_jsonb(OLD) - merge_columns THEN
    RETURN NEW;
  END IF;
  RAISE EXCEPTION 'Rows in % are immutable.', TG_TABLE_NAME USING ERRCODE = 'RG011';
END $$;

CREATE FUNCTION public.check_request_approver_independence() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  PERFORM require_independent_approver(NEW);
  -- No one confirms a pre-approved start, which acts for its requester.
  IF NEW.rule ? 'self_approval' AND NOT may_propose_in_reach(NEW, coalesce(NEW.confirmed_by_id, NEW.requester_id)) THEN
    RAISE EXCEPTION 'Self-approval needs permission to propose in every environment that the plan changes.'
      USING ERRCODE = CASE WHEN NEW.beforehand_id IS NULL THEN 'RG009' ELSE 'RG017' END;
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_requester_exemption() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM approvals_question q
                  WHERE q.organisation_id = NEW.organisation_id AND q.id = NEW.question_id
                    AND q.monitor_owner_id = NEW.person_id AND may_monitor_owner_approve(q)) THEN
    RAISE EXCEPTION 'No pre-approval lets the requester decide this request.' USING ERRCODE = 'RG009';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_revision_change() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF OLD.state = 'published' THEN
    RAISE EXCEPTION 'A published revision is immutable.' USING ERRCODE = 'RG011';
  END IF;
  IF TG_OP = 'DELETE' THEN RETURN OLD; END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_rollback_approver_independence() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  PERFORM require_independent_approver(q) FROM approvals_question q
    WHERE q.organisation_id = NEW.organisation_id AND q.id = NEW.question_id;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_rollback_supersession() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF OLD.state <> 'running' OR EXISTS (
      SELECT FROM rollbacks_attempt a WHERE a.rollback_id = NEW.id AND a.state IN ('in_flight','ambiguous')) THEN
    RAISE EXCEPTION 'Only a running rollback with no unresolved attempts can be superseded.' USING ERRCODE = 'RG003';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_rollback_transition() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF TG_OP = 'INSERT' THEN
    IF NEW.state = 'queued' THEN
      PERFORM consume_votes(NEW.organisation_id, NEW.question_id, NEW.plan_hash);
    ELSIF NEW.state <> 'awaiting_approval' THEN
      RAISE EXCEPTION 'Invalid initial rollback state: %.', NEW.state USING ERRCODE = 'RG005';
    END IF;
    RETURN NEW;
  END IF;
  IF NEW.fence < OLD.fence THEN RAISE EXCEPTION 'A fencing token cannot decrease.' USING ERRCODE = 'RG008'; END IF;
  IF NEW.fence <> OLD.fence AND NEW.lease_epoch IS DISTINCT FROM rollbacks_schema_epoch() THEN
    RAISE EXCEPTION 'A worker at schema epoch % cannot claim a run at epoch %.', NEW.lease_epoch,
      rollbacks_schema_epoch()
      USING ERRCODE = 'RG014';
  END IF;
  IF NEW.state <> OLD.state AND OLD.state IN ('succeeded','failed','cancelled','rejected','expired') THEN
    RAISE EXCEPTION 'A rollback that is % cannot change state.', OLD.state USING ERRCODE = 'RG013';
  END IF;
  IF OLD.state <> 'awaiting_approval' AND NEW.plan_hash <> OLD.plan_hash THEN
    RAISE EXCEPTION 'The plan of a started rollback is immutable.' USING ERRCODE = 'RG011';
  END IF;
  IF (NEW.requester_id, NEW.environment_id, NEW.organisation_id) IS DISTINCT FROM
     (OLD.requester_id, OLD.environment_id, OLD.organisation_id) THEN
    RAISE EXCEPTION 'The requester and environment of a rollback are immutable.' USING ERRCODE = 'RG007';
  END IF;
  IF OLD.state = 'awaiting_approval' AND NEW.state <> OLD.state THEN
    IF NEW.state = 'queued' THEN
      PERFORM consume_votes(NEW.organisation_id, NEW.question_id, NEW.plan_hash);
    ELSIF NEW.state NOT IN ('rejected','expired','cancelled') THEN
      RAISE EXCEPTION 'An unapproved rollback cannot transition to %.', NEW.state USING ERRCODE = 'RG003';
    END IF;
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_start_against_baseline() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
  q approvals_question;
  plan jsonb;
  situation jsonb;
  is_met boolean;
BEGIN
  IF TG_OP = 'UPDATE' AND OLD.state <> 'awaiting_approval' THEN RETURN NEW; END IF;
  SELECT * INTO q FROM approvals_question WHERE organisation_id = NEW.organisation_id AND id = NEW.question_id;
  IF q.break_glass_id IS NOT NULL THEN RETURN NEW; END IF;
  SELECT convert_from(p.canonical, 'UTF8')::jsonb INTO plan FROM rollbacks_plan p WHERE p.id = NEW.plan_id;
  situation := coalesce(q.rule #> '{decided_by,situation}', jsonb_build_object(  -- missing in the oldest requests
    'severity', plan #> '{incident,severity}', 'procedure', plan #> '{playbook,slug}'));

  IF q.beforehand_id IS NOT NULL AND NOT EXISTS (
      SELECT FROM detection_standingagreement a JOIN approvals_question advance ON advance.id = a.question_id
       WHERE a.question_id = q.beforehand_id AND advance.rule -> 'also' IS NOT DISTINCT FROM q.rule -> 'also'
         AND a.configuration_hash = environment_configuration_hash(NEW.environment_id)
         AND NOT EXISTS (SELECT FROM list_plan_targets(NEW, plan) t WHERE NOT t.is_current)) THEN
    RAISE EXCEPTION 'The environment, a connection or the approvers changed after the pre-approval.'
      USING ERRCODE = 'RG017';
  END IF;

  IF NOT EXISTS (SELECT FROM approvals_seat s WHERE s.question_id = q.id) THEN
    IF may_self_approve_run(NEW, NEW.requester_id) THEN RETURN NEW; END IF;
    IF q.rule ? 'self_approval' THEN
      RAISE EXCEPTION 'Self-approval has ended since the plan was made.' USING ERRCODE = 'RG022';
    END IF;
    PERFORM require_baseline_waiver(NEW, plan, situation);
  END IF;

  -- Precedence decides which rule wins, but the winner is always a matching rule. Additive rules always apply.
  SELECT bool_or(requires_approvers(q, r.rule -> 'demand')) FILTER (WHERE r.rule -> 'impacts' <> '["privacy"]')
           IS NOT false
         AND bool_and(requires_approvers(q, r.rule -> 'demand')) FILTER (WHERE r.rule -> 'impacts' = '["privacy"]')
           IS NOT false
    INTO is_met FROM list_baseline_rules(NEW.organisation_id, situation) r WHERE NOT r.is_waiver;
  IF NOT is_met THEN
    RAISE EXCEPTION 'The approvers do not satisfy the rules in the baseline.' USING ERRCODE = 'RG022';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_step_approval() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF (OLD.state = 'pending' AND NEW.state <> 'pending' AND (NEW.state <> 'skipped' OR NEW.kind = 'gate'))
     OR (NEW.agreement = 'granted' AND OLD.agreement <> 'granted')
     OR (NEW.kind = 'gate' AND NEW.state = 'succeeded' AND OLD.state <> 'succeeded') THEN
    IF NEW.kind = 'gate' AND NEW.state = 'skipped' THEN
      RAISE EXCEPTION 'An approval gate cannot be skipped.' USING ERRCODE = 'RG009';
    END IF;
    PERFORM require_step_approval(NEW);
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_update_approval() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF NOT EXISTS (SELECT 1 FROM communications_waitingupdate w
      JOIN approvals_question q ON q.organisation_id = w.organisation_id AND q.id = w.question_id
      WHERE w.organisation_id = NEW.organisation_id AND w.question_id = NEW.question_id AND q.state = 'granted'
        AND (w.incident_id, w.audience, w.phase, w.text)
            IS NOT DISTINCT FROM (NEW.incident_id, NEW.audience, NEW.phase, NEW.text)
        AND (w.corrects_id = NEW.id OR w.corrects_id IS NULL AND w.author_id IS NOT DISTINCT FROM NEW.author_id)
        AND (w.corrects_id IS NOT NULL OR (w.subject, w.instructions) = (NEW.subject, NEW.instructions))
        AND (w.corrects_id IS NOT NULL OR coalesce(w.data_loss_notice, '') = coalesce(NEW.data_loss_notice, ''))
        AND NOT EXISTS (SELECT 1 FROM approvals_seat s
          WHERE s.organisation_id = q.organisation_id AND s.question_id = q.id
          AND NOT EXISTS (SELECT 1 FROM approvals_vote v
            WHERE v.organisation_id = s.organisation_id AND v.seat_id = s.id
            AND v.decision = 'approve' AND v.content_hash = q.content_hash AND v.consumed_at IS NOT NULL))) THEN
    RAISE EXCEPTION 'This status update has not been approved.' USING ERRCODE = 'RG009';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_vote_change() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
  mutable text[] := '{consumed_at,withdrawn_at,withdrawn_because}';
BEGIN
  -- While the request is open, a vote may move to another slot that its voter could have filled when it was cast.
  IF NEW.seat_id <> OLD.seat_id AND EXISTS (
      SELECT FROM approvals_question q
        JOIN approvals_seat s ON s.organisation_id = q.organisation_id AND s.question_id = q.id
       WHERE q.organisation_id = OLD.organisation_id AND q.id = OLD.question_id AND q.state = 'open'
         AND s.id = NEW.seat_id AND (cardinality(s.roles) = 0 OR NEW.role = ANY (s.roles))
         AND is_voter_eligible(q, s, NEW)) THEN
    mutable := '{seat_id,role}';
  END IF;
  IF (to_jsonb(NEW) - mutable) IS DISTINCT FROM (to_jsonb(OLD) - mutable)
     OR OLD.consumed_at IS NOT NULL OR OLD.withdrawn_at IS NOT NULL
     OR (NEW.withdrawn_because <> '' AND NEW.withdrawn_at IS NULL)
     OR (NEW.consumed_at IS NOT NULL AND NEW.withdrawn_at IS NOT NULL) THEN
    RAISE EXCEPTION 'An approval or rejection cannot be edited.' USING ERRCODE = 'RG011';
  END IF;
  IF NEW.withdrawn_at IS NOT NULL AND NOT EXISTS (SELECT 1 FROM approvals_question q
      WHERE q.organisation_id = NEW.organisation_id AND q.id = NEW.question_id AND q.state = 'open') THEN
    RAISE EXCEPTION 'An approval cannot be withdrawn after the request is closed.' USING ERRCODE = 'RG013';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.check_voter_permission() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
  request approvals_question;
  slot approvals_seat;
BEGIN
  SELECT * INTO request FROM approvals_question WHERE organisation_id = NEW.organisation_id AND id = NEW.question_id;
  SELECT * INTO slot FROM approvals_seat
    WHERE organisation_id = NEW.organisation_id AND question_id = NEW.question_id AND id = NEW.seat_id;
  IF request.break_glass_id IS NULL
    AND NOT EXISTS (SELECT FROM permitted_slot_assignments(request, slot) r WHERE r.person_id = NEW.person_id) THEN
    RAISE EXCEPTION 'The approver lacks the required permission.' USING ERRCODE = 'RG009';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.compare_with_baseline(organisation uuid, selectors jsonb) RETURNS TABLE(kind text, subject_id uuid, part text, approved jsonb, live jsonb)
    LANGUAGE plpgsql STABLE
    AS $$
DECLARE
  s record;
BEGIN
  FOR s IN SELECT * FROM jsonb_to_recordset(selectors) AS selector (kind text, subject_id uuid, part text) LOOP
    RETURN QUERY
      SELECT s.kind, v.subject_id, v.part, (array_agg(v.content) FILTER (WHERE v.is_approved))[1],
             (array_agg(v.content) FILTER (WHERE NOT v.is_approved))[1]
        FROM (SELECT e.subject_id, e.part, e.content, true AS is_approved FROM approvals_baselineentry e
               WHERE e.organisation_id = organisation AND e.kind = s.kind AND e.subject_id
                     BETWEEN coalesce(s.subject_id, '00000000-0000-0000-0000-000000000000')
                         AND coalesce(s.subject_id, 'ffffffff-ffff-ffff-ffff-ffffffffffff')
              UNION ALL
              SELECT c.*, false FROM read_configuration(organisation, s.kind, s.subject_id) c) v
       WHERE s.part IS NULL OR v.part = s.part GROUP BY v.subject_id, v.part;
  END LOOP;
END $$;

CREATE FUNCTION public.consume_votes(organisation uuid, question uuid, content text) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
  q approvals_question;
  session approvals_breakglass;
  missing int;
  moment timestamptz;
BEGIN
  SELECT * INTO q FROM approvals_question WHERE organisation_id = organisation AND id = question FOR UPDATE;
  IF q.id IS NULL OR q.content_hash <> content THEN
    RAISE EXCEPTION 'The content does not match what was approved.' USING ERRCODE = 'RG009';
  END IF;
  PERFORM 1 FROM approvals_vote v WHERE v.organisation_id = organisation AND v.question_id = question
    ORDER BY v.id FOR NO KEY UPDATE;
  IF EXISTS (SELECT 1 FROM approvals_vote v WHERE v.organisation_id = organisation AND v.question_id = question
             AND v.decision = 'reject' AND v.withdrawn_at IS NULL) THEN
    RAISE EXCEPTION 'The approval request was rejected.' USING ERRCODE = 'RG010';
  END IF;
  SELECT * INTO session FROM approvals_breakglass b
    WHERE b.organisation_id = organisation AND b.id = q.break_glass_id FOR SHARE;
  PERFORM 1 FROM accounts_person p
    WHERE p.organisation_id = organisation AND (p.id = session.person_id OR p.id IN (
      SELECT v.person_id FROM approvals_vote v WHERE v.organisation_id = organisation AND v.question_id = question
        AND v.withdrawn_at IS NULL)) FOR SHARE OF p;
  PERFORM 1 FROM accounts_roleholding h JOIN approvals_vote v ON v.person_id = h.person_id
    WHERE v.organisation_id = organisation AND v.question_id = question AND v.withdrawn_at IS NULL FOR SHARE OF h;
  PERFORM 1 FROM accounts_substitute x JOIN approvals_vote v ON v.person_id = x.person_id
    WHERE v.organisation_id = organisation AND v.question_id = question AND v.withdrawn_at IS NULL FOR SHARE OF x;
  PERFORM 1 FROM guardian_groupobjectpermission g
    JOIN auth_permission a ON a.id = g.permission_id
    JOIN accounts_role r ON r.group_id = g.group_id AND r.organisation_id = organisation
    JOIN accounts_roleholding h ON h.role_id = r.id
    JOIN approvals_vote v ON v.person_id = h.person_id
    JOIN approvals_seat s ON s.id = v.seat_id AND a.codename IN (q."right", s.permission)
    WHERE v.organisation_id = organisation AND v.question_id = question AND v.withdrawn_at IS NULL FOR SHARE OF g;
  moment := clock_timestamp();
  IF moment >= q.expires_at THEN
    RAISE EXCEPTION 'The approval request has expired.' USING ERRCODE = 'RG009';
  END IF;
  SELECT count(*) INTO missing FROM approvals_seat s
    WHERE s.organisation_id = organisation AND s.question_id = question AND NOT EXISTS (
      SELECT 1 FROM approvals_vote v
      WHERE v.organisation_id = organisation AND v.seat_id = s.id AND v.question_id = question
        AND v.decision = 'approve' AND v.content_hash = content
        AND v.withdrawn_at IS NULL AND v.consumed_at IS NULL AND v.expires_at > moment AND is_voter_eligible(q, s, v));
  IF (CASE WHEN q.break_glass_id IS NOT NULL THEN NOT is_covered_by_break_glass(q)
           WHEN missing > 0 OR q.beforehand_id IS NOT NULL THEN NOT check_pre_approval(q) END) THEN
    RAISE EXCEPTION 'Required approvals missing or no longer valid: %.', missing USING ERRCODE = 'RG018';
  END IF;
  UPDATE approvals_vote SET consumed_at = moment
    WHERE organisation_id = organisation AND question_id = question AND consumed_at IS NULL AND withdrawn_at IS NULL;
END $$;

CREATE FUNCTION public.count_operator_decision() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF nullif(current_setting('app.fence', true), '') IS NULL THEN
    UPDATE rollbacks_rollback SET decisions = decisions + 1
      WHERE organisation_id = NEW.organisation_id AND id = NEW.rollback_id;
  END IF;
  RETURN NULL;
END $$;

CREATE FUNCTION public.count_search_terms(terms text[], texts text[], vectors tsvector[]) RETURNS integer
    LANGUAGE plpgsql STABLE
    SET client_min_messages TO 'warning'
    AS $$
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

CREATE FUNCTION public.environment_configuration_hash(environment uuid) RETURNS text
    LANGUAGE sql STABLE
    AS $$
  SELECT coalesce(left(hashes.settings, 32) || left(hashes.commands, 32), hashes.settings) FROM (
    SELECT encode(sha256(convert_to(
             jsonb_build_array(s.slug, e.name, e.kind, e.public_url, e.serving, links.connections)::text, 'UTF8'
           )), 'hex') AS settings,
           encode(sha256(convert_to(links.commands::text, 'UTF8')), 'hex') AS commands
      FROM deployments_environment e JOIN deployments_service s ON s.id = e.service_id, LATERAL (
        SELECT jsonb_object_agg(link.role, jsonb_build_array(c.id, c.version, c.base_url, c.settings, c.runner_id))
                 AS connections,
               jsonb_object_agg(link.role, command.fingerprint) FILTER (WHERE command.fingerprint IS NOT NULL)
                 AS commands
          FROM deployments_environmentconnection link JOIN providers_connection c ON c.id = link.connection_id
          LEFT JOIN LATERAL (
            SELECT r.inventory #> ARRAY[
                     'compose', substring(c.settings->>'target' FROM '[A-Za-z0-9_-]+'), 'after_switch', 'fingerprint'
                   ] AS fingerprint
              FROM providers_runner r WHERE r.id = c.runner_id AND c.provider = 'compose'
          ) command ON true
         WHERE link.environment_id = e.id AND can_change_systems(link.role, c.provider)
      ) links
     WHERE e.id = environment
  ) hashes
$$;

CREATE FUNCTION public.erase_person(erased_id uuid, OUT changed integer, OUT entries bigint, OUT digest text) RETURNS record
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'public', 'pg_temp'
    AS $_$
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
END $_$;

CREATE FUNCTION public.fence_outcome() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
  newest bigint;
  mine bigint := nullif(current_setting('app.fence', true), '')::bigint;
BEGIN
  SELECT fence INTO newest FROM rollbacks_rollback
    WHERE organisation_id = NEW.organisation_id AND id = NEW.rollback_id FOR NO KEY UPDATE;
  IF mine IS NULL OR newest <> mine THEN
    RAISE EXCEPTION 'Fencing token % is stale (current: %).', mine, newest USING ERRCODE = 'RG002';
  END IF;
  IF NEW.state <> OLD.state AND NOT (
      (OLD.state = 'in_flight' AND NEW.state IN ('ambiguous','succeeded','rejected','not_sent')) OR
      (OLD.state = 'ambiguous' AND NEW.state IN ('reconciled_applied','reconciled_not_applied','conflict'))) THEN
    -- Only a runner's stored result can reopen an attempt, or stand in for the failure response that was lost.
    IF (OLD.state, NEW.state) NOT IN (('conflict', 'ambiguous'), ('ambiguous', 'rejected'), ('ambiguous', 'not_sent'))
       OR NOT EXISTS (SELECT FROM providers_runnerjob j WHERE j.organisation_id = NEW.organisation_id
                       AND j.attempt_id = NEW.id::text AND j.state = 'finished')
       OR EXISTS (SELECT FROM providers_runnerjob j WHERE j.organisation_id = NEW.organisation_id
                   AND j.attempt_id = NEW.id::text AND j.state IN ('started', 'silent')) THEN
      RAISE EXCEPTION 'Invalid attempt transition from % to %.', OLD.state, NEW.state USING ERRCODE = 'RG006';
    END IF;
  END IF;
  IF (NEW.id, NEW.rollback_id, NEW.step_id, NEW.position, NEW.number, NEW.kind, NEW.part, NEW.fence, NEW.owner, NEW.idempotency_key, NEW.request_digest)
     IS DISTINCT FROM
     (OLD.id, OLD.rollback_id, OLD.step_id, OLD.position, OLD.number, OLD.kind, OLD.part, OLD.fence, OLD.owner, OLD.idempotency_key, OLD.request_digest) THEN
    RAISE EXCEPTION 'The identifying fields of an attempt are immutable.' USING ERRCODE = 'RG007';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.find_colleague_removal(organisation uuid, person uuid, permissions text[]) RETURNS uuid
    LANGUAGE sql STABLE
    AS $$
  SELECT find_colleague_removal(organisation, person, permissions, NULL)
$$;

CREATE FUNCTION public.find_colleague_removal(organisation uuid, person uuid, permissions text[], environments uuid[]) RETURNS uuid
    LANGUAGE plpgsql STABLE
    AS $$
-- The latest event of the last 7 days in which a user or SCIM took one of `permissions` from a colleague of `person`.
DECLARE
  departure_kinds text[] := '{person.deactivated,person.erased,role.taken}';
  scopes text[] := list_enclosing_scopes(organisation, environments);
  -- Invitees who never joined are not colleagues. Erasure and provisioning can close a former member's membership.
  colleagues text[] := ARRAY(SELECT p.id::text FROM accounts_person p
    WHERE p.organisation_id = organisation AND p.id IS DISTINCT FROM person
      AND (p.membership = 'accepted' OR p.erased_at IS NOT NULL OR EXISTS (SELECT FROM timeline_event e
            WHERE e.organisation_id = organisation AND e.subject_kind = 'person' AND e.subject_id = p.id::text
              AND e.kind = 'person.deactivated')));
BEGIN
  RETURN (
    WITH recent AS MATERIALIZED (
      SELECT * FROM timeline_event e
       WHERE e.organisation_id = organisation AND e.subject_kind IN ('person', 'role')
         AND e.occurred_at > statement_timestamp() - interval '7 days'
         AND e.kind = ANY (departure_kinds || '{role.changed,role.granted,group.unmapped}'::text[]))
    SELECT e.id FROM recent e
     WHERE (e.actor_id IS NOT NULL OR e.actor_name = 'SCIM provisioning')
       AND CASE WHEN e.details -> 'lost' <> '[]' THEN e.details -> 'lost' ?| permissions
           ELSE EXISTS (  -- earlier versions did not record the permissions, so use the roles as they are now
             SELECT FROM accounts_role r WHERE r.organisation_id = organisation AND r.rights::text[] && permissions
                AND (e.kind = 'role.taken' AND r.name = e.details ->> 'role'
                     OR e.kind = 'person.deactivated' AND EXISTS (SELECT FROM accounts_roleholding h
                       WHERE h.role_id = r.id AND h.person_id::text = e.subject_id))) END
       -- An event without scopes is about the whole organisation, or comes from an earlier version.
       AND (environments IS NULL OR NOT e.details ? 'lost_by_scope' OR EXISTS (
             SELECT FROM jsonb_each(e.details -> 'lost_by_scope') lost
              WHERE lost.key = ANY (scopes) AND lost.value ?| permissions))
       AND CASE WHEN e.subject_kind = 'person' THEN e.subject_id = ANY (colleagues)
           -- A role's event does not list its members, so anyone who has left since counts as a former member.
           ELSE EXISTS (SELECT FROM accounts_roleholding h JOIN accounts_person p ON p.id = h.person_id AND p.active
                         WHERE h.organisation_id = organisation AND h.role_id::text = e.subject_id
                           AND p.id::text = ANY (colleagues))
             OR EXISTS (SELECT FROM recent later WHERE later.id > e.id AND later.kind = ANY (departure_kinds)
                           AND later.subject_id = ANY (colleagues)) END
     ORDER BY e.id DESC LIMIT 1);
END $$;

CREATE FUNCTION public.find_incident_candidates(organisation uuid, term text, max_hits integer, titles_only boolean) RETURNS SETOF uuid
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'public', 'pg_temp'
    SET client_min_messages TO 'warning'
    SET enable_seqscan TO 'off'
    SET plan_cache_mode TO 'force_custom_plan'
    AS $$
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

CREATE FUNCTION public.find_rollback_candidates(organisation uuid, term text, max_hits integer) RETURNS SETOF uuid
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'public', 'pg_temp'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET plan_cache_mode TO 'force_custom_plan'
    AS $$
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

CREATE FUNCTION public.find_self_approver(organisation uuid) RETURNS uuid
    LANGUAGE plpgsql STABLE
    AS $$
-- The user who needs no approval, because they work alone and break-glass is in force.
DECLARE
  person uuid;
BEGIN
  IF NOT is_break_glass_in_force(organisation, '') THEN RETURN NULL; END IF;
  SELECT a.person_id INTO person FROM list_usable_assignments(organisation) a
   WHERE a.permissions && '{propose,approve}' LIMIT 1;
  RETURN CASE WHEN works_alone(organisation, person) THEN person END;
END $$;

CREATE FUNCTION public.find_self_approver(organisation uuid, environments uuid[]) RETURNS uuid
    LANGUAGE plpgsql STABLE
    AS $$
-- The user who needs no approval for a run that reaches the environments.
DECLARE
  person uuid := find_self_approver(organisation);
BEGIN
  IF person IS NOT NULL OR NOT is_break_glass_in_force(organisation, '') THEN RETURN person; END IF;
  -- Giving a user an environment to themselves must not exempt them from approval, so one whose roles are limited to
  -- some services or environments never qualifies.
  SELECT h.person_id INTO person FROM accounts_roleholding h JOIN accounts_role r ON r.id = h.role_id
   WHERE h.organisation_id = organisation AND r.rights::text[] && '{propose,administer}'
     AND h.person_id IN (SELECT list_participants(organisation, environments)) LIMIT 1;
  RETURN CASE WHEN person IS NOT NULL AND works_alone(organisation, person, environments) THEN person END;
END $$;

CREATE FUNCTION public.gate_intent() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
  run rollbacks_rollback;
  step rollbacks_step;
  is_frozen boolean;
  blocked_connections jsonb;
  step_spec jsonb;
  validity text;
  fencing_token bigint := nullif(current_setting('app.fence', true), '')::bigint;
BEGIN
  SELECT f.frozen, f.held INTO is_frozen, blocked_connections FROM deployments_freezeswitch f
    JOIN rollbacks_rollback r ON r.organisation_id = f.organisation_id AND r.environment_id = f.environment_id
    WHERE r.organisation_id = NEW.organisation_id AND r.id = NEW.rollback_id FOR SHARE OF f;
  IF is_frozen IS DISTINCT FROM false THEN
    RAISE EXCEPTION 'Rollbacks are frozen in this environment.' USING ERRCODE = 'RG001';
  END IF;
  IF blocked_connections <> '[]' THEN
    step_spec := planned_step(NEW.organisation_id, NEW.rollback_id, NEW.position);
    IF blocked_connections ? (step_spec #>> '{connection,id}')
      AND (step_spec ->> 'risk' <> 'safe' OR step_spec ->> 'action' IN ('flags_on','flags_off')) THEN
      RAISE EXCEPTION 'The target of this step is frozen in another environment.' USING ERRCODE = 'RG001';
    END IF;
  END IF;
  SELECT * INTO run FROM rollbacks_rollback
    WHERE organisation_id = NEW.organisation_id AND id = NEW.rollback_id FOR NO KEY UPDATE;
  IF fencing_token IS NULL OR run.fence <> fencing_token OR NEW.fence <> fencing_token THEN
    RAISE EXCEPTION 'Fencing token % is stale (current: %).', fencing_token, run.fence USING ERRCODE = 'RG002';
  END IF;
  IF (run.state <> 'running' OR (NEW.kind = 'apply'
    AND (run.cancel_requested OR run.pause_requested OR run.compensating))
     OR (NEW.kind = 'compensate' AND NOT run.compensating)) AND NOT is_toggle_cleanup(run, NEW.kind, NEW.position) THEN
    RAISE EXCEPTION 'Cannot start an attempt while the rollback is %.', run.state USING ERRCODE = 'RG003';
  END IF;
  IF NEW.kind = 'apply' AND EXISTS (SELECT 1 FROM rollbacks_step s
      WHERE s.rollback_id = NEW.rollback_id AND s.position < NEW.position
      AND s.state NOT IN ('succeeded','skipped') AND NOT (s.state = 'failed' AND s.on_failure = 'continue'))
        AND NOT is_toggle_cleanup(run, NEW.kind, NEW.position) THEN
    RAISE EXCEPTION 'Steps must run sequentially.' USING ERRCODE = 'RG004';
  END IF;

  IF NEW.kind = 'apply' THEN
    SELECT * INTO step FROM rollbacks_step s WHERE s.organisation_id = NEW.organisation_id AND s.id = NEW.step_id
      AND s.rollback_id = NEW.rollback_id AND s.position = NEW.position AND s.state = 'running';
    IF step.id IS NULL THEN
      RAISE EXCEPTION 'Cannot start an attempt for a step that is not running.' USING ERRCODE = 'RG003';
    END IF;
    IF step.agreement <> '' THEN PERFORM require_step_approval(step); END IF;
  END IF;

  IF NEW.state <> 'in_flight' THEN
    RAISE EXCEPTION 'A new attempt must have the state in_flight.' USING ERRCODE = 'RG005';
  END IF;

  validity := approval_validity(run);
  IF validity <> 'valid' THEN
    -- Turning off a toggle is cleanup, which cancelling the run would also do.
    IF NOT EXISTS (SELECT FROM active_toggles(run.organisation_id, run.id) AS name
                    WHERE name = planned_step(run.organisation_id, run.id, NEW.position) ->> 'turns_off') THEN
      RAISE EXCEPTION 'The approval of this run has expired.' USING ERRCODE = 'RG019';
    END IF;
  ELSIF run.paused_at IS NOT NULL OR run.wait_duration > '0' THEN
    UPDATE rollbacks_rollback SET paused_at = NULL, wait_duration = '0' WHERE id = run.id;
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.get_baseline_entry(organisation uuid, entry_kind text, subject uuid, entry_part text) RETURNS jsonb
    LANGUAGE plpgsql STABLE
    AS $$
BEGIN
  RETURN (SELECT e.content FROM approvals_baselineentry e WHERE e.organisation_id = organisation
             AND e.kind = entry_kind AND e.subject_id = subject AND e.part = entry_part);
END $$;

CREATE FUNCTION public.guard_runner() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF is_erasure_running() THEN RETURN NEW; END IF;
  IF OLD.revoked_at IS NOT NULL AND NEW.revoked_at IS DISTINCT FROM OLD.revoked_at THEN
    RAISE EXCEPTION 'A revoked runner stays revoked.' USING ERRCODE = 'RG021';
  END IF;
  IF NEW.token_hash IS DISTINCT FROM OLD.token_hash THEN
    IF NEW.token_hash IS NOT NULL
       AND (OLD.enrolment_token_hash IS NULL OR OLD.enrolment_expires_at <= now()
            OR NEW.enrolment_token_hash IS NOT NULL)
    THEN
      RAISE EXCEPTION 'Enrolment uses up a valid enrolment token.' USING ERRCODE = 'RG021';
    END IF;
    PERFORM pg_notify('runner_jobs', NEW.id::text);
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.guard_runner_job() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF is_erasure_running() THEN RETURN NEW; END IF;
  IF NEW.state <> OLD.state AND (OLD.state, NEW.state) NOT IN (
       ('queued', 'claimed'), ('queued', 'finished'), ('queued', 'withdrawn'),
       ('claimed', 'started'), ('claimed', 'finished'), ('claimed', 'withdrawn'),
       ('started', 'silent'), ('started', 'finished'), ('silent', 'finished')) THEN
    RAISE EXCEPTION 'A runner job cannot go from % to %.', OLD.state, NEW.state USING ERRCODE = 'RG021';
  END IF;
  IF (OLD.state <> 'queued' AND NEW.claim <> OLD.claim)
     OR (OLD.started_at IS NOT NULL AND NEW.started_at IS DISTINCT FROM OLD.started_at) THEN
    RAISE EXCEPTION 'A runner job is claimed and granted only once.' USING ERRCODE = 'RG021';
  END IF;
  IF OLD.state IN ('finished', 'withdrawn') AND NEW.result IS DISTINCT FROM OLD.result THEN
    RAISE EXCEPTION 'The result of a runner job is final.' USING ERRCODE = 'RG021';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.has_baseline_vote(organisation uuid, request uuid) RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
BEGIN
  -- Whether this transaction used a vote on the request by an approver under the baseline.
  RETURN EXISTS (
    SELECT FROM approvals_question q
      JOIN approvals_vote v ON v.question_id = q.id AND v.decision = 'approve' AND v.withdrawn_at IS NULL
      JOIN accounts_roleholding h ON h.person_id = v.person_id,
      unnest('{approve,approve_restores,approve_destruction}'::text[]) permission
     WHERE q.organisation_id = organisation AND q.id = request AND q.state = 'granted'
       AND v.consumed_at >= transaction_timestamp() AND is_permission_approved(h.id, permission, NULL));
END $$;

CREATE FUNCTION public.has_freeze_author_left(freeze_id uuid) RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
-- A user has left if they can no longer act: as in `works_alone`, no usable assignment gives them the permission.
-- The installation operator's freezes have no author, and stay protected.
BEGIN
  RETURN EXISTS (
    SELECT FROM deployments_freeze f LEFT JOIN deployments_environment e ON e.id = f.environment_id
     WHERE f.id = freeze_id AND f.created_by_id IS NOT NULL AND NOT EXISTS (
       SELECT FROM list_usable_assignments(f.organisation_id) a
         JOIN accounts_roleholding h ON h.id = a.id JOIN accounts_role r ON r.id = h.role_id
        WHERE a.person_id = f.created_by_id AND ('freeze' = ANY (r.rights) OR EXISTS (
          SELECT FROM accounts_grant g
           WHERE g.role_id = r.id AND 'freeze' = ANY (g.rights)
             AND coalesce(g.environment_id, g.service_id) IN (f.environment_id, f.service_id, e.service_id)))));
END $$;

CREATE FUNCTION public.has_other_baseline_approver(organisation uuid, person uuid) RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
BEGIN
  RETURN EXISTS (SELECT FROM list_usable_assignments(organisation) a
                  WHERE a.person_id <> person AND 'approve' = ANY (a.permissions)
                    AND is_permission_approved(a.id, 'approve', NULL));
END $$;

CREATE FUNCTION public.identity_match_keys(email text, name text) RETURNS SETOF text
    LANGUAGE sql IMMUTABLE
    AS $$
  SELECT 'mailbox ' || replace(split_part(split_part(lower(email), '@', 1), '+', 1), '.', '') || '@'
         || replace(split_part(lower(email), '@', 2), 'googlemail.com', 'gmail.com') WHERE email <> ''
  UNION ALL
  SELECT 'name ' || string_agg(word, ' ' ORDER BY word)
    FROM regexp_split_to_table(regexp_replace(normalize(lower(name), NFKD), '[\u0300-\u036f]', '', 'g'), '[\s,.]+') word
   WHERE word <> '' HAVING count(*) > 0
$$;

CREATE FUNCTION public.intersect_incident_candidates(organisation uuid, terms text[], min_count integer, titles_only boolean) RETURNS SETOF uuid
    LANGUAGE sql STABLE
    AS $$
  SELECT id FROM unnest(terms) term,
    LATERAL (SELECT DISTINCT find_incident_candidates(organisation, term, NULL, titles_only) AS id) hits
  GROUP BY id HAVING count(*) >= min_count
$$;

CREATE FUNCTION public.is_break_glass_in_force(organisation uuid, rule_part text) RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
BEGIN
  RETURN get_baseline_entry(organisation, 'break_glass', organisation, rule_part) IS NOT NULL
     AND EXISTS (SELECT FROM read_configuration(organisation, 'break_glass', NULL) c WHERE c.part = rule_part);
END $$;

CREATE FUNCTION public.is_covered_by_break_glass(request public.approvals_question) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
DECLARE
  session approvals_breakglass;
BEGIN
  SELECT * INTO session FROM approvals_breakglass b
   WHERE b.organisation_id = request.organisation_id AND b.id = request.break_glass_id FOR SHARE;
  RETURN (session.reviewed_at IS NULL AND clock_timestamp() < session.ends_at
    AND (request.incident_id IS NULL OR request.incident_id = session.incident_id)
    AND EXISTS (SELECT FROM list_usable_assignments(request.organisation_id) a
                 WHERE a.person_id = session.person_id AND 'propose' = ANY (a.permissions))
    AND may_propose_in_reach(request, session.person_id)
    AND (SELECT bool_and(is_break_glass_in_force(request.organisation_id, part))
           FROM unnest(list_break_glass_parts(request, session.person_id)) part)) IS TRUE;
END $$;

CREATE FUNCTION public.is_deployment_duplicate(duplicate_id uuid, survivor_id uuid) RETURNS boolean
    LANGUAGE sql STABLE
    AS $$
  SELECT EXISTS (
    SELECT FROM deployments_deployment survivor JOIN deployments_deployment duplicate USING (environment_id)
     WHERE survivor.id = survivor_id AND duplicate.id = duplicate_id AND duplicate_id = ANY (survivor.merged_ids))
$$;

CREATE FUNCTION public.is_erasure_running() RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
BEGIN
  IF current_setting('app.erases', true) IS DISTINCT FROM 'on' THEN RETURN false; END IF;
  RETURN current_user::regrole::oid = (SELECT relowner FROM pg_class WHERE oid = 'timeline_event'::regclass);
END $$;

CREATE FUNCTION public.is_freeze_protected_from(freeze_id uuid, person uuid) RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
-- Whether `person` needs another user to lift the freeze, even with self-approval or break-glass.
-- A restore's freeze has no author, so it is protected while any other user could approve the lift.
BEGIN
  RETURN NOT EXISTS (
    SELECT FROM deployments_freeze f
     WHERE f.id = freeze_id AND (f.created_by_id = person OR has_freeze_author_left(f.id)
       OR f.origin = 'restore' AND NOT EXISTS (
         SELECT FROM list_usable_assignments(f.organisation_id) a
           JOIN accounts_roleholding h ON h.id = a.id JOIN accounts_role r ON r.id = h.role_id
          WHERE a.person_id IS DISTINCT FROM person AND 'freeze' = ANY (r.rights))));
END $$;

CREATE FUNCTION public.is_permission_approved(assignment uuid, permission text, scope text) RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
BEGIN
  -- The baseline governs only the permissions to approve.
  IF permission NOT IN ('approve', 'approve_restores', 'approve_destruction') THEN RETURN true; END IF;
  RETURN EXISTS (
    SELECT FROM accounts_roleholding h
      JOIN approvals_baselineentry member ON (member.organisation_id, member.kind, member.subject_id, member.part)
                                           = (h.organisation_id, 'member', h.role_id, h.person_id::text)
      JOIN approvals_baselineentry role ON (role.organisation_id, role.kind, role.subject_id)
                                         = (h.organisation_id, 'role', h.role_id)
     WHERE h.id = assignment AND member.content = to_jsonb(h.id)
       AND (scope IS NULL OR role.part IN ('', scope)) AND role.content ? permission);
END $$;

CREATE FUNCTION public.is_prose_column(table_name name, column_name name) RETURNS boolean
    LANGUAGE sql IMMUTABLE
    AS $$
  SELECT (table_name, column_name) = ('postmortems_reviewsnapshot', 'public_sections')
    OR (column_name <> 'time_zone' AND table_name ~ (
      '^(accounts_(accessreview|cover|idempotentanswer)|approvals_(question|vote|debt|breakglass|controlchange)'
      '|checklists_(item|tick)|communications_(notice|page|update|waiting)|deployments_(freeze|occupancy)|drills_drill'
      '|incidents_(incident|note)|postmortems_wording|rollbacks_)'))
$$;

CREATE FUNCTION public.is_tenant_accessible(organisation uuid) RETURNS boolean
    LANGUAGE sql STABLE
    AS $$
  -- The row-level security policy, for the functions that bypass it.
  SELECT coalesce(organisation = nullif(current_setting('app.organisation', true), '')::uuid, true)
$$;

CREATE FUNCTION public.is_toggle_cleanup(run public.rollbacks_rollback, kind text, place integer) RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
BEGIN
  RETURN kind = 'apply' AND run.state IN ('running','cancelling') AND (run.cancel_requested OR NOT run.pause_requested)
    AND (run.cancel_requested OR run.compensating OR EXISTS (
      SELECT FROM rollbacks_step s WHERE s.rollback_id = run.id AND s.state = 'failed' AND s.on_failure <> 'continue'))
    AND EXISTS (SELECT FROM active_toggles(run.organisation_id, run.id) AS name  -- never NULL: most steps turn nothing off
                 WHERE name = planned_step(run.organisation_id, run.id, place) ->> 'turns_off');
END $$;

CREATE TABLE public.approvals_seat (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    question_id uuid NOT NULL,
    "position" smallint NOT NULL,
    roles character varying(60)[] NOT NULL,
    substitutes uuid[] NOT NULL,
    substitutes_from timestamp with time zone,
    permission character varying(40) DEFAULT ''::character varying NOT NULL,
    CONSTRAINT approvals_seat_position_check CHECK (("position" >= 0)),
    CONSTRAINT first_slot_needs_request_permission CHECK ((((permission)::text = ''::text) OR ("position" > 1)))
);

CREATE TABLE public.approvals_vote (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    question_id uuid NOT NULL,
    seat_id uuid NOT NULL,
    person_id uuid NOT NULL,
    requester_id uuid NOT NULL,
    content_hash character varying(64) NOT NULL,
    decision character varying(8) NOT NULL,
    role character varying(60) NOT NULL,
    note text NOT NULL,
    accepts jsonb NOT NULL,
    cast_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    consumed_at timestamp with time zone,
    withdrawn_at timestamp with time zone,
    withdrawn_because character varying(300) DEFAULT ''::character varying NOT NULL,
    is_requester_exempt boolean DEFAULT false NOT NULL,
    CONSTRAINT no_vote_on_own_request CHECK (((NOT (person_id = requester_id)) OR is_requester_exempt)),
    CONSTRAINT vote_decision_is_valid CHECK (((decision)::text = ANY ((ARRAY['approve'::character varying, 'reject'::character varying])::text[])))
);

CREATE FUNCTION public.is_voter_eligible(q public.approvals_question, s public.approvals_seat, v public.approvals_vote) RETURNS boolean
    LANGUAGE sql STABLE
    AS $$
  SELECT EXISTS (SELECT 1 FROM accounts_person p JOIN accounts_user u ON u.id = p.user_id
    JOIN permitted_slot_assignments(q, s) r ON r.person_id = p.id
    WHERE p.organisation_id = v.organisation_id AND p.id = v.person_id AND p.active AND u.is_active
      AND (p.id <> q.requester_id OR (p.id = q.monitor_owner_id AND may_monitor_owner_approve(q)))
      AND (cardinality(s.roles) = 0 OR r.slug = ANY (s.roles)
        OR (p.id = ANY (s.substitutes) AND v.cast_at >= s.substitutes_from AND EXISTS (
          SELECT 1 FROM accounts_substitute x JOIN accounts_role covered_role ON covered_role.id = x.role_id
          WHERE x.organisation_id = v.organisation_id AND x.person_id = p.id AND covered_role.slug = ANY (s.roles)
            AND get_baseline_entry(x.organisation_id, 'substitute', x.role_id, p.id::text) IS NOT NULL))))
$$;

CREATE FUNCTION public.keep_suspected_duplicates() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  NEW.former_duplicates := OLD.former_duplicates;
  IF (NEW.name, NEW.email, NEW.user_id) IS DISTINCT FROM (OLD.name, OLD.email, OLD.user_id) THEN
    NEW.former_duplicates := ARRAY(
      SELECT unnest(OLD.former_duplicates) UNION
      SELECT p.other FROM possible_duplicate_accounts(OLD.organisation_id) p
       WHERE p.one = OLD.id AND p.same IN ('name', 'mailbox'));
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.list_baseline_rules(organisation uuid, situation jsonb) RETURNS TABLE(rule jsonb, is_waiver boolean)
    LANGUAGE sql STABLE
    AS $$
  -- The baseline's rules that match a start, other than self-approval.
  SELECT rule, coalesce(rule #> '{demand,all_of}', '[]') = '[]' AND coalesce(rule #> '{demand,any_of}', '[]') = '[]'
    FROM approvals_baselineentry e, LATERAL (SELECT e.content AS rule) r
   WHERE e.organisation_id = organisation AND e.kind = 'rule' AND NOT rule -> 'demand' ? 'alone'
     AND (rule -> 'kinds' = '[]' OR rule -> 'kinds' ? 'rollback.start')
     AND (rule -> 'severities' = '[]' OR rule -> 'severities' ? (situation ->> 'severity'))
     AND (rule -> 'procedures' = '[]' OR rule -> 'procedures' ? (situation ->> 'procedure'))
     AND (rule -> 'impacts' = '[]'
          OR rule -> 'impacts' ?| ARRAY(SELECT jsonb_array_elements_text(situation -> 'impacts')))
     AND EXISTS (SELECT FROM jsonb_array_elements(situation -> 'places') scope
                  WHERE rule -> 'service_id' IN ('null', scope -> 'service')
                    AND rule -> 'environment_id' IN ('null', scope -> 'environment')
                    AND (rule -> 'environment_kinds' = '[]' OR rule -> 'environment_kinds' ? (scope ->> 'kind')))
$$;

CREATE FUNCTION public.list_break_glass_environments(request public.approvals_question) RETURNS SETOF uuid
    LANGUAGE plpgsql STABLE
    AS $_$
-- The environments in which a user must be able to propose in order to grant the request alone.
-- Only adapters can tell that two connections act on one account, so `find_reached_scopes` may find more.
DECLARE
  non_production_kinds text[] := '{staging,preview,development}';
  run rollbacks_rollback;
  is_production boolean;
BEGIN
  IF request.kind = 'rollback.start' THEN
    SELECT * INTO run FROM rollbacks_rollback r WHERE r.question_id = request.id;
  ELSIF request.subject_kind = 'step' THEN
    SELECT r.* INTO run FROM rollbacks_rollback r JOIN rollbacks_step s ON s.rollback_id = r.id
     WHERE s.id = request.subject_id::uuid;
  ELSIF request.kind = 'deployment.redeploy' THEN
    RETURN NEXT request.environment_id;
  ELSIF request.kind = 'freeze.lift' THEN
    RETURN QUERY
      SELECT e.id FROM deployments_freeze f JOIN deployments_environment e ON e.organisation_id = f.organisation_id
       WHERE f.id = request.subject_id::uuid AND e.archived_at IS NULL
         AND lower(btrim(e.kind)) <> ALL (non_production_kinds)
         AND CASE f.scope WHEN 'environment' THEN e.id = f.environment_id
                          WHEN 'service' THEN e.service_id = f.service_id ELSE true END;
  END IF;
  IF run.id IS NULL THEN RETURN; END IF;

  RETURN NEXT run.environment_id;
  SELECT lower(btrim(e.kind)) <> ALL (non_production_kinds) INTO is_production
    FROM deployments_environment e WHERE e.id = run.environment_id;
  RETURN QUERY
    SELECT e.id FROM rollbacks_plan p
     CROSS JOIN jsonb_array_elements(convert_from(p.canonical, 'UTF8')::jsonb -> 'steps') step
      JOIN deployments_environmentconnection link ON link.connection_id = (step #>> '{connection,id}')::uuid
      JOIN deployments_environment e ON e.id = link.environment_id
     WHERE p.id = run.plan_id AND step ? 'action' AND can_change_systems(step ->> 'role', step ->> 'provider')
       AND (step ->> 'risk' <> 'safe' OR step ->> 'role' = 'flags' OR step ->> 'action' IN ('flags_on', 'flags_off'))
       AND can_change_systems(link.role, '')  -- what production uses only for notifications is not its resource
       AND lower(btrim(e.kind)) <> ALL (non_production_kinds) AND (e.archived_at IS NULL OR NOT is_production);
  -- The request also records former uses and shared credentials, which need not count between production environments.
  IF NOT is_production THEN
    RETURN QUERY
      SELECT (reached ->> 'environment')::uuid
        FROM approvals_question q, jsonb_path_query(q.rule, '$.decided_by.situation.targets[*].reached[*]') reached
       WHERE q.id = run.question_id;
  END IF;
END $_$;

CREATE FUNCTION public.list_break_glass_parts(request public.approvals_question, person uuid) RETURNS text[]
    LANGUAGE plpgsql STABLE
    AS $_$
-- The parts of the rule that `person` needs in order to grant the request, or null if break-glass never covers it.
DECLARE
  run rollbacks_rollback;
  step rollbacks_step;
  plan jsonb;
  parts text[] := ARRAY[''];
BEGIN
  IF request.kind = 'deployment.redeploy' THEN
    RETURN ARRAY['', 'fix'];
  ELSIF request.kind = 'freeze.lift' THEN
    RETURN (SELECT CASE f.stops WHEN 'deployments' THEN ARRAY['', 'fix'] ELSE parts END
              FROM deployments_freeze f
             WHERE f.id = request.subject_id::uuid AND NOT is_freeze_protected_from(f.id, person));
  ELSIF request.kind = 'rollback.start' THEN
    SELECT * INTO run FROM rollbacks_rollback r WHERE r.question_id = request.id;
  ELSIF request.subject_kind = 'step' THEN
    SELECT * INTO step FROM rollbacks_step s WHERE s.id = request.subject_id::uuid;
    SELECT * INTO run FROM rollbacks_rollback r WHERE r.id = step.rollback_id;
  END IF;
  IF run.id IS NULL THEN RETURN NULL; END IF;

  SELECT convert_from(p.canonical, 'UTF8')::jsonb INTO plan FROM rollbacks_plan p WHERE p.id = run.plan_id;
  IF request.losses - coalesce(plan ->> 'schema_risk', '') <> '[]' OR jsonb_path_exists(plan,
      '$.steps[*] ? (@.position >= $first && !exists(@.repairs_schema) && (@.risk == "destructive" || @.restores == true))',
      jsonb_build_object('first', coalesce(step.position, 1))) THEN
    parts := array_append(parts, 'data_loss');
  END IF;
  IF run.kind <> 'rollback' OR EXISTS (SELECT FROM approvals_question q
              WHERE q.id = run.question_id AND q.rule #> '{decided_by,situation,ships_new_release}' = 'true') THEN
    parts := array_append(parts, 'fix');
  END IF;
  RETURN parts;
END $_$;

CREATE FUNCTION public.list_enclosing_scopes(organisation uuid, environments uuid[]) RETURNS uuid[]
    LANGUAGE sql STABLE
    AS $$
  -- The scopes whose permissions apply in any of the environments: themselves, their services and the organisation.
  SELECT organisation || environments || ARRAY(SELECT e.service_id FROM deployments_environment e
                                                WHERE e.organisation_id = organisation AND e.id = ANY (environments))
$$;

CREATE FUNCTION public.list_environments_in_reach(organisation uuid, environment uuid, connections uuid[]) RETURNS uuid[]
    LANGUAGE plpgsql STABLE
    AS $$
-- The environments whose users count as colleagues for a run in `environment` that makes changes through `connections`.
-- Only adapters can tell that two connections share an account or a credential, so `SelfApprovers` may find more.
DECLARE
  non_production_kinds text[] := '{staging,preview,development}';
  reached uuid[] := environment || ARRAY(
    SELECT link.environment_id FROM deployments_environmentconnection link
      JOIN deployments_environment e ON e.id = link.environment_id AND e.archived_at IS NULL
      JOIN providers_connection c ON c.id = link.connection_id
     WHERE link.organisation_id = organisation AND c.id = ANY (connections) AND can_change_systems(link.role, c.provider)
    UNION  -- so that one user cannot exclude a colleague by detaching a connection or archiving an environment
    SELECT b.subject_id FROM approvals_baselineentry b
     WHERE b.organisation_id = organisation AND b.kind = 'connection' AND b.content ->> 'id' = ANY (connections::text[]));
BEGIN
  IF EXISTS (SELECT FROM deployments_environment e
              WHERE e.id = environment AND lower(btrim(e.kind)) <> ALL (non_production_kinds)
                AND to_jsonb(e.kind) = get_baseline_entry(organisation, 'environment', environment, ''))
     AND connections <@ ARRAY(
       SELECT (live.content ->> 'id')::uuid FROM read_configuration(organisation, 'connection', environment) live
        WHERE live.content = get_baseline_entry(organisation, 'connection', environment, live.part)) THEN
    RETURN reached;
  END IF;
  -- Any other run may change what any production environment uses or has used.
  RETURN reached || ARRAY(
    SELECT e.id FROM deployments_environment e
     WHERE e.organisation_id = organisation AND lower(btrim(e.kind)) <> ALL (non_production_kinds)
    UNION
    SELECT used.environment_id FROM deployments_productionplace used
     WHERE used.organisation_id = organisation AND used.released_at IS NULL);
END $$;

CREATE FUNCTION public.list_participants(organisation uuid, environments uuid[]) RETURNS SETOF uuid
    LANGUAGE plpgsql STABLE
    AS $$
-- The users who can sign in, and can propose or approve in any of the environments.
DECLARE
  scopes uuid[] := list_enclosing_scopes(organisation, environments);
BEGIN
  RETURN QUERY
    SELECT DISTINCT a.person_id FROM list_usable_assignments(organisation) a
      JOIN accounts_roleholding h ON h.id = a.id JOIN accounts_role r ON r.id = h.role_id
     WHERE r.rights::text[] && '{propose,approve}' OR EXISTS (
       SELECT FROM accounts_grant g WHERE g.role_id = r.id AND g.rights::text[] && '{propose,approve}'
          AND (environments IS NULL OR coalesce(g.environment_id, g.service_id) = ANY (scopes)));
END $$;

CREATE FUNCTION public.list_plan_targets(run public.rollbacks_rollback, plan jsonb) RETURNS TABLE(is_current boolean, is_approved boolean)
    LANGUAGE sql STABLE
    AS $$
  -- For each step that changes something: whether its connection is the environment's, and is in the baseline.
  SELECT coalesce(live.content ->> 'id' = step #>> '{connection,id}', false),
         coalesce(live.content = get_baseline_entry(run.organisation_id, 'connection', run.environment_id, live.part),
                  false)
    FROM jsonb_array_elements(plan -> 'steps') step
    LEFT JOIN read_configuration(run.organisation_id, 'connection', run.environment_id) live
           ON live.part = step ->> 'role'
   WHERE step ->> 'kind' = 'action' AND can_change_systems(step ->> 'role', step ->> 'provider')
     AND (step ->> 'risk' <> 'safe' OR step ->> 'role' = 'flags' OR step ->> 'action' IN ('flags_on', 'flags_off'))
$$;

CREATE FUNCTION public.list_search_sources() RETURNS TABLE(organisation_id uuid, incident_id uuid, survivor_id uuid, source_id uuid, kind text, content text)
    LANGUAGE sql STABLE
    AS $$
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

CREATE FUNCTION public.list_short_substrings(content text) RETURNS text[]
    LANGUAGE sql IMMUTABLE COST 1000 PARALLEL SAFE
    RETURN (string_to_array(content, NULL::text) || ARRAY(SELECT (pairs.head || pairs.tail) FROM UNNEST(string_to_array(list_short_substrings.content, NULL::text), string_to_array(substr(list_short_substrings.content, 2), NULL::text)) pairs(head, tail) WHERE ((pairs.head <> ' '::text) AND (pairs.tail <> ' '::text))));

CREATE FUNCTION public.list_usable_assignments(organisation uuid) RETURNS TABLE(id uuid, person_id uuid, permissions text[])
    LANGUAGE sql STABLE
    AS $$
  -- The role assignments of the people who can sign in, each with its permissions in any scope.
  SELECT h.id, h.person_id, r.rights::text[] || ARRAY(SELECT unnest(g.rights)::text FROM accounts_grant g
                                                       WHERE g.role_id = r.id)
    FROM accounts_roleholding h JOIN accounts_role r ON r.id = h.role_id
    JOIN accounts_person p ON p.id = h.person_id AND p.active
    JOIN accounts_user u ON u.id = p.user_id AND u.is_active AND (u.password NOT LIKE '!%' OR u.last_login IS NOT NULL)
   WHERE h.organisation_id = organisation
$$;

CREATE FUNCTION public.lock_baseline(organisation uuid) RETURNS void
    LANGUAGE sql
    AS $$
  SELECT pg_advisory_xact_lock(hashtext('approval-baseline'), hashtext(organisation::text))
$$;

CREATE FUNCTION public.mark_deployment_unlinked() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  NEW.is_linked := false;
  RETURN NEW;
END $$;

CREATE FUNCTION public.may_monitor_owner_approve(q public.approvals_question) RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $_$
-- Whether the user whose only involvement is that they enabled the monitor may approve its proposal.
-- A second user has then agreed that this playbook may run with these settings without asking anyone.
DECLARE
  run rollbacks_rollback;
  advance approvals_question;
  plan jsonb;
BEGIN
  IF q.monitor_owner_id IS NULL OR NOT q.is_automatic OR q.losses <> '[]' OR q.risks <> '[]'
     OR q.rule #>> '{decided_by,situation,difference_cause}' <> '' THEN
    RETURN false;
  END IF;
  -- An updated plan has another request.
  SELECT * INTO run FROM rollbacks_rollback r
    WHERE r.organisation_id = q.organisation_id AND r.question_id = q.id AND r.kind = 'rollback';
  SELECT request.* INTO advance
    FROM detection_proposal p
    JOIN detection_watch w ON w.id = p.watch_id
    JOIN playbooks_playbook playbook ON playbook.id = w.playbook_id
    JOIN deployments_environment e ON e.id = w.environment_id
    JOIN detection_standingagreement a ON a.watch_id = w.id
    JOIN approvals_question request ON request.id = a.question_id
   WHERE p.organisation_id = q.organisation_id AND p.rollback_id = run.id AND e.id = run.environment_id
     AND w.person_id = q.monitor_owner_id AND w.ended_at IS NULL
     AND request.kind = 'rollback.standing' AND request.state = 'granted'
     AND a.ended_at IS NULL AND NOT a.is_pending_renewal AND a.until > clock_timestamp()
     AND a.revision_id = run.revision_id AND a.revision_id = playbook.published_id
     AND playbook.retired_at IS NULL AND playbook.file_deleted_at IS NULL
     AND a.monitoring_revision = e.monitoring_revision AND a.configuration_hash = environment_configuration_hash(e.id);
  IF NOT FOUND THEN RETURN false; END IF;

  SELECT convert_from(p.canonical, 'UTF8')::jsonb INTO plan FROM rollbacks_plan p
    WHERE p.organisation_id = run.organisation_id AND p.id = run.plan_id;
  IF jsonb_array_length(plan -> 'losses') > 0 OR plan @? '$.steps[*] ? (@.risk == "destructive")'
     OR plan ? 'new_release' OR EXISTS (SELECT FROM list_plan_targets(run, plan) t WHERE NOT t.is_current) THEN
    RETURN false;
  END IF;
  IF (q.rule -> 'all_of', q.rule -> 'any_of', q.rule -> 'needed', q.rule -> 'also', q."right") IS DISTINCT FROM
     (advance.rule -> 'all_of', advance.rule -> 'any_of', advance.rule -> 'needed', advance.rule -> 'also', advance."right")
  THEN
    RETURN false;
  END IF;

  -- Everyone behind the pre-approval still has their permission, and one of its approvers is a second user.
  RETURN EXISTS (SELECT FROM accounts_person p WHERE p.id = advance.requester_id AND p.active)
    AND may_propose_in_reach(advance, advance.requester_id)
    AND NOT EXISTS (
      SELECT FROM approvals_seat s
       WHERE s.organisation_id = advance.organisation_id AND s.question_id = advance.id AND NOT EXISTS (
        SELECT FROM approvals_vote v
         WHERE v.organisation_id = s.organisation_id AND v.question_id = advance.id AND v.seat_id = s.id
           AND v.decision = 'approve' AND v.withdrawn_at IS NULL AND is_voter_eligible(advance, s, v)))
    AND EXISTS (
      SELECT FROM approvals_vote v
       WHERE v.organisation_id = advance.organisation_id AND v.question_id = advance.id
         AND v.decision = 'approve' AND v.withdrawn_at IS NULL AND v.person_id <> q.monitor_owner_id
         AND NOT EXISTS (SELECT FROM possible_duplicate_accounts(q.organisation_id) d
                          WHERE d.one = v.person_id AND d.other = q.monitor_owner_id));
END $_$;

CREATE FUNCTION public.may_propose_in_reach(request public.approvals_question, person uuid) RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
DECLARE
  proposal approvals_question := request;  -- `permitted_role_assignments` takes its permission and scope from a request
  environment record;
BEGIN
  proposal."right" := 'propose';
  FOR environment IN SELECT e.id, e.service_id FROM deployments_environment e
                      WHERE e.id IN (SELECT list_break_glass_environments(request)) LOOP
    proposal.environment_id := environment.id;
    proposal.service_id := environment.service_id;
    IF NOT EXISTS (SELECT FROM permitted_role_assignments(proposal) a WHERE a.person_id = person) THEN
      RETURN false;
    END IF;
  END LOOP;
  RETURN true;
END $$;

CREATE FUNCTION public.may_self_approve(organisation uuid, person uuid) RETURNS boolean
    LANGUAGE sql STABLE
    AS $$
  SELECT (find_self_approver(organisation) = person) IS TRUE
$$;

CREATE FUNCTION public.may_self_approve_run(run public.rollbacks_rollback, person uuid) RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
DECLARE
  connections uuid[] := ARRAY(
    SELECT (step #>> '{connection,id}')::uuid FROM rollbacks_plan p
     CROSS JOIN jsonb_array_elements(convert_from(p.canonical, 'UTF8')::jsonb -> 'steps') step
     WHERE p.id = run.plan_id AND step ->> 'kind' = 'action' AND step #>> '{connection,id}' IS NOT NULL
       AND can_change_systems(step ->> 'role', step ->> 'provider')
       AND (step ->> 'risk' <> 'safe' OR step ->> 'role' = 'flags' OR step ->> 'action' IN ('flags_on', 'flags_off')));
BEGIN
  RETURN (person = find_self_approver(
    run.organisation_id, list_environments_in_reach(run.organisation_id, run.environment_id, connections))) IS TRUE;
END $$;

CREATE FUNCTION public.merge_deployments(survivor_id uuid, duplicate_id uuid) RETURNS boolean
    LANGUAGE plpgsql
    AS $_$
DECLARE
  survivor deployments_deployment;
  duplicate deployments_deployment;
  last_live deployments_deployment;
  registered deployments_deployment;
  foreign_key record;
  is_rolled_back boolean;
BEGIN
  -- NOWAIT throughout: the caller holds the environment's lock, which other transactions take after these.
  SELECT * INTO STRICT survivor FROM deployments_deployment WHERE id = survivor_id FOR NO KEY UPDATE NOWAIT;
  SELECT * INTO STRICT duplicate FROM deployments_deployment
    WHERE id = duplicate_id AND id <> survivor_id AND environment_id = survivor.environment_id FOR UPDATE NOWAIT;
  -- This lets immutable records follow the merge. If a run postpones the merge, it also records the pair.
  UPDATE deployments_deployment SET merged_ids = array_remove(merged_ids, duplicate_id) || duplicate_id
    WHERE id = survivor_id;
  PERFORM FROM rollbacks_rollback WHERE duplicate_id IN (target_id, previous_id) FOR NO KEY UPDATE NOWAIT;
  IF EXISTS (SELECT FROM rollbacks_rollback WHERE duplicate_id IN (target_id, previous_id)
             AND state IN ('queued', 'running', 'cancelling')) THEN
    RETURN false;  -- a worker may hold the duplicate in memory
  END IF;
  UPDATE detection_proposal moved SET
      release_id = survivor_id,
      is_repeat_proposal = is_repeat_proposal OR EXISTS (
        SELECT FROM detection_proposal kept WHERE kept.release_id = survivor_id AND kept.watch_id = moved.watch_id),
      is_repeat_start = is_repeat_start OR agreement_id IS NOT NULL AND EXISTS (
        SELECT FROM detection_proposal kept WHERE kept.release_id = survivor_id AND kept.agreement_id IS NOT NULL)
    WHERE release_id = duplicate_id;
  FOR foreign_key IN
    SELECT c.conrelid::regclass AS table_name, a.attname AS column_name FROM pg_constraint c
      JOIN pg_attribute a ON a.attrelid = c.conrelid AND a.attnum = ANY (c.conkey) AND a.attname <> 'organisation_id'
     WHERE c.contype = 'f' AND c.confrelid = 'deployments_deployment'::regclass
  LOOP
    EXECUTE format(
      'UPDATE %1$s SET %2$I = $1 WHERE id IN (SELECT id FROM %1$s WHERE %2$I = $2 FOR NO KEY UPDATE NOWAIT)',
      foreign_key.table_name, foreign_key.column_name) USING survivor_id, duplicate_id;
  END LOOP;

  -- Only the row that was live last can have been replaced by a rollback, or have been verified.
  last_live := survivor;
  IF duplicate.went_live_at > coalesce(survivor.went_live_at, '-infinity') THEN last_live := duplicate; END IF;
  is_rolled_back := last_live.taken_back_by <> ''
    AND coalesce(last_live.rolled_back_to_id NOT IN (survivor_id, duplicate_id), true);
  registered := survivor;
  IF survivor.found THEN registered := duplicate; END IF;

  DELETE FROM deployments_deployment WHERE id = duplicate_id;
  UPDATE deployments_deployment SET
      version = registered.version,
      commit = CASE WHEN starts_with(duplicate.commit, commit) THEN duplicate.commit ELSE commit END,
      image_digest = coalesce(nullif(image_digest, ''), duplicate.image_digest),
      release_id = CASE WHEN commit = '' THEN coalesce(duplicate.release_id, release_id) ELSE release_id END,
      is_linked = false,
      author = coalesce(nullif(registered.author, ''), nullif(author, ''), duplicate.author),
      summary = coalesce(nullif(registered.summary, ''), nullif(summary, ''), duplicate.summary),
      playbook = coalesce(nullif(playbook, ''), duplicate.playbook),
      good = coalesce(good AND duplicate.good, good, duplicate.good),
      preview_reviewed = coalesce(preview_reviewed, duplicate.preview_reviewed),
      flags = coalesce(nullif(flags, '{}'), duplicate.flags),
      migrations = coalesce(nullif(migrations, '[]'), duplicate.migrations),
      migrations_reported = migrations_reported OR duplicate.migrations_reported,
      env_changes = coalesce(nullif(env_changes, '[]'), duplicate.env_changes),
      losses = coalesce(nullif(losses, '[]'), duplicate.losses),
      verification_state = coalesce(nullif(last_live.verification_state, ''), verification_state),
      verification_reason = CASE last_live.verification_state WHEN '' THEN verification_reason
                            ELSE last_live.verification_reason END,
      taken_back_by = CASE WHEN is_rolled_back THEN last_live.taken_back_by ELSE '' END,
      rolled_back_at = last_live.rolled_back_at,
      rolled_back_to_id = CASE WHEN is_rolled_back THEN last_live.rolled_back_to_id END,
      rolled_back_for_incident = last_live.rolled_back_for_incident,
      served_at = least(served_at, duplicate.served_at),
      went_live_at = last_live.went_live_at,
      already_live_at = last_live.already_live_at,
      found = survivor.found AND duplicate.found,
      registered_at = greatest(registered_at, coalesce(duplicate.registered_at, duplicate.created_at)),
      aliases = ARRAY(
        SELECT DISTINCT name
          FROM unnest(aliases || duplicate.aliases || duplicate.reference || nullif(version, registered.version)) name
         WHERE name <> reference ORDER BY name),
      merged_ids = merged_ids || duplicate.merged_ids
    WHERE id = survivor_id;
  DELETE FROM deployments_release r WHERE r.id IN (survivor.release_id, duplicate.release_id)
    AND NOT EXISTS (SELECT FROM deployments_deployment d WHERE d.release_id = r.id);
  RETURN true;
EXCEPTION
  WHEN lock_not_available THEN RETURN false;
END $_$;

CREATE FUNCTION public.move_search_documents() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  UPDATE incidents_searchdocument SET survivor_id = coalesce(NEW.merged_into_id, NEW.id) WHERE incident_id = NEW.id;
  RETURN NULL;
END $$;

CREATE FUNCTION public.normalise_search_text(content text) RETURNS text
    LANGUAGE sql IMMUTABLE PARALLEL SAFE
    RETURN translate(public.fold_search_text(content), '-_/#‐‒–'::text, ''::text);

CREATE FUNCTION public.notify_runner_job() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  PERFORM pg_notify('runner_jobs', (CASE TG_OP WHEN 'INSERT' THEN NEW.runner_id ELSE NEW.id END)::text);
  RETURN NULL;
END $$;

CREATE FUNCTION public.permitted_role_assignments(q public.approvals_question) RETURNS TABLE(person_id uuid, slug text)
    LANGUAGE sql STABLE
    AS $$
  SELECT h.person_id, r.slug::text FROM accounts_roleholding h
    JOIN accounts_role r ON r.id = h.role_id
    WHERE h.organisation_id = q.organisation_id AND EXISTS (
      SELECT 1 FROM guardian_groupobjectpermission g
        JOIN auth_permission a ON a.id = g.permission_id
        JOIN django_content_type c ON c.id = g.content_type_id
        WHERE g.group_id = r.group_id AND a.codename = q."right" AND (
          (c.app_label = 'accounts' AND c.model = 'organisation' AND g.object_pk = q.organisation_id::text)
          OR (c.app_label = 'deployments' AND c.model = 'service' AND g.object_pk = q.service_id::text)
          OR (c.app_label = 'deployments' AND c.model = 'environment' AND g.object_pk = q.environment_id::text))
          AND is_permission_approved(h.id, q."right", g.object_pk))
      -- The person can read the request, through any of their roles. `list_read_permissions` is the same rule in Python.
      AND NOT EXISTS (
        SELECT FROM (VALUES
            ('see', q."right" <> 'propose' AND coalesce(q.environment_id, q.service_id) IS NOT NULL),
            ('see_internal', q."right" IN ('approve', 'approve_restores', 'approve_destruction')
                             AND q.kind <> 'control.change')
          ) AS needed (codename, applies)
          WHERE needed.applies AND NOT EXISTS (
            SELECT FROM accounts_roleholding own
              JOIN accounts_role own_role ON own_role.id = own.role_id
              JOIN guardian_groupobjectpermission g ON g.group_id = own_role.group_id
              JOIN auth_permission a ON a.id = g.permission_id
              WHERE own.person_id = h.person_id AND a.codename = needed.codename
                AND g.object_pk IN (q.organisation_id::text, q.service_id::text, q.environment_id::text)))
$$;

CREATE FUNCTION public.permitted_slot_assignments(q public.approvals_question, s public.approvals_seat) RETURNS TABLE(person_id uuid, slug text)
    LANGUAGE plpgsql STABLE
    AS $$
BEGIN
  q."right" := coalesce(nullif(s.permission, ''), q."right");
  RETURN QUERY SELECT * FROM permitted_role_assignments(q);
END $$;

CREATE FUNCTION public.planned_step(organisation uuid, rollback uuid, place integer) RETURNS jsonb
    LANGUAGE sql STABLE
    AS $_$
  SELECT jsonb_path_query_first(convert_from(p.canonical, 'UTF8')::jsonb, '$.steps[*] ? (@.position == $place)',
                                jsonb_build_object('place', place))
    FROM rollbacks_rollback r JOIN rollbacks_plan p ON p.organisation_id = r.organisation_id AND p.id = r.plan_id
   WHERE r.organisation_id = organisation AND r.id = rollback
$_$;

CREATE FUNCTION public.possible_duplicate_accounts(organisation uuid) RETURNS TABLE(one uuid, other uuid, same text)
    LANGUAGE sql STABLE
    AS $$
  WITH RECURSIVE identities AS (
    SELECT p.id, coalesce(nullif(p.former_email, ''), p.email)::text AS email, p.name::text
      FROM accounts_person p WHERE p.organisation_id = organisation
    UNION ALL
    SELECT p.id, s.extra_data #>> '{id_token,email}', s.extra_data #>> '{id_token,name}'
      FROM accounts_person p JOIN socialaccount_socialaccount s ON s.user_id = p.user_id
     WHERE p.organisation_id = organisation
  ), match_keys AS (
    SELECT DISTINCT k.id, l.match_key FROM identities k, identity_match_keys(k.email, k.name) l (match_key)
  ), copies AS (
    SELECT p.id, p.user_id, p.invite_link_copied_by AS copier FROM accounts_person p
     WHERE p.organisation_id = organisation AND p.invite_link_copied_by IS NOT NULL
       AND p.invite_link_copied_by <> ALL (p.apart_from)
  ), controllers AS (
    SELECT c.id, c.copier FROM copies c LEFT JOIN accounts_user u ON u.id = c.user_id
     WHERE u.is_email_unverified IS NOT FALSE
    UNION
    SELECT k.id, c.copier FROM controllers k JOIN copies c ON c.id = k.copier
  ), matches (one, other, same, priority) AS (
    SELECT a.id, b.id, split_part(a.match_key, ' ', 1),
      1 FROM match_keys a JOIN match_keys b ON b.match_key = a.match_key
    UNION ALL SELECT k.id, k.copier, 'link', 2 FROM controllers k
    UNION ALL SELECT k.copier, k.id, 'link', 2 FROM controllers k
    UNION ALL SELECT a.id, b.id, 'copier', 3 FROM controllers a JOIN controllers b ON b.copier = a.copier
    UNION ALL SELECT pair.one, pair.other, 'former', 4
      FROM accounts_person p, unnest(p.former_duplicates) former,
           LATERAL (VALUES (p.id, former), (former, p.id)) pair (one, other)
     WHERE p.organisation_id = organisation
  )
  SELECT DISTINCT ON (m.one, m.other) m.one, m.other, m.same FROM matches m
   WHERE m.one <> m.other
     AND NOT EXISTS (SELECT FROM accounts_person p WHERE p.id = m.one AND m.other = ANY (p.apart_from))
   ORDER BY m.one, m.other, m.priority, m.same
$$;

CREATE FUNCTION public.preserve_approved_hash() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  NEW.approved_hash := OLD.hash;
  RETURN NEW;
END $$;

CREATE FUNCTION public.read_configuration(organisation uuid, entry_kind text, subject uuid) RETURNS TABLE(subject_id uuid, part text, content jsonb)
    LANGUAGE plpgsql STABLE
    AS $$
DECLARE
  -- A null subject selects them all. A range, unlike an OR, lets one cached plan use an index in both cases.
  low uuid := coalesce(subject, '00000000-0000-0000-0000-000000000000');
  high uuid := coalesce(subject, 'ffffffff-ffff-ffff-ffff-ffffffffffff');
BEGIN
  CASE entry_kind
  WHEN 'rule' THEN RETURN QUERY
    SELECT r.id, '', jsonb_build_object('name', r.name, 'because', r.because, 'kinds', r.kinds,
        'severities', r.severities, 'procedures', r.procedures, 'environment_kinds', r.environment_kinds,
        'service_id', r.service_id, 'environment_id', r.environment_id, 'impacts', r.impacts, 'demand', r.demand,
        'due_minutes', r.due_minutes, 'expires_minutes', r.expires_minutes, 'ladder', r.ladder,
        'told_after', r.told_after, 'told_within_minutes', r.told_within_minutes)
      FROM approvals_rule r WHERE r.organisation_id = organisation AND r.id BETWEEN low AND high AND r.active;
  WHEN 'role' THEN RETURN QUERY  -- the part is the service or environment, or empty for the whole organisation
    SELECT r.id, '', to_jsonb(r.rights) FROM accounts_role r
     WHERE r.organisation_id = organisation AND r.id BETWEEN low AND high
    UNION ALL
    SELECT g.role_id, coalesce(g.environment_id, g.service_id)::text, to_jsonb(g.rights) FROM accounts_grant g
     WHERE g.organisation_id = organisation AND g.role_id BETWEEN low AND high;
  WHEN 'member' THEN RETURN QUERY  -- with the assignment's ID, so that revoking it ends the approval for good
    SELECT h.role_id, h.person_id::text, to_jsonb(h.id) FROM accounts_roleholding h
     WHERE h.organisation_id = organisation AND h.role_id BETWEEN low AND high;
  WHEN 'substitute' THEN RETURN QUERY
    SELECT s.role_id, s.person_id::text, 'true'::jsonb FROM accounts_substitute s
     WHERE s.organisation_id = organisation AND s.role_id BETWEEN low AND high;
  WHEN 'sso_group' THEN RETURN QUERY
    SELECT DISTINCT m.role_id, m."group"::text, 'true'::jsonb FROM accounts_groupmapping m
     WHERE m.organisation_id = organisation AND m.role_id BETWEEN low AND high;
  WHEN 'break_glass' THEN RETURN QUERY  -- the part is an option, or empty for the rule itself
    SELECT o.id, setting.name, 'true'::jsonb FROM accounts_organisation o,
      LATERAL (VALUES ('', true), ('fix', o.break_glass_covers_fix), ('data_loss', o.break_glass_covers_data_loss))
        AS setting (name, is_on)
     WHERE o.id = organisation AND o.break_glass_allowed AND setting.is_on;
  WHEN 'environment' THEN RETURN QUERY
    SELECT e.id, '', to_jsonb(e.kind) FROM deployments_environment e
     WHERE e.organisation_id = organisation AND e.id BETWEEN low AND high AND e.archived_at IS NULL;
  WHEN 'connection' THEN RETURN QUERY  -- the subject is the environment, and the part is the connection's role in it
    SELECT link.environment_id, link.role::text, jsonb_build_object('id', c.id, 'provider', c.provider,
        'base_url', c.base_url, 'settings', c.settings, 'runner', c.runner_id,
        'enrolled_at', (SELECT floor(extract(epoch FROM r.enrolled_at) * 1000) FROM providers_runner r
                         WHERE r.id = c.runner_id))
      FROM deployments_environmentconnection link
      JOIN providers_connection c ON c.id = link.connection_id
      JOIN deployments_environment e ON e.id = link.environment_id AND e.archived_at IS NULL
     WHERE link.organisation_id = organisation AND link.environment_id BETWEEN low AND high
       AND can_change_systems(link.role, c.provider);
  WHEN 'names' THEN RETURN QUERY  -- the subject is the environment, and the keys are placeholders
    SELECT e.id, '', jsonb_build_object('service.name', s.name, 'service.slug', s.slug,
        'environment.name', e.name, 'environment.url', e.public_url)
      FROM deployments_environment e JOIN deployments_service s ON s.id = e.service_id
     WHERE e.organisation_id = organisation AND e.id BETWEEN low AND high AND e.archived_at IS NULL;
  WHEN 'playbook' THEN RETURN QUERY
    SELECT p.id, p.slug::text, to_jsonb(r.content_hash) FROM playbooks_playbook p
      JOIN playbooks_revision r ON r.id = p.published_id
     WHERE p.organisation_id = organisation AND p.id BETWEEN low AND high;
  END CASE;
END $$;

CREATE FUNCTION public.redact_audit_events(organisation uuid, erased_id uuid, pseudonym text, search_pattern text, common_rules jsonb, own_event_rules jsonb, after_seq bigint, last_seq bigint) RETURNS integer
    LANGUAGE plpgsql
    AS $$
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

CREATE FUNCTION public.redacted_events_digest(organisation uuid, OUT entries bigint, OUT digest text) RETURNS record
    LANGUAGE sql STABLE
    AS $$
  SELECT count(*), encode(sha256(coalesce(string_agg(
      previous_hash || hash || sha256(convert_to(body, 'UTF8')), ''::bytea ORDER BY seq), ''::bytea)), 'hex')
    FROM timeline_event
   WHERE organisation_id = organisation
     AND CASE WHEN body LIKE '%"erased": true%' AND body IS JSON OBJECT THEN body::jsonb ? 'erased' END
$$;

CREATE TABLE public.accounts_person (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    user_id uuid,
    name character varying(200) NOT NULL,
    email character varying(254) NOT NULL,
    phone character varying(40) NOT NULL,
    active boolean NOT NULL,
    created_at timestamp with time zone NOT NULL,
    membership character varying(10) DEFAULT 'accepted'::character varying NOT NULL,
    apart_from uuid[] DEFAULT '{}'::uuid[] NOT NULL,
    ways_off character varying(8)[] DEFAULT '{}'::character varying(8)[] NOT NULL,
    quiet_from time without time zone,
    quiet_until time without time zone,
    invitation_due_at timestamp with time zone,
    erased_at timestamp with time zone,
    invite_link_copied_by uuid,
    former_email character varying(254) DEFAULT ''::character varying NOT NULL,
    former_duplicates uuid[] DEFAULT '{}'::uuid[] NOT NULL,
    CONSTRAINT active_person_accepted_invitation CHECK (((NOT active) OR ((membership)::text = 'accepted'::text))),
    CONSTRAINT erased_person_is_deactivated CHECK (((erased_at IS NULL) OR ((NOT active) AND ((membership)::text = 'closed'::text) AND ((phone)::text = ''::text) AND (user_id IS NULL)))),
    CONSTRAINT person_without_address_has_no_access CHECK ((((former_email)::text = ''::text) OR ((NOT active) AND (user_id IS NULL) AND (NOT ((membership)::text = 'invited'::text))))),
    CONSTRAINT quiet_hours_have_start_and_end CHECK ((((quiet_from IS NULL) AND (quiet_until IS NULL)) OR ((quiet_from IS NOT NULL) AND (quiet_until IS NOT NULL))))
);

CREATE FUNCTION public.redaction_rules(person public.accounts_person, pseudonym text, address text, OUT everywhere jsonb, OUT alone jsonb, OUT own_events jsonb, OUT search_pattern text) RETURNS record
    LANGUAGE plpgsql STABLE
    AS $_$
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
END $_$;

CREATE FUNCTION public.refresh_search_documents() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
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

CREATE FUNCTION public.reject_active_toggles() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
  names text := (SELECT string_agg(name, ', ') FROM active_toggles(NEW.organisation_id, NEW.id) AS name);
BEGIN
  IF names IS NOT NULL THEN RAISE EXCEPTION 'The run cannot end while these are still enabled: %.', names USING ERRCODE = 'RG016'; END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.reject_approval_requirement_change() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  RAISE EXCEPTION 'The approval requirement of a step must match the plan.' USING ERRCODE = 'RG011';
END $$;

CREATE FUNCTION public.reject_change() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF TG_OP = 'UPDATE' AND is_erasure_running() THEN RETURN NEW; END IF;
  RAISE EXCEPTION 'Rows in % are immutable.', TG_TABLE_NAME USING ERRCODE = 'RG011';
END $$;

CREATE FUNCTION public.reject_involvement_change() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  RAISE EXCEPTION 'The users involved in an approval request cannot be changed.' USING ERRCODE = 'RG011';
END $$;

CREATE FUNCTION public.reject_merged_incident() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
  parent record;
BEGIN
  -- The foreign key takes the same lock. A merge locks the duplicate FOR UPDATE, so this waits for its result.
  SELECT number, merged_into_id INTO parent FROM incidents_incident WHERE id = NEW.incident_id FOR KEY SHARE;
  IF parent.merged_into_id IS NOT NULL THEN
    RAISE EXCEPTION 'INC-% was merged into another incident.', parent.number USING ERRCODE = 'RG013';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.reject_pre_approved_risks() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  RAISE EXCEPTION 'A plan with risks to accept cannot be pre-approved.' USING ERRCODE = 'RG017';
END $$;

CREATE FUNCTION public.reject_superseded_transition() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  RAISE EXCEPTION 'A superseded rollback cannot change state.' USING ERRCODE = 'RG013';
END $$;

CREATE FUNCTION public.require_audit_event() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF NOT EXISTS (SELECT 1 FROM timeline_event e WHERE e.organisation_id = NEW.organisation_id
                 AND e.transaction = pg_current_xact_id()::text::bigint) THEN
    RAISE EXCEPTION 'A change to % has no audit event.', TG_TABLE_NAME USING ERRCODE = 'RG012';
  END IF;
  RETURN NULL;
END $$;

CREATE FUNCTION public.require_baseline_waiver(run public.rollbacks_rollback, plan jsonb, situation jsonb) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
  approved_kind text := get_baseline_entry(run.organisation_id, 'environment', run.environment_id, '') #>> '{}';
  is_covered boolean := (SELECT bool_and(t.is_current AND t.is_approved) FROM list_plan_targets(run, plan) t);
  production jsonb := jsonb_build_object('places', jsonb_build_array(jsonb_build_object(
    'environment', run.environment_id, 'service', run.service_id, 'kind', 'production')));
BEGIN
  IF is_covered IS NULL THEN RETURN; END IF;  -- the plan changes nothing
  IF NOT is_covered OR approved_kind IS NULL THEN
    RAISE EXCEPTION 'The baseline does not have a connection that the plan changes.' USING ERRCODE = 'RG022';
  END IF;
  IF (plan ? 'production' OR lower(btrim(approved_kind)) NOT IN ('staging', 'preview', 'development')) AND NOT (
       EXISTS (SELECT FROM list_baseline_rules(run.organisation_id, situation || production) r WHERE r.is_waiver)
       AND EXISTS (SELECT FROM playbooks_revision r WHERE r.id = run.revision_id AND to_jsonb(r.content_hash)
                     = get_baseline_entry(run.organisation_id, 'playbook', r.playbook_id, plan #>> '{playbook,slug}')))
  THEN
    RAISE EXCEPTION 'No waiver in the baseline covers this production change.' USING ERRCODE = 'RG022';
  END IF;
END $$;

CREATE TABLE public.detection_standingagreement (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    watch_id uuid,
    revision_id uuid NOT NULL,
    question_id uuid NOT NULL,
    every_minutes integer NOT NULL,
    until timestamp with time zone NOT NULL,
    ended_at timestamp with time zone,
    covers_verification boolean DEFAULT false NOT NULL,
    starts_at timestamp with time zone,
    configuration_hash character varying(64) DEFAULT ''::character varying NOT NULL,
    monitoring_revision integer DEFAULT 0 NOT NULL,
    is_pending_renewal boolean DEFAULT false NOT NULL,
    accepts_unknown_migrations boolean DEFAULT false NOT NULL,
    CONSTRAINT configuration_hash_is_a_digest CHECK (((configuration_hash)::text ~ '^([0-9a-f]{64})?$'::text)),
    CONSTRAINT detection_standingagreement_every_minutes_check CHECK ((every_minutes >= 0)),
    CONSTRAINT detection_standingagreement_monitoring_revision_check CHECK ((monitoring_revision >= 0))
);

CREATE FUNCTION public.require_covered_drill(run public.rollbacks_rollback, agreement public.detection_standingagreement, plan jsonb) RETURNS void
    LANGUAGE plpgsql
    AS $_$
BEGIN
  IF plan ? 'production' OR NOT EXISTS (SELECT FROM deployments_environment e
      WHERE e.id = run.environment_id AND lower(btrim(e.kind)) IN ('staging','preview','development')) THEN
    RAISE EXCEPTION 'An unattended drill cannot change production.' USING ERRCODE = 'RG017';
  END IF;
  IF (clock_timestamp() >= agreement.starts_at) IS NOT TRUE THEN
    RAISE EXCEPTION 'The pre-approval does not apply yet.' USING ERRCODE = 'RG017';
  END IF;
  IF environment_configuration_hash(run.environment_id) IS DISTINCT FROM agreement.configuration_hash
     OR NOT EXISTS (SELECT FROM playbooks_playbook p WHERE p.organisation_id = run.organisation_id
                       AND p.published_id = run.revision_id AND p.retired_at IS NULL) THEN
    RAISE EXCEPTION 'The playbook, the environment or a connection changed after the pre-approval.'
      USING ERRCODE = 'RG017';
  END IF;
  IF plan @? '$.steps[*] ? (@.kind == "human" || @.kind == "gate" || exists(@.approvals))' THEN
    RAISE EXCEPTION 'A step of the plan needs a person.' USING ERRCODE = 'RG017';
  END IF;
END $_$;

CREATE FUNCTION public.require_fresh_state(known boolean) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF known IS NOT TRUE THEN RAISE EXCEPTION 'The cached state is stale.' USING ERRCODE = 'RG020'; END IF;
  RETURN true;
END $$;

CREATE FUNCTION public.require_independent_approver(q public.approvals_question) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
  voters uuid[];
  main_voters uuid[];  -- those in slots that need the request's permission
  conflicted uuid[] := q.involved;
BEGIN
  IF q.break_glass_id IS NOT NULL THEN RETURN; END IF;
  IF q.needs_confirmation THEN
    RAISE EXCEPTION 'The requester has not confirmed this request.' USING ERRCODE = 'RG009';
  END IF;
  -- Earlier versions recorded the only user as involved in their own automatic proposal.
  IF cardinality(q.involved) > 0 AND NOT EXISTS (
      SELECT FROM approvals_seat s WHERE s.organisation_id = q.organisation_id AND s.question_id = q.id)
     AND may_self_approve(q.organisation_id, q.requester_id) THEN
    RETURN;
  END IF;
  voters := ARRAY(SELECT v.person_id FROM approvals_vote v
     WHERE v.organisation_id = q.organisation_id AND v.question_id = coalesce(q.beforehand_id, q.id)
       AND v.decision = 'approve' AND v.withdrawn_at IS NULL);
  main_voters := ARRAY(SELECT v.person_id FROM approvals_vote v JOIN approvals_seat s ON s.id = v.seat_id
     WHERE v.organisation_id = q.organisation_id AND v.question_id = coalesce(q.beforehand_id, q.id)
       AND v.decision = 'approve' AND v.withdrawn_at IS NULL AND s.permission = '');
  IF q.beforehand_id IS NULL AND q.monitor_owner_id = ANY (voters) THEN
    -- Wait for a concurrent revocation.
    PERFORM 1 FROM detection_standingagreement a
      JOIN detection_proposal p ON p.watch_id = a.watch_id JOIN rollbacks_rollback r ON r.id = p.rollback_id
      WHERE r.organisation_id = q.organisation_id AND r.question_id = q.id AND a.ended_at IS NULL FOR SHARE OF a;
    -- A run that has been approved continues even if the pre-approval ends.
    IF may_monitor_owner_approve(q) OR (q.state = 'granted' AND EXISTS (
        SELECT FROM approvals_vote v WHERE v.organisation_id = q.organisation_id AND v.question_id = q.id
           AND v.person_id = q.monitor_owner_id AND v.consumed_at IS NOT NULL)) THEN
      conflicted := array_remove(conflicted, q.monitor_owner_id);
    END IF;
  END IF;
  IF cardinality(conflicted) > 0 AND NOT EXISTS (SELECT FROM unnest(main_voters) voter WHERE voter <> ALL (conflicted)) THEN
    IF q.beforehand_id IS NOT NULL THEN
      RAISE EXCEPTION 'All users who gave the pre-approval were involved in causing this rollback.' USING ERRCODE = 'RG017';
    END IF;
    RAISE EXCEPTION 'Approval is required from a user who was not involved in this request.' USING ERRCODE = 'RG009';
  END IF;
  IF cardinality(voters) > 0 AND NOT EXISTS (
      SELECT FROM unnest(main_voters) voter WHERE voter <> ALL (conflicted) AND NOT EXISTS (
        SELECT FROM possible_duplicate_accounts(q.organisation_id) p
         WHERE p.one = voter AND p.other = ANY (voters || q.requester_id || q.involved))) THEN
    RAISE EXCEPTION 'The approvals may come from duplicate accounts of the same user.'
      USING ERRCODE = CASE WHEN q.beforehand_id IS NULL THEN 'RG009' ELSE 'RG017' END;
  END IF;
END $$;

CREATE FUNCTION public.require_state_change_event() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
  mine bigint := pg_current_xact_id()::text::bigint;
BEGIN
  IF EXISTS (SELECT 1 FROM (SELECT organisation_id FROM timeline_event WHERE transaction = mine OFFSET 0) told
             WHERE told.organisation_id = NEW.organisation_id) THEN
    RETURN NULL;
  END IF;
  IF TG_OP = 'UPDATE' AND to_jsonb(NEW)->>'state' IS NOT DISTINCT FROM to_jsonb(OLD)->>'state'
     AND to_jsonb(NEW)->>'lifted_at' IS NOT DISTINCT FROM to_jsonb(OLD)->>'lifted_at' THEN
    RETURN NULL;
  END IF;
  RAISE EXCEPTION 'A change to % has no audit event.', TG_TABLE_NAME USING ERRCODE = 'RG012';
END $$;

CREATE TABLE public.rollbacks_step (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    rollback_id uuid NOT NULL,
    "position" smallint NOT NULL,
    name character varying(200) NOT NULL,
    kind character varying(12) NOT NULL,
    role character varying(20) NOT NULL,
    provider character varying(40) NOT NULL,
    action character varying(60) NOT NULL,
    on_failure character varying(12) NOT NULL,
    usual_seconds double precision NOT NULL,
    gives_up_seconds double precision NOT NULL,
    state character varying(12) NOT NULL,
    started_at timestamp with time zone,
    applied_at timestamp with time zone,
    finished_at timestamp with time zone,
    message text NOT NULL,
    lamps jsonb NOT NULL,
    proof jsonb NOT NULL,
    baseline jsonb NOT NULL,
    holding jsonb,
    compensated boolean NOT NULL,
    max_attempts smallint NOT NULL,
    allowed_after smallint NOT NULL,
    agreement character varying(8) NOT NULL,
    question_id uuid,
    undo_until timestamp with time zone,
    cause jsonb,
    reviewed_attempts jsonb,
    CONSTRAINT rollbacks_step_allowed_after_check CHECK ((allowed_after >= 0)),
    CONSTRAINT rollbacks_step_max_attempts_check CHECK ((max_attempts >= 0)),
    CONSTRAINT rollbacks_step_position_check CHECK (("position" >= 0)),
    CONSTRAINT step_state_is_valid CHECK (((state)::text = ANY ((ARRAY['failed'::character varying, 'pending'::character varying, 'running'::character varying, 'skipped'::character varying, 'succeeded'::character varying, 'unknown'::character varying, 'verifying'::character varying])::text[])))
);

CREATE FUNCTION public.require_step_approval(step public.rollbacks_step) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
  run rollbacks_rollback;
  q approvals_question;
  terms jsonb := planned_step(step.organisation_id, step.rollback_id, step.position) -> 'approvals';
  content text := encode(sha256(convert_to(step_content(step.organisation_id, step.rollback_id, step.position), 'UTF8')),
                         'hex');
  required_votes integer := jsonb_array_length(terms -> 'all_of')
    + CASE WHEN jsonb_array_length(terms -> 'any_of') > 0 THEN (terms ->> 'needed')::integer ELSE 0 END;
BEGIN
  SELECT * INTO run FROM rollbacks_rollback r WHERE r.organisation_id = step.organisation_id AND r.id = step.rollback_id;
  SELECT * INTO q FROM approvals_question WHERE organisation_id = step.organisation_id AND id = step.question_id;
  IF q.id IS NULL OR q.state <> 'granted' OR q.kind NOT IN ('rollback.step', 'hotfix.gate')
     OR q.subject_kind <> 'step' OR q.subject_id <> step.id::text OR q.content_hash <> content
     OR q.requester_id <> run.requester_id
     OR (q.rule -> 'all_of', q.rule -> 'any_of', q.rule -> 'needed')
        IS DISTINCT FROM (terms -> 'all_of', terms -> 'any_of', terms -> 'needed') THEN
    RAISE EXCEPTION 'Step % of this plan has not been approved.', step.position USING ERRCODE = 'RG009';
  END IF;
  IF q.break_glass_id IS NOT NULL THEN RETURN; END IF;  -- checked when the request was granted
  IF terms ? 'self_approval' AND q.confirmed_by_id IS NOT NULL AND EXISTS (
      SELECT FROM approvals_question s WHERE s.id = run.question_id AND s.rule ? 'self_approval') THEN
    RETURN;
  END IF;
  IF required_votes IS NULL OR required_votes < 1 OR required_votes > (
      SELECT count(DISTINCT v.person_id) FROM approvals_seat s
        JOIN approvals_vote v ON v.organisation_id = s.organisation_id AND v.seat_id = s.id AND v.question_id = q.id
       WHERE s.organisation_id = q.organisation_id AND s.question_id = q.id AND v.decision = 'approve'
         AND v.content_hash = content AND v.consumed_at IS NOT NULL AND v.withdrawn_at IS NULL
         AND v.person_id <> run.requester_id) THEN
    RAISE EXCEPTION 'Step % of this plan is missing required approvals.', step.position USING ERRCODE = 'RG009';
  END IF;
END $$;

CREATE FUNCTION public.requires_approvers(q public.approvals_question, requirement jsonb) RETURNS boolean
    LANGUAGE sql STABLE
    AS $$
  -- Whether the request has a slot for each `all_of` entry, and enough slots that only `any_of` roles can fill.
  SELECT NOT EXISTS (
    SELECT FROM (SELECT jsonb_build_array(role) AS roles, count(*) AS needed
                   FROM jsonb_array_elements(requirement -> 'all_of') role GROUP BY role
                 UNION ALL
                 SELECT requirement -> 'any_of', coalesce((requirement ->> 'needed')::int, 1)
                  WHERE requirement -> 'any_of' <> '[]') required
     WHERE required.needed > (SELECT count(*) FROM approvals_seat s WHERE s.question_id = q.id
                               AND cardinality(s.roles) > 0 AND to_jsonb(s.roles) <@ required.roles))
$$;

CREATE FUNCTION public.reserve_environment_names() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF TG_OP = 'UPDATE' THEN
    NEW.former_names := OLD.former_names;
    IF NEW.name = OLD.name THEN RETURN NEW; END IF;
    NEW.former_names := array_remove(OLD.former_names, NEW.name) || OLD.name;
  END IF;
  PERFORM pg_advisory_xact_lock(hashtextextended('environment-names:' || NEW.service_id, 0));
  IF EXISTS (SELECT FROM deployments_environment WHERE service_id = NEW.service_id AND id <> NEW.id
             AND former_names <> '{}' AND NEW.name = ANY(former_names)) THEN
    RAISE unique_violation USING MESSAGE = 'this is a former name of another environment';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.reserve_service_slugs() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF TG_OP = 'UPDATE' THEN
    NEW.former_slugs := OLD.former_slugs;
    IF NEW.slug = OLD.slug THEN RETURN NEW; END IF;
    NEW.former_slugs := array_remove(OLD.former_slugs, NEW.slug) || OLD.slug;
  END IF;
  PERFORM pg_advisory_xact_lock(hashtextextended('service-slugs:' || NEW.organisation_id, 0));
  IF EXISTS (SELECT FROM deployments_service WHERE organisation_id = NEW.organisation_id AND id <> NEW.id
             AND former_slugs <> '{}' AND NEW.slug = ANY(former_slugs)) THEN
    RAISE unique_violation USING MESSAGE = 'this is a former slug of another service';
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.rollbacks_schema_epoch() RETURNS integer
    LANGUAGE sql IMMUTABLE
    AS $$SELECT 5$$;

CREATE FUNCTION public.set_step_approval_requirement() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  NEW.agreement := CASE WHEN planned_step(NEW.organisation_id, NEW.rollback_id, NEW.position) -> 'approvals' IS NULL
                        THEN '' ELSE 'needed' END;
  RETURN NEW;
END $$;

CREATE FUNCTION public.set_vote_cast_at() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  NEW.cast_at := clock_timestamp();
  RETURN NEW;
END $$;

CREATE FUNCTION public.step_content(organisation uuid, rollback uuid, place integer) RETURNS text
    LANGUAGE sql STABLE
    AS $$
  SELECT jsonb_build_object(
      'kind', 'rollback.step', 'rollback', r.id, 'plan', r.plan_hash, 'position', place,
      'step', encode(sha256(convert_to(planned_step(organisation, rollback, place)::text, 'UTF8')), 'hex'))::text
    FROM rollbacks_rollback r WHERE r.organisation_id = organisation AND r.id = rollback
$$;

CREATE FUNCTION public.track_wait() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF NEW.pause_requested OR NEW.state = 'needs_operator' THEN
    NEW.paused_at := coalesce(OLD.paused_at, clock_timestamp());
  ELSE
    NEW.wait_duration := OLD.wait_duration + coalesce(clock_timestamp() - OLD.paused_at, '0');
    NEW.paused_at := NULL;
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION public.works_alone(organisation uuid, person uuid) RETURNS boolean
    LANGUAGE sql STABLE
    AS $$
  SELECT works_alone(organisation, person, NULL)
$$;

CREATE FUNCTION public.works_alone(organisation uuid, person uuid, environments uuid[]) RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$
BEGIN
  RETURN NOT EXISTS (SELECT FROM list_participants(organisation, environments) other WHERE other IS DISTINCT FROM person)
     AND find_colleague_removal(organisation, person, '{propose,approve}', environments) IS NULL;
END $$;

CREATE TABLE public.account_emailaddress (
    id integer NOT NULL,
    email character varying(254) NOT NULL,
    verified boolean NOT NULL,
    "primary" boolean NOT NULL,
    user_id uuid NOT NULL
);

ALTER TABLE public.account_emailaddress ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.account_emailaddress_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.account_emailconfirmation (
    id integer NOT NULL,
    created timestamp with time zone NOT NULL,
    sent timestamp with time zone,
    key character varying(64) NOT NULL,
    email_address_id integer NOT NULL
);

ALTER TABLE public.account_emailconfirmation ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.account_emailconfirmation_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.accounts_accessreview (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    quarter character varying(7) NOT NULL,
    person_id uuid NOT NULL,
    confirmed_at timestamp with time zone NOT NULL,
    people jsonb NOT NULL
);

CREATE TABLE public.accounts_cover (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    rotation_id uuid NOT NULL,
    person_id uuid NOT NULL,
    starts_at timestamp with time zone NOT NULL,
    ends_at timestamp with time zone NOT NULL,
    reason character varying(200) NOT NULL,
    created_at timestamp with time zone NOT NULL,
    CONSTRAINT override_ends_after_start CHECK ((ends_at > starts_at)),
    CONSTRAINT times_are_plausible CHECK ((((starts_at >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (starts_at <= '2200-01-01 00:00:00+00'::timestamp with time zone)) AND ((ends_at >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (ends_at <= '2200-01-01 00:00:00+00'::timestamp with time zone))))
);

CREATE TABLE public.accounts_failedsignin (
    id uuid NOT NULL,
    email character varying(254) NOT NULL,
    came_from character varying(60) NOT NULL,
    because character varying(60) NOT NULL,
    at timestamp with time zone NOT NULL
);

CREATE TABLE public.accounts_grant (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    role_id uuid NOT NULL,
    service_id uuid,
    environment_id uuid,
    rights character varying(40)[] NOT NULL,
    CONSTRAINT grant_has_at_most_one_scope CHECK ((((service_id IS NULL) OR (environment_id IS NULL)) AND (1 = (
CASE
    WHEN (service_id IS NULL) THEN 1
    ELSE 0
END +
CASE
    WHEN (environment_id IS NULL) THEN 1
    ELSE 0
END))))
);

CREATE TABLE public.accounts_groupmapping (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    provider character varying(60) NOT NULL,
    "group" character varying(200) NOT NULL,
    role_id uuid NOT NULL
);

CREATE TABLE public.accounts_holiday (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    day date NOT NULL,
    name character varying(120) NOT NULL,
    worked boolean NOT NULL
);

CREATE TABLE public.accounts_idempotentanswer (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    token_id uuid NOT NULL,
    key character varying(200) NOT NULL,
    request_digest character varying(64) NOT NULL,
    status smallint,
    body text NOT NULL,
    created_at timestamp with time zone NOT NULL,
    CONSTRAINT accounts_idempotentanswer_status_check CHECK ((status >= 0))
);

CREATE TABLE public.accounts_organisation (
    id uuid NOT NULL,
    slug character varying(60) NOT NULL,
    name character varying(200) NOT NULL,
    time_zone character varying(64) NOT NULL,
    break_glass_allowed boolean NOT NULL,
    holidays_of character varying(50) DEFAULT ''::character varying NOT NULL,
    created_at timestamp with time zone NOT NULL,
    second_factor_since timestamp with time zone,
    break_glass_covers_fix boolean DEFAULT false NOT NULL,
    break_glass_covers_data_loss boolean DEFAULT false NOT NULL,
    break_glass_notice_due boolean DEFAULT false NOT NULL,
    has_legacy_approval_defaults boolean DEFAULT true NOT NULL,
    requires_redeployment_approval boolean DEFAULT true NOT NULL
);

CREATE TABLE public.accounts_role (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    slug character varying(60) NOT NULL,
    name character varying(120) NOT NULL,
    duties text NOT NULL,
    rights character varying(40)[] NOT NULL,
    group_id integer
);

CREATE TABLE public.accounts_roleholding (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    role_id uuid NOT NULL,
    person_id uuid NOT NULL,
    source character varying(60) NOT NULL
);

CREATE TABLE public.accounts_rotation (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    duty character varying(12) NOT NULL,
    role_id uuid,
    days smallint NOT NULL,
    first_day date NOT NULL,
    hands_over_at time without time zone NOT NULL,
    time_zone character varying(64) NOT NULL,
    kept_person_id uuid,
    kept_until timestamp with time zone,
    CONSTRAINT accounts_rotation_days_check CHECK ((days >= 0)),
    CONSTRAINT shift_lasts_at_least_one_day CHECK ((days >= 1)),
    CONSTRAINT times_are_plausible CHECK (((first_day >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (first_day <= '2200-01-01 00:00:00+00'::timestamp with time zone)))
);

CREATE TABLE public.accounts_scimchange (
    id uuid NOT NULL,
    kind character varying(12) NOT NULL,
    email character varying(254) NOT NULL,
    blocked_reason text NOT NULL,
    organisation_id uuid NOT NULL,
    person_id uuid NOT NULL,
    role_id uuid,
    external_id text DEFAULT ''::text NOT NULL
);

CREATE TABLE public.accounts_scimdirectory (
    id uuid NOT NULL,
    former_owner_ids uuid[] NOT NULL,
    last_error text NOT NULL,
    last_error_at timestamp with time zone,
    organisation_id uuid NOT NULL,
    owner_id uuid NOT NULL,
    token_id uuid NOT NULL
);

CREATE TABLE public.accounts_scimgroup (
    id uuid NOT NULL,
    name character varying(256) NOT NULL,
    external_id character varying(256),
    created_at timestamp with time zone NOT NULL,
    updated_at timestamp with time zone NOT NULL,
    organisation_id uuid NOT NULL
);

CREATE TABLE public.accounts_scimgroupmember (
    id uuid NOT NULL,
    group_id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    person_id uuid NOT NULL
);

CREATE TABLE public.accounts_scimuser (
    id uuid NOT NULL,
    user_name character varying(254),
    attributes jsonb NOT NULL,
    other_emails character varying(254)[] NOT NULL,
    is_deleted boolean NOT NULL,
    updated_at timestamp with time zone NOT NULL,
    organisation_id uuid NOT NULL,
    person_id uuid NOT NULL,
    external_id text
);

CREATE TABLE public.accounts_setuplink (
    id uuid NOT NULL,
    secret_hash character varying(64) NOT NULL,
    created_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    used_at timestamp with time zone
);

CREATE TABLE public.accounts_substitute (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    role_id uuid NOT NULL,
    person_id uuid NOT NULL,
    "position" smallint NOT NULL,
    CONSTRAINT accounts_substitute_position_check CHECK (("position" >= 0))
);

CREATE TABLE public.accounts_token (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    person_id uuid,
    name character varying(120) NOT NULL,
    prefix character varying(16) NOT NULL,
    secret_hash character varying(64) NOT NULL,
    scopes character varying(20)[] NOT NULL,
    created_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone,
    last_used_at timestamp with time zone,
    revoked_at timestamp with time zone,
    window_started_at timestamp with time zone,
    calls_in_window integer NOT NULL,
    expiry_warned_at timestamp with time zone,
    CONSTRAINT accounts_token_calls_in_window_check CHECK ((calls_in_window >= 0)),
    CONSTRAINT times_are_plausible CHECK (((expires_at >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (expires_at <= '2200-01-01 00:00:00+00'::timestamp with time zone)))
);

CREATE TABLE public.accounts_turn (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    rotation_id uuid NOT NULL,
    person_id uuid NOT NULL,
    "position" smallint NOT NULL,
    CONSTRAINT accounts_turn_position_check CHECK (("position" >= 0))
);

CREATE TABLE public.accounts_user (
    id uuid NOT NULL,
    password character varying(128) NOT NULL,
    last_login timestamp with time zone,
    is_superuser boolean NOT NULL,
    email character varying(254) NOT NULL,
    name character varying(200) NOT NULL,
    time_zone character varying(64) NOT NULL,
    is_staff boolean NOT NULL,
    is_active boolean NOT NULL,
    date_joined timestamp with time zone NOT NULL,
    last_organisation_id uuid,
    is_email_unverified boolean DEFAULT false NOT NULL,
    shared_email character varying(254) DEFAULT ''::character varying NOT NULL,
    former_organisation_ids uuid[] DEFAULT '{}'::uuid[] NOT NULL,
    reset_requested_at timestamp with time zone,
    reset_email_due_at timestamp with time zone
);

CREATE TABLE public.accounts_user_groups (
    id bigint NOT NULL,
    user_id uuid NOT NULL,
    group_id integer NOT NULL
);

ALTER TABLE public.accounts_user_groups ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.accounts_user_groups_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.accounts_user_user_permissions (
    id bigint NOT NULL,
    user_id uuid NOT NULL,
    permission_id integer NOT NULL
);

ALTER TABLE public.accounts_user_user_permissions ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.accounts_user_user_permissions_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.approvals_baseline (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    number integer DEFAULT 0 NOT NULL,
    changes jsonb NOT NULL,
    hash character varying(64) DEFAULT ''::character varying NOT NULL,
    authority character varying(20) NOT NULL,
    person_id uuid,
    approval_request_id uuid,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    CONSTRAINT approvals_baseline_number_check CHECK ((number >= 0)),
    CONSTRAINT baseline_authority_is_valid CHECK (((authority)::text = ANY ((ARRAY['upgrade'::character varying, 'operator'::character varying, 'sole_approver'::character varying, 'approval'::character varying, 'restriction'::character varying])::text[])))
);

CREATE TABLE public.approvals_baselineentry (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    baseline_id uuid NOT NULL,
    kind character varying(20) NOT NULL,
    subject_id uuid NOT NULL,
    part text NOT NULL,
    content jsonb NOT NULL
);

CREATE TABLE public.approvals_breakglass (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    person_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    incident_id uuid,
    reason text NOT NULL,
    opened_at timestamp with time zone NOT NULL,
    ends_at timestamp with time zone NOT NULL,
    reviewed_at timestamp with time zone,
    reviewed_by_id uuid,
    review text NOT NULL,
    CONSTRAINT no_break_glass_self_review CHECK (((reviewed_by_id IS NULL) OR (NOT ((reviewed_by_id = person_id) AND (reviewed_by_id IS NOT NULL)))))
);

CREATE TABLE public.approvals_controlchange (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    question_id uuid NOT NULL,
    deed character varying(40) NOT NULL,
    arguments jsonb NOT NULL,
    binding jsonb DEFAULT '{}'::jsonb NOT NULL
);

CREATE TABLE public.approvals_debt (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    question_id uuid NOT NULL,
    incident_id uuid,
    person_id uuid NOT NULL,
    role character varying(60) NOT NULL,
    because character varying(300) NOT NULL,
    owed_at timestamp with time zone NOT NULL,
    due_at timestamp with time zone NOT NULL,
    overdue_recorded_at timestamp with time zone,
    acknowledged_at timestamp with time zone
);

CREATE TABLE public.approvals_jointapproval (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    title character varying(300) NOT NULL,
    content_hash character varying(64) NOT NULL
);

CREATE TABLE public.approvals_rule (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    name character varying(200) NOT NULL,
    because character varying(300) NOT NULL,
    kinds character varying(40)[] NOT NULL,
    severities character varying(4)[] NOT NULL,
    procedures character varying(80)[] NOT NULL,
    environment_kinds character varying(40)[] NOT NULL,
    service_id uuid,
    environment_id uuid,
    impacts character varying(40)[] NOT NULL,
    demand jsonb NOT NULL,
    due_minutes smallint,
    expires_minutes smallint,
    ladder jsonb NOT NULL,
    told_after character varying(60)[] NOT NULL,
    told_within_minutes smallint NOT NULL,
    active boolean NOT NULL,
    created_at timestamp with time zone NOT NULL,
    awaited_role character varying(60) DEFAULT ''::character varying NOT NULL,
    CONSTRAINT approvals_rule_due_minutes_check CHECK ((due_minutes >= 0)),
    CONSTRAINT approvals_rule_expires_minutes_check CHECK ((expires_minutes >= 0)),
    CONSTRAINT approvals_rule_told_within_minutes_check CHECK ((told_within_minutes >= 0)),
    CONSTRAINT self_approval_rule_is_retired CHECK ((NOT (active AND (demand ? 'alone'::text))))
);

CREATE TABLE public.approvals_rung (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    question_id uuid NOT NULL,
    "position" smallint NOT NULL,
    roles character varying(60)[] NOT NULL,
    at timestamp with time zone NOT NULL,
    reached_at timestamp with time zone,
    CONSTRAINT approvals_rung_position_check CHECK (("position" >= 0))
);

CREATE TABLE public.auth_group (
    id integer NOT NULL,
    name character varying(150) NOT NULL
);

ALTER TABLE public.auth_group ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.auth_group_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.auth_group_permissions (
    id bigint NOT NULL,
    group_id integer NOT NULL,
    permission_id integer NOT NULL
);

ALTER TABLE public.auth_group_permissions ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.auth_group_permissions_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.auth_permission (
    id integer NOT NULL,
    name character varying(255) NOT NULL,
    content_type_id integer NOT NULL,
    codename character varying(100) NOT NULL
);

ALTER TABLE public.auth_permission ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.auth_permission_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.checklists_checklist (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    incident_id uuid NOT NULL,
    rollback_id uuid,
    title character varying(200) NOT NULL,
    "position" smallint NOT NULL,
    created_at timestamp with time zone NOT NULL,
    key character varying(40) DEFAULT ''::character varying NOT NULL,
    kind character varying(20) DEFAULT 'general'::character varying NOT NULL,
    CONSTRAINT checklists_checklist_position_check CHECK (("position" >= 0))
);

CREATE TABLE public.checklists_item (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    checklist_id uuid NOT NULL,
    "position" smallint NOT NULL,
    text character varying(500) NOT NULL,
    hint character varying(500) NOT NULL,
    role character varying(60) NOT NULL,
    owner_id uuid,
    due_at timestamp with time zone,
    state character varying(16) NOT NULL,
    kind character varying(20) DEFAULT ''::character varying NOT NULL,
    reference text DEFAULT ''::text NOT NULL,
    closing_reason text DEFAULT ''::text NOT NULL,
    CONSTRAINT checklists_item_position_check CHECK (("position" >= 0)),
    CONSTRAINT item_state_is_valid CHECK (((state)::text = ANY ((ARRAY['open'::character varying, 'done'::character varying, 'not_applicable'::character varying])::text[]))),
    CONSTRAINT times_are_plausible CHECK (((due_at >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (due_at <= '2200-01-01 00:00:00+00'::timestamp with time zone)))
);

CREATE TABLE public.checklists_tick (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    item_id uuid NOT NULL,
    person_id uuid NOT NULL,
    result character varying(16) NOT NULL,
    note text NOT NULL,
    evidence text NOT NULL,
    at timestamp with time zone NOT NULL,
    CONSTRAINT completion_result_is_valid CHECK (((result)::text = ANY ((ARRAY['done'::character varying, 'not_applicable'::character varying, 'undone'::character varying])::text[])))
);

CREATE TABLE public.checks_probe (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    next_at timestamp with time zone NOT NULL,
    failing boolean NOT NULL,
    monitoring_revision integer DEFAULT 0 NOT NULL,
    rescheduled_at timestamp with time zone,
    certificate_public_url text DEFAULT ''::text NOT NULL,
    certificate_host text DEFAULT ''::text NOT NULL,
    certificate_expires_at timestamp with time zone,
    certificate_renew_by timestamp with time zone,
    certificate_warned_at timestamp with time zone,
    CONSTRAINT checks_probe_monitoring_revision_check CHECK ((monitoring_revision >= 0))
);

CREATE TABLE public.checks_proberound (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    at timestamp with time zone NOT NULL,
    requests integer NOT NULL,
    failures integer NOT NULL,
    slowest_ms integer,
    version character varying(100) NOT NULL,
    detail character varying(300) NOT NULL,
    paths jsonb DEFAULT '{}'::jsonb NOT NULL,
    live_since timestamp with time zone,
    responses jsonb DEFAULT '{}'::jsonb NOT NULL,
    is_unreachable boolean DEFAULT false NOT NULL,
    edge_failure character varying(30) DEFAULT ''::character varying NOT NULL,
    is_set_aside boolean DEFAULT false NOT NULL,
    CONSTRAINT checks_proberound_failures_check CHECK ((failures >= 0)),
    CONSTRAINT checks_proberound_requests_check CHECK ((requests >= 0)),
    CONSTRAINT checks_proberound_slowest_ms_check CHECK ((slowest_ms >= 0))
);

CREATE TABLE public.communications_chataccount (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    person_id uuid NOT NULL,
    signer character varying(64) NOT NULL,
    team character varying(80) NOT NULL,
    account character varying(80) NOT NULL,
    name character varying(200) NOT NULL,
    place character varying(120) NOT NULL,
    ticket character varying(64) NOT NULL,
    linked_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    ended_at timestamp with time zone
);

CREATE TABLE public.communications_chatgroup (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    connection_id uuid NOT NULL,
    role character varying(60) NOT NULL,
    "group" character varying(80) NOT NULL
);

CREATE TABLE public.communications_chatsubmission (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    connection_id uuid NOT NULL,
    person_id uuid NOT NULL,
    account character varying(80) NOT NULL,
    dialog_id character varying(80) NOT NULL,
    result jsonb NOT NULL,
    pending jsonb NOT NULL,
    next_attempt_at timestamp with time zone,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL
);

CREATE TABLE public.communications_chosenpart (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    subscription_id uuid NOT NULL,
    component_id uuid NOT NULL
);

CREATE TABLE public.communications_component (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    name character varying(120) NOT NULL,
    "position" smallint NOT NULL,
    CONSTRAINT communications_component_position_check CHECK (("position" >= 0))
);

CREATE TABLE public.communications_counterpart (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    incident_id uuid NOT NULL,
    connection_id uuid NOT NULL,
    reference character varying(64) NOT NULL,
    named_by_id uuid,
    named_at timestamp with time zone NOT NULL
);

CREATE TABLE public.communications_dailychecksummary (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    date date NOT NULL,
    requests integer NOT NULL,
    failures integer NOT NULL,
    error_threshold_percent double precision DEFAULT 1.0 NOT NULL,
    CONSTRAINT communications_dailychecksummary_failures_check CHECK ((failures >= 0)),
    CONSTRAINT communications_dailychecksummary_requests_check CHECK ((requests >= 0))
);

CREATE TABLE public.communications_device (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    person_id uuid NOT NULL,
    name character varying(120) NOT NULL,
    endpoint character varying(1000) NOT NULL,
    public_key character varying(100) NOT NULL,
    secret character varying(40) NOT NULL,
    added_at timestamp with time zone NOT NULL,
    ended_at timestamp with time zone,
    ended_because character varying(200) NOT NULL,
    kind character varying(8) DEFAULT 'phone'::character varying NOT NULL
);

CREATE TABLE public.communications_incidentchannel (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    incident_id uuid NOT NULL,
    connection_id uuid NOT NULL,
    base_name character varying(80) NOT NULL,
    name_conflicts smallint NOT NULL,
    reference character varying(120) NOT NULL,
    url character varying(1000) NOT NULL,
    attempts smallint NOT NULL,
    may_exist boolean NOT NULL,
    next_attempt_at timestamp with time zone,
    CONSTRAINT communications_incidentchannel_attempts_check CHECK ((attempts >= 0)),
    CONSTRAINT communications_incidentchannel_name_conflicts_check CHECK ((name_conflicts >= 0))
);

CREATE TABLE public.communications_link (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    incident_id uuid NOT NULL,
    audience character varying(12) NOT NULL,
    author_id uuid,
    created_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone,
    revoked_at timestamp with time zone,
    CONSTRAINT link_audience_is_external CHECK (((audience)::text = ANY ((ARRAY['stakeholder'::character varying, 'public'::character varying])::text[]))),
    CONSTRAINT times_are_plausible CHECK (((expires_at >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (expires_at <= '2200-01-01 00:00:00+00'::timestamp with time zone)))
);

CREATE TABLE public.communications_livingnotice (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    notice_id uuid NOT NULL,
    shows character varying(12) NOT NULL,
    said character varying(64) NOT NULL,
    look_at timestamp with time zone,
    failures smallint NOT NULL,
    CONSTRAINT communications_livingnotice_failures_check CHECK ((failures >= 0)),
    CONSTRAINT live_message_subject_is_valid CHECK (((shows)::text = ANY ((ARRAY['incident'::character varying, 'question'::character varying])::text[])))
);

CREATE TABLE public.communications_loudness (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    everybody character varying(4)[] NOT NULL,
    present character varying(4)[] NOT NULL
);

CREATE TABLE public.communications_maintenance (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    title character varying(200) NOT NULL,
    text text NOT NULL,
    starts_at timestamp with time zone NOT NULL,
    ends_at timestamp with time zone NOT NULL,
    window_id uuid,
    author_id uuid,
    created_at timestamp with time zone NOT NULL,
    changed_at timestamp with time zone NOT NULL,
    cancelled_at timestamp with time zone,
    revision integer NOT NULL,
    told_revision integer NOT NULL,
    CONSTRAINT communications_maintenance_revision_check CHECK ((revision >= 0)),
    CONSTRAINT communications_maintenance_told_revision_check CHECK ((told_revision >= 0)),
    CONSTRAINT maintenance_ends_after_start CHECK ((ends_at > starts_at)),
    CONSTRAINT times_are_plausible CHECK ((((starts_at >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (starts_at <= '2200-01-01 00:00:00+00'::timestamp with time zone)) AND ((ends_at >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (ends_at <= '2200-01-01 00:00:00+00'::timestamp with time zone))))
);

CREATE TABLE public.communications_maintenancepart (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    maintenance_id uuid NOT NULL,
    component_id uuid NOT NULL
);

CREATE TABLE public.communications_notice (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    connection_id uuid,
    incident_id uuid,
    question_id uuid,
    route_id uuid,
    update_id uuid,
    recipients character varying(254)[] NOT NULL,
    subscribers smallint NOT NULL,
    leaving character varying(300)[] NOT NULL,
    subject character varying(200) NOT NULL,
    reason character varying(120) NOT NULL,
    channel character varying(120) NOT NULL,
    text text NOT NULL,
    mentions jsonb DEFAULT '[]'::jsonb NOT NULL,
    state character varying(12) NOT NULL,
    attempts smallint NOT NULL,
    unsent boolean DEFAULT false NOT NULL,
    next_attempt_at timestamp with time zone,
    last_error character varying(500) NOT NULL,
    created_at timestamp with time zone NOT NULL,
    delivered_at timestamp with time zone,
    external_reference character varying(200) NOT NULL,
    external_url character varying(500) DEFAULT ''::character varying NOT NULL,
    person_id uuid,
    device_id uuid,
    way character varying(8) DEFAULT ''::character varying NOT NULL,
    rings boolean DEFAULT false NOT NULL,
    leads_to character varying(300) DEFAULT ''::character varying NOT NULL,
    shown_at timestamp with time zone,
    opened_at timestamp with time zone,
    page_level character varying(16) DEFAULT ''::character varying NOT NULL,
    pager_state character varying(12) DEFAULT ''::character varying NOT NULL,
    trigger_id uuid,
    page_id uuid,
    alert_id uuid,
    scope_ids uuid[],
    silence_after timestamp with time zone,
    kind character varying(32) DEFAULT 'other'::character varying NOT NULL,
    state_text text DEFAULT ''::text NOT NULL,
    CONSTRAINT communications_notice_attempts_check CHECK ((attempts >= 0)),
    CONSTRAINT communications_notice_subscribers_check CHECK ((subscribers >= 0)),
    CONSTRAINT notification_has_a_destination CHECK (((connection_id IS NOT NULL) OR (((way)::text = 'mail'::text) AND (device_id IS NULL) AND (person_id IS NOT NULL)) OR ((device_id IS NOT NULL) AND (person_id IS NOT NULL)))),
    CONSTRAINT notification_state_is_valid CHECK (((state)::text = ANY ((ARRAY['waiting'::character varying, 'sending'::character varying, 'delivered'::character varying, 'given_up'::character varying])::text[])))
);

CREATE TABLE public.communications_notifiedrecipient (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    incident_id uuid,
    maintenance_id uuid,
    subscription_id uuid,
    route_id uuid,
    status character varying(12) NOT NULL,
    title character varying(200) NOT NULL,
    notified_at timestamp with time zone NOT NULL,
    CONSTRAINT notified_recipient_has_one_destination CHECK ((((subscription_id IS NULL) OR (route_id IS NULL)) AND (1 = (
CASE
    WHEN (subscription_id IS NULL) THEN 1
    ELSE 0
END +
CASE
    WHEN (route_id IS NULL) THEN 1
    ELSE 0
END)))),
    CONSTRAINT notified_recipient_has_one_topic CHECK ((((incident_id IS NULL) OR (maintenance_id IS NULL)) AND (1 = (
CASE
    WHEN (incident_id IS NULL) THEN 1
    ELSE 0
END +
CASE
    WHEN (maintenance_id IS NULL) THEN 1
    ELSE 0
END)))),
    CONSTRAINT notified_recipient_status_is_valid CHECK (((status)::text = ANY ((ARRAY['affected'::character varying, 'withdrawn'::character varying, 'ended'::character varying])::text[])))
);

CREATE TABLE public.communications_page (
    id uuid NOT NULL,
    deduplication_key character varying(120) NOT NULL,
    severity character varying(2) NOT NULL,
    title text NOT NULL,
    level character varying(16) NOT NULL,
    escalates_at timestamp with time zone,
    triggered_at timestamp with time zone NOT NULL,
    routed_at timestamp with time zone NOT NULL,
    acknowledged_at timestamp with time zone,
    resolved_at timestamp with time zone,
    acknowledged_by_id uuid,
    alert_id uuid,
    environment_id uuid NOT NULL,
    incident_id uuid,
    organisation_id uuid NOT NULL,
    headline text DEFAULT ''::text NOT NULL,
    repeat_count smallint DEFAULT 0 NOT NULL,
    stop_reason character varying(16) DEFAULT ''::character varying NOT NULL,
    sender_id uuid,
    target_person_id uuid,
    target_role_id uuid,
    message text DEFAULT ''::text NOT NULL,
    failure_id uuid,
    CONSTRAINT communications_page_repeat_count_check CHECK ((repeat_count >= 0)),
    CONSTRAINT one_target_per_page CHECK (((target_person_id IS NULL) OR (target_role_id IS NULL))),
    CONSTRAINT only_triggered_pages_escalate CHECK (((escalates_at IS NULL) OR ((acknowledged_at IS NULL) AND (resolved_at IS NULL)))),
    CONSTRAINT page_has_an_incident_or_a_failure CHECK ((((failure_id IS NOT NULL) AND (incident_id IS NULL)) OR ((failure_id IS NULL) AND (incident_id IS NOT NULL)))),
    CONSTRAINT page_level_is_valid CHECK (((level)::text = ANY ((ARRAY['pager'::character varying, 'primary'::character varying, 'secondary'::character varying, 'manager'::character varying, 'administrators'::character varying])::text[])))
);

CREATE TABLE public.communications_publicsilence (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    incident_id uuid NOT NULL,
    person_id uuid,
    reason character varying(300) NOT NULL,
    created_at timestamp with time zone NOT NULL
);

CREATE TABLE public.communications_route (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    name character varying(120) NOT NULL,
    audience character varying(12) NOT NULL,
    connection_id uuid NOT NULL,
    recipients character varying(254)[] NOT NULL,
    moment character varying(12) NOT NULL,
    only_visible boolean NOT NULL,
    service_id uuid,
    client_id uuid,
    retired_at timestamp with time zone,
    CONSTRAINT route_audience_is_valid CHECK (((audience)::text = ANY ((ARRAY['internal'::character varying, 'stakeholder'::character varying, 'public'::character varying])::text[])))
);

CREATE TABLE public.communications_statuspage (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    open boolean NOT NULL,
    words text NOT NULL,
    mail_id uuid,
    changed_at timestamp with time zone NOT NULL,
    start_notices_since timestamp with time zone
);

CREATE TABLE public.communications_statuspagelogo (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    content bytea NOT NULL,
    media_type character varying(20) NOT NULL,
    sha256 character varying(64) NOT NULL
);

CREATE TABLE public.communications_subscription (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    address character varying(254) NOT NULL,
    incident_id uuid,
    link_id uuid,
    person_id uuid,
    asked_at timestamp with time zone NOT NULL,
    confirmed_at timestamp with time zone,
    paused_at timestamp with time zone,
    paused_because character varying(200) NOT NULL,
    component_removed boolean DEFAULT false NOT NULL,
    muted_incident_ids uuid[] DEFAULT '{}'::uuid[] NOT NULL,
    CONSTRAINT link_subscription_has_incident CHECK (((link_id IS NULL) OR (incident_id IS NOT NULL)))
);

CREATE TABLE public.communications_update (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    incident_id uuid NOT NULL,
    audience character varying(12) NOT NULL,
    phase character varying(16) NOT NULL,
    text text NOT NULL,
    author_id uuid,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    next_update_at timestamp with time zone,
    question_id uuid,
    routed_at timestamp with time zone,
    mailed_at timestamp with time zone,
    corrected_at timestamp with time zone,
    channel character varying(120) DEFAULT ''::character varying NOT NULL,
    subject character varying(200) DEFAULT ''::character varying NOT NULL,
    is_automatic boolean DEFAULT false NOT NULL,
    has_team_copy boolean DEFAULT false NOT NULL,
    instructions text DEFAULT ''::text NOT NULL,
    instructions_withdrawn_at timestamp with time zone,
    data_loss_notice text,
    data_loss_notice_withdrawn_at timestamp with time zone,
    CONSTRAINT update_audience_is_valid CHECK (((audience)::text = ANY ((ARRAY['internal'::character varying, 'stakeholder'::character varying, 'public'::character varying])::text[])))
);

CREATE TABLE public.communications_waitingmaintenance (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    question_id uuid NOT NULL,
    maintenance_id uuid,
    author_id uuid NOT NULL,
    given jsonb NOT NULL,
    created_at timestamp with time zone NOT NULL
);

CREATE TABLE public.communications_waitingupdate (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    incident_id uuid NOT NULL,
    question_id uuid NOT NULL,
    author_id uuid NOT NULL,
    audience character varying(12) NOT NULL,
    phase character varying(16) NOT NULL,
    text text NOT NULL,
    next_update_minutes integer,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    corrects_id uuid,
    subject character varying(200) DEFAULT ''::character varying NOT NULL,
    is_automatic boolean DEFAULT false NOT NULL,
    has_team_copy boolean DEFAULT false NOT NULL,
    instructions text DEFAULT ''::text NOT NULL,
    data_loss_notice text,
    CONSTRAINT communications_waitingupdate_next_update_minutes_check CHECK ((next_update_minutes >= 0)),
    CONSTRAINT pending_update_audience_is_external CHECK (((audience)::text = ANY ((ARRAY['stakeholder'::character varying, 'public'::character varying])::text[])))
);

CREATE TABLE public.databases_schemabaseline (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    live_period_id uuid NOT NULL,
    database_key character varying(64) NOT NULL,
    status character varying(12) NOT NULL,
    snapshot_id uuid NOT NULL,
    taken_at timestamp with time zone NOT NULL,
    candidate_id uuid,
    candidate_taken_at timestamp with time zone
);

CREATE TABLE public.databases_schemacomparison (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    earlier_id uuid NOT NULL,
    present_id uuid NOT NULL,
    changes jsonb NOT NULL,
    rules_version smallint DEFAULT 0 NOT NULL,
    CONSTRAINT databases_schemacomparison_rules_version_check CHECK ((rules_version >= 0))
);

CREATE TABLE public.databases_schemaexemption (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    kind character varying(30) NOT NULL,
    object_key text NOT NULL,
    deployment_id uuid,
    reason character varying(200) NOT NULL,
    created_by_id uuid NOT NULL,
    created_at timestamp with time zone NOT NULL,
    was_approval_checked boolean DEFAULT false NOT NULL,
    migration text DEFAULT ''::text NOT NULL,
    last_reported_at timestamp with time zone,
    CONSTRAINT only_migration_exemptions_name_a_migration CHECK (((((kind)::text = ANY ((ARRAY['migration_reversed'::character varying, 'migration_misreported'::character varying])::text[])) AND (NOT (migration = ''::text)) AND (last_reported_at IS NOT NULL)) OR ((NOT ((kind)::text = ANY ((ARRAY['migration_reversed'::character varying, 'migration_misreported'::character varying])::text[]))) AND (migration = ''::text)))),
    CONSTRAINT only_unused_objects_have_a_key CHECK (((((kind)::text = 'unused_object'::text) OR (object_key = ''::text)) AND (1 = (
CASE
    WHEN ((kind)::text = 'unused_object'::text) THEN 1
    ELSE 0
END +
CASE
    WHEN (object_key = ''::text) THEN 1
    ELSE 0
END))))
);

CREATE TABLE public.databases_schemasnapshot (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    fingerprint character varying(64) NOT NULL,
    content bytea NOT NULL,
    last_seen_at timestamp with time zone NOT NULL
);

CREATE TABLE public.databases_schemasource (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    connection_id uuid NOT NULL,
    database_key character varying(64) NOT NULL,
    snapshot_id uuid,
    read_at timestamp with time zone,
    error text NOT NULL,
    failure_count integer NOT NULL,
    queued_deployment_ids uuid[] NOT NULL,
    queued_connection_version integer NOT NULL,
    next_read_at timestamp with time zone NOT NULL,
    claimed_until timestamp with time zone,
    is_unreachable boolean DEFAULT false NOT NULL,
    unreachable_since timestamp with time zone,
    recent_changes jsonb DEFAULT '[]'::jsonb NOT NULL,
    gate_passed_at timestamp with time zone,
    gate_pass_count smallint DEFAULT 0 NOT NULL,
    gate_deployment_ids uuid[] DEFAULT '{}'::uuid[] NOT NULL,
    applied_repairs jsonb DEFAULT '[]'::jsonb NOT NULL,
    hosted_name text DEFAULT ''::text NOT NULL,
    CONSTRAINT databases_schemasource_failure_count_check CHECK ((failure_count >= 0)),
    CONSTRAINT databases_schemasource_gate_pass_count_check CHECK ((gate_pass_count >= 0)),
    CONSTRAINT databases_schemasource_queued_connection_version_check CHECK ((queued_connection_version >= 0))
);

CREATE TABLE public.deployments_dependency (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    service_id uuid NOT NULL,
    purpose character varying(60) NOT NULL,
    own_id uuid,
    name character varying(120) NOT NULL,
    status_url character varying(500) NOT NULL,
    "position" smallint NOT NULL,
    CONSTRAINT dependency_is_internal_or_external CHECK ((((own_id IS NULL) OR ((name)::text = ''::text)) AND (1 = (
CASE
    WHEN (own_id IS NULL) THEN 1
    ELSE 0
END +
CASE
    WHEN ((name)::text = ''::text) THEN 1
    ELSE 0
END)))),
    CONSTRAINT deployments_dependency_position_check CHECK (("position" >= 0)),
    CONSTRAINT no_service_depends_on_itself CHECK ((NOT ((own_id = service_id) AND (own_id IS NOT NULL))))
);

CREATE TABLE public.deployments_deployment (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    service_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    reference character varying(200) NOT NULL,
    version character varying(100) NOT NULL,
    commit character varying(64) NOT NULL,
    author character varying(200) NOT NULL,
    summary character varying(300) NOT NULL,
    deployed_at timestamp with time zone NOT NULL,
    good boolean,
    preview_reviewed boolean,
    flags character varying(100)[] NOT NULL,
    migrations jsonb NOT NULL,
    env_changes jsonb NOT NULL,
    variables jsonb,
    losses jsonb NOT NULL,
    playbook character varying(100) NOT NULL,
    checked_at timestamp with time zone,
    usable boolean,
    usable_reason character varying(300) NOT NULL,
    served_at timestamp with time zone,
    created_at timestamp with time zone NOT NULL,
    taken_back_by character varying(100) DEFAULT ''::character varying NOT NULL,
    went_live_at timestamp with time zone,
    found boolean DEFAULT false NOT NULL,
    already_live_at timestamp with time zone,
    image_digest character varying(200) DEFAULT ''::character varying NOT NULL,
    immutable_id character varying(200) DEFAULT ''::character varying NOT NULL,
    release_id uuid,
    is_linked boolean DEFAULT false NOT NULL,
    rolled_back_at timestamp with time zone,
    rolled_back_to_id uuid,
    rolled_back_for_incident boolean DEFAULT false NOT NULL,
    provider_url character varying(500) DEFAULT ''::character varying NOT NULL,
    migrations_reported boolean DEFAULT false NOT NULL,
    verification_state character varying(12) DEFAULT ''::character varying NOT NULL,
    verification_reason text DEFAULT ''::text NOT NULL,
    confirmed boolean,
    registered_at timestamp with time zone,
    aliases character varying(200)[] DEFAULT '{}'::character varying(200)[] NOT NULL,
    merged_ids uuid[] DEFAULT '{}'::uuid[] NOT NULL,
    exempt_builds character varying(200)[] DEFAULT '{}'::character varying(200)[] NOT NULL,
    images jsonb DEFAULT '[]'::jsonb NOT NULL,
    stored_image_report jsonb,
    image_missing_until timestamp with time zone,
    next_image_check_at timestamp with time zone,
    verification_coverage character varying(100) DEFAULT ''::character varying NOT NULL,
    verification_attempt integer DEFAULT 0 NOT NULL,
    passed_verification boolean DEFAULT false NOT NULL,
    adverse_evidence_at timestamp with time zone,
    failed_previous_attempt boolean DEFAULT false NOT NULL,
    configuration character varying(200) DEFAULT ''::character varying NOT NULL,
    is_configuration_change boolean DEFAULT false NOT NULL,
    has_proven_build boolean DEFAULT false NOT NULL,
    stored_trial jsonb,
    next_trial_at timestamp with time zone DEFAULT '2000-01-01 00:00:00+00'::timestamp with time zone NOT NULL,
    stored_mismatch jsonb,
    CONSTRAINT deployments_deployment_verification_attempt_check CHECK ((verification_attempt >= 0)),
    CONSTRAINT times_are_plausible CHECK ((((deployed_at >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (deployed_at <= '2200-01-01 00:00:00+00'::timestamp with time zone)) AND ((served_at >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (served_at <= '2200-01-01 00:00:00+00'::timestamp with time zone)) AND ((went_live_at >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (went_live_at <= '2200-01-01 00:00:00+00'::timestamp with time zone)) AND ((already_live_at >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (already_live_at <= '2200-01-01 00:00:00+00'::timestamp with time zone)))),
    CONSTRAINT verification_state_is_known CHECK (((verification_state)::text = ANY ((ARRAY[''::character varying, 'pending'::character varying, 'verified'::character varying, 'failed'::character varying, 'inconclusive'::character varying])::text[])))
);

CREATE TABLE public.deployments_environment (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    service_id uuid NOT NULL,
    name character varying(60) NOT NULL,
    kind character varying(40) NOT NULL,
    public_url character varying(500) NOT NULL,
    serving jsonb NOT NULL,
    probe jsonb NOT NULL,
    error_limit_percent double precision NOT NULL,
    live_id uuid,
    live_since timestamp with time zone,
    host_says jsonb NOT NULL,
    created_at timestamp with time zone NOT NULL,
    live_by character varying(20) DEFAULT ''::character varying NOT NULL,
    live_seen_at timestamp with time zone,
    address_says jsonb DEFAULT '{}'::jsonb NOT NULL,
    look_at timestamp with time zone,
    targets_at timestamp with time zone,
    desired_id uuid,
    stuck_reason character varying(500) DEFAULT ''::character varying NOT NULL,
    archived_at timestamp with time zone,
    former_names character varying(60)[] DEFAULT '{}'::character varying(60)[] NOT NULL,
    verification_minutes smallint DEFAULT 30 NOT NULL,
    requires_verification_in_id uuid,
    requires_rollback_readiness boolean DEFAULT false NOT NULL,
    monitoring_revision integer DEFAULT 0 NOT NULL,
    serving_since timestamp with time zone,
    waiting_since timestamp with time zone,
    waiting_reason character varying(500) DEFAULT ''::character varying NOT NULL,
    tries_target boolean DEFAULT false NOT NULL,
    trial_headers_host character varying(64) DEFAULT ''::character varying NOT NULL,
    notifies_outages boolean DEFAULT true NOT NULL,
    maintenance_started_at timestamp with time zone,
    maintenance_ended_at timestamp with time zone,
    has_workers boolean DEFAULT false NOT NULL,
    CONSTRAINT deployments_environment_monitoring_revision_check CHECK ((monitoring_revision >= 0)),
    CONSTRAINT deployments_environment_verification_minutes_check CHECK ((verification_minutes >= 0)),
    CONSTRAINT environment_is_not_its_own_prerequisite CHECK ((NOT ((requires_verification_in_id = id) AND (requires_verification_in_id IS NOT NULL)))),
    CONSTRAINT times_are_plausible CHECK (((live_since >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (live_since <= '2200-01-01 00:00:00+00'::timestamp with time zone))),
    CONSTRAINT verification_minutes_in_range CHECK (((verification_minutes >= 1) AND (verification_minutes <= 1440)))
);

CREATE TABLE public.deployments_environmentconnection (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    role character varying(20) NOT NULL,
    connection_id uuid NOT NULL
);

CREATE TABLE public.deployments_freeze (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    stops character varying(12) NOT NULL,
    scope character varying(12) NOT NULL,
    service_id uuid,
    environment_id uuid,
    reason text NOT NULL,
    created_by_id uuid,
    created_at timestamp with time zone NOT NULL,
    lifted_at timestamp with time zone,
    lifted_by_id uuid,
    question_id uuid,
    together uuid,
    ends_at timestamp with time zone,
    lifted_occurrences timestamp with time zone[] DEFAULT '{}'::timestamp with time zone[] NOT NULL,
    occurrence_to_lift timestamp with time zone,
    repeat character varying(12) DEFAULT ''::character varying NOT NULL,
    repeat_until date,
    starts_at timestamp with time zone,
    time_zone character varying(64) DEFAULT ''::character varying NOT NULL,
    origin character varying(12) NOT NULL,
    CONSTRAINT freeze_ends_after_start CHECK ((ends_at > starts_at)),
    CONSTRAINT freeze_origin_is_valid CHECK ((((origin)::text = ANY ((ARRAY['user'::character varying, 'operator'::character varying])::text[])) OR ((created_by_id IS NULL) AND ((origin)::text = 'restore'::text) AND ((scope)::text = 'all'::text) AND ((stops)::text = 'rollbacks'::text)))),
    CONSTRAINT freeze_recurrence_is_valid CHECK (((((repeat)::text = ''::text) AND (repeat_until IS NULL)) OR ((ends_at IS NOT NULL) AND ((repeat)::text = ANY ((ARRAY['daily'::character varying, 'weekly'::character varying, 'monthly'::character varying, 'yearly'::character varying])::text[]))))),
    CONSTRAINT freeze_scope_is_valid CHECK (((scope)::text = ANY ((ARRAY['environment'::character varying, 'service'::character varying, 'organisation'::character varying, 'all'::character varying])::text[]))),
    CONSTRAINT freeze_target_is_valid CHECK (((stops)::text = ANY ((ARRAY['rollbacks'::character varying, 'deployments'::character varying])::text[]))),
    CONSTRAINT only_local_deployment_freezes_are_scheduled CHECK ((((ends_at IS NULL) AND (starts_at IS NULL)) OR ((starts_at IS NOT NULL) AND ((stops)::text = 'deployments'::text) AND (NOT ((scope)::text = 'all'::text)))))
);

CREATE TABLE public.deployments_freezeswitch (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    frozen boolean NOT NULL,
    generation bigint NOT NULL,
    held jsonb DEFAULT '[]'::jsonb NOT NULL
);

CREATE TABLE public.deployments_liveperiod (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    deployment_id uuid NOT NULL,
    started_at timestamp with time zone NOT NULL,
    ended_at timestamp with time zone,
    verification_minutes smallint,
    serving_since timestamp with time zone,
    last_seen_at timestamp with time zone,
    assets jsonb,
    CONSTRAINT deployments_liveperiod_verification_minutes_check CHECK ((verification_minutes >= 0)),
    CONSTRAINT live_period_ends_after_start CHECK ((ended_at >= started_at))
);

CREATE TABLE public.deployments_monitoringheaders (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    ciphertext text NOT NULL,
    environment_id uuid NOT NULL
);

CREATE TABLE public.deployments_occupancy (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    person_id uuid NOT NULL,
    reason character varying(200) NOT NULL,
    since timestamp with time zone NOT NULL,
    until timestamp with time zone NOT NULL,
    released_at timestamp with time zone,
    CONSTRAINT times_are_plausible CHECK (((until >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (until <= '2200-01-01 00:00:00+00'::timestamp with time zone)))
);

CREATE TABLE public.deployments_part (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    service_id uuid NOT NULL,
    name character varying(120) NOT NULL,
    "position" smallint NOT NULL,
    retired boolean NOT NULL,
    CONSTRAINT deployments_part_position_check CHECK (("position" >= 0))
);

CREATE TABLE public.deployments_pin (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    deployment_id uuid NOT NULL,
    rollback_id uuid,
    since timestamp with time zone NOT NULL,
    lifted_at timestamp with time zone,
    holds boolean,
    exempt_deployment_ids uuid[] DEFAULT '{}'::uuid[] NOT NULL,
    CONSTRAINT times_are_plausible CHECK (((since >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (since <= '2200-01-01 00:00:00+00'::timestamp with time zone)))
);

CREATE TABLE public.deployments_productionplace (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    connection_id uuid NOT NULL,
    accounts jsonb NOT NULL,
    since timestamp with time zone NOT NULL,
    released_at timestamp with time zone,
    released_by_id uuid
);

CREATE TABLE public.deployments_registryimage (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    connection_id uuid,
    registry character varying(300) NOT NULL,
    name character varying(700) NOT NULL,
    state character varying(20) NOT NULL,
    detail character varying(500) NOT NULL,
    digest character varying(200) NOT NULL,
    children character varying(200)[] NOT NULL,
    former_digests character varying(200)[] NOT NULL,
    checked_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    retry_at timestamp with time zone,
    conclusive_state character varying(20) DEFAULT ''::character varying NOT NULL,
    conclusive_at timestamp with time zone
);

CREATE TABLE public.deployments_release (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    service_id uuid NOT NULL,
    key character varying(220) NOT NULL,
    version character varying(100) NOT NULL,
    commit character varying(64) NOT NULL,
    image_digest character varying(200) NOT NULL,
    first_deployed_at timestamp with time zone NOT NULL,
    CONSTRAINT times_are_plausible CHECK (((first_deployed_at >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (first_deployed_at <= '2200-01-01 00:00:00+00'::timestamp with time zone)))
);

CREATE TABLE public.deployments_releasewindow (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    name character varying(120) NOT NULL,
    starts_at timestamp with time zone NOT NULL,
    ends_at timestamp with time zone NOT NULL,
    created_by_id uuid,
    cancelled_at timestamp with time zone,
    CONSTRAINT release_window_ends_after_start CHECK ((ends_at > starts_at)),
    CONSTRAINT times_are_plausible CHECK ((((starts_at >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (starts_at <= '2200-01-01 00:00:00+00'::timestamp with time zone)) AND ((ends_at >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (ends_at <= '2200-01-01 00:00:00+00'::timestamp with time zone))))
);

CREATE TABLE public.deployments_service (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    slug character varying(60) NOT NULL,
    name character varying(120) NOT NULL,
    description text NOT NULL,
    rto_minutes integer NOT NULL,
    audience character varying(200) NOT NULL,
    created_at timestamp with time zone NOT NULL,
    archived_at timestamp with time zone,
    former_slugs character varying(60)[] DEFAULT '{}'::character varying(60)[] NOT NULL,
    CONSTRAINT deployments_service_rto_minutes_check CHECK ((rto_minutes >= 0))
);

CREATE TABLE public.detection_alarm (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    incident_id uuid NOT NULL,
    told character varying(500) NOT NULL,
    severity character varying(2) NOT NULL,
    raised_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    "right" boolean,
    judged_by_id uuid,
    judged_at timestamp with time zone,
    last_triggered_at timestamp with time zone
);

CREATE TABLE public.detection_alert (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    connection_id uuid NOT NULL,
    key character varying(200) NOT NULL,
    title character varying(200) NOT NULL,
    labels jsonb NOT NULL,
    url character varying(500) NOT NULL,
    rule_id uuid,
    incident_id uuid,
    told_at timestamp with time zone NOT NULL,
    ended_at timestamp with time zone,
    began_at timestamp with time zone,
    changed_at timestamp with time zone,
    environment_id uuid,
    last_received_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    mismatch jsonb DEFAULT '{}'::jsonb NOT NULL,
    outcome character varying(20) DEFAULT 'incident'::character varying NOT NULL,
    page_due_at timestamp with time zone,
    paged_at timestamp with time zone,
    reported_at timestamp with time zone,
    suppressed_by character varying(200) DEFAULT ''::character varying NOT NULL,
    observed_at timestamp with time zone,
    series character varying(200) DEFAULT ''::character varying NOT NULL,
    resumes_at timestamp with time zone,
    CONSTRAINT firing_alert_has_incident_or_reason CHECK (((incident_id IS NOT NULL) OR (ended_at IS NOT NULL) OR (NOT ((outcome)::text = 'incident'::text)))),
    CONSTRAINT times_are_plausible CHECK ((((began_at >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (began_at <= '2200-01-01 00:00:00+00'::timestamp with time zone)) AND ((ended_at >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (ended_at <= '2200-01-01 00:00:00+00'::timestamp with time zone)) AND ((reported_at >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (reported_at <= '2200-01-01 00:00:00+00'::timestamp with time zone))))
);

CREATE TABLE public.detection_alertrule (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    connection_id uuid,
    labels jsonb NOT NULL,
    environment_id uuid NOT NULL,
    severity character varying(2) NOT NULL,
    externally_visible boolean NOT NULL,
    created_by_id uuid,
    created_at timestamp with time zone NOT NULL,
    retired_at timestamp with time zone
);

CREATE TABLE public.detection_environmentresponse (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    next_check_at timestamp with time zone,
    leased_until timestamp with time zone,
    is_woken boolean NOT NULL,
    decided_at timestamp with time zone,
    problem character varying(30) NOT NULL,
    cause character varying(30) NOT NULL,
    action character varying(30) NOT NULL,
    reason character varying(30) NOT NULL,
    run_id uuid,
    start_blocker text NOT NULL,
    wait_reason text DEFAULT ''::text NOT NULL
);

CREATE TABLE public.detection_failure (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    started_at timestamp with time zone NOT NULL,
    last_seen_at timestamp with time zone NOT NULL,
    is_flapping boolean NOT NULL,
    release_id uuid,
    problem_key character varying(120) NOT NULL,
    outage_started_at timestamp with time zone,
    outage_seen_at timestamp with time zone,
    reported_at timestamp with time zone,
    reported_need smallint NOT NULL,
    reported_impact smallint NOT NULL,
    report_keys jsonb NOT NULL,
    ended_at timestamp with time zone,
    ending character varying(30) NOT NULL,
    causes jsonb DEFAULT '[]'::jsonb NOT NULL,
    CONSTRAINT detection_failure_reported_impact_check CHECK ((reported_impact >= 0)),
    CONSTRAINT detection_failure_reported_need_check CHECK ((reported_need >= 0))
);

CREATE TABLE public.detection_pagerequest (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    incident_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    alert_id uuid,
    deduplication_key character varying(120) NOT NULL,
    severity character varying(2) NOT NULL,
    title text NOT NULL,
    headline text NOT NULL,
    is_batch boolean NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    due_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL
);

CREATE TABLE public.detection_proposal (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    watch_id uuid NOT NULL,
    release_id uuid NOT NULL,
    rollback_id uuid NOT NULL,
    agreement_id uuid,
    told character varying(500) NOT NULL,
    proposed_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    is_repeat_proposal boolean DEFAULT false NOT NULL,
    is_repeat_start boolean DEFAULT false NOT NULL
);

CREATE TABLE public.detection_releaseobservation (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    live_period_id uuid NOT NULL,
    state character varying(12) NOT NULL,
    reason text NOT NULL,
    created_at timestamp with time zone NOT NULL,
    started_at timestamp with time zone,
    ends_at timestamp with time zone,
    finished_at timestamp with time zone,
    public_url character varying(500) NOT NULL,
    baseline_version character varying(100) NOT NULL,
    previous_was_failing boolean,
    next_check_at timestamp with time zone,
    next_metrics_at timestamp with time zone,
    attempt integer DEFAULT 0 NOT NULL,
    extension_seconds integer DEFAULT 0 NOT NULL,
    found_regression boolean DEFAULT false NOT NULL,
    had_failing_dependency boolean DEFAULT false NOT NULL,
    retry_at timestamp with time zone,
    symptoms jsonb DEFAULT '[]'::jsonb NOT NULL,
    was_contradicted boolean DEFAULT false NOT NULL,
    review_at timestamp with time zone,
    CONSTRAINT detection_releaseobservation_attempt_check CHECK ((attempt >= 0)),
    CONSTRAINT detection_releaseobservation_extension_seconds_check CHECK ((extension_seconds >= 0)),
    CONSTRAINT finished_observation_has_a_verdict CHECK ((((finished_at IS NULL) AND ((state)::text = 'pending'::text)) OR ((finished_at IS NOT NULL) AND ((state)::text = ANY ((ARRAY['verified'::character varying, 'failed'::character varying, 'inconclusive'::character varying])::text[])))))
);

CREATE TABLE public.detection_userreport (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    incident_id uuid,
    text character varying(500) NOT NULL,
    critical boolean NOT NULL,
    taken_by_id uuid,
    reported_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL
);

CREATE TABLE public.detection_verificationsample (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    observation_id uuid NOT NULL,
    source character varying(20) NOT NULL,
    is_baseline boolean NOT NULL,
    measured_at timestamp with time zone NOT NULL,
    span_seconds integer NOT NULL,
    requests bigint NOT NULL,
    failures bigint NOT NULL,
    client_errors integer NOT NULL,
    latency_ms double precision,
    error_events_per_minute double precision,
    problem character varying(20) NOT NULL,
    detail character varying(300) NOT NULL,
    path character varying(300) DEFAULT ''::character varying NOT NULL,
    page character varying(300) DEFAULT ''::character varying NOT NULL,
    unavailable integer DEFAULT 0 NOT NULL,
    delay_seconds integer DEFAULT 0 NOT NULL,
    requests_per_minute double precision,
    probes_per_minute double precision DEFAULT 0.0 NOT NULL,
    processes jsonb DEFAULT '{}'::jsonb NOT NULL,
    status smallint,
    fingerprint jsonb,
    cpu_load double precision DEFAULT 0.0 NOT NULL,
    edge_failure character varying(30) DEFAULT ''::character varying NOT NULL,
    assets jsonb,
    is_signed_in boolean DEFAULT false NOT NULL,
    CONSTRAINT detection_verificationsample_client_errors_check CHECK ((client_errors >= 0)),
    CONSTRAINT detection_verificationsample_delay_seconds_check CHECK ((delay_seconds >= 0)),
    CONSTRAINT detection_verificationsample_failures_check CHECK ((failures >= 0)),
    CONSTRAINT detection_verificationsample_requests_check CHECK ((requests >= 0)),
    CONSTRAINT detection_verificationsample_span_seconds_check CHECK ((span_seconds >= 0)),
    CONSTRAINT detection_verificationsample_unavailable_check CHECK ((unavailable >= 0)),
    CONSTRAINT sample_failures_within_requests CHECK ((failures <= requests))
);

CREATE TABLE public.detection_watch (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    playbook_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    severity character varying(2) NOT NULL,
    person_id uuid NOT NULL,
    began_at timestamp with time zone NOT NULL,
    ended_at timestamp with time zone,
    look_at timestamp with time zone NOT NULL,
    looked_at timestamp with time zone,
    seen jsonb NOT NULL,
    problem character varying(500) NOT NULL,
    modes jsonb DEFAULT '{}'::jsonb NOT NULL,
    metric_histories jsonb DEFAULT '{}'::jsonb NOT NULL
);

CREATE TABLE public.django_content_type (
    id integer NOT NULL,
    app_label character varying(100) NOT NULL,
    model character varying(100) NOT NULL
);

ALTER TABLE public.django_content_type ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.django_content_type_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.django_migrations (
    id bigint NOT NULL,
    app character varying(255) NOT NULL,
    name character varying(255) NOT NULL,
    applied timestamp with time zone NOT NULL
);

ALTER TABLE public.django_migrations ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.django_migrations_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.django_session (
    session_key character varying(40) NOT NULL,
    session_data text NOT NULL,
    expire_date timestamp with time zone NOT NULL
);

CREATE TABLE public.drills_calendar (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    author_id uuid NOT NULL,
    name character varying(120) NOT NULL,
    created_at timestamp with time zone NOT NULL,
    revoked_at timestamp with time zone
);

CREATE TABLE public.drills_drill (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    playbook_id uuid NOT NULL,
    day date NOT NULL,
    leader_id uuid,
    state character varying(12) NOT NULL,
    environment_id uuid,
    incident_id uuid,
    started_at timestamp with time zone,
    ended_at timestamp with time zone,
    outcome character varying(12) NOT NULL,
    lessons text NOT NULL,
    schedule_id uuid,
    scheduled_at timestamp with time zone,
    CONSTRAINT completed_drill_has_outcome CHECK (((NOT ((state)::text = 'held'::text)) OR (NOT ((outcome)::text = ''::text)))),
    CONSTRAINT drill_state_is_valid CHECK (((state)::text = ANY ((ARRAY['called_off'::character varying, 'held'::character varying, 'planned'::character varying, 'under_way'::character varying])::text[])))
);

CREATE TABLE public.drills_drillschedule (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    playbook_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    pre_approval_id uuid NOT NULL,
    every_days smallint,
    next_run_at timestamp with time zone,
    CONSTRAINT drills_drillschedule_every_days_check CHECK ((every_days >= 0))
);

CREATE TABLE public.figures_targets (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    notice_minutes double precision,
    decide_minutes double precision,
    recover_minutes double precision,
    close_minutes double precision,
    success_percent double precision,
    false_percent double precision,
    loss_percent double precision,
    affected_percent double precision,
    CONSTRAINT false_alarm_percent_in_range CHECK (((false_percent IS NULL) OR ((false_percent >= (0.0)::double precision) AND (false_percent <= (100.0)::double precision)))),
    CONSTRAINT success_percent_in_range CHECK (((success_percent IS NULL) OR ((success_percent >= (0.0)::double precision) AND (success_percent <= (100.0)::double precision))))
);

CREATE TABLE public.guardian_groupobjectpermission (
    id integer NOT NULL,
    object_pk character varying(255) NOT NULL,
    content_type_id integer NOT NULL,
    group_id integer NOT NULL,
    permission_id integer NOT NULL
);

ALTER TABLE public.guardian_groupobjectpermission ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.guardian_groupobjectpermission_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.guardian_userobjectpermission (
    id integer NOT NULL,
    object_pk character varying(255) NOT NULL,
    content_type_id integer NOT NULL,
    permission_id integer NOT NULL,
    user_id uuid NOT NULL
);

ALTER TABLE public.guardian_userobjectpermission ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.guardian_userobjectpermission_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.health_condition (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    kind character varying(20) NOT NULL,
    subject text NOT NULL,
    live_period_id uuid,
    since timestamp with time zone NOT NULL,
    last_seen_at timestamp with time zone NOT NULL,
    until timestamp with time zone,
    figures jsonb NOT NULL,
    CONSTRAINT condition_kind_is_known CHECK (((kind)::text = ANY ((ARRAY['checks'::character varying, 'certificate'::character varying, 'connection'::character varying, 'process'::character varying, 'dependency'::character varying, 'rollout'::character varying, 'verification'::character varying, 'smoke_test'::character varying, 'trigger'::character varying, 'alert'::character varying, 'user_report'::character varying])::text[])))
);

CREATE TABLE public.health_knownpage (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    path character varying(300) NOT NULL,
    public_url character varying(500) NOT NULL,
    headers_id uuid,
    fingerprints jsonb NOT NULL,
    deployment_id uuid NOT NULL,
    updated_at timestamp with time zone NOT NULL,
    is_accepted boolean DEFAULT false NOT NULL
);

CREATE TABLE public.health_smoketest (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    live_period_id uuid NOT NULL,
    name character varying(50) NOT NULL,
    link character varying(500) NOT NULL,
    state character varying(12) NOT NULL,
    started_at timestamp with time zone NOT NULL,
    deadline timestamp with time zone NOT NULL,
    finished_at timestamp with time zone,
    exit_codes jsonb NOT NULL,
    duration_seconds double precision,
    baseline_version character varying(100) NOT NULL,
    other_cause text NOT NULL
);

CREATE TABLE public.health_unrecognisedpage (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    path character varying(300) NOT NULL,
    public_url character varying(500) NOT NULL,
    headers_id uuid,
    fingerprints jsonb NOT NULL,
    first_seen_at timestamp with time zone NOT NULL,
    revision integer NOT NULL,
    description text NOT NULL,
    CONSTRAINT health_unrecognisedpage_revision_check CHECK ((revision >= 0))
);

CREATE TABLE public.incidents_affected (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    incident_id uuid NOT NULL,
    part_id uuid,
    client_id uuid,
    impact character varying(20) DEFAULT ''::character varying NOT NULL,
    CONSTRAINT component_impact_is_valid CHECK (((impact)::text = ANY ((ARRAY[''::character varying, 'degraded'::character varying, 'partial_outage'::character varying, 'major_outage'::character varying])::text[]))),
    CONSTRAINT impact_is_for_component_or_client CHECK ((((part_id IS NULL) OR (client_id IS NULL)) AND (1 = (
CASE
    WHEN (part_id IS NULL) THEN 1
    ELSE 0
END +
CASE
    WHEN (client_id IS NULL) THEN 1
    ELSE 0
END))))
);

CREATE TABLE public.incidents_affectedenvironment (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    incident_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    impact character varying(20) NOT NULL,
    recovered_at timestamp with time zone,
    is_impact_inherited boolean DEFAULT false NOT NULL,
    affected_at timestamp with time zone,
    has_breach boolean DEFAULT false NOT NULL,
    measured_recovery_at timestamp with time zone,
    CONSTRAINT environment_impact_is_valid CHECK (((impact)::text = ANY ((ARRAY[''::character varying, 'degraded'::character varying, 'partial_outage'::character varying, 'major_outage'::character varying])::text[])))
);

CREATE TABLE public.incidents_attachment (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    note_id uuid NOT NULL,
    name character varying(150) NOT NULL,
    media_type character varying(100) NOT NULL,
    size integer NOT NULL,
    digest character varying(64) NOT NULL,
    content bytea NOT NULL,
    CONSTRAINT incidents_attachment_size_check CHECK ((size >= 0))
);

CREATE TABLE public.incidents_client (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    name character varying(120) NOT NULL,
    retired boolean NOT NULL
);

CREATE TABLE public.incidents_incident (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    number integer NOT NULL,
    title character varying(200) NOT NULL,
    severity character varying(2) NOT NULL,
    service_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    summary text NOT NULL,
    state character varying(16) NOT NULL,
    started_at timestamp with time zone NOT NULL,
    declared_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    resolved_at timestamp with time zone,
    closed_at timestamp with time zone,
    declared_by_id uuid,
    commander_id uuid,
    externally_visible boolean NOT NULL,
    affected_users_percent double precision,
    privacy_at_risk boolean DEFAULT false NOT NULL,
    suspect_id uuid,
    next_update_at timestamp with time zone,
    detected boolean DEFAULT false NOT NULL,
    merged_into_id uuid,
    merged_at timestamp with time zone,
    marked_resolved_at timestamp with time zone,
    impact_changed_at timestamp with time zone,
    impact_history jsonb DEFAULT '[]'::jsonb NOT NULL,
    via_assistant boolean DEFAULT false NOT NULL,
    fallback_severity character varying(2) DEFAULT ''::character varying NOT NULL,
    rto_minutes integer,
    start_source character varying(10) DEFAULT 'unknown'::character varying NOT NULL,
    new_failures jsonb DEFAULT '{}'::jsonb NOT NULL,
    CONSTRAINT incident_start_source_is_valid CHECK (((start_source)::text = ANY ((ARRAY['measured'::character varying, 'stated'::character varying, 'declared'::character varying, 'unknown'::character varying])::text[]))),
    CONSTRAINT incident_state_is_valid CHECK (((state)::text = ANY ((ARRAY['investigating'::character varying, 'identified'::character varying, 'rolling_back'::character varying, 'monitoring'::character varying, 'resolved'::character varying])::text[]))),
    CONSTRAINT incidents_incident_number_check CHECK ((number >= 0)),
    CONSTRAINT incidents_incident_rto_minutes_check CHECK ((rto_minutes >= 0)),
    CONSTRAINT merged_incident_is_closed_and_has_survivor CHECK ((((merged_at IS NULL) AND (merged_into_id IS NULL)) OR ((closed_at IS NOT NULL) AND (merged_at IS NOT NULL) AND (merged_into_id IS NOT NULL) AND (NOT ((merged_into_id = id) AND (merged_into_id IS NOT NULL)))))),
    CONSTRAINT only_resolved_incidents_are_closed CHECK (((closed_at IS NULL) OR ((state)::text = 'resolved'::text))),
    CONSTRAINT resolved_incidents_have_a_time CHECK ((((resolved_at IS NOT NULL) AND ((state)::text = 'resolved'::text)) OR ((NOT ((state)::text = 'resolved'::text)) AND (resolved_at IS NULL)))),
    CONSTRAINT times_are_plausible CHECK ((((started_at >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (started_at <= '2200-01-01 00:00:00+00'::timestamp with time zone)) AND ((resolved_at >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (resolved_at <= '2200-01-01 00:00:00+00'::timestamp with time zone))))
);

CREATE TABLE public.incidents_note (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    incident_id uuid NOT NULL,
    author_id uuid NOT NULL,
    text text NOT NULL,
    occurred_at timestamp with time zone NOT NULL,
    created_at timestamp with time zone NOT NULL,
    recalled boolean NOT NULL,
    corrections smallint NOT NULL,
    CONSTRAINT incidents_note_corrections_check CHECK ((corrections >= 0)),
    CONSTRAINT times_are_plausible CHECK (((occurred_at >= '1970-01-01 00:00:00+00'::timestamp with time zone) AND (occurred_at <= '2200-01-01 00:00:00+00'::timestamp with time zone)))
);

CREATE TABLE public.incidents_retainedassessment (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    incident_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    severity character varying(2) NOT NULL,
    impacts character varying(20)[] NOT NULL,
    changed_by_id uuid,
    expires_at timestamp with time zone
);

CREATE TABLE public.incidents_searchdocument (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    incident_id uuid NOT NULL,
    survivor_id uuid NOT NULL,
    source_id uuid NOT NULL,
    kind character varying(20) NOT NULL,
    text text NOT NULL,
    normalised_text text GENERATED ALWAYS AS (public.normalise_search_text(text)) STORED,
    vector tsvector GENERATED ALWAYS AS (public.build_search_vector(text)) STORED
);

CREATE TABLE public.incidents_severitymeaning (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    severity character varying(2) NOT NULL,
    name character varying(40) NOT NULL,
    meaning character varying(300) NOT NULL,
    respond_minutes integer,
    CONSTRAINT incidents_severitymeaning_respond_minutes_check CHECK ((respond_minutes >= 0))
);

CREATE TABLE public.mfa_authenticator (
    id bigint NOT NULL,
    type character varying(20) NOT NULL,
    data jsonb NOT NULL,
    user_id uuid NOT NULL,
    created_at timestamp with time zone NOT NULL,
    last_used_at timestamp with time zone
);

ALTER TABLE public.mfa_authenticator ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.mfa_authenticator_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.notifications_channelfailure (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    key character varying(64) NOT NULL,
    affects_server boolean NOT NULL,
    may_depend_on_domain boolean NOT NULL,
    connection_id uuid,
    person_id uuid,
    device_id uuid,
    kind character varying(8) NOT NULL,
    error text NOT NULL,
    failed_at timestamp with time zone NOT NULL,
    quota_resets_at timestamp with time zone
);

CREATE TABLE public.notifications_devicecredential (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    ciphertext text NOT NULL,
    device_id uuid NOT NULL
);

CREATE TABLE public.playbooks_document (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    name character varying(200) NOT NULL,
    original bytea NOT NULL,
    account jsonb NOT NULL,
    created_by_id uuid,
    created_at timestamp with time zone NOT NULL,
    corrections jsonb DEFAULT '{}'::jsonb NOT NULL,
    choices jsonb DEFAULT '{}'::jsonb NOT NULL
);

CREATE TABLE public.playbooks_gitsource (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    playbook_id uuid NOT NULL,
    repository character varying(500) NOT NULL,
    path character varying(500) NOT NULL,
    commit character varying(64) NOT NULL,
    committed_at timestamp with time zone,
    has_uncommitted_changes boolean NOT NULL,
    previous_commits jsonb NOT NULL,
    content text NOT NULL,
    revision_number integer NOT NULL,
    published_number integer,
    pushed_by_id uuid NOT NULL,
    pushed_at timestamp with time zone NOT NULL,
    CONSTRAINT playbooks_gitsource_published_number_check CHECK ((published_number >= 0)),
    CONSTRAINT playbooks_gitsource_revision_number_check CHECK ((revision_number >= 0))
);

CREATE TABLE public.playbooks_playbook (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    slug character varying(100) NOT NULL,
    name character varying(200) NOT NULL,
    kind character varying(12) NOT NULL,
    published_id uuid,
    created_at timestamp with time zone NOT NULL,
    last_used_at timestamp with time zone,
    last_drilled_at timestamp with time zone,
    review_due_at timestamp with time zone,
    retired_at timestamp with time zone,
    retired_by_id uuid,
    retired_because text DEFAULT ''::text NOT NULL,
    file_deleted_at timestamp with time zone,
    CONSTRAINT retired_playbook_has_reason CHECK ((((retired_at IS NULL) AND (retired_because = ''::text)) OR ((retired_at IS NOT NULL) AND (NOT (retired_because = ''::text)))))
);

CREATE TABLE public.playbooks_revision (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    playbook_id uuid NOT NULL,
    number integer NOT NULL,
    state character varying(12) NOT NULL,
    content text NOT NULL,
    content_hash character varying(64) NOT NULL,
    edits integer NOT NULL,
    comment text NOT NULL,
    reasons jsonb DEFAULT '[]'::jsonb NOT NULL,
    based_on_id uuid,
    document_id uuid,
    created_by_id uuid,
    created_at timestamp with time zone NOT NULL,
    changed_at timestamp with time zone NOT NULL,
    published_by_id uuid,
    published_at timestamp with time zone,
    authors jsonb DEFAULT '{}'::jsonb NOT NULL,
    CONSTRAINT playbooks_revision_edits_check CHECK ((edits >= 0)),
    CONSTRAINT playbooks_revision_number_check CHECK ((number >= 0)),
    CONSTRAINT published_revisions_have_a_time CHECK ((((published_at IS NULL) AND ((state)::text = 'draft'::text)) OR ((published_at IS NOT NULL) AND ((state)::text = 'published'::text)))),
    CONSTRAINT revision_state_is_valid CHECK (((state)::text = ANY ((ARRAY['draft'::character varying, 'published'::character varying])::text[])))
);

CREATE TABLE public.playbooks_unsaved (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    playbook_id uuid,
    person_id uuid NOT NULL,
    place character varying(60) NOT NULL,
    fields jsonb NOT NULL,
    kept_at timestamp with time zone NOT NULL
);

CREATE TABLE public.postmortems_errorratearchive (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    incident_id uuid NOT NULL,
    series jsonb NOT NULL
);

CREATE TABLE public.postmortems_postmortem (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    incident_id uuid NOT NULL,
    state character varying(12) NOT NULL,
    begun_at timestamp with time zone NOT NULL,
    reviewer_id uuid,
    reviewed_at timestamp with time zone,
    published_at timestamp with time zone,
    requested_reviewer_id uuid,
    CONSTRAINT non_draft_postmortem_has_reviewer CHECK ((((state)::text = 'draft'::text) OR (reviewer_id IS NOT NULL))),
    CONSTRAINT postmortem_state_is_valid CHECK (((state)::text = ANY ((ARRAY['draft'::character varying, 'published'::character varying, 'reviewed'::character varying])::text[])))
);

CREATE TABLE public.postmortems_reviewsnapshot (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    revision_id uuid NOT NULL,
    time_zone text NOT NULL,
    metrics_table text NOT NULL,
    public_sections jsonb NOT NULL,
    charts jsonb,
    release_times jsonb
);

CREATE TABLE public.postmortems_wording (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    postmortem_id uuid NOT NULL,
    number integer NOT NULL,
    author_id uuid NOT NULL,
    written_at timestamp with time zone NOT NULL,
    summary text NOT NULL,
    impact text NOT NULL,
    causes text NOT NULL,
    went_well text NOT NULL,
    went_badly text NOT NULL,
    chosen bigint[] NOT NULL,
    generated_fields text[],
    CONSTRAINT postmortems_wording_number_check CHECK ((number >= 0))
);

CREATE TABLE public.postmortems_wording_copy (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    postmortem_id uuid NOT NULL,
    base_id uuid NOT NULL,
    edits jsonb NOT NULL,
    author_ids jsonb NOT NULL
);

CREATE TABLE public.providers_connection (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    name character varying(120) NOT NULL,
    provider character varying(40) NOT NULL,
    base_url character varying(500) NOT NULL,
    settings jsonb NOT NULL,
    sealed_credentials text NOT NULL,
    version integer NOT NULL,
    created_by_id uuid,
    created_at timestamp with time zone NOT NULL,
    checked_at timestamp with time zone,
    check_ok boolean,
    findings jsonb NOT NULL,
    removed_at timestamp with time zone,
    runner_id uuid,
    credentials_destination jsonb,
    separate_version integer,
    credentials_expire_on date,
    CONSTRAINT providers_connection_separate_version_check CHECK ((separate_version >= 0)),
    CONSTRAINT providers_connection_version_check CHECK ((version >= 0))
);

CREATE TABLE public.providers_delivery (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    connection_id uuid NOT NULL,
    delivery_id character varying(200) NOT NULL,
    event character varying(200) NOT NULL,
    taken_at timestamp with time zone NOT NULL
);

CREATE TABLE public.providers_receipt (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    connection_id uuid NOT NULL,
    fingerprint character varying(64) NOT NULL,
    body bytea NOT NULL,
    kept_at timestamp with time zone NOT NULL
);

CREATE TABLE public.providers_rejecteddelivery (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    connection_id uuid NOT NULL,
    reason character varying(20) NOT NULL,
    hour timestamp with time zone NOT NULL,
    count bigint NOT NULL,
    detail character varying(1000) NOT NULL,
    first_received_at timestamp with time zone NOT NULL,
    last_received_at timestamp with time zone NOT NULL,
    CONSTRAINT providers_rejecteddelivery_count_check CHECK ((count >= 0))
);

CREATE TABLE public.providers_runner (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    name character varying(120) NOT NULL,
    environments jsonb NOT NULL,
    hostname character varying(255) NOT NULL,
    version character varying(40) NOT NULL,
    inventory jsonb NOT NULL,
    enrolment_token_hash character varying(64),
    enrolment_expires_at timestamp with time zone,
    token_issued_by_id uuid,
    token_hash character varying(64),
    encrypted_signing_key text NOT NULL,
    created_at timestamp with time zone NOT NULL,
    enrolled_at timestamp with time zone,
    last_seen_at timestamp with time zone,
    revoked_at timestamp with time zone,
    outage_noticed_at timestamp with time zone,
    outage_reported_at timestamp with time zone,
    environment_ids uuid[] DEFAULT '{}'::uuid[] NOT NULL,
    unused_patterns text[] DEFAULT '{}'::text[] NOT NULL,
    outdated_reported_at timestamp with time zone,
    CONSTRAINT enrolment_token_expires CHECK (((enrolment_token_hash IS NULL) OR (enrolment_expires_at IS NOT NULL))),
    CONSTRAINT revoked_runner_has_no_secrets CHECK (((revoked_at IS NULL) OR ((encrypted_signing_key = ''::text) AND (enrolment_token_hash IS NULL) AND (token_hash IS NULL))))
);

CREATE TABLE public.providers_runnerjob (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    runner_id uuid NOT NULL,
    connection_id uuid,
    attempt_id character varying(200) NOT NULL,
    kind character varying(20) NOT NULL,
    target text NOT NULL,
    operation text NOT NULL,
    read_only boolean NOT NULL,
    timeout_seconds double precision NOT NULL,
    state character varying(20) NOT NULL,
    encrypted_payload text NOT NULL,
    claim character varying(200) NOT NULL,
    stop_reason text NOT NULL,
    output text NOT NULL,
    result jsonb,
    encrypted_response text NOT NULL,
    is_late boolean NOT NULL,
    created_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    delivered_at timestamp with time zone,
    started_at timestamp with time zone,
    last_contact_at timestamp with time zone,
    finished_at timestamp with time zone,
    collected_at timestamp with time zone
);

CREATE TABLE public.readiness_environmentreadiness (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    state character varying(12) NOT NULL,
    results jsonb NOT NULL,
    checked_at timestamp with time zone,
    inputs_checked_at timestamp with time zone,
    due_at timestamp with time zone NOT NULL,
    first_requested_at timestamp with time zone,
    last_requested_at timestamp with time zone,
    throttled_until timestamp with time zone,
    lease_expires_at timestamp with time zone,
    is_urgent boolean DEFAULT false NOT NULL,
    check_records jsonb DEFAULT '{}'::jsonb NOT NULL,
    CONSTRAINT readiness_is_known CHECK (((state)::text = ANY ((ARRAY['not_ready'::character varying, 'at_risk'::character varying, 'unknown'::character varying, 'ready'::character varying])::text[])))
);

CREATE TABLE public.readiness_gateoverride (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    expires_at timestamp with time zone NOT NULL
);

CREATE TABLE public.readiness_notifiedcause (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    recipient_id uuid NOT NULL,
    cause text NOT NULL,
    state character varying(12) NOT NULL,
    message text NOT NULL,
    environment_ids uuid[] NOT NULL,
    notified_at timestamp with time zone NOT NULL,
    summary_due_at timestamp with time zone,
    resolves_in_summary boolean DEFAULT false NOT NULL,
    check_name character varying(20) DEFAULT ''::character varying NOT NULL
);

CREATE TABLE public.readiness_problem (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    cause text NOT NULL,
    check_name character varying(20) NOT NULL,
    message text NOT NULL,
    fix_instruction text NOT NULL,
    fix_url text NOT NULL,
    first_seen_at timestamp with time zone NOT NULL,
    state character varying(12) NOT NULL,
    state_since timestamp with time zone NOT NULL,
    confirmed_state character varying(12) NOT NULL,
    needs_notification boolean NOT NULL,
    summary_due_at timestamp with time zone
);

CREATE TABLE public.rollbacks_attempt (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    rollback_id uuid NOT NULL,
    step_id uuid NOT NULL,
    "position" smallint NOT NULL,
    kind character varying(12) NOT NULL,
    part character varying(200) NOT NULL,
    number smallint NOT NULL,
    fence bigint NOT NULL,
    owner character varying(200) NOT NULL,
    idempotency_key character varying(64) NOT NULL,
    request_digest character varying(64) NOT NULL,
    baseline jsonb NOT NULL,
    state character varying(24) NOT NULL,
    intended_at timestamp with time zone NOT NULL,
    send_before timestamp with time zone NOT NULL,
    sent_at timestamp with time zone,
    finished_at timestamp with time zone,
    status smallint,
    message text NOT NULL,
    retryable boolean NOT NULL,
    needs_operator boolean NOT NULL,
    retry_at timestamp with time zone,
    evidence jsonb NOT NULL,
    cause jsonb,
    verdict text DEFAULT ''::text NOT NULL,
    CONSTRAINT rollbacks_attempt_number_check CHECK ((number >= 0)),
    CONSTRAINT rollbacks_attempt_position_check CHECK (("position" >= 0)),
    CONSTRAINT rollbacks_attempt_status_check CHECK ((status >= 0))
);

CREATE TABLE public.rollbacks_attemptevidence (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    attempt_id uuid NOT NULL,
    at timestamp with time zone NOT NULL,
    outcome character varying(16) NOT NULL,
    message text NOT NULL,
    details jsonb NOT NULL
);

CREATE TABLE public.rollbacks_comparison (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    service_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    live_commit character varying(64) NOT NULL,
    target_commit character varying(64) NOT NULL,
    status character varying(16) NOT NULL,
    result jsonb,
    error text NOT NULL,
    attempt_count smallint NOT NULL,
    requested_at timestamp with time zone NOT NULL,
    next_attempt_at timestamp with time zone,
    CONSTRAINT rollbacks_comparison_attempt_count_check CHECK ((attempt_count >= 0))
);

CREATE TABLE public.rollbacks_ground (
    id bigint NOT NULL,
    stands_on character varying(80) NOT NULL,
    CONSTRAINT database_identity_is_singleton CHECK ((id = 1))
);

ALTER TABLE public.rollbacks_ground ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.rollbacks_ground_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.rollbacks_knownkeys (
    id bigint NOT NULL,
    secret_key character varying(64) NOT NULL,
    encryption_keys character varying(64)[] NOT NULL,
    instance text NOT NULL,
    configured_keys character varying(64)[] DEFAULT '{}'::character varying(64)[] NOT NULL,
    CONSTRAINT known_keys_is_singleton CHECK ((id = 1))
);

ALTER TABLE public.rollbacks_knownkeys ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.rollbacks_knownkeys_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.rollbacks_logline (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    rollback_id uuid NOT NULL,
    number integer NOT NULL,
    "position" smallint NOT NULL,
    at timestamp with time zone NOT NULL,
    direction character varying(4) NOT NULL,
    text text NOT NULL,
    CONSTRAINT rollbacks_logline_number_check CHECK ((number >= 0)),
    CONSTRAINT rollbacks_logline_position_check CHECK (("position" >= 0))
);

CREATE TABLE public.rollbacks_plan (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    canonical bytea NOT NULL,
    findings jsonb NOT NULL,
    planned_at timestamp with time zone NOT NULL,
    approved_hash character varying(64),
    hash character varying(64) GENERATED ALWAYS AS (COALESCE(approved_hash, (encode(sha256(canonical), 'hex'::text))::character varying)) STORED
);

CREATE TABLE public.rollbacks_rollbackgroup (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    number integer NOT NULL,
    incident_id uuid NOT NULL,
    requester_id uuid NOT NULL,
    joint_approval_id uuid NOT NULL,
    state character varying(20) NOT NULL,
    reason text NOT NULL,
    current_stage smallint NOT NULL,
    accepted_stage smallint NOT NULL,
    pause_requested boolean NOT NULL,
    cancel_requested boolean NOT NULL,
    proposed_at timestamp with time zone NOT NULL,
    approved_at timestamp with time zone,
    waiting_since timestamp with time zone,
    finished_at timestamp with time zone,
    CONSTRAINT ended_groups_have_an_end_time CHECK (((((state)::text = ANY ((ARRAY['cancelled'::character varying, 'expired'::character varying, 'failed'::character varying, 'rejected'::character varying, 'succeeded'::character varying, 'superseded'::character varying])::text[])) OR (finished_at IS NULL)) AND (1 = (
CASE
    WHEN ((state)::text = ANY ((ARRAY['cancelled'::character varying, 'expired'::character varying, 'failed'::character varying, 'rejected'::character varying, 'succeeded'::character varying, 'superseded'::character varying])::text[])) THEN 1
    ELSE 0
END +
CASE
    WHEN (finished_at IS NULL) THEN 1
    ELSE 0
END)))),
    CONSTRAINT only_started_stages_are_accepted CHECK ((accepted_stage <= current_stage)),
    CONSTRAINT rollbacks_rollbackgroup_accepted_stage_check CHECK ((accepted_stage >= 0)),
    CONSTRAINT rollbacks_rollbackgroup_current_stage_check CHECK ((current_stage >= 0)),
    CONSTRAINT rollbacks_rollbackgroup_number_check CHECK ((number >= 0))
);

CREATE TABLE public.rollbacks_rowcount (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    question character varying(120) NOT NULL,
    counts jsonb,
    counted_at timestamp with time zone NOT NULL,
    next_at timestamp with time zone NOT NULL
);

CREATE TABLE public.rollbacks_stage (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    rollback_id uuid NOT NULL,
    "position" smallint NOT NULL,
    title character varying(200) NOT NULL,
    checks jsonb NOT NULL,
    begins_at timestamp with time zone NOT NULL,
    ends_at timestamp with time zone NOT NULL,
    state character varying(12) NOT NULL,
    seen jsonb NOT NULL,
    message text NOT NULL,
    wake_at timestamp with time zone,
    finished_at timestamp with time zone,
    CONSTRAINT follow_up_stage_state_is_valid CHECK (((state)::text = ANY ((ARRAY['asking'::character varying, 'failed'::character varying, 'passed'::character varying, 'superseded'::character varying, 'unknown'::character varying, 'waiting'::character varying])::text[]))),
    CONSTRAINT rollbacks_stage_position_check CHECK (("position" >= 0))
);

CREATE TABLE public.rollbacks_worker (
    id uuid NOT NULL,
    owner character varying(200) NOT NULL,
    started_at timestamp with time zone NOT NULL,
    beat_at timestamp with time zone NOT NULL,
    schema_epoch integer NOT NULL,
    details jsonb NOT NULL,
    fence bigint DEFAULT 0 NOT NULL,
    lease_epoch integer DEFAULT 0 NOT NULL,
    lease_expires_at timestamp with time zone,
    lease_owner character varying(200) DEFAULT ''::character varying NOT NULL,
    self_test_failure character varying(32) DEFAULT ''::character varying NOT NULL,
    self_test_padding bytea,
    self_test_passed_at timestamp with time zone,
    wake_at timestamp with time zone,
    CONSTRAINT rollbacks_worker_lease_epoch_check CHECK ((lease_epoch >= 0)),
    CONSTRAINT rollbacks_worker_schema_epoch_check CHECK ((schema_epoch >= 0))
);

CREATE TABLE public.socialaccount_socialaccount (
    id integer NOT NULL,
    provider character varying(200) NOT NULL,
    uid character varying(191) NOT NULL,
    last_login timestamp with time zone NOT NULL,
    date_joined timestamp with time zone NOT NULL,
    extra_data jsonb NOT NULL,
    user_id uuid NOT NULL
);

ALTER TABLE public.socialaccount_socialaccount ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.socialaccount_socialaccount_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.socialaccount_socialapp (
    id integer NOT NULL,
    provider character varying(30) NOT NULL,
    name character varying(40) NOT NULL,
    client_id character varying(191) NOT NULL,
    secret character varying(191) NOT NULL,
    key character varying(191) NOT NULL,
    provider_id character varying(200) NOT NULL,
    settings jsonb NOT NULL
);

ALTER TABLE public.socialaccount_socialapp ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.socialaccount_socialapp_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.socialaccount_socialtoken (
    id integer NOT NULL,
    token text NOT NULL,
    token_secret text NOT NULL,
    expires_at timestamp with time zone,
    account_id integer NOT NULL,
    app_id integer
);

ALTER TABLE public.socialaccount_socialtoken ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.socialaccount_socialtoken_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.status_pages_startnotice (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    incident_id uuid NOT NULL,
    environment_id uuid NOT NULL,
    listed_at timestamp with time zone NOT NULL,
    due_at timestamp with time zone,
    sent_at timestamp with time zone
);

CREATE TABLE public.timeline_clockstate (
    id bigint NOT NULL,
    checked_at timestamp with time zone NOT NULL,
    doubted_until timestamp with time zone,
    last_jump interval,
    net_jump interval NOT NULL,
    set_back_from timestamp with time zone,
    set_back_to timestamp with time zone,
    CONSTRAINT clock_state_is_singleton CHECK ((id = 1))
);

ALTER TABLE public.timeline_clockstate ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.timeline_clockstate_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.timeline_eventcursor (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    handler character varying(80) NOT NULL,
    seq bigint NOT NULL
);

CREATE TABLE public.timeline_failedevent (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    handler character varying(80) NOT NULL,
    event_id uuid NOT NULL,
    error_type character varying(200) NOT NULL,
    attempts integer NOT NULL,
    first_failed_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    next_attempt_at timestamp with time zone NOT NULL,
    CONSTRAINT timeline_failedevent_attempts_check CHECK ((attempts >= 0))
);

CREATE TABLE public.timeline_head (
    organisation_id uuid NOT NULL,
    seq bigint NOT NULL,
    hash bytea NOT NULL
);

CREATE TABLE public.usersessions_usersession (
    id bigint NOT NULL,
    created_at timestamp with time zone NOT NULL,
    ip inet NOT NULL,
    last_seen_at timestamp with time zone NOT NULL,
    session_key character varying(40) NOT NULL,
    user_agent character varying(200) NOT NULL,
    data jsonb NOT NULL,
    user_id uuid NOT NULL
);

ALTER TABLE public.usersessions_usersession ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.usersessions_usersession_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.webhooks_webhookdelivery (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    endpoint_id uuid NOT NULL,
    event_id uuid NOT NULL,
    event_type character varying(80) NOT NULL,
    payload jsonb NOT NULL,
    attempts integer NOT NULL,
    next_attempt_at timestamp with time zone DEFAULT statement_timestamp(),
    delivered_at timestamp with time zone,
    response_status smallint,
    error text NOT NULL,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    CONSTRAINT webhooks_webhookdelivery_attempts_check CHECK ((attempts >= 0)),
    CONSTRAINT webhooks_webhookdelivery_response_status_check CHECK ((response_status >= 0))
);

CREATE TABLE public.webhooks_webhookendpoint (
    id uuid NOT NULL,
    organisation_id uuid NOT NULL,
    ciphertext text NOT NULL,
    name character varying(80) NOT NULL,
    masked_url text NOT NULL,
    events character varying(80)[] NOT NULL,
    owner_id uuid NOT NULL,
    disabled_reason character varying(20) NOT NULL,
    failing_since timestamp with time zone,
    leased_until timestamp with time zone,
    throttled_until timestamp with time zone,
    created_at timestamp with time zone DEFAULT statement_timestamp() NOT NULL,
    start_seq bigint DEFAULT 0 NOT NULL
);

ALTER TABLE ONLY public.communications_chataccount
    ADD CONSTRAINT a_ticket_links_once UNIQUE (organisation_id, ticket);

ALTER TABLE ONLY public.account_emailaddress
    ADD CONSTRAINT account_emailaddress_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.account_emailaddress
    ADD CONSTRAINT account_emailaddress_user_id_email_987c8728_uniq UNIQUE (user_id, email);

ALTER TABLE ONLY public.account_emailconfirmation
    ADD CONSTRAINT account_emailconfirmation_key_key UNIQUE (key);

ALTER TABLE ONLY public.account_emailconfirmation
    ADD CONSTRAINT account_emailconfirmation_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_accessreview
    ADD CONSTRAINT accounts_accessreview_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_accessreview
    ADD CONSTRAINT accounts_accessreview_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.accounts_cover
    ADD CONSTRAINT accounts_cover_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_cover
    ADD CONSTRAINT accounts_cover_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.accounts_failedsignin
    ADD CONSTRAINT accounts_failedsignin_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_grant
    ADD CONSTRAINT accounts_grant_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_grant
    ADD CONSTRAINT accounts_grant_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.accounts_groupmapping
    ADD CONSTRAINT accounts_groupmapping_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_groupmapping
    ADD CONSTRAINT accounts_groupmapping_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.accounts_holiday
    ADD CONSTRAINT accounts_holiday_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_holiday
    ADD CONSTRAINT accounts_holiday_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.accounts_idempotentanswer
    ADD CONSTRAINT accounts_idempotentanswer_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_idempotentanswer
    ADD CONSTRAINT accounts_idempotentanswer_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.accounts_organisation
    ADD CONSTRAINT accounts_organisation_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_organisation
    ADD CONSTRAINT accounts_organisation_slug_key UNIQUE (slug);

ALTER TABLE ONLY public.accounts_person
    ADD CONSTRAINT accounts_person_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_person
    ADD CONSTRAINT accounts_person_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.accounts_role
    ADD CONSTRAINT accounts_role_group_id_key UNIQUE (group_id);

ALTER TABLE ONLY public.accounts_role
    ADD CONSTRAINT accounts_role_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_role
    ADD CONSTRAINT accounts_role_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.accounts_roleholding
    ADD CONSTRAINT accounts_roleholding_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_roleholding
    ADD CONSTRAINT accounts_roleholding_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.accounts_rotation
    ADD CONSTRAINT accounts_rotation_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_rotation
    ADD CONSTRAINT accounts_rotation_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.accounts_scimchange
    ADD CONSTRAINT accounts_scimchange_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_scimchange
    ADD CONSTRAINT accounts_scimchange_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.accounts_scimdirectory
    ADD CONSTRAINT accounts_scimdirectory_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_scimdirectory
    ADD CONSTRAINT accounts_scimdirectory_token_id_key UNIQUE (token_id);

ALTER TABLE ONLY public.accounts_scimdirectory
    ADD CONSTRAINT accounts_scimdirectory_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.accounts_scimgroup
    ADD CONSTRAINT accounts_scimgroup_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_scimgroup
    ADD CONSTRAINT accounts_scimgroup_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.accounts_scimgroupmember
    ADD CONSTRAINT accounts_scimgroupmember_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_scimgroupmember
    ADD CONSTRAINT accounts_scimgroupmember_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.accounts_scimuser
    ADD CONSTRAINT accounts_scimuser_person_id_key UNIQUE (person_id);

ALTER TABLE ONLY public.accounts_scimuser
    ADD CONSTRAINT accounts_scimuser_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_scimuser
    ADD CONSTRAINT accounts_scimuser_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.accounts_setuplink
    ADD CONSTRAINT accounts_setuplink_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_setuplink
    ADD CONSTRAINT accounts_setuplink_secret_hash_key UNIQUE (secret_hash);

ALTER TABLE ONLY public.accounts_substitute
    ADD CONSTRAINT accounts_substitute_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_substitute
    ADD CONSTRAINT accounts_substitute_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.accounts_token
    ADD CONSTRAINT accounts_token_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_token
    ADD CONSTRAINT accounts_token_prefix_key UNIQUE (prefix);

ALTER TABLE ONLY public.accounts_token
    ADD CONSTRAINT accounts_token_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.accounts_turn
    ADD CONSTRAINT accounts_turn_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_turn
    ADD CONSTRAINT accounts_turn_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.accounts_user
    ADD CONSTRAINT accounts_user_email_key UNIQUE (email);

ALTER TABLE ONLY public.accounts_user_groups
    ADD CONSTRAINT accounts_user_groups_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_user_groups
    ADD CONSTRAINT accounts_user_groups_user_id_group_id_59c0b32f_uniq UNIQUE (user_id, group_id);

ALTER TABLE ONLY public.accounts_user
    ADD CONSTRAINT accounts_user_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.accounts_user_user_permissions
    ADD CONSTRAINT accounts_user_user_permi_user_id_permission_id_2ab516c2_uniq UNIQUE (user_id, permission_id);

ALTER TABLE ONLY public.accounts_user_user_permissions
    ADD CONSTRAINT accounts_user_user_permissions_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.approvals_baseline
    ADD CONSTRAINT approvals_baseline_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.approvals_baseline
    ADD CONSTRAINT approvals_baseline_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.approvals_baselineentry
    ADD CONSTRAINT approvals_baselineentry_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.approvals_baselineentry
    ADD CONSTRAINT approvals_baselineentry_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.approvals_breakglass
    ADD CONSTRAINT approvals_breakglass_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.approvals_breakglass
    ADD CONSTRAINT approvals_breakglass_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.approvals_controlchange
    ADD CONSTRAINT approvals_controlchange_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.approvals_controlchange
    ADD CONSTRAINT approvals_controlchange_question_id_key UNIQUE (question_id);

ALTER TABLE ONLY public.approvals_controlchange
    ADD CONSTRAINT approvals_controlchange_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.approvals_debt
    ADD CONSTRAINT approvals_debt_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.approvals_debt
    ADD CONSTRAINT approvals_debt_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.approvals_jointapproval
    ADD CONSTRAINT approvals_jointapproval_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.approvals_jointapproval
    ADD CONSTRAINT approvals_jointapproval_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.approvals_question
    ADD CONSTRAINT approvals_question_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.approvals_question
    ADD CONSTRAINT approvals_question_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.approvals_rule
    ADD CONSTRAINT approvals_rule_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.approvals_rule
    ADD CONSTRAINT approvals_rule_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.approvals_rung
    ADD CONSTRAINT approvals_rung_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.approvals_rung
    ADD CONSTRAINT approvals_rung_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.approvals_seat
    ADD CONSTRAINT approvals_seat_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.approvals_seat
    ADD CONSTRAINT approvals_seat_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.approvals_vote
    ADD CONSTRAINT approvals_vote_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.approvals_vote
    ADD CONSTRAINT approvals_vote_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.auth_group
    ADD CONSTRAINT auth_group_name_key UNIQUE (name);

ALTER TABLE ONLY public.auth_group_permissions
    ADD CONSTRAINT auth_group_permissions_group_id_permission_id_0cd325b0_uniq UNIQUE (group_id, permission_id);

ALTER TABLE ONLY public.auth_group_permissions
    ADD CONSTRAINT auth_group_permissions_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.auth_group
    ADD CONSTRAINT auth_group_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.auth_permission
    ADD CONSTRAINT auth_permission_content_type_id_codename_01ab375a_uniq UNIQUE (content_type_id, codename);

ALTER TABLE ONLY public.auth_permission
    ADD CONSTRAINT auth_permission_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.checklists_checklist
    ADD CONSTRAINT checklists_checklist_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.checklists_checklist
    ADD CONSTRAINT checklists_checklist_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.checklists_item
    ADD CONSTRAINT checklists_item_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.checklists_item
    ADD CONSTRAINT checklists_item_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.checklists_tick
    ADD CONSTRAINT checklists_tick_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.checklists_tick
    ADD CONSTRAINT checklists_tick_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.checks_probe
    ADD CONSTRAINT checks_probe_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.checks_probe
    ADD CONSTRAINT checks_probe_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.checks_proberound
    ADD CONSTRAINT checks_proberound_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.checks_proberound
    ADD CONSTRAINT checks_proberound_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_chataccount
    ADD CONSTRAINT communications_chataccount_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_chataccount
    ADD CONSTRAINT communications_chataccount_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_chatgroup
    ADD CONSTRAINT communications_chatgroup_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_chatgroup
    ADD CONSTRAINT communications_chatgroup_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_chatsubmission
    ADD CONSTRAINT communications_chatsubmission_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_chatsubmission
    ADD CONSTRAINT communications_chatsubmission_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_chosenpart
    ADD CONSTRAINT communications_chosenpart_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_chosenpart
    ADD CONSTRAINT communications_chosenpart_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_component
    ADD CONSTRAINT communications_component_environment_id_key UNIQUE (environment_id);

ALTER TABLE ONLY public.communications_component
    ADD CONSTRAINT communications_component_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_component
    ADD CONSTRAINT communications_component_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_counterpart
    ADD CONSTRAINT communications_counterpart_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_counterpart
    ADD CONSTRAINT communications_counterpart_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_dailychecksummary
    ADD CONSTRAINT communications_dailychecksummary_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_dailychecksummary
    ADD CONSTRAINT communications_dailychecksummary_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_device
    ADD CONSTRAINT communications_device_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_device
    ADD CONSTRAINT communications_device_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_incidentchannel
    ADD CONSTRAINT communications_incidentchannel_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_incidentchannel
    ADD CONSTRAINT communications_incidentchannel_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_link
    ADD CONSTRAINT communications_link_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_link
    ADD CONSTRAINT communications_link_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_livingnotice
    ADD CONSTRAINT communications_livingnotice_notice_id_key UNIQUE (notice_id);

ALTER TABLE ONLY public.communications_livingnotice
    ADD CONSTRAINT communications_livingnotice_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_livingnotice
    ADD CONSTRAINT communications_livingnotice_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_loudness
    ADD CONSTRAINT communications_loudness_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_loudness
    ADD CONSTRAINT communications_loudness_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_maintenance
    ADD CONSTRAINT communications_maintenance_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_maintenance
    ADD CONSTRAINT communications_maintenance_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_maintenancepart
    ADD CONSTRAINT communications_maintenancepart_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_maintenancepart
    ADD CONSTRAINT communications_maintenancepart_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_notice
    ADD CONSTRAINT communications_notice_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_notice
    ADD CONSTRAINT communications_notice_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_notifiedrecipient
    ADD CONSTRAINT communications_notifiedrecipient_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_notifiedrecipient
    ADD CONSTRAINT communications_notifiedrecipient_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_page
    ADD CONSTRAINT communications_page_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_page
    ADD CONSTRAINT communications_page_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_publicsilence
    ADD CONSTRAINT communications_publicsilence_incident_id_key UNIQUE (incident_id);

ALTER TABLE ONLY public.communications_publicsilence
    ADD CONSTRAINT communications_publicsilence_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_publicsilence
    ADD CONSTRAINT communications_publicsilence_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_route
    ADD CONSTRAINT communications_route_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_route
    ADD CONSTRAINT communications_route_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_statuspage
    ADD CONSTRAINT communications_statuspage_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_statuspage
    ADD CONSTRAINT communications_statuspage_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_statuspagelogo
    ADD CONSTRAINT communications_statuspagelogo_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_statuspagelogo
    ADD CONSTRAINT communications_statuspagelogo_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_subscription
    ADD CONSTRAINT communications_subscription_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_subscription
    ADD CONSTRAINT communications_subscription_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_update
    ADD CONSTRAINT communications_update_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_update
    ADD CONSTRAINT communications_update_question_id_key UNIQUE (question_id);

ALTER TABLE ONLY public.communications_update
    ADD CONSTRAINT communications_update_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_waitingmaintenance
    ADD CONSTRAINT communications_waitingmaintenance_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_waitingmaintenance
    ADD CONSTRAINT communications_waitingmaintenance_question_id_key UNIQUE (question_id);

ALTER TABLE ONLY public.communications_waitingmaintenance
    ADD CONSTRAINT communications_waitingmaintenance_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.communications_waitingupdate
    ADD CONSTRAINT communications_waitingupdate_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.communications_waitingupdate
    ADD CONSTRAINT communications_waitingupdate_question_id_key UNIQUE (question_id);

ALTER TABLE ONLY public.communications_waitingupdate
    ADD CONSTRAINT communications_waitingupdate_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.databases_schemabaseline
    ADD CONSTRAINT databases_schemabaseline_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.databases_schemabaseline
    ADD CONSTRAINT databases_schemabaseline_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.databases_schemacomparison
    ADD CONSTRAINT databases_schemacomparison_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.databases_schemacomparison
    ADD CONSTRAINT databases_schemacomparison_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.databases_schemaexemption
    ADD CONSTRAINT databases_schemaexemption_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.databases_schemaexemption
    ADD CONSTRAINT databases_schemaexemption_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.databases_schemasnapshot
    ADD CONSTRAINT databases_schemasnapshot_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.databases_schemasnapshot
    ADD CONSTRAINT databases_schemasnapshot_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.databases_schemasource
    ADD CONSTRAINT databases_schemasource_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.databases_schemasource
    ADD CONSTRAINT databases_schemasource_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.deployments_dependency
    ADD CONSTRAINT deployments_dependency_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.deployments_dependency
    ADD CONSTRAINT deployments_dependency_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.deployments_deployment
    ADD CONSTRAINT deployments_deployment_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.deployments_deployment
    ADD CONSTRAINT deployments_deployment_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.deployments_environment
    ADD CONSTRAINT deployments_environment_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.deployments_environment
    ADD CONSTRAINT deployments_environment_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.deployments_environmentconnection
    ADD CONSTRAINT deployments_environmentconnection_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.deployments_environmentconnection
    ADD CONSTRAINT deployments_environmentconnection_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.deployments_freeze
    ADD CONSTRAINT deployments_freeze_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.deployments_freeze
    ADD CONSTRAINT deployments_freeze_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.deployments_freezeswitch
    ADD CONSTRAINT deployments_freezeswitch_environment_id_key UNIQUE (environment_id);

ALTER TABLE ONLY public.deployments_freezeswitch
    ADD CONSTRAINT deployments_freezeswitch_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.deployments_freezeswitch
    ADD CONSTRAINT deployments_freezeswitch_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.deployments_liveperiod
    ADD CONSTRAINT deployments_liveperiod_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.deployments_liveperiod
    ADD CONSTRAINT deployments_liveperiod_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.deployments_monitoringheaders
    ADD CONSTRAINT deployments_monitoringheaders_environment_id_key UNIQUE (environment_id);

ALTER TABLE ONLY public.deployments_monitoringheaders
    ADD CONSTRAINT deployments_monitoringheaders_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.deployments_monitoringheaders
    ADD CONSTRAINT deployments_monitoringheaders_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.deployments_occupancy
    ADD CONSTRAINT deployments_occupancy_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.deployments_occupancy
    ADD CONSTRAINT deployments_occupancy_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.deployments_part
    ADD CONSTRAINT deployments_part_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.deployments_part
    ADD CONSTRAINT deployments_part_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.deployments_pin
    ADD CONSTRAINT deployments_pin_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.deployments_pin
    ADD CONSTRAINT deployments_pin_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.deployments_productionplace
    ADD CONSTRAINT deployments_productionplace_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.deployments_productionplace
    ADD CONSTRAINT deployments_productionplace_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.deployments_registryimage
    ADD CONSTRAINT deployments_registryimage_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.deployments_registryimage
    ADD CONSTRAINT deployments_registryimage_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.deployments_release
    ADD CONSTRAINT deployments_release_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.deployments_release
    ADD CONSTRAINT deployments_release_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.deployments_releasewindow
    ADD CONSTRAINT deployments_releasewindow_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.deployments_releasewindow
    ADD CONSTRAINT deployments_releasewindow_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.deployments_service
    ADD CONSTRAINT deployments_service_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.deployments_service
    ADD CONSTRAINT deployments_service_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.detection_alarm
    ADD CONSTRAINT detection_alarm_incident_id_key UNIQUE (incident_id);

ALTER TABLE ONLY public.detection_alarm
    ADD CONSTRAINT detection_alarm_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.detection_alarm
    ADD CONSTRAINT detection_alarm_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.detection_alert
    ADD CONSTRAINT detection_alert_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.detection_alert
    ADD CONSTRAINT detection_alert_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.detection_alertrule
    ADD CONSTRAINT detection_alertrule_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.detection_alertrule
    ADD CONSTRAINT detection_alertrule_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.detection_environmentresponse
    ADD CONSTRAINT detection_environmentresponse_environment_id_key UNIQUE (environment_id);

ALTER TABLE ONLY public.detection_environmentresponse
    ADD CONSTRAINT detection_environmentresponse_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.detection_environmentresponse
    ADD CONSTRAINT detection_environmentresponse_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.detection_failure
    ADD CONSTRAINT detection_failure_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.detection_failure
    ADD CONSTRAINT detection_failure_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.detection_pagerequest
    ADD CONSTRAINT detection_pagerequest_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.detection_pagerequest
    ADD CONSTRAINT detection_pagerequest_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.detection_proposal
    ADD CONSTRAINT detection_proposal_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.detection_proposal
    ADD CONSTRAINT detection_proposal_rollback_id_key UNIQUE (rollback_id);

ALTER TABLE ONLY public.detection_proposal
    ADD CONSTRAINT detection_proposal_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.detection_releaseobservation
    ADD CONSTRAINT detection_releaseobservation_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.detection_releaseobservation
    ADD CONSTRAINT detection_releaseobservation_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.detection_standingagreement
    ADD CONSTRAINT detection_standingagreement_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.detection_standingagreement
    ADD CONSTRAINT detection_standingagreement_question_id_key UNIQUE (question_id);

ALTER TABLE ONLY public.detection_standingagreement
    ADD CONSTRAINT detection_standingagreement_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.detection_userreport
    ADD CONSTRAINT detection_userreport_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.detection_userreport
    ADD CONSTRAINT detection_userreport_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.detection_verificationsample
    ADD CONSTRAINT detection_verificationsample_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.detection_verificationsample
    ADD CONSTRAINT detection_verificationsample_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.detection_watch
    ADD CONSTRAINT detection_watch_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.detection_watch
    ADD CONSTRAINT detection_watch_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.django_content_type
    ADD CONSTRAINT django_content_type_app_label_model_76bd3d3b_uniq UNIQUE (app_label, model);

ALTER TABLE ONLY public.django_content_type
    ADD CONSTRAINT django_content_type_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.django_migrations
    ADD CONSTRAINT django_migrations_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.django_session
    ADD CONSTRAINT django_session_pkey PRIMARY KEY (session_key);

ALTER TABLE ONLY public.drills_calendar
    ADD CONSTRAINT drills_calendar_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.drills_calendar
    ADD CONSTRAINT drills_calendar_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.drills_drill
    ADD CONSTRAINT drills_drill_incident_id_key UNIQUE (incident_id);

ALTER TABLE ONLY public.drills_drill
    ADD CONSTRAINT drills_drill_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.drills_drill
    ADD CONSTRAINT drills_drill_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.drills_drillschedule
    ADD CONSTRAINT drills_drillschedule_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.drills_drillschedule
    ADD CONSTRAINT drills_drillschedule_pre_approval_id_key UNIQUE (pre_approval_id);

ALTER TABLE ONLY public.drills_drillschedule
    ADD CONSTRAINT drills_drillschedule_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.figures_targets
    ADD CONSTRAINT figures_targets_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.figures_targets
    ADD CONSTRAINT figures_targets_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.guardian_groupobjectpermission
    ADD CONSTRAINT guardian_groupobjectperm_group_id_permission_id_o_3f189f7c_uniq UNIQUE (group_id, permission_id, object_pk);

ALTER TABLE ONLY public.guardian_groupobjectpermission
    ADD CONSTRAINT guardian_groupobjectpermission_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.guardian_userobjectpermission
    ADD CONSTRAINT guardian_userobjectpermi_user_id_permission_id_ob_b0b3d2fc_uniq UNIQUE (user_id, permission_id, object_pk);

ALTER TABLE ONLY public.guardian_userobjectpermission
    ADD CONSTRAINT guardian_userobjectpermission_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.health_condition
    ADD CONSTRAINT health_condition_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.health_condition
    ADD CONSTRAINT health_condition_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.health_knownpage
    ADD CONSTRAINT health_knownpage_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.health_knownpage
    ADD CONSTRAINT health_knownpage_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.health_smoketest
    ADD CONSTRAINT health_smoketest_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.health_smoketest
    ADD CONSTRAINT health_smoketest_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.health_unrecognisedpage
    ADD CONSTRAINT health_unrecognisedpage_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.health_unrecognisedpage
    ADD CONSTRAINT health_unrecognisedpage_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.incidents_affected
    ADD CONSTRAINT incidents_affected_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.incidents_affected
    ADD CONSTRAINT incidents_affected_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.incidents_affectedenvironment
    ADD CONSTRAINT incidents_affectedenvironment_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.incidents_affectedenvironment
    ADD CONSTRAINT incidents_affectedenvironment_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.incidents_attachment
    ADD CONSTRAINT incidents_attachment_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.incidents_attachment
    ADD CONSTRAINT incidents_attachment_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.incidents_client
    ADD CONSTRAINT incidents_client_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.incidents_client
    ADD CONSTRAINT incidents_client_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.incidents_incident
    ADD CONSTRAINT incidents_incident_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.incidents_incident
    ADD CONSTRAINT incidents_incident_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.incidents_note
    ADD CONSTRAINT incidents_note_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.incidents_note
    ADD CONSTRAINT incidents_note_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.incidents_retainedassessment
    ADD CONSTRAINT incidents_retainedassessment_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.incidents_retainedassessment
    ADD CONSTRAINT incidents_retainedassessment_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.incidents_searchdocument
    ADD CONSTRAINT incidents_searchdocument_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.incidents_searchdocument
    ADD CONSTRAINT incidents_searchdocument_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.incidents_severitymeaning
    ADD CONSTRAINT incidents_severitymeaning_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.incidents_severitymeaning
    ADD CONSTRAINT incidents_severitymeaning_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.mfa_authenticator
    ADD CONSTRAINT mfa_authenticator_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.notifications_channelfailure
    ADD CONSTRAINT notifications_channelfailure_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.notifications_channelfailure
    ADD CONSTRAINT notifications_channelfailure_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.notifications_devicecredential
    ADD CONSTRAINT notifications_devicecredential_device_id_key UNIQUE (device_id);

ALTER TABLE ONLY public.notifications_devicecredential
    ADD CONSTRAINT notifications_devicecredential_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.notifications_devicecredential
    ADD CONSTRAINT notifications_devicecredential_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.approvals_debt
    ADD CONSTRAINT one_acknowledgement_per_request_and_person UNIQUE (question_id, person_id);

ALTER TABLE ONLY public.accounts_idempotentanswer
    ADD CONSTRAINT one_answer_per_idempotency_key UNIQUE (token_id, key);

ALTER TABLE ONLY public.approvals_seat
    ADD CONSTRAINT one_approver_slot_per_position UNIQUE (question_id, "position");

ALTER TABLE ONLY public.accounts_roleholding
    ADD CONSTRAINT one_assignment_per_role_and_person UNIQUE (role_id, person_id);

ALTER TABLE ONLY public.rollbacks_attempt
    ADD CONSTRAINT one_attempt_per_number UNIQUE (step_id, kind, part, number);

ALTER TABLE ONLY public.playbooks_unsaved
    ADD CONSTRAINT one_autosaved_form_per_page UNIQUE NULLS NOT DISTINCT (person_id, playbook_id, place);

ALTER TABLE ONLY public.approvals_baselineentry
    ADD CONSTRAINT one_baseline_entry_per_setting UNIQUE (organisation_id, kind, subject_id, part);

ALTER TABLE ONLY public.approvals_baseline
    ADD CONSTRAINT one_baseline_per_number UNIQUE (organisation_id, number);

ALTER TABLE ONLY public.databases_schemabaseline
    ADD CONSTRAINT one_baseline_per_period_and_database UNIQUE (live_period_id, database_key);

ALTER TABLE ONLY public.communications_incidentchannel
    ADD CONSTRAINT one_channel_per_incident UNIQUE (incident_id, connection_id);

ALTER TABLE ONLY public.communications_chatgroup
    ADD CONSTRAINT one_chat_group_per_connection_and_role UNIQUE (connection_id, role);

ALTER TABLE ONLY public.communications_dailychecksummary
    ADD CONSTRAINT one_check_summary_per_day UNIQUE (environment_id, date);

ALTER TABLE ONLY public.incidents_client
    ADD CONSTRAINT one_client_per_name UNIQUE (organisation_id, name);

ALTER TABLE ONLY public.rollbacks_comparison
    ADD CONSTRAINT one_comparison_per_commit_pair UNIQUE (service_id, live_commit, target_commit);

ALTER TABLE ONLY public.databases_schemacomparison
    ADD CONSTRAINT one_comparison_per_snapshot_pair UNIQUE (earlier_id, present_id);

ALTER TABLE ONLY public.deployments_part
    ADD CONSTRAINT one_component_per_name UNIQUE (service_id, name);

ALTER TABLE ONLY public.providers_connection
    ADD CONSTRAINT one_connection_per_name UNIQUE (organisation_id, name);

ALTER TABLE ONLY public.deployments_environmentconnection
    ADD CONSTRAINT one_connection_per_role UNIQUE (environment_id, role);

ALTER TABLE ONLY public.timeline_eventcursor
    ADD CONSTRAINT one_cursor_per_handler UNIQUE (organisation_id, handler);

ALTER TABLE ONLY public.incidents_severitymeaning
    ADD CONSTRAINT one_definition_per_severity UNIQUE (organisation_id, severity);

ALTER TABLE ONLY public.deployments_deployment
    ADD CONSTRAINT one_deployment_per_reference UNIQUE (environment_id, reference);

ALTER TABLE ONLY public.drills_drill
    ADD CONSTRAINT one_drill_per_scheduled_time UNIQUE (organisation_id, schedule_id, scheduled_at);

ALTER TABLE ONLY public.deployments_environment
    ADD CONSTRAINT one_environment_per_name UNIQUE (service_id, name);

ALTER TABLE ONLY public.approvals_rung
    ADD CONSTRAINT one_escalation_level_per_position UNIQUE (question_id, "position");

ALTER TABLE ONLY public.timeline_event
    ADD CONSTRAINT one_event_per_number UNIQUE (organisation_id, seq);

ALTER TABLE ONLY public.notifications_channelfailure
    ADD CONSTRAINT one_failure_per_channel UNIQUE (organisation_id, key);

ALTER TABLE ONLY public.timeline_failedevent
    ADD CONSTRAINT one_failure_per_event_and_handler UNIQUE (event_id, handler);

ALTER TABLE ONLY public.accounts_grant
    ADD CONSTRAINT one_grant_per_environment UNIQUE (role_id, environment_id);

ALTER TABLE ONLY public.accounts_grant
    ADD CONSTRAINT one_grant_per_service UNIQUE (role_id, service_id);

ALTER TABLE ONLY public.accounts_holiday
    ADD CONSTRAINT one_holiday_per_day UNIQUE (organisation_id, day);

ALTER TABLE ONLY public.incidents_affected
    ADD CONSTRAINT one_impact_per_incident_and_client UNIQUE (incident_id, client_id);

ALTER TABLE ONLY public.incidents_affected
    ADD CONSTRAINT one_impact_per_incident_and_component UNIQUE (incident_id, part_id);

ALTER TABLE ONLY public.incidents_affectedenvironment
    ADD CONSTRAINT one_impact_per_incident_and_environment UNIQUE (incident_id, environment_id);

ALTER TABLE ONLY public.incidents_incident
    ADD CONSTRAINT one_incident_per_number UNIQUE (organisation_id, number);

ALTER TABLE ONLY public.communications_counterpart
    ADD CONSTRAINT one_linked_incident_per_connection UNIQUE (incident_id, connection_id);

ALTER TABLE ONLY public.rollbacks_logline
    ADD CONSTRAINT one_log_line_per_number UNIQUE (rollback_id, number);

ALTER TABLE ONLY public.communications_statuspagelogo
    ADD CONSTRAINT one_logo_per_organisation UNIQUE (organisation_id);

ALTER TABLE ONLY public.deployments_registryimage
    ADD CONSTRAINT one_lookup_per_image UNIQUE NULLS NOT DISTINCT (organisation_id, name, connection_id);

ALTER TABLE ONLY public.accounts_groupmapping
    ADD CONSTRAINT one_mapping_per_group_and_role UNIQUE (organisation_id, provider, "group", role_id);

ALTER TABLE ONLY public.communications_loudness
    ADD CONSTRAINT one_mention_policy_per_organisation UNIQUE (organisation_id);

ALTER TABLE ONLY public.communications_notice
    ADD CONSTRAINT one_notification_per_reason_and_connection UNIQUE (organisation_id, reason, connection_id);

ALTER TABLE ONLY public.communications_page
    ADD CONSTRAINT one_page_per_event UNIQUE (organisation_id, deduplication_key);

ALTER TABLE ONLY public.detection_pagerequest
    ADD CONSTRAINT one_page_request_per_event UNIQUE (organisation_id, deduplication_key);

ALTER TABLE ONLY public.accounts_person
    ADD CONSTRAINT one_person_per_account UNIQUE (organisation_id, user_id);

ALTER TABLE ONLY public.playbooks_playbook
    ADD CONSTRAINT one_playbook_per_slug UNIQUE (organisation_id, slug);

ALTER TABLE ONLY public.postmortems_wording
    ADD CONSTRAINT one_postmortem_revision_per_number UNIQUE (postmortem_id, number);

ALTER TABLE ONLY public.checks_probe
    ADD CONSTRAINT one_probe_per_environment UNIQUE (environment_id);

ALTER TABLE ONLY public.readiness_problem
    ADD CONSTRAINT one_problem_per_cause UNIQUE (environment_id, cause);

ALTER TABLE ONLY public.providers_receipt
    ADD CONSTRAINT one_receipt_per_fingerprint UNIQUE (organisation_id, connection_id, fingerprint);

ALTER TABLE ONLY public.providers_rejecteddelivery
    ADD CONSTRAINT one_rejection_per_reason_and_hour UNIQUE (organisation_id, connection_id, reason, hour);

ALTER TABLE ONLY public.playbooks_revision
    ADD CONSTRAINT one_revision_per_number UNIQUE (playbook_id, number);

ALTER TABLE ONLY public.accounts_role
    ADD CONSTRAINT one_role_per_slug UNIQUE (organisation_id, slug);

ALTER TABLE ONLY public.rollbacks_rollbackgroup
    ADD CONSTRAINT one_rollback_group_per_number UNIQUE (organisation_id, number);

ALTER TABLE ONLY public.rollbacks_rollback
    ADD CONSTRAINT one_rollback_per_number UNIQUE (organisation_id, number);

ALTER TABLE ONLY public.accounts_turn
    ADD CONSTRAINT one_rotation_member_per_position UNIQUE (rotation_id, "position");

ALTER TABLE ONLY public.accounts_rotation
    ADD CONSTRAINT one_rotation_per_duty UNIQUE (organisation_id, duty);

ALTER TABLE ONLY public.accounts_scimchange
    ADD CONSTRAINT one_scim_change_per_kind_and_role UNIQUE NULLS NOT DISTINCT (person_id, kind, role_id);

ALTER TABLE ONLY public.accounts_scimdirectory
    ADD CONSTRAINT one_scim_directory_per_organisation UNIQUE (organisation_id);

ALTER TABLE ONLY public.accounts_scimgroupmember
    ADD CONSTRAINT one_scim_member_per_group_and_person UNIQUE (group_id, person_id);

ALTER TABLE ONLY public.incidents_searchdocument
    ADD CONSTRAINT one_search_document_per_source UNIQUE (source_id, kind);

ALTER TABLE ONLY public.deployments_service
    ADD CONSTRAINT one_service_per_slug UNIQUE (organisation_id, slug);

ALTER TABLE ONLY public.figures_targets
    ADD CONSTRAINT one_set_of_targets_per_organisation UNIQUE (organisation_id);

ALTER TABLE ONLY public.databases_schemasnapshot
    ADD CONSTRAINT one_snapshot_per_schema UNIQUE (organisation_id, fingerprint);

ALTER TABLE ONLY public.databases_schemasource
    ADD CONSTRAINT one_source_per_database UNIQUE (connection_id, hosted_name);

ALTER TABLE ONLY public.rollbacks_stage
    ADD CONSTRAINT one_stage_per_position UNIQUE (rollback_id, "position");

ALTER TABLE ONLY public.status_pages_startnotice
    ADD CONSTRAINT one_start_notice_per_component UNIQUE (incident_id, environment_id);

ALTER TABLE ONLY public.readiness_notifiedcause
    ADD CONSTRAINT one_state_per_notified_cause UNIQUE (organisation_id, recipient_id, cause);

ALTER TABLE ONLY public.communications_statuspage
    ADD CONSTRAINT one_status_page_per_organisation UNIQUE (organisation_id);

ALTER TABLE ONLY public.rollbacks_step
    ADD CONSTRAINT one_step_per_position UNIQUE (rollback_id, "position");

ALTER TABLE ONLY public.communications_chatsubmission
    ADD CONSTRAINT one_submission_per_dialog UNIQUE (connection_id, account, dialog_id);

ALTER TABLE ONLY public.accounts_substitute
    ADD CONSTRAINT one_substitute_per_role_and_person UNIQUE (role_id, person_id);

ALTER TABLE ONLY public.health_unrecognisedpage
    ADD CONSTRAINT one_unrecognised_page_per_path UNIQUE (environment_id, path);

ALTER TABLE ONLY public.webhooks_webhookdelivery
    ADD CONSTRAINT one_webhook_delivery_per_event UNIQUE (endpoint_id, event_id);

ALTER TABLE ONLY public.playbooks_document
    ADD CONSTRAINT playbooks_document_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.playbooks_document
    ADD CONSTRAINT playbooks_document_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.playbooks_gitsource
    ADD CONSTRAINT playbooks_gitsource_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.playbooks_gitsource
    ADD CONSTRAINT playbooks_gitsource_playbook_id_key UNIQUE (playbook_id);

ALTER TABLE ONLY public.playbooks_gitsource
    ADD CONSTRAINT playbooks_gitsource_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.playbooks_playbook
    ADD CONSTRAINT playbooks_playbook_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.playbooks_playbook
    ADD CONSTRAINT playbooks_playbook_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.playbooks_revision
    ADD CONSTRAINT playbooks_revision_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.playbooks_revision
    ADD CONSTRAINT playbooks_revision_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.playbooks_unsaved
    ADD CONSTRAINT playbooks_unsaved_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.playbooks_unsaved
    ADD CONSTRAINT playbooks_unsaved_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.postmortems_errorratearchive
    ADD CONSTRAINT postmortems_errorratearchive_incident_id_key UNIQUE (incident_id);

ALTER TABLE ONLY public.postmortems_errorratearchive
    ADD CONSTRAINT postmortems_errorratearchive_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.postmortems_errorratearchive
    ADD CONSTRAINT postmortems_errorratearchive_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.postmortems_postmortem
    ADD CONSTRAINT postmortems_postmortem_incident_id_key UNIQUE (incident_id);

ALTER TABLE ONLY public.postmortems_postmortem
    ADD CONSTRAINT postmortems_postmortem_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.postmortems_postmortem
    ADD CONSTRAINT postmortems_postmortem_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.postmortems_reviewsnapshot
    ADD CONSTRAINT postmortems_reviewsnapshot_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.postmortems_reviewsnapshot
    ADD CONSTRAINT postmortems_reviewsnapshot_revision_id_key UNIQUE (revision_id);

ALTER TABLE ONLY public.postmortems_reviewsnapshot
    ADD CONSTRAINT postmortems_reviewsnapshot_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.postmortems_wording_copy
    ADD CONSTRAINT postmortems_wording_copy_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.postmortems_wording_copy
    ADD CONSTRAINT postmortems_wording_copy_postmortem_id_key UNIQUE (postmortem_id);

ALTER TABLE ONLY public.postmortems_wording_copy
    ADD CONSTRAINT postmortems_wording_copy_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.postmortems_wording
    ADD CONSTRAINT postmortems_wording_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.postmortems_wording
    ADD CONSTRAINT postmortems_wording_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.providers_connection
    ADD CONSTRAINT providers_connection_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.providers_connection
    ADD CONSTRAINT providers_connection_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.providers_delivery
    ADD CONSTRAINT providers_delivery_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.providers_delivery
    ADD CONSTRAINT providers_delivery_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.providers_receipt
    ADD CONSTRAINT providers_receipt_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.providers_receipt
    ADD CONSTRAINT providers_receipt_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.providers_rejecteddelivery
    ADD CONSTRAINT providers_rejecteddelivery_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.providers_rejecteddelivery
    ADD CONSTRAINT providers_rejecteddelivery_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.providers_runner
    ADD CONSTRAINT providers_runner_enrolment_token_hash_key UNIQUE (enrolment_token_hash);

ALTER TABLE ONLY public.providers_runner
    ADD CONSTRAINT providers_runner_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.providers_runner
    ADD CONSTRAINT providers_runner_token_hash_key UNIQUE (token_hash);

ALTER TABLE ONLY public.providers_runner
    ADD CONSTRAINT providers_runner_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.providers_runnerjob
    ADD CONSTRAINT providers_runnerjob_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.providers_runnerjob
    ADD CONSTRAINT providers_runnerjob_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.readiness_environmentreadiness
    ADD CONSTRAINT readiness_environmentreadiness_environment_id_key UNIQUE (environment_id);

ALTER TABLE ONLY public.readiness_environmentreadiness
    ADD CONSTRAINT readiness_environmentreadiness_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.readiness_environmentreadiness
    ADD CONSTRAINT readiness_environmentreadiness_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.readiness_gateoverride
    ADD CONSTRAINT readiness_gateoverride_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.readiness_gateoverride
    ADD CONSTRAINT readiness_gateoverride_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.readiness_notifiedcause
    ADD CONSTRAINT readiness_notifiedcause_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.readiness_notifiedcause
    ADD CONSTRAINT readiness_notifiedcause_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.readiness_problem
    ADD CONSTRAINT readiness_problem_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.readiness_problem
    ADD CONSTRAINT readiness_problem_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.rollbacks_attempt
    ADD CONSTRAINT rollbacks_attempt_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.rollbacks_attempt
    ADD CONSTRAINT rollbacks_attempt_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.rollbacks_attemptevidence
    ADD CONSTRAINT rollbacks_attemptevidence_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.rollbacks_attemptevidence
    ADD CONSTRAINT rollbacks_attemptevidence_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.rollbacks_comparison
    ADD CONSTRAINT rollbacks_comparison_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.rollbacks_comparison
    ADD CONSTRAINT rollbacks_comparison_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.rollbacks_ground
    ADD CONSTRAINT rollbacks_ground_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.rollbacks_knownkeys
    ADD CONSTRAINT rollbacks_knownkeys_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.rollbacks_logline
    ADD CONSTRAINT rollbacks_logline_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.rollbacks_logline
    ADD CONSTRAINT rollbacks_logline_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.rollbacks_plan
    ADD CONSTRAINT rollbacks_plan_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.rollbacks_plan
    ADD CONSTRAINT rollbacks_plan_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.rollbacks_rollback
    ADD CONSTRAINT rollbacks_rollback_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.rollbacks_rollback
    ADD CONSTRAINT rollbacks_rollback_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.rollbacks_rollbackgroup
    ADD CONSTRAINT rollbacks_rollbackgroup_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.rollbacks_rollbackgroup
    ADD CONSTRAINT rollbacks_rollbackgroup_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.rollbacks_rowcount
    ADD CONSTRAINT rollbacks_rowcount_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.rollbacks_rowcount
    ADD CONSTRAINT rollbacks_rowcount_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.rollbacks_stage
    ADD CONSTRAINT rollbacks_stage_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.rollbacks_stage
    ADD CONSTRAINT rollbacks_stage_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.rollbacks_step
    ADD CONSTRAINT rollbacks_step_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.rollbacks_step
    ADD CONSTRAINT rollbacks_step_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.rollbacks_worker
    ADD CONSTRAINT rollbacks_worker_owner_key UNIQUE (owner);

ALTER TABLE ONLY public.rollbacks_worker
    ADD CONSTRAINT rollbacks_worker_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.socialaccount_socialaccount
    ADD CONSTRAINT socialaccount_socialaccount_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.socialaccount_socialaccount
    ADD CONSTRAINT socialaccount_socialaccount_provider_uid_fc810c6e_uniq UNIQUE (provider, uid);

ALTER TABLE ONLY public.socialaccount_socialapp
    ADD CONSTRAINT socialaccount_socialapp_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.socialaccount_socialtoken
    ADD CONSTRAINT socialaccount_socialtoken_app_id_account_id_fca4e0ac_uniq UNIQUE (app_id, account_id);

ALTER TABLE ONLY public.socialaccount_socialtoken
    ADD CONSTRAINT socialaccount_socialtoken_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.status_pages_startnotice
    ADD CONSTRAINT status_pages_startnotice_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.status_pages_startnotice
    ADD CONSTRAINT status_pages_startnotice_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.timeline_clockstate
    ADD CONSTRAINT timeline_clockstate_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.timeline_event
    ADD CONSTRAINT timeline_event_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.timeline_event
    ADD CONSTRAINT timeline_event_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.timeline_eventcursor
    ADD CONSTRAINT timeline_eventcursor_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.timeline_eventcursor
    ADD CONSTRAINT timeline_eventcursor_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.timeline_failedevent
    ADD CONSTRAINT timeline_failedevent_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.timeline_failedevent
    ADD CONSTRAINT timeline_failedevent_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.timeline_head
    ADD CONSTRAINT timeline_head_pkey PRIMARY KEY (organisation_id);

ALTER TABLE ONLY public.providers_delivery
    ADD CONSTRAINT unique_delivery_id_per_connection UNIQUE (organisation_id, connection_id, delivery_id);

ALTER TABLE ONLY public.communications_maintenancepart
    ADD CONSTRAINT unique_maintenance_component UNIQUE (maintenance_id, component_id);

ALTER TABLE ONLY public.communications_notifiedrecipient
    ADD CONSTRAINT unique_notified_recipient UNIQUE NULLS NOT DISTINCT (incident_id, maintenance_id, subscription_id, route_id);

ALTER TABLE ONLY public.rollbacks_plan
    ADD CONSTRAINT unique_plan_and_hash UNIQUE (organisation_id, id, hash);

ALTER TABLE ONLY public.deployments_productionplace
    ADD CONSTRAINT unique_production_account UNIQUE (environment_id, connection_id, accounts);

ALTER TABLE ONLY public.approvals_question
    ADD CONSTRAINT unique_request_and_hash UNIQUE (organisation_id, id, content_hash);

ALTER TABLE ONLY public.approvals_question
    ADD CONSTRAINT unique_request_requester_and_hash UNIQUE (organisation_id, id, requester_id, content_hash);

ALTER TABLE ONLY public.communications_chosenpart
    ADD CONSTRAINT unique_subscribed_component UNIQUE (subscription_id, component_id);

ALTER TABLE ONLY public.usersessions_usersession
    ADD CONSTRAINT usersessions_usersession_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.usersessions_usersession
    ADD CONSTRAINT usersessions_usersession_session_key_key UNIQUE (session_key);

ALTER TABLE ONLY public.webhooks_webhookdelivery
    ADD CONSTRAINT webhooks_webhookdelivery_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.webhooks_webhookdelivery
    ADD CONSTRAINT webhooks_webhookdelivery_wall UNIQUE (organisation_id, id);

ALTER TABLE ONLY public.webhooks_webhookendpoint
    ADD CONSTRAINT webhooks_webhookendpoint_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.webhooks_webhookendpoint
    ADD CONSTRAINT webhooks_webhookendpoint_wall UNIQUE (organisation_id, id);

CREATE INDEX account_emailaddress_email_03be32b2 ON public.account_emailaddress USING btree (email);

CREATE INDEX account_emailaddress_email_03be32b2_like ON public.account_emailaddress USING btree (email varchar_pattern_ops);

CREATE INDEX account_emailaddress_user_id_2c513194 ON public.account_emailaddress USING btree (user_id);

CREATE INDEX account_emailconfirmation_email_address_id_5b7f8c58 ON public.account_emailconfirmation USING btree (email_address_id);

CREATE INDEX account_emailconfirmation_key_f43612bd_like ON public.account_emailconfirmation USING btree (key varchar_pattern_ops);

CREATE INDEX accounts_accessreview_person_id_0cacb1af ON public.accounts_accessreview USING btree (person_id);

CREATE INDEX accounts_cover_person_id_e66f177c ON public.accounts_cover USING btree (person_id);

CREATE INDEX accounts_cover_rotation_id_357dbb23 ON public.accounts_cover USING btree (rotation_id);

CREATE INDEX accounts_failedsignin_email_1f741ccd ON public.accounts_failedsignin USING btree (email);

CREATE INDEX accounts_failedsignin_email_1f741ccd_like ON public.accounts_failedsignin USING btree (email varchar_pattern_ops);

CREATE INDEX accounts_grant_environment_id_c2a2f059 ON public.accounts_grant USING btree (environment_id);

CREATE INDEX accounts_grant_role_id_1b3c677a ON public.accounts_grant USING btree (role_id);

CREATE INDEX accounts_grant_service_id_9a42d401 ON public.accounts_grant USING btree (service_id);

CREATE INDEX accounts_groupmapping_provider_d04779ae ON public.accounts_groupmapping USING btree (provider);

CREATE INDEX accounts_groupmapping_provider_d04779ae_like ON public.accounts_groupmapping USING btree (provider varchar_pattern_ops);

CREATE INDEX accounts_groupmapping_role_id_75a15527 ON public.accounts_groupmapping USING btree (role_id);

CREATE INDEX accounts_idempotentanswer_token_id_b19510b8 ON public.accounts_idempotentanswer USING btree (token_id);

CREATE INDEX accounts_invitations_due ON public.accounts_person USING btree (invitation_due_at) WHERE (invitation_due_at IS NOT NULL);

CREATE INDEX accounts_organisation_slug_43a9054f_like ON public.accounts_organisation USING btree (slug varchar_pattern_ops);

CREATE INDEX accounts_person_user_id_96c4d2e9 ON public.accounts_person USING btree (user_id);

CREATE INDEX accounts_role_slug_df8fb6a2 ON public.accounts_role USING btree (slug);

CREATE INDEX accounts_role_slug_df8fb6a2_like ON public.accounts_role USING btree (slug varchar_pattern_ops);

CREATE INDEX accounts_roleholding_person_id_8bc68065 ON public.accounts_roleholding USING btree (person_id);

CREATE INDEX accounts_roleholding_role_id_3a9f94ba ON public.accounts_roleholding USING btree (role_id);

CREATE INDEX accounts_rotation_role_id_b3a52c2b ON public.accounts_rotation USING btree (role_id);

CREATE INDEX accounts_scimchange_person_id_3490806b ON public.accounts_scimchange USING btree (person_id);

CREATE INDEX accounts_scimchange_role_id_53475a54 ON public.accounts_scimchange USING btree (role_id);

CREATE INDEX accounts_scimdirectory_owner_id_93fa0b47 ON public.accounts_scimdirectory USING btree (owner_id);

CREATE INDEX accounts_scimgroupmember_group_id_7b31b54d ON public.accounts_scimgroupmember USING btree (group_id);

CREATE INDEX accounts_scimgroupmember_person_id_56c3d3d9 ON public.accounts_scimgroupmember USING btree (person_id);

CREATE INDEX accounts_setuplink_secret_hash_ab038607_like ON public.accounts_setuplink USING btree (secret_hash varchar_pattern_ops);

CREATE INDEX accounts_substitute_person_id_70b31d37 ON public.accounts_substitute USING btree (person_id);

CREATE INDEX accounts_substitute_role_id_45112b1b ON public.accounts_substitute USING btree (role_id);

CREATE INDEX accounts_token_person_id_7f55501f ON public.accounts_token USING btree (person_id);

CREATE INDEX accounts_token_prefix_4fd3f38a_like ON public.accounts_token USING btree (prefix varchar_pattern_ops);

CREATE INDEX accounts_turn_person_id_46d856ac ON public.accounts_turn USING btree (person_id);

CREATE INDEX accounts_turn_rotation_id_1eeedfa5 ON public.accounts_turn USING btree (rotation_id);

CREATE INDEX accounts_user_email_b2644a56_like ON public.accounts_user USING btree (email varchar_pattern_ops);

CREATE INDEX accounts_user_groups_group_id_bd11a704 ON public.accounts_user_groups USING btree (group_id);

CREATE INDEX accounts_user_groups_user_id_52b62117 ON public.accounts_user_groups USING btree (user_id);

CREATE INDEX accounts_user_last_organisation_id_7897c0fe ON public.accounts_user USING btree (last_organisation_id);

CREATE INDEX accounts_user_reset_email_due_at_229dafc2 ON public.accounts_user USING btree (reset_email_due_at);

CREATE INDEX accounts_user_shared_email_1a00d20e ON public.accounts_user USING btree (shared_email);

CREATE INDEX accounts_user_shared_email_1a00d20e_like ON public.accounts_user USING btree (shared_email varchar_pattern_ops);

CREATE INDEX accounts_user_user_permissions_permission_id_113bb443 ON public.accounts_user_user_permissions USING btree (permission_id);

CREATE INDEX accounts_user_user_permissions_user_id_e4f0a161 ON public.accounts_user_user_permissions USING btree (user_id);

CREATE INDEX acknowledgements_due ON public.approvals_debt USING btree (due_at) WHERE (acknowledged_at IS NULL);

CREATE INDEX alerting_pages ON public.communications_notice USING btree (silence_after) WHERE (silence_after IS NOT NULL);

CREATE INDEX alerts_by_key ON public.detection_alert USING btree (connection_id, key);

CREATE INDEX alerts_newest_first ON public.detection_alert USING btree (organisation_id, told_at DESC, id DESC);

CREATE INDEX alerts_to_page ON public.detection_alert USING btree (page_due_at) WHERE (page_due_at IS NOT NULL);

CREATE INDEX alerts_to_resume ON public.detection_alert USING btree (resumes_at) WHERE (resumes_at IS NOT NULL);

CREATE INDEX approval_requests_by_state ON public.approvals_question USING btree (organisation_id, state, due_at);

CREATE INDEX approval_title_short_substrings ON public.approvals_question USING gin (public.list_short_substrings(public.fold_search_text((title)::text))) WITH (fastupdate=off);

CREATE INDEX approval_title_trigrams ON public.approvals_question USING gin (public.fold_search_text((title)::text) public.gin_trgm_ops) WITH (fastupdate=off);

CREATE INDEX approvals_breakglass_environment_id_a3f43149 ON public.approvals_breakglass USING btree (environment_id);

CREATE INDEX approvals_breakglass_incident_id_bf0ad8be ON public.approvals_breakglass USING btree (incident_id);

CREATE INDEX approvals_breakglass_person_id_c33fc9a9 ON public.approvals_breakglass USING btree (person_id);

CREATE INDEX approvals_breakglass_reviewed_by_id_f6eb9471 ON public.approvals_breakglass USING btree (reviewed_by_id);

CREATE INDEX approvals_debt_incident_id_af3b0327 ON public.approvals_debt USING btree (incident_id);

CREATE INDEX approvals_debt_person_id_bf835ae0 ON public.approvals_debt USING btree (person_id);

CREATE INDEX approvals_debt_question_id_6b8da4f3 ON public.approvals_debt USING btree (question_id);

CREATE INDEX approvals_question_beforehand_id_25a53f5a ON public.approvals_question USING btree (beforehand_id);

CREATE INDEX approvals_question_break_glass_id_808bbfcb ON public.approvals_question USING btree (break_glass_id);

CREATE INDEX approvals_question_environment_id_35826b06 ON public.approvals_question USING btree (environment_id);

CREATE INDEX approvals_question_incident_id_d176fee9 ON public.approvals_question USING btree (incident_id);

CREATE INDEX approvals_question_joint_id_18b8fcc7 ON public.approvals_question USING btree (joint_id);

CREATE INDEX approvals_question_requester_id_4958aae2 ON public.approvals_question USING btree (requester_id);

CREATE INDEX approvals_question_service_id_9375a860 ON public.approvals_question USING btree (service_id);

CREATE INDEX approvals_rule_environment_id_9e574368 ON public.approvals_rule USING btree (environment_id);

CREATE INDEX approvals_rule_service_id_649c93a3 ON public.approvals_rule USING btree (service_id);

CREATE INDEX approvals_rung_question_id_f5975bc7 ON public.approvals_rung USING btree (question_id);

CREATE INDEX approvals_seat_question_id_8ba32606 ON public.approvals_seat USING btree (question_id);

CREATE INDEX approvals_vote_person_id_862bc349 ON public.approvals_vote USING btree (person_id);

CREATE INDEX approvals_vote_question_id_28435241 ON public.approvals_vote USING btree (question_id);

CREATE INDEX approvals_vote_seat_id_eade3610 ON public.approvals_vote USING btree (seat_id);

CREATE INDEX auth_group_name_a6ea08ec_like ON public.auth_group USING btree (name varchar_pattern_ops);

CREATE INDEX auth_group_permissions_group_id_b120cbf9 ON public.auth_group_permissions USING btree (group_id);

CREATE INDEX auth_group_permissions_permission_id_84c5c92e ON public.auth_group_permissions USING btree (permission_id);

CREATE INDEX auth_permission_content_type_id_2f476e4b ON public.auth_permission USING btree (content_type_id);

CREATE INDEX builds_of_a_commit ON public.deployments_release USING btree (service_id, commit);

CREATE INDEX chat_submissions_due ON public.communications_chatsubmission USING btree (next_attempt_at) WHERE (next_attempt_at IS NOT NULL);

CREATE INDEX checklists_by_rollback ON public.checklists_checklist USING btree (rollback_id);

CREATE INDEX checklists_checklist_incident_id_4bb6cf83 ON public.checklists_checklist USING btree (incident_id);

CREATE INDEX checklists_item_checklist_id_261a418c ON public.checklists_item USING btree (checklist_id);

CREATE INDEX checklists_tick_item_id_833a86e0 ON public.checklists_tick USING btree (item_id);

CREATE INDEX checklists_tick_person_id_ca6698a9 ON public.checklists_tick USING btree (person_id);

CREATE INDEX checks_probe_environment_id_a89f5cb7 ON public.checks_probe USING btree (environment_id);

CREATE INDEX checks_proberound_environment_id_2443ea87 ON public.checks_proberound USING btree (environment_id);

CREATE INDEX communications_chataccount_person_id_eea99ccf ON public.communications_chataccount USING btree (person_id);

CREATE INDEX communications_chatgroup_connection_id_47541ae1 ON public.communications_chatgroup USING btree (connection_id);

CREATE INDEX communications_chatsubmission_connection_id_f48b5ffc ON public.communications_chatsubmission USING btree (connection_id);

CREATE INDEX communications_chatsubmission_person_id_b77be7ac ON public.communications_chatsubmission USING btree (person_id);

CREATE INDEX communications_chosenpart_component_id_689964a8 ON public.communications_chosenpart USING btree (component_id);

CREATE INDEX communications_chosenpart_subscription_id_8c082cb0 ON public.communications_chosenpart USING btree (subscription_id);

CREATE INDEX communications_counterpart_connection_id_1d14114b ON public.communications_counterpart USING btree (connection_id);

CREATE INDEX communications_counterpart_incident_id_d4926098 ON public.communications_counterpart USING btree (incident_id);

CREATE INDEX communications_counterpart_named_by_id_13a8ad82 ON public.communications_counterpart USING btree (named_by_id);

CREATE INDEX communications_dailychecksummary_environment_id_614a62b0 ON public.communications_dailychecksummary USING btree (environment_id);

CREATE INDEX communications_device_person_id_853b3257 ON public.communications_device USING btree (person_id);

CREATE INDEX communications_incidentchannel_connection_id_11be4431 ON public.communications_incidentchannel USING btree (connection_id);

CREATE INDEX communications_incidentchannel_incident_id_20063ebe ON public.communications_incidentchannel USING btree (incident_id);

CREATE INDEX communications_link_author_id_9b356838 ON public.communications_link USING btree (author_id);

CREATE INDEX communications_link_incident_id_c8efc76a ON public.communications_link USING btree (incident_id);

CREATE INDEX communications_maintenance_author_id_e1ee9f3d ON public.communications_maintenance USING btree (author_id);

CREATE INDEX communications_maintenance_window_id_1113de57 ON public.communications_maintenance USING btree (window_id);

CREATE INDEX communications_maintenancepart_component_id_c79d947a ON public.communications_maintenancepart USING btree (component_id);

CREATE INDEX communications_maintenancepart_maintenance_id_8a3cb1c7 ON public.communications_maintenancepart USING btree (maintenance_id);

CREATE INDEX communications_notice_alert_id_384f0c14 ON public.communications_notice USING btree (alert_id);

CREATE INDEX communications_notice_connection_id_cf2a8de9 ON public.communications_notice USING btree (connection_id);

CREATE INDEX communications_notice_device_id_d1b5ddd4 ON public.communications_notice USING btree (device_id);

CREATE INDEX communications_notice_incident_id_106b0ada ON public.communications_notice USING btree (incident_id);

CREATE INDEX communications_notice_page_id_1837a118 ON public.communications_notice USING btree (page_id);

CREATE INDEX communications_notice_person_id_5b4e8b66 ON public.communications_notice USING btree (person_id);

CREATE INDEX communications_notice_question_id_d82ebdf3 ON public.communications_notice USING btree (question_id);

CREATE INDEX communications_notice_route_id_fa8a371e ON public.communications_notice USING btree (route_id);

CREATE INDEX communications_notice_trigger_id_f229ca53 ON public.communications_notice USING btree (trigger_id);

CREATE INDEX communications_notice_update_id_db997804 ON public.communications_notice USING btree (update_id);

CREATE INDEX communications_notifiedrecipient_incident_id_69f1c48b ON public.communications_notifiedrecipient USING btree (incident_id);

CREATE INDEX communications_notifiedrecipient_maintenance_id_a1a79379 ON public.communications_notifiedrecipient USING btree (maintenance_id);

CREATE INDEX communications_notifiedrecipient_route_id_a4a25d92 ON public.communications_notifiedrecipient USING btree (route_id);

CREATE INDEX communications_notifiedrecipient_subscription_id_aef65982 ON public.communications_notifiedrecipient USING btree (subscription_id);

CREATE INDEX communications_page_acknowledged_by_id_187be954 ON public.communications_page USING btree (acknowledged_by_id);

CREATE INDEX communications_page_alert_id_7540d8b9 ON public.communications_page USING btree (alert_id);

CREATE INDEX communications_page_environment_id_53fe2091 ON public.communications_page USING btree (environment_id);

CREATE INDEX communications_page_failure_id_200d7680 ON public.communications_page USING btree (failure_id);

CREATE INDEX communications_page_incident_id_60c97d4f ON public.communications_page USING btree (incident_id);

CREATE INDEX communications_page_sender_id_29d81464 ON public.communications_page USING btree (sender_id);

CREATE INDEX communications_page_target_person_id_f98734c5 ON public.communications_page USING btree (target_person_id);

CREATE INDEX communications_page_target_role_id_12e44a7f ON public.communications_page USING btree (target_role_id);

CREATE INDEX communications_publicsilence_person_id_1c81e451 ON public.communications_publicsilence USING btree (person_id);

CREATE INDEX communications_route_client_id_ab6d14b3 ON public.communications_route USING btree (client_id);

CREATE INDEX communications_route_connection_id_60dd4925 ON public.communications_route USING btree (connection_id);

CREATE INDEX communications_route_service_id_9f6940d6 ON public.communications_route USING btree (service_id);

CREATE INDEX communications_statuspage_mail_id_e416912c ON public.communications_statuspage USING btree (mail_id);

CREATE INDEX communications_subscription_incident_id_6071603a ON public.communications_subscription USING btree (incident_id);

CREATE INDEX communications_subscription_link_id_e9b84543 ON public.communications_subscription USING btree (link_id);

CREATE INDEX communications_subscription_person_id_d860143c ON public.communications_subscription USING btree (person_id);

CREATE INDEX communications_update_author_id_9f41f667 ON public.communications_update USING btree (author_id);

CREATE INDEX communications_update_incident_id_8f12c499 ON public.communications_update USING btree (incident_id);

CREATE INDEX communications_waitingmaintenance_author_id_4ef86653 ON public.communications_waitingmaintenance USING btree (author_id);

CREATE INDEX communications_waitingmaintenance_maintenance_id_681aaed2 ON public.communications_waitingmaintenance USING btree (maintenance_id);

CREATE INDEX communications_waitingupdate_author_id_b2a3d2d7 ON public.communications_waitingupdate USING btree (author_id);

CREATE INDEX communications_waitingupdate_corrects_id_7802b9c2 ON public.communications_waitingupdate USING btree (corrects_id);

CREATE INDEX communications_waitingupdate_incident_id_4f261753 ON public.communications_waitingupdate USING btree (incident_id);

CREATE INDEX comparisons_due ON public.rollbacks_comparison USING btree (next_attempt_at) WHERE (next_attempt_at IS NOT NULL);

CREATE INDEX conditions_by_end ON public.health_condition USING btree (environment_id, until);

CREATE INDEX databases_schemabaseline_candidate_id_fd811260 ON public.databases_schemabaseline USING btree (candidate_id);

CREATE INDEX databases_schemabaseline_environment_id_c6bad85a ON public.databases_schemabaseline USING btree (environment_id);

CREATE INDEX databases_schemabaseline_snapshot_id_281256b6 ON public.databases_schemabaseline USING btree (snapshot_id);

CREATE INDEX databases_schemacomparison_present_id_23735461 ON public.databases_schemacomparison USING btree (present_id);

CREATE INDEX databases_schemaexemption_created_by_id_b81784f5 ON public.databases_schemaexemption USING btree (created_by_id);

CREATE INDEX databases_schemaexemption_deployment_id_01998b1a ON public.databases_schemaexemption USING btree (deployment_id);

CREATE INDEX databases_schemaexemption_environment_id_487cb447 ON public.databases_schemaexemption USING btree (environment_id);

CREATE INDEX databases_schemasource_next_read_at_d610b7ec ON public.databases_schemasource USING btree (next_read_at);

CREATE INDEX databases_schemasource_snapshot_id_75915ebe ON public.databases_schemasource USING btree (snapshot_id);

CREATE INDEX deployment_version_trigrams ON public.deployments_deployment USING gin (public.fold_search_text((version)::text) public.gin_trgm_ops) WITH (fastupdate=off);

CREATE INDEX deployments_dependency_own_id_008b9227 ON public.deployments_dependency USING btree (own_id);

CREATE INDEX deployments_dependency_service_id_1901b980 ON public.deployments_dependency USING btree (service_id);

CREATE INDEX deployments_deployment_environment_id_99b722b1 ON public.deployments_deployment USING btree (environment_id);

CREATE INDEX deployments_deployment_next_image_check_at_58643eb6 ON public.deployments_deployment USING btree (next_image_check_at);

CREATE INDEX deployments_deployment_playbook_f6b58e5b ON public.deployments_deployment USING btree (playbook);

CREATE INDEX deployments_deployment_playbook_f6b58e5b_like ON public.deployments_deployment USING btree (playbook varchar_pattern_ops);

CREATE INDEX deployments_deployment_release_id_99857a9e ON public.deployments_deployment USING btree (release_id);

CREATE INDEX deployments_deployment_rolled_back_to_id_0476bf5a ON public.deployments_deployment USING btree (rolled_back_to_id);

CREATE INDEX deployments_deployment_service_id_8f473d91 ON public.deployments_deployment USING btree (service_id);

CREATE INDEX deployments_environment_desired_id_b3c4ab42 ON public.deployments_environment USING btree (desired_id);

CREATE INDEX deployments_environment_live_id_1e0375b9 ON public.deployments_environment USING btree (live_id);

CREATE INDEX deployments_environment_name_68aadd4e ON public.deployments_environment USING btree (name);

CREATE INDEX deployments_environment_name_68aadd4e_like ON public.deployments_environment USING btree (name varchar_pattern_ops);

CREATE INDEX deployments_environment_requires_verification_in_id_bd5eb38c ON public.deployments_environment USING btree (requires_verification_in_id);

CREATE INDEX deployments_environment_service_id_c672668f ON public.deployments_environment USING btree (service_id);

CREATE INDEX deployments_environmentconnection_connection_id_b6a47884 ON public.deployments_environmentconnection USING btree (connection_id);

CREATE INDEX deployments_environmentconnection_environment_id_cc62a1c4 ON public.deployments_environmentconnection USING btree (environment_id);

CREATE INDEX deployments_freeze_created_by_id_46a1e583 ON public.deployments_freeze USING btree (created_by_id);

CREATE INDEX deployments_freeze_environment_id_0e6bfbc0 ON public.deployments_freeze USING btree (environment_id);

CREATE INDEX deployments_freeze_lifted_by_id_736d1004 ON public.deployments_freeze USING btree (lifted_by_id);

CREATE INDEX deployments_freeze_question_id_36b76ec1 ON public.deployments_freeze USING btree (question_id);

CREATE INDEX deployments_freeze_service_id_b86a7c49 ON public.deployments_freeze USING btree (service_id);

CREATE INDEX deployments_liveperiod_deployment_id_5ab7791b ON public.deployments_liveperiod USING btree (deployment_id);

CREATE INDEX deployments_newest_first ON public.deployments_deployment USING btree (environment_id, deployed_at DESC);

CREATE INDEX deployments_occupancy_environment_id_e30678cc ON public.deployments_occupancy USING btree (environment_id);

CREATE INDEX deployments_occupancy_person_id_ee7c1e93 ON public.deployments_occupancy USING btree (person_id);

CREATE INDEX deployments_part_service_id_6bd2df51 ON public.deployments_part USING btree (service_id);

CREATE INDEX deployments_pin_deployment_id_56329073 ON public.deployments_pin USING btree (deployment_id);

CREATE INDEX deployments_pin_environment_id_2ad363d5 ON public.deployments_pin USING btree (environment_id);

CREATE INDEX deployments_productionplace_connection_id_665f3483 ON public.deployments_productionplace USING btree (connection_id);

CREATE INDEX deployments_productionplace_environment_id_de1550e2 ON public.deployments_productionplace USING btree (environment_id);

CREATE INDEX deployments_productionplace_released_by_id_11355ec3 ON public.deployments_productionplace USING btree (released_by_id);

CREATE INDEX deployments_registryimage_connection_id_4efcbad6 ON public.deployments_registryimage USING btree (connection_id);

CREATE INDEX deployments_release_service_id_bf4002d1 ON public.deployments_release USING btree (service_id);

CREATE INDEX deployments_releasewindow_created_by_id_2a84b9f9 ON public.deployments_releasewindow USING btree (created_by_id);

CREATE INDEX deployments_releasewindow_environment_id_52424a6b ON public.deployments_releasewindow USING btree (environment_id);

CREATE INDEX deployments_service_slug_6f89c844 ON public.deployments_service USING btree (slug);

CREATE INDEX deployments_service_slug_6f89c844_like ON public.deployments_service USING btree (slug varchar_pattern_ops);

CREATE INDEX deployments_to_link ON public.deployments_deployment USING btree (service_id) WHERE (NOT is_linked);

CREATE INDEX deployments_to_verify ON public.deployments_deployment USING btree (environment_id) WHERE ((verification_state)::text = 'pending'::text);

CREATE INDEX detection_alarm_judged_by_id_1934235e ON public.detection_alarm USING btree (judged_by_id);

CREATE INDEX detection_alert_connection_id_a2711cb9 ON public.detection_alert USING btree (connection_id);

CREATE INDEX detection_alert_environment_id_e3823b7c ON public.detection_alert USING btree (environment_id);

CREATE INDEX detection_alert_incident_id_fb664675 ON public.detection_alert USING btree (incident_id);

CREATE INDEX detection_alert_rule_id_9e0ae82b ON public.detection_alert USING btree (rule_id);

CREATE INDEX detection_alertrule_connection_id_c14b3261 ON public.detection_alertrule USING btree (connection_id);

CREATE INDEX detection_alertrule_created_by_id_fd307d88 ON public.detection_alertrule USING btree (created_by_id);

CREATE INDEX detection_alertrule_environment_id_9ffad951 ON public.detection_alertrule USING btree (environment_id);

CREATE INDEX detection_failure_environment_id_d35ad32f ON public.detection_failure USING btree (environment_id);

CREATE INDEX detection_pagerequest_alert_id_08c4913f ON public.detection_pagerequest USING btree (alert_id);

CREATE INDEX detection_pagerequest_environment_id_0c90096b ON public.detection_pagerequest USING btree (environment_id);

CREATE INDEX detection_pagerequest_incident_id_8eb27ecc ON public.detection_pagerequest USING btree (incident_id);

CREATE INDEX detection_proposal_agreement_id_c3d9e8ab ON public.detection_proposal USING btree (agreement_id);

CREATE INDEX detection_proposal_release_id_98c6472a ON public.detection_proposal USING btree (release_id);

CREATE INDEX detection_proposal_watch_id_108e633d ON public.detection_proposal USING btree (watch_id);

CREATE INDEX detection_releaseobservation_live_period_id_026e3397 ON public.detection_releaseobservation USING btree (live_period_id);

CREATE INDEX detection_standingagreement_revision_id_53cec475 ON public.detection_standingagreement USING btree (revision_id);

CREATE INDEX detection_standingagreement_watch_id_64da8124 ON public.detection_standingagreement USING btree (watch_id);

CREATE INDEX detection_userreport_environment_id_f2ebed39 ON public.detection_userreport USING btree (environment_id);

CREATE INDEX detection_userreport_incident_id_70b90ccf ON public.detection_userreport USING btree (incident_id);

CREATE INDEX detection_userreport_taken_by_id_14fa417f ON public.detection_userreport USING btree (taken_by_id);

CREATE INDEX detection_verificationsample_observation_id_8e8c7f51 ON public.detection_verificationsample USING btree (observation_id);

CREATE INDEX detection_watch_environment_id_398af9e7 ON public.detection_watch USING btree (environment_id);

CREATE INDEX detection_watch_person_id_fc2b3d49 ON public.detection_watch USING btree (person_id);

CREATE INDEX detection_watch_playbook_id_f689cc6b ON public.detection_watch USING btree (playbook_id);

CREATE INDEX detections_by_time ON public.detection_alarm USING btree (organisation_id, raised_at);

CREATE INDEX django_session_expire_date_a5c62663 ON public.django_session USING btree (expire_date);

CREATE INDEX django_session_session_key_c0390e0f_like ON public.django_session USING btree (session_key varchar_pattern_ops);

CREATE INDEX drills_calendar_author_id_c3a079fb ON public.drills_calendar USING btree (author_id);

CREATE INDEX drills_drill_environment_id_a459d940 ON public.drills_drill USING btree (environment_id);

CREATE INDEX drills_drill_leader_id_eef1161e ON public.drills_drill USING btree (leader_id);

CREATE INDEX drills_drill_playbook_id_3c0a69dd ON public.drills_drill USING btree (playbook_id);

CREATE INDEX drills_drill_schedule_id_235a145b ON public.drills_drill USING btree (schedule_id);

CREATE INDEX drills_drillschedule_environment_id_c18ade98 ON public.drills_drillschedule USING btree (environment_id);

CREATE INDEX drills_drillschedule_playbook_id_caafa043 ON public.drills_drillschedule USING btree (playbook_id);

CREATE INDEX escalation_levels_due ON public.approvals_rung USING btree (at) WHERE (reached_at IS NULL);

CREATE INDEX events_of_a_subject ON public.timeline_event USING btree (organisation_id, subject_kind, subject_id, seq);

CREATE INDEX events_of_a_transaction ON public.timeline_event USING btree (transaction);

CREATE INDEX events_of_an_incident ON public.timeline_event USING btree (incident_id, seq);

CREATE INDEX guardian_gr_content_ae6aec_idx ON public.guardian_groupobjectpermission USING btree (content_type_id, object_pk);

CREATE INDEX guardian_gr_group_i_9e7d12_idx ON public.guardian_groupobjectpermission USING btree (group_id, content_type_id, object_pk);

CREATE INDEX guardian_gr_permiss_83545c_idx ON public.guardian_groupobjectpermission USING btree (permission_id, group_id, content_type_id, object_pk);

CREATE INDEX guardian_groupobjectpermission_content_type_id_7ade36b8 ON public.guardian_groupobjectpermission USING btree (content_type_id);

CREATE INDEX guardian_groupobjectpermission_group_id_4bbbfb62 ON public.guardian_groupobjectpermission USING btree (group_id);

CREATE INDEX guardian_groupobjectpermission_permission_id_36572738 ON public.guardian_groupobjectpermission USING btree (permission_id);

CREATE INDEX guardian_us_content_179ed2_idx ON public.guardian_userobjectpermission USING btree (content_type_id, object_pk);

CREATE INDEX guardian_us_permiss_e5749c_idx ON public.guardian_userobjectpermission USING btree (permission_id, user_id, content_type_id, object_pk);

CREATE INDEX guardian_us_user_id_8eae14_idx ON public.guardian_userobjectpermission USING btree (user_id, content_type_id, object_pk);

CREATE INDEX guardian_userobjectpermission_content_type_id_2e892405 ON public.guardian_userobjectpermission USING btree (content_type_id);

CREATE INDEX guardian_userobjectpermission_permission_id_71807bfc ON public.guardian_userobjectpermission USING btree (permission_id);

CREATE INDEX guardian_userobjectpermission_user_id_d5c1e964 ON public.guardian_userobjectpermission USING btree (user_id);

CREATE INDEX health_condition_environment_id_fd6398f7 ON public.health_condition USING btree (environment_id);

CREATE INDEX health_condition_live_period_id_b64c9e5c ON public.health_condition USING btree (live_period_id);

CREATE INDEX health_knownpage_deployment_id_f5fbb1b8 ON public.health_knownpage USING btree (deployment_id);

CREATE INDEX health_knownpage_environment_id_26dfe951 ON public.health_knownpage USING btree (environment_id);

CREATE INDEX health_smoketest_live_period_id_c94ab279 ON public.health_smoketest USING btree (live_period_id);

CREATE INDEX health_unrecognisedpage_environment_id_f6e77806 ON public.health_unrecognisedpage USING btree (environment_id);

CREATE INDEX incident_channels_due ON public.communications_incidentchannel USING btree (next_attempt_at) WHERE (next_attempt_at IS NOT NULL);

CREATE INDEX incidents_affected_client_id_594eedbe ON public.incidents_affected USING btree (client_id);

CREATE INDEX incidents_affected_incident_id_b1cf5b29 ON public.incidents_affected USING btree (incident_id);

CREATE INDEX incidents_affected_part_id_f2ff3884 ON public.incidents_affected USING btree (part_id);

CREATE INDEX incidents_affectedenvironment_environment_id_49847327 ON public.incidents_affectedenvironment USING btree (environment_id);

CREATE INDEX incidents_affectedenvironment_incident_id_f79c6065 ON public.incidents_affectedenvironment USING btree (incident_id);

CREATE INDEX incidents_attachment_note_id_b61056bd ON public.incidents_attachment USING btree (note_id);

CREATE INDEX incidents_incident_commander_id_78bc5c2e ON public.incidents_incident USING btree (commander_id);

CREATE INDEX incidents_incident_declared_by_id_df2912d8 ON public.incidents_incident USING btree (declared_by_id);

CREATE INDEX incidents_incident_environment_id_59b97505 ON public.incidents_incident USING btree (environment_id);

CREATE INDEX incidents_incident_merged_into_id_75509a6d ON public.incidents_incident USING btree (merged_into_id);

CREATE INDEX incidents_incident_service_id_a8801d6e ON public.incidents_incident USING btree (service_id);

CREATE INDEX incidents_incident_suspect_id_1bb37eef ON public.incidents_incident USING btree (suspect_id);

CREATE INDEX incidents_newest_first ON public.incidents_incident USING btree (organisation_id, declared_at DESC, id DESC);

CREATE INDEX incidents_note_author_id_a7519d4a ON public.incidents_note USING btree (author_id);

CREATE INDEX incidents_note_incident_id_55e12012 ON public.incidents_note USING btree (incident_id);

CREATE INDEX incidents_retainedassessment_changed_by_id_e7fce8dc ON public.incidents_retainedassessment USING btree (changed_by_id);

CREATE INDEX incidents_retainedassessment_environment_id_ed7ee737 ON public.incidents_retainedassessment USING btree (environment_id);

CREATE INDEX incidents_retainedassessment_incident_id_8b47d65e ON public.incidents_retainedassessment USING btree (incident_id);

CREATE INDEX incidents_searchdocument_incident_id_0904df15 ON public.incidents_searchdocument USING btree (incident_id);

CREATE INDEX incidents_searchdocument_survivor_id_2f8812d0 ON public.incidents_searchdocument USING btree (survivor_id);

CREATE INDEX live_messages_due ON public.communications_livingnotice USING btree (look_at) WHERE (look_at IS NOT NULL);

CREATE INDEX live_periods_newest_first ON public.deployments_liveperiod USING btree (environment_id, started_at DESC);

CREATE INDEX maintenance_to_announce ON public.communications_maintenance USING btree (created_at) WHERE (NOT (told_revision = revision));

CREATE INDEX mfa_authenticator_user_id_0c3a50c0 ON public.mfa_authenticator USING btree (user_id);

CREATE INDEX notifications_by_person ON public.communications_notice USING btree (person_id, created_at) WHERE (person_id IS NOT NULL);

CREATE INDEX notifications_channelfailure_connection_id_6abb99b9 ON public.notifications_channelfailure USING btree (connection_id);

CREATE INDEX notifications_channelfailure_device_id_2b2917ea ON public.notifications_channelfailure USING btree (device_id);

CREATE INDEX notifications_channelfailure_person_id_229a4332 ON public.notifications_channelfailure USING btree (person_id);

CREATE INDEX notifications_due ON public.communications_notice USING btree (next_attempt_at) WHERE ((state)::text = ANY ((ARRAY['waiting'::character varying, 'sending'::character varying])::text[]));

CREATE INDEX observations_to_retry ON public.detection_releaseobservation USING btree (retry_at) WHERE (retry_at IS NOT NULL);

CREATE INDEX observations_to_review ON public.detection_releaseobservation USING btree (review_at) WHERE (review_at IS NOT NULL);

CREATE UNIQUE INDEX one_account_per_address ON public.accounts_user USING btree (lower((email)::text));

CREATE UNIQUE INDEX one_active_device_per_endpoint ON public.communications_device USING btree (organisation_id, endpoint) WHERE (ended_at IS NULL);

CREATE UNIQUE INDEX one_active_link_per_chat_account ON public.communications_chataccount USING btree (organisation_id, signer, team, account) WHERE (ended_at IS NULL);

CREATE UNIQUE INDEX one_active_pre_approval_per_watch ON public.detection_standingagreement USING btree (organisation_id, watch_id, is_pending_renewal) WHERE (ended_at IS NULL);

CREATE UNIQUE INDEX one_active_reservation_per_environment ON public.deployments_occupancy USING btree (environment_id) WHERE (released_at IS NULL);

CREATE UNIQUE INDEX one_active_rollback_per_environment ON public.rollbacks_rollback USING btree (organisation_id, environment_id) WHERE (((state)::text = ANY ((ARRAY['cancelling'::character varying, 'needs_operator'::character varying, 'paused'::character varying, 'running'::character varying])::text[])) OR (reserved AND ((state)::text = 'queued'::text)));

CREATE UNIQUE INDEX one_active_rule_per_name ON public.approvals_rule USING btree (organisation_id, name) WHERE (active OR (NOT ((awaited_role)::text = ''::text)));

CREATE UNIQUE INDEX one_active_runner_per_name ON public.providers_runner USING btree (organisation_id, name) WHERE (revoked_at IS NULL);

CREATE UNIQUE INDEX one_applied_attempt_per_step_part ON public.rollbacks_attempt USING btree (step_id, kind, part) WHERE ((state)::text = ANY ((ARRAY['succeeded'::character varying, 'reconciled_applied'::character varying])::text[]));

CREATE UNIQUE INDEX one_automatic_start_per_release ON public.detection_proposal USING btree (organisation_id, release_id) WHERE ((NOT is_repeat_start) AND (agreement_id IS NOT NULL));

CREATE UNIQUE INDEX one_firing_alert_per_key ON public.detection_alert USING btree (organisation_id, connection_id, key) WHERE (ended_at IS NULL);

CREATE UNIQUE INDEX one_group_per_environment ON public.rollbacks_rollback USING btree (organisation_id, environment_id) WHERE ((group_id IS NOT NULL) AND (NOT ((state)::text = ANY ((ARRAY['cancelled'::character varying, 'expired'::character varying, 'failed'::character varying, 'rejected'::character varying, 'succeeded'::character varying, 'superseded'::character varying])::text[]))));

CREATE UNIQUE INDEX one_mutating_job_per_attempt ON public.providers_runnerjob USING btree (organisation_id, attempt_id, operation) WHERE ((NOT read_only) AND (NOT ((kind)::text = 'http'::text)));

CREATE UNIQUE INDEX one_notification_per_reason_person_and_channel ON public.communications_notice USING btree (organisation_id, reason, person_id, way, device_id) NULLS NOT DISTINCT WHERE (connection_id IS NULL);

CREATE UNIQUE INDEX one_open_approval_request_per_step ON public.approvals_question USING btree (organisation_id, subject_id) WHERE (((state)::text = 'open'::text) AND ((subject_kind)::text = 'step'::text) AND ((kind)::text = ANY ((ARRAY['rollback.step'::character varying, 'hotfix.gate'::character varying])::text[])));

CREATE UNIQUE INDEX one_open_attempt ON public.rollbacks_attempt USING btree (rollback_id) WHERE ((state)::text = ANY ((ARRAY['in_flight'::character varying, 'ambiguous'::character varying])::text[]));

CREATE UNIQUE INDEX one_open_condition_per_subject ON public.health_condition USING btree (organisation_id, environment_id, kind, subject) WHERE (until IS NULL);

CREATE UNIQUE INDEX one_open_drill_per_playbook ON public.drills_drill USING btree (organisation_id, playbook_id) WHERE ((schedule_id IS NULL) AND ((state)::text = ANY ((ARRAY['planned'::character varying, 'under_way'::character varying])::text[])));

CREATE UNIQUE INDEX one_open_failure_per_environment ON public.detection_failure USING btree (organisation_id, environment_id) WHERE (ended_at IS NULL);

CREATE UNIQUE INDEX one_open_live_period_per_environment ON public.deployments_liveperiod USING btree (environment_id) WHERE (ended_at IS NULL);

CREATE UNIQUE INDEX one_open_observation_per_live_period ON public.detection_releaseobservation USING btree (live_period_id) WHERE (finished_at IS NULL);

CREATE UNIQUE INDEX one_person_per_address ON public.accounts_person USING btree (organisation_id, lower((email)::text));

CREATE UNIQUE INDEX one_pin_per_environment ON public.deployments_pin USING btree (environment_id) WHERE (lifted_at IS NULL);

CREATE UNIQUE INDEX one_proposal_per_watch_and_release ON public.detection_proposal USING btree (organisation_id, watch_id, release_id) WHERE (NOT is_repeat_proposal);

CREATE UNIQUE INDEX one_release_per_identity ON public.deployments_release USING btree (service_id, key) WHERE (key IS NOT NULL);

CREATE UNIQUE INDEX one_route_per_name ON public.communications_route USING btree (organisation_id, name) WHERE (retired_at IS NULL);

CREATE UNIQUE INDEX one_scim_group_per_name ON public.accounts_scimgroup USING btree (organisation_id, lower((name)::text));

CREATE UNIQUE INDEX one_scim_user_per_external_id ON public.accounts_scimuser USING btree (organisation_id, md5(external_id));

CREATE UNIQUE INDEX one_scim_user_per_name ON public.accounts_scimuser USING btree (organisation_id, lower((user_name)::text));

CREATE UNIQUE INDEX one_standing_subscription_per_person ON public.communications_subscription USING btree (organisation_id, person_id) WHERE (incident_id IS NULL);

CREATE UNIQUE INDEX one_subscription_per_address ON public.communications_subscription USING btree (organisation_id, address, incident_id) NULLS NOT DISTINCT WHERE ((person_id IS NULL) OR (incident_id IS NOT NULL));

CREATE UNIQUE INDEX one_vote_per_approver_slot ON public.approvals_vote USING btree (question_id, seat_id) WHERE (withdrawn_at IS NULL);

CREATE UNIQUE INDEX one_vote_per_person ON public.approvals_vote USING btree (question_id, person_id) WHERE (withdrawn_at IS NULL);

CREATE UNIQUE INDEX one_watch_per_playbook_and_environment ON public.detection_watch USING btree (organisation_id, playbook_id, environment_id) WHERE (ended_at IS NULL);

CREATE INDEX open_pager_triggers ON public.communications_notice USING btree (incident_id) WHERE (((pager_state)::text = ANY ((ARRAY['triggered'::character varying, 'acknowledged'::character varying])::text[])) AND (trigger_id IS NULL));

CREATE INDEX open_runner_jobs ON public.providers_runnerjob USING btree (runner_id) WHERE (collected_at IS NULL);

CREATE INDEX pending_start_notices ON public.status_pages_startnotice USING btree (due_at) WHERE (due_at IS NOT NULL);

CREATE INDEX pending_webhook_deliveries ON public.webhooks_webhookdelivery USING btree (endpoint_id, next_attempt_at) WHERE (next_attempt_at IS NOT NULL);

CREATE INDEX playbooks_document_created_by_id_ca174aca ON public.playbooks_document USING btree (created_by_id);

CREATE INDEX playbooks_gitsource_pushed_by_id_e02a1ff5 ON public.playbooks_gitsource USING btree (pushed_by_id);

CREATE INDEX playbooks_playbook_published_id_e29d9e3f ON public.playbooks_playbook USING btree (published_id);

CREATE INDEX playbooks_playbook_retired_by_id_70bacac3 ON public.playbooks_playbook USING btree (retired_by_id);

CREATE INDEX playbooks_playbook_slug_17cead53 ON public.playbooks_playbook USING btree (slug);

CREATE INDEX playbooks_playbook_slug_17cead53_like ON public.playbooks_playbook USING btree (slug varchar_pattern_ops);

CREATE INDEX playbooks_revision_based_on_id_d63f934b ON public.playbooks_revision USING btree (based_on_id);

CREATE INDEX playbooks_revision_created_by_id_f919162b ON public.playbooks_revision USING btree (created_by_id);

CREATE INDEX playbooks_revision_document_id_b21c79f5 ON public.playbooks_revision USING btree (document_id);

CREATE INDEX playbooks_revision_playbook_id_21af53dc ON public.playbooks_revision USING btree (playbook_id);

CREATE INDEX playbooks_revision_published_by_id_2d8e0fd7 ON public.playbooks_revision USING btree (published_by_id);

CREATE INDEX playbooks_unsaved_person_id_4525a7be ON public.playbooks_unsaved USING btree (person_id);

CREATE INDEX playbooks_unsaved_playbook_id_b8483fd6 ON public.playbooks_unsaved USING btree (playbook_id);

CREATE INDEX postmortems_postmortem_requested_reviewer_id_53074981 ON public.postmortems_postmortem USING btree (requested_reviewer_id);

CREATE INDEX postmortems_postmortem_reviewer_id_ea0a03e4 ON public.postmortems_postmortem USING btree (reviewer_id);

CREATE INDEX postmortems_wording_author_id_81ab08ec ON public.postmortems_wording USING btree (author_id);

CREATE INDEX postmortems_wording_copy_base_id_26efa8e8 ON public.postmortems_wording_copy USING btree (base_id);

CREATE INDEX probe_rounds_newest_first ON public.checks_proberound USING btree (environment_id, at DESC);

CREATE INDEX probes_due ON public.checks_probe USING btree (next_at);

CREATE INDEX problems_to_notify ON public.readiness_problem USING btree (organisation_id) WHERE needs_notification;

CREATE INDEX providers_connection_created_by_id_c939077a ON public.providers_connection USING btree (created_by_id);

CREATE INDEX providers_connection_provider_7976d1a6 ON public.providers_connection USING btree (provider);

CREATE INDEX providers_connection_provider_7976d1a6_like ON public.providers_connection USING btree (provider varchar_pattern_ops);

CREATE INDEX providers_connection_runner_id_9d6ac677 ON public.providers_connection USING btree (runner_id);

CREATE INDEX providers_delivery_connection_id_0a31a8bc ON public.providers_delivery USING btree (connection_id);

CREATE INDEX providers_receipt_connection_id_331c355f ON public.providers_receipt USING btree (connection_id);

CREATE INDEX providers_rejecteddelivery_connection_id_9908893e ON public.providers_rejecteddelivery USING btree (connection_id);

CREATE INDEX providers_runner_enrolment_token_hash_f3d8f7a9_like ON public.providers_runner USING btree (enrolment_token_hash varchar_pattern_ops);

CREATE INDEX providers_runner_token_hash_20a75c05_like ON public.providers_runner USING btree (token_hash varchar_pattern_ops);

CREATE INDEX providers_runner_token_issued_by_id_faf56e39 ON public.providers_runner USING btree (token_issued_by_id);

CREATE INDEX providers_runnerjob_attempt_id_03f14c41 ON public.providers_runnerjob USING btree (attempt_id);

CREATE INDEX providers_runnerjob_attempt_id_03f14c41_like ON public.providers_runnerjob USING btree (attempt_id varchar_pattern_ops);

CREATE INDEX providers_runnerjob_connection_id_e7e207a6 ON public.providers_runnerjob USING btree (connection_id);

CREATE INDEX providers_runnerjob_runner_id_c95f49a7 ON public.providers_runnerjob USING btree (runner_id);

CREATE INDEX public_events ON public.timeline_event USING btree (organisation_id, seq) WHERE (NOT ((visibility)::text = 'internal'::text));

CREATE INDEX readiness_checks_due ON public.readiness_environmentreadiness USING btree (due_at);

CREATE INDEX readiness_gateoverride_environment_id_8ba1db8d ON public.readiness_gateoverride USING btree (environment_id);

CREATE INDEX readiness_problem_environment_id_f8c7e8f6 ON public.readiness_problem USING btree (environment_id);

CREATE INDEX recalled_notes ON public.incidents_note USING btree (incident_id, occurred_at) WHERE recalled;

CREATE INDEX registries_backing_off ON public.deployments_registryimage USING btree (organisation_id, registry) WHERE (retry_at IS NOT NULL);

CREATE INDEX releases_by_commit ON public.deployments_deployment USING btree (organisation_id, commit COLLATE "C");

CREATE INDEX releases_by_version ON public.deployments_deployment USING btree (organisation_id, version COLLATE "C");

CREATE INDEX releases_newest_first ON public.deployments_deployment USING btree (organisation_id, deployed_at DESC, id DESC);

CREATE INDEX renamed_environments ON public.deployments_environment USING btree (service_id) WHERE (former_names <> '{}'::character varying[]);

CREATE INDEX renamed_services ON public.deployments_service USING btree (organisation_id) WHERE (former_slugs <> '{}'::character varying[]);

CREATE INDEX responses_due ON public.detection_environmentresponse USING btree (next_check_at);

CREATE INDEX rollbacks_attempt_rollback_id_767b8f6f ON public.rollbacks_attempt USING btree (rollback_id);

CREATE INDEX rollbacks_attemptevidence_attempt_id_0f5b4625 ON public.rollbacks_attemptevidence USING btree (attempt_id);

CREATE INDEX rollbacks_being_assessed ON public.rollbacks_rollback USING btree (approved_at) WHERE is_being_assessed;

CREATE INDEX rollbacks_comparison_environment_id_51e2c3d7 ON public.rollbacks_comparison USING btree (environment_id);

CREATE INDEX rollbacks_due ON public.rollbacks_rollback USING btree (wake_at) WHERE ((state)::text = ANY ((ARRAY['cancelling'::character varying, 'needs_operator'::character varying, 'paused'::character varying, 'queued'::character varying, 'running'::character varying])::text[]));

CREATE INDEX rollbacks_last_approved_first ON public.rollbacks_rollback USING btree (organisation_id, approved_at DESC, id DESC);

CREATE INDEX rollbacks_newest_first ON public.rollbacks_rollback USING btree (organisation_id, proposed_at DESC, id DESC);

CREATE INDEX rollbacks_rollback_environment_id_5cc6ef45 ON public.rollbacks_rollback USING btree (environment_id);

CREATE INDEX rollbacks_rollback_group_id_3682d5bb ON public.rollbacks_rollback USING btree (group_id);

CREATE INDEX rollbacks_rollback_incident_id_24d8c7e0 ON public.rollbacks_rollback USING btree (incident_id);

CREATE INDEX rollbacks_rollback_plan_id_e7b97f54 ON public.rollbacks_rollback USING btree (plan_id);

CREATE INDEX rollbacks_rollback_previous_id_fa858099 ON public.rollbacks_rollback USING btree (previous_id);

CREATE INDEX rollbacks_rollback_question_id_95d04d3e ON public.rollbacks_rollback USING btree (question_id);

CREATE INDEX rollbacks_rollback_requester_id_f5e3a29d ON public.rollbacks_rollback USING btree (requester_id);

CREATE INDEX rollbacks_rollback_revision_id_7a4c84e5 ON public.rollbacks_rollback USING btree (revision_id);

CREATE INDEX rollbacks_rollback_service_id_12d55f88 ON public.rollbacks_rollback USING btree (service_id);

CREATE INDEX rollbacks_rollback_target_id_96dcd9fa ON public.rollbacks_rollback USING btree (target_id);

CREATE INDEX rollbacks_rollbackgroup_incident_id_bf918b62 ON public.rollbacks_rollbackgroup USING btree (incident_id);

CREATE INDEX rollbacks_rollbackgroup_joint_approval_id_9bff397f ON public.rollbacks_rollbackgroup USING btree (joint_approval_id);

CREATE INDEX rollbacks_rollbackgroup_requester_id_a1fb154e ON public.rollbacks_rollbackgroup USING btree (requester_id);

CREATE INDEX rollbacks_rowcount_environment_id_4a3f51e0 ON public.rollbacks_rowcount USING btree (environment_id);

CREATE INDEX rollbacks_step_question_id_860523fa ON public.rollbacks_step USING btree (question_id);

CREATE INDEX rollbacks_worker_owner_af2bfd66_like ON public.rollbacks_worker USING btree (owner varchar_pattern_ops);

CREATE INDEX row_counts_newest_first ON public.rollbacks_rowcount USING btree (environment_id, question, counted_at DESC);

CREATE INDEX search_short_substrings ON public.incidents_searchdocument USING gin (public.list_short_substrings(normalised_text)) WITH (fastupdate=off);

CREATE INDEX search_title_trigrams ON public.incidents_searchdocument USING gin (normalised_text public.gin_trgm_ops) WITH (fastupdate=off) WHERE ((kind)::text = 'title'::text);

CREATE INDEX search_title_words ON public.incidents_searchdocument USING gin (vector) WITH (fastupdate=off) WHERE ((kind)::text = 'title'::text);

CREATE INDEX search_trigrams ON public.incidents_searchdocument USING gin (normalised_text public.gin_trgm_ops) WITH (fastupdate=off);

CREATE INDEX search_words ON public.incidents_searchdocument USING gin (vector) WITH (fastupdate=off);

CREATE INDEX service_releases_newest_first ON public.deployments_release USING btree (service_id, first_deployed_at DESC, id DESC);

CREATE INDEX socialaccount_socialaccount_user_id_8146e70c ON public.socialaccount_socialaccount USING btree (user_id);

CREATE INDEX socialaccount_socialtoken_account_id_951f210e ON public.socialaccount_socialtoken USING btree (account_id);

CREATE INDEX socialaccount_socialtoken_app_id_636a42d7 ON public.socialaccount_socialtoken USING btree (app_id);

CREATE INDEX stages_due ON public.rollbacks_stage USING btree (wake_at) WHERE (finished_at IS NULL);

CREATE INDEX status_pages_startnotice_environment_id_3e8721a8 ON public.status_pages_startnotice USING btree (environment_id);

CREATE INDEX status_pages_startnotice_incident_id_c90fed25 ON public.status_pages_startnotice USING btree (incident_id);

CREATE INDEX suppressed_alerts ON public.detection_alert USING btree (environment_id) WHERE ((ended_at IS NULL) AND ((outcome)::text = 'maintenance'::text));

CREATE INDEX unfinished_groups ON public.rollbacks_rollbackgroup USING btree (proposed_at) WHERE (finished_at IS NULL);

CREATE UNIQUE INDEX unique_authenticator_type ON public.mfa_authenticator USING btree (user_id, type) WHERE ((type)::text = ANY ((ARRAY['totp'::character varying, 'recovery_codes'::character varying])::text[]));

CREATE UNIQUE INDEX unique_primary_email ON public.account_emailaddress USING btree (user_id, "primary") WHERE "primary";

CREATE UNIQUE INDEX unique_verified_email ON public.account_emailaddress USING btree (email) WHERE verified;

CREATE INDEX unresolved_pages ON public.communications_page USING btree (incident_id) WHERE (resolved_at IS NULL);

CREATE INDEX updates_to_mail ON public.communications_update USING btree (created_at) WHERE (mailed_at IS NULL);

CREATE INDEX updates_to_route ON public.communications_update USING btree (created_at) WHERE (routed_at IS NULL);

CREATE INDEX user_reports_newest_first ON public.detection_userreport USING btree (environment_id, reported_at DESC);

CREATE INDEX usersessions_usersession_session_key_fd35de43_like ON public.usersessions_usersession USING btree (session_key varchar_pattern_ops);

CREATE INDEX usersessions_usersession_user_id_af5e0a6d ON public.usersessions_usersession USING btree (user_id);

CREATE INDEX uses_of_a_connection ON public.deployments_environmentconnection USING btree (connection_id, id);

CREATE INDEX verification_samples_by_age ON public.detection_verificationsample USING btree (measured_at);

CREATE INDEX watches_due ON public.detection_watch USING btree (look_at) WHERE (ended_at IS NULL);

CREATE INDEX webhooks_webhookendpoint_owner_id_f054aa8b ON public.webhooks_webhookendpoint USING btree (owner_id);

CREATE TRIGGER acknowledgement_is_immutable BEFORE DELETE OR UPDATE ON public.approvals_debt FOR EACH ROW WHEN ((NOT public.is_erasure_running())) EXECUTE FUNCTION public.check_acknowledgement_change();

CREATE CONSTRAINT TRIGGER acknowledgement_is_recorded AFTER INSERT OR UPDATE ON public.approvals_debt DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.require_audit_event();

CREATE CONSTRAINT TRIGGER approval_request_is_recorded AFTER INSERT OR UPDATE ON public.approvals_question DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.require_state_change_event();

CREATE TRIGGER approver_slot_is_immutable BEFORE DELETE OR UPDATE ON public.approvals_seat FOR EACH ROW EXECUTE FUNCTION public.reject_change();

CREATE TRIGGER assistant_origin_is_immutable BEFORE UPDATE OF via_assistant ON public.approvals_question FOR EACH ROW WHEN ((new.via_assistant <> old.via_assistant)) EXECUTE FUNCTION public.reject_change();

CREATE TRIGGER assistant_proposal_requires_person BEFORE INSERT OR UPDATE OF state, question_id ON public.rollbacks_rollback FOR EACH ROW WHEN ((((new.state)::text = 'awaiting_approval'::text) OR ((new.state)::text = 'queued'::text))) EXECUTE FUNCTION public.check_assistant_proposal();

CREATE TRIGGER attachment_is_immutable BEFORE DELETE OR UPDATE ON public.incidents_attachment FOR EACH ROW EXECUTE FUNCTION public.reject_change();

CREATE TRIGGER attempt_evidence_is_immutable BEFORE DELETE OR UPDATE ON public.rollbacks_attemptevidence FOR EACH ROW EXECUTE FUNCTION public.reject_change();

CREATE TRIGGER attempt_is_never_deleted BEFORE DELETE ON public.rollbacks_attempt FOR EACH ROW EXECUTE FUNCTION public.reject_change();

CREATE CONSTRAINT TRIGGER attempt_is_recorded AFTER INSERT OR UPDATE ON public.rollbacks_attempt DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.require_state_change_event();

CREATE TRIGGER automatic_origin_is_immutable BEFORE UPDATE OF is_automatic, monitor_owner_id ON public.approvals_question FOR EACH ROW WHEN (((new.is_automatic <> old.is_automatic) OR (new.monitor_owner_id IS DISTINCT FROM old.monitor_owner_id))) EXECUTE FUNCTION public.reject_change();

CREATE TRIGGER baseline_is_applied AFTER INSERT ON public.approvals_baseline FOR EACH ROW EXECUTE FUNCTION public.apply_baseline();

CREATE TRIGGER baseline_is_authorised BEFORE INSERT ON public.approvals_baseline FOR EACH ROW EXECUTE FUNCTION public.check_baseline();

CREATE TRIGGER baseline_is_immutable BEFORE DELETE OR UPDATE ON public.approvals_baseline FOR EACH ROW EXECUTE FUNCTION public.reject_change();

CREATE TRIGGER break_glass_covers_request BEFORE INSERT OR UPDATE OF state ON public.approvals_question FOR EACH ROW WHEN ((((new.state)::text = 'granted'::text) AND (new.break_glass_id IS NOT NULL))) EXECUTE FUNCTION public.check_break_glass_grant();

CREATE CONSTRAINT TRIGGER break_glass_is_recorded AFTER INSERT OR UPDATE ON public.approvals_breakglass DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.require_audit_event();

CREATE TRIGGER break_glass_is_time_limited BEFORE INSERT OR DELETE OR UPDATE ON public.approvals_breakglass FOR EACH ROW WHEN ((NOT public.is_erasure_running())) EXECUTE FUNCTION public.check_break_glass_session();

CREATE TRIGGER completion_is_immutable BEFORE DELETE OR UPDATE ON public.checklists_tick FOR EACH ROW EXECUTE FUNCTION public.reject_change();

CREATE CONSTRAINT TRIGGER completion_is_recorded AFTER INSERT ON public.checklists_tick DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.require_state_change_event();

CREATE TRIGGER consumed_vote_has_permission BEFORE UPDATE OF consumed_at ON public.approvals_vote FOR EACH ROW WHEN (((new.consumed_at IS NOT NULL) AND (old.consumed_at IS NULL) AND ((new.decision)::text = 'approve'::text))) EXECUTE FUNCTION public.check_voter_permission();

CREATE TRIGGER control_change_is_immutable BEFORE UPDATE ON public.approvals_controlchange FOR EACH ROW EXECUTE FUNCTION public.reject_change();

CREATE TRIGGER count_operator_decision AFTER UPDATE ON public.rollbacks_step FOR EACH ROW EXECUTE FUNCTION public.count_operator_decision();

CREATE CONSTRAINT TRIGGER drill_is_recorded AFTER INSERT OR UPDATE ON public.drills_drill DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.require_state_change_event();

CREATE TRIGGER entries_follow_the_baseline BEFORE INSERT OR DELETE OR UPDATE ON public.approvals_baselineentry FOR EACH ROW WHEN ((pg_trigger_depth() = 0)) EXECUTE FUNCTION public.reject_change();

CREATE TRIGGER erasure_preserves_plan_hash BEFORE UPDATE ON public.rollbacks_plan FOR EACH ROW WHEN (public.is_erasure_running()) EXECUTE FUNCTION public.preserve_approved_hash();

CREATE CONSTRAINT TRIGGER event_is_chained AFTER INSERT ON public.timeline_event DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN ((new.seq IS NULL)) EXECUTE FUNCTION public.chain_audit_event();

CREATE TRIGGER event_is_immutable BEFORE DELETE OR UPDATE ON public.timeline_event FOR EACH ROW EXECUTE FUNCTION public.check_audit_event_change();

CREATE TRIGGER event_is_never_truncated BEFORE TRUNCATE ON public.timeline_event FOR EACH STATEMENT EXECUTE FUNCTION public.reject_change();

CREATE TRIGGER event_is_stamped BEFORE INSERT ON public.timeline_event FOR EACH ROW EXECUTE FUNCTION public.chain_audit_event();

CREATE TRIGGER fence_outcome BEFORE UPDATE ON public.rollbacks_attempt FOR EACH ROW WHEN ((NOT public.is_erasure_running())) EXECUTE FUNCTION public.fence_outcome();

CREATE TRIGGER former_names_stay_reserved BEFORE INSERT OR UPDATE OF name, former_names ON public.deployments_environment FOR EACH ROW WHEN ((NOT public.is_erasure_running())) EXECUTE FUNCTION public.reserve_environment_names();

CREATE TRIGGER former_slugs_stay_reserved BEFORE INSERT OR UPDATE OF slug, former_slugs ON public.deployments_service FOR EACH ROW WHEN ((NOT public.is_erasure_running())) EXECUTE FUNCTION public.reserve_service_slugs();

CREATE CONSTRAINT TRIGGER freeze_is_recorded AFTER INSERT OR UPDATE ON public.deployments_freeze DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.require_state_change_event();

CREATE TRIGGER freeze_stops_the_group BEFORE INSERT ON public.rollbacks_attempt FOR EACH ROW EXECUTE FUNCTION public.check_group_freeze();

CREATE TRIGGER gate_intent BEFORE INSERT ON public.rollbacks_attempt FOR EACH ROW EXECUTE FUNCTION public.gate_intent();

CREATE CONSTRAINT TRIGGER group_is_recorded AFTER INSERT OR UPDATE ON public.rollbacks_rollbackgroup DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.require_state_change_event();

CREATE TRIGGER guard_runner BEFORE UPDATE OF revoked_at, token_hash ON public.providers_runner FOR EACH ROW EXECUTE FUNCTION public.guard_runner();

CREATE TRIGGER guard_runner_job BEFORE UPDATE OF state, claim, started_at, result ON public.providers_runnerjob FOR EACH ROW EXECUTE FUNCTION public.guard_runner_job();

CREATE TRIGGER incident_is_not_merged BEFORE INSERT ON public.communications_link FOR EACH ROW EXECUTE FUNCTION public.reject_merged_incident();

CREATE TRIGGER incident_is_not_merged BEFORE INSERT ON public.communications_update FOR EACH ROW EXECUTE FUNCTION public.reject_merged_incident();

CREATE TRIGGER incident_is_not_merged BEFORE INSERT ON public.communications_waitingupdate FOR EACH ROW EXECUTE FUNCTION public.reject_merged_incident();

CREATE TRIGGER incident_is_not_merged BEFORE INSERT ON public.incidents_affected FOR EACH ROW EXECUTE FUNCTION public.reject_merged_incident();

CREATE TRIGGER incident_is_not_merged BEFORE INSERT ON public.incidents_affectedenvironment FOR EACH ROW EXECUTE FUNCTION public.reject_merged_incident();

CREATE TRIGGER incident_is_not_merged BEFORE INSERT ON public.incidents_note FOR EACH ROW EXECUTE FUNCTION public.reject_merged_incident();

CREATE TRIGGER incident_is_not_merged BEFORE INSERT ON public.rollbacks_rollback FOR EACH ROW EXECUTE FUNCTION public.reject_merged_incident();

CREATE CONSTRAINT TRIGGER incident_is_recorded AFTER INSERT OR UPDATE ON public.incidents_incident DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.require_state_change_event();

CREATE TRIGGER joint_approval_is_immutable BEFORE DELETE OR UPDATE ON public.approvals_jointapproval FOR EACH ROW WHEN ((NOT public.is_erasure_running())) EXECUTE FUNCTION public.reject_change();

CREATE TRIGGER joint_membership_is_immutable BEFORE UPDATE OF joint_id ON public.approvals_question FOR EACH ROW WHEN ((new.joint_id IS DISTINCT FROM old.joint_id)) EXECUTE FUNCTION public.reject_change();

CREATE TRIGGER member_follows_its_group BEFORE INSERT OR UPDATE OF state, group_id, group_stage ON public.rollbacks_rollback FOR EACH ROW EXECUTE FUNCTION public.check_group_member();

CREATE TRIGGER merge_is_final_and_acyclic BEFORE UPDATE ON public.incidents_incident FOR EACH ROW WHEN (((new.merged_into_id IS NOT NULL) OR (old.merged_into_id IS NOT NULL))) EXECUTE FUNCTION public.check_incident_merge();

CREATE TRIGGER no_active_toggles_when_finished BEFORE UPDATE OF state ON public.rollbacks_rollback FOR EACH ROW WHEN ((((new.state)::text = ANY ((ARRAY['succeeded'::character varying, 'failed'::character varying, 'cancelled'::character varying])::text[])) AND (((old.state)::text <> (new.state)::text) AND ((old.state)::text <> 'awaiting_approval'::text)))) EXECUTE FUNCTION public.reject_active_toggles();

CREATE TRIGGER no_active_toggles_when_superseded BEFORE UPDATE OF state ON public.rollbacks_rollback FOR EACH ROW WHEN ((((new.state)::text = 'superseded'::text) AND ((old.state)::text <> 'superseded'::text))) EXECUTE FUNCTION public.reject_active_toggles();

CREATE CONSTRAINT TRIGGER note_is_recorded AFTER INSERT OR UPDATE ON public.incidents_note DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.require_state_change_event();

CREATE TRIGGER notify_runner_job AFTER INSERT OR UPDATE OF state, output ON public.providers_runnerjob FOR EACH ROW EXECUTE FUNCTION public.notify_runner_job();

CREATE TRIGGER only_idle_run_can_be_superseded BEFORE UPDATE OF state ON public.rollbacks_rollback FOR EACH ROW WHEN ((((new.state)::text = 'superseded'::text) AND ((old.state)::text <> 'superseded'::text))) EXECUTE FUNCTION public.check_rollback_supersession();

CREATE TRIGGER pending_maintenance_is_immutable BEFORE DELETE OR UPDATE ON public.communications_waitingmaintenance FOR EACH ROW EXECUTE FUNCTION public.reject_change();

CREATE TRIGGER pending_update_has_approval_request BEFORE INSERT ON public.communications_waitingupdate FOR EACH ROW EXECUTE FUNCTION public.check_pending_update_request();

CREATE TRIGGER pending_update_is_immutable BEFORE DELETE OR UPDATE ON public.communications_waitingupdate FOR EACH ROW EXECUTE FUNCTION public.reject_change();

CREATE TRIGGER plan_is_immutable BEFORE DELETE OR UPDATE ON public.rollbacks_plan FOR EACH ROW EXECUTE FUNCTION public.reject_change();

CREATE CONSTRAINT TRIGGER postmortem_is_recorded AFTER INSERT OR UPDATE ON public.postmortems_postmortem DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.require_state_change_event();

CREATE TRIGGER postmortem_revision_is_immutable BEFORE DELETE OR UPDATE ON public.postmortems_wording FOR EACH ROW EXECUTE FUNCTION public.reject_change();

CREATE TRIGGER pre_approval_is_immutable BEFORE DELETE OR UPDATE ON public.detection_standingagreement FOR EACH ROW EXECUTE FUNCTION public.check_pre_approval_change();

CREATE CONSTRAINT TRIGGER pre_approval_is_recorded AFTER INSERT OR UPDATE ON public.detection_standingagreement DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.require_audit_event();

CREATE TRIGGER pre_approval_link_is_immutable BEFORE UPDATE OF beforehand_id ON public.approvals_question FOR EACH ROW WHEN ((new.beforehand_id IS DISTINCT FROM old.beforehand_id)) EXECUTE FUNCTION public.check_pre_approval_link();

CREATE TRIGGER proposal_is_immutable BEFORE INSERT OR DELETE OR UPDATE ON public.detection_proposal FOR EACH ROW EXECUTE FUNCTION public.check_proposal_change();

CREATE TRIGGER published_revision_is_immutable BEFORE DELETE OR UPDATE ON public.playbooks_revision FOR EACH ROW WHEN ((NOT public.is_erasure_running())) EXECUTE FUNCTION public.check_revision_change();

CREATE TRIGGER relink_on_identity_change BEFORE UPDATE ON public.deployments_deployment FOR EACH ROW WHEN (((((((old.version)::text IS DISTINCT FROM (new.version)::text) OR ((old.commit)::text IS DISTINCT FROM (new.commit)::text)) OR ((old.image_digest)::text IS DISTINCT FROM (new.image_digest)::text)) OR ((old.immutable_id)::text IS DISTINCT FROM (new.immutable_id)::text)) OR (old.deployed_at IS DISTINCT FROM new.deployed_at))) EXECUTE FUNCTION public.mark_deployment_unlinked();

CREATE TRIGGER request_causes_are_immutable BEFORE UPDATE OF involved, causes ON public.approvals_question FOR EACH ROW WHEN ((((new.involved IS DISTINCT FROM old.involved) OR (new.causes IS DISTINCT FROM old.causes)) AND (NOT public.is_erasure_running()))) EXECUTE FUNCTION public.reject_involvement_change();

CREATE TRIGGER request_content_is_immutable BEFORE UPDATE ON public.approvals_question FOR EACH ROW WHEN ((NOT public.is_erasure_running())) EXECUTE FUNCTION public.check_approval_request_change();

CREATE TRIGGER request_reason_is_immutable BEFORE UPDATE OF request_reason ON public.approvals_question FOR EACH ROW WHEN ((new.request_reason <> old.request_reason)) EXECUTE FUNCTION public.reject_change();

CREATE TRIGGER requester_exemption_is_valid BEFORE INSERT ON public.approvals_vote FOR EACH ROW WHEN (new.is_requester_exempt) EXECUTE FUNCTION public.check_requester_exemption();

CREATE TRIGGER review_snapshot_is_immutable BEFORE DELETE OR UPDATE ON public.postmortems_reviewsnapshot FOR EACH ROW EXECUTE FUNCTION public.reject_change();

CREATE CONSTRAINT TRIGGER revision_is_recorded AFTER INSERT OR UPDATE ON public.playbooks_revision DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.require_state_change_event();

CREATE TRIGGER risks_are_immutable BEFORE UPDATE OF risks ON public.approvals_question FOR EACH ROW WHEN ((new.risks IS DISTINCT FROM old.risks)) EXECUTE FUNCTION public.reject_change();

CREATE TRIGGER risks_are_not_pre_approved BEFORE INSERT OR UPDATE OF beforehand_id ON public.approvals_question FOR EACH ROW WHEN (((new.beforehand_id IS NOT NULL) AND (new.risks <> '[]'::jsonb))) EXECUTE FUNCTION public.reject_pre_approved_risks();

CREATE CONSTRAINT TRIGGER rollback_is_recorded AFTER INSERT OR UPDATE ON public.rollbacks_rollback DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.require_state_change_event();

CREATE TRIGGER rollback_transition_is_valid BEFORE INSERT OR UPDATE ON public.rollbacks_rollback FOR EACH ROW EXECUTE FUNCTION public.check_rollback_transition();

CREATE TRIGGER search_follows_merge AFTER UPDATE OF merged_into_id ON public.incidents_incident FOR EACH ROW EXECUTE FUNCTION public.move_search_documents();

CREATE TRIGGER set_step_approval_requirement BEFORE INSERT ON public.rollbacks_step FOR EACH ROW EXECUTE FUNCTION public.set_step_approval_requirement();

CREATE TRIGGER set_vote_cast_at BEFORE INSERT ON public.approvals_vote FOR EACH ROW EXECUTE FUNCTION public.set_vote_cast_at();

CREATE TRIGGER stages_run_in_order BEFORE UPDATE ON public.rollbacks_rollbackgroup FOR EACH ROW EXECUTE FUNCTION public.check_group_progress();

CREATE TRIGGER start_in_production_requires_approval BEFORE INSERT OR UPDATE OF state ON public.rollbacks_rollback FOR EACH ROW WHEN (((new.state)::text = 'queued'::text)) EXECUTE FUNCTION public.check_production_approval();

CREATE TRIGGER start_requires_independent_approver BEFORE INSERT OR UPDATE OF state ON public.rollbacks_rollback FOR EACH ROW WHEN (((new.state)::text = 'queued'::text)) EXECUTE FUNCTION public.check_rollback_approver_independence();

CREATE TRIGGER start_satisfies_baseline BEFORE INSERT OR UPDATE OF state ON public.rollbacks_rollback FOR EACH ROW WHEN (((new.state)::text = 'queued'::text)) EXECUTE FUNCTION public.check_start_against_baseline();

CREATE TRIGGER step_approval_is_granted BEFORE UPDATE OF state, agreement ON public.rollbacks_step FOR EACH ROW WHEN (((new.agreement)::text <> ''::text)) EXECUTE FUNCTION public.check_step_approval();

CREATE TRIGGER step_approval_requirement_is_immutable BEFORE UPDATE OF agreement ON public.rollbacks_step FOR EACH ROW WHEN ((((new.agreement)::text = ''::text) <> ((old.agreement)::text = ''::text))) EXECUTE FUNCTION public.reject_approval_requirement_change();

CREATE CONSTRAINT TRIGGER step_is_recorded AFTER INSERT OR UPDATE ON public.rollbacks_step DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.require_state_change_event();

CREATE TRIGGER superseded_state_is_final BEFORE UPDATE OF state ON public.rollbacks_rollback FOR EACH ROW WHEN ((((old.state)::text = 'superseded'::text) AND ((new.state)::text <> 'superseded'::text))) EXECUTE FUNCTION public.reject_superseded_transition();

CREATE TRIGGER suspected_duplicates_are_kept BEFORE UPDATE OF name, email, user_id, former_duplicates ON public.accounts_person FOR EACH ROW EXECUTE FUNCTION public.keep_suspected_duplicates();

CREATE TRIGGER text_is_indexed AFTER INSERT OR DELETE OR UPDATE OF text, audience, incident_id ON public.communications_update FOR EACH ROW EXECUTE FUNCTION public.refresh_search_documents('id');

CREATE TRIGGER text_is_indexed AFTER INSERT OR UPDATE OF title, summary ON public.incidents_incident FOR EACH ROW EXECUTE FUNCTION public.refresh_search_documents('id');

CREATE TRIGGER text_is_indexed AFTER INSERT OR DELETE OR UPDATE OF text, incident_id ON public.incidents_note FOR EACH ROW EXECUTE FUNCTION public.refresh_search_documents('id');

CREATE TRIGGER text_is_indexed AFTER INSERT OR DELETE OR UPDATE ON public.postmortems_wording FOR EACH ROW EXECUTE FUNCTION public.refresh_search_documents('postmortem_id');

CREATE TRIGGER text_is_indexed AFTER INSERT OR UPDATE OF details ON public.timeline_event FOR EACH ROW WHEN ((((new.kind)::text = 'incident.noted'::text) AND ((new.subject_kind)::text = 'incident'::text))) EXECUTE FUNCTION public.refresh_search_documents('id');

CREATE TRIGGER track_wait BEFORE UPDATE OF state, pause_requested ON public.rollbacks_rollback FOR EACH ROW WHEN (((old.pause_requested OR ((old.state)::text = 'needs_operator'::text)) <> (new.pause_requested OR ((new.state)::text = 'needs_operator'::text)))) EXECUTE FUNCTION public.track_wait();

CREATE TRIGGER two_person_rule_is_met BEFORE UPDATE OF state ON public.approvals_question FOR EACH ROW WHEN ((((new.state)::text = 'granted'::text) AND ((old.state)::text <> 'granted'::text))) EXECUTE FUNCTION public.check_request_approver_independence();

CREATE TRIGGER update_is_approved BEFORE INSERT OR UPDATE ON public.communications_update FOR EACH ROW WHEN (((new.question_id IS NOT NULL) AND (NOT public.is_erasure_running()))) EXECUTE FUNCTION public.check_update_approval();

CREATE TRIGGER vote_is_immutable BEFORE UPDATE ON public.approvals_vote FOR EACH ROW WHEN ((NOT public.is_erasure_running())) EXECUTE FUNCTION public.check_vote_change();

CREATE TRIGGER vote_is_never_deleted BEFORE DELETE ON public.approvals_vote FOR EACH ROW EXECUTE FUNCTION public.reject_change();

CREATE CONSTRAINT TRIGGER vote_is_recorded AFTER INSERT ON public.approvals_vote DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.require_state_change_event();

CREATE CONSTRAINT TRIGGER vote_move_is_recorded AFTER UPDATE OF seat_id ON public.approvals_vote DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.require_audit_event();

CREATE CONSTRAINT TRIGGER withdrawal_is_recorded AFTER UPDATE OF withdrawn_at ON public.approvals_vote DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.require_audit_event();

ALTER TABLE ONLY public.account_emailaddress
    ADD CONSTRAINT account_emailaddress_user_id_2c513194_fk_accounts_user_id FOREIGN KEY (user_id) REFERENCES public.accounts_user(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.account_emailconfirmation
    ADD CONSTRAINT account_emailconfirm_email_address_id_5b7f8c58_fk_account_e FOREIGN KEY (email_address_id) REFERENCES public.account_emailaddress(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_accessreview
    ADD CONSTRAINT accounts_accessrevie_organisation_id_a0d64821_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_accessreview
    ADD CONSTRAINT accounts_accessreview_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.accounts_cover
    ADD CONSTRAINT accounts_cover_organisation_id_ffc1f033_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_cover
    ADD CONSTRAINT accounts_cover_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.accounts_cover
    ADD CONSTRAINT accounts_cover_rotation_wall FOREIGN KEY (organisation_id, rotation_id) REFERENCES public.accounts_rotation(organisation_id, id);

ALTER TABLE ONLY public.accounts_grant
    ADD CONSTRAINT accounts_grant_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.accounts_grant
    ADD CONSTRAINT accounts_grant_organisation_id_a379422a_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_grant
    ADD CONSTRAINT accounts_grant_role_wall FOREIGN KEY (organisation_id, role_id) REFERENCES public.accounts_role(organisation_id, id);

ALTER TABLE ONLY public.accounts_grant
    ADD CONSTRAINT accounts_grant_service_wall FOREIGN KEY (organisation_id, service_id) REFERENCES public.deployments_service(organisation_id, id);

ALTER TABLE ONLY public.accounts_groupmapping
    ADD CONSTRAINT accounts_groupmappin_organisation_id_72feb3e9_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_groupmapping
    ADD CONSTRAINT accounts_groupmapping_role_wall FOREIGN KEY (organisation_id, role_id) REFERENCES public.accounts_role(organisation_id, id);

ALTER TABLE ONLY public.accounts_holiday
    ADD CONSTRAINT accounts_holiday_organisation_id_1c9753f1_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_idempotentanswer
    ADD CONSTRAINT accounts_idempotenta_organisation_id_7b565feb_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_idempotentanswer
    ADD CONSTRAINT accounts_idempotentanswer_token_wall FOREIGN KEY (organisation_id, token_id) REFERENCES public.accounts_token(organisation_id, id);

ALTER TABLE ONLY public.accounts_person
    ADD CONSTRAINT accounts_person_organisation_id_1df15081_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_person
    ADD CONSTRAINT accounts_person_user_id_96c4d2e9_fk_accounts_user_id FOREIGN KEY (user_id) REFERENCES public.accounts_user(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_role
    ADD CONSTRAINT accounts_role_group_id_b152f7d6_fk_auth_group_id FOREIGN KEY (group_id) REFERENCES public.auth_group(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_role
    ADD CONSTRAINT accounts_role_organisation_id_86cd67df_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_roleholding
    ADD CONSTRAINT accounts_roleholding_organisation_id_edff25d9_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_roleholding
    ADD CONSTRAINT accounts_roleholding_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.accounts_roleholding
    ADD CONSTRAINT accounts_roleholding_role_wall FOREIGN KEY (organisation_id, role_id) REFERENCES public.accounts_role(organisation_id, id);

ALTER TABLE ONLY public.accounts_rotation
    ADD CONSTRAINT accounts_rotation_kept_person_wall FOREIGN KEY (organisation_id, kept_person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.accounts_rotation
    ADD CONSTRAINT accounts_rotation_organisation_id_3f89b4e4_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_rotation
    ADD CONSTRAINT accounts_rotation_role_wall FOREIGN KEY (organisation_id, role_id) REFERENCES public.accounts_role(organisation_id, id);

ALTER TABLE ONLY public.accounts_scimchange
    ADD CONSTRAINT accounts_scimchange_organisation_id_8dec30c8_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_scimchange
    ADD CONSTRAINT accounts_scimchange_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.accounts_scimchange
    ADD CONSTRAINT accounts_scimchange_role_wall FOREIGN KEY (organisation_id, role_id) REFERENCES public.accounts_role(organisation_id, id);

ALTER TABLE ONLY public.accounts_scimdirectory
    ADD CONSTRAINT accounts_scimdirecto_organisation_id_055269bb_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_scimdirectory
    ADD CONSTRAINT accounts_scimdirectory_owner_wall FOREIGN KEY (organisation_id, owner_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.accounts_scimdirectory
    ADD CONSTRAINT accounts_scimdirectory_token_wall FOREIGN KEY (organisation_id, token_id) REFERENCES public.accounts_token(organisation_id, id);

ALTER TABLE ONLY public.accounts_scimgroup
    ADD CONSTRAINT accounts_scimgroup_organisation_id_b2da3e11_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_scimgroupmember
    ADD CONSTRAINT accounts_scimgroupme_organisation_id_b8964b55_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_scimgroupmember
    ADD CONSTRAINT accounts_scimgroupmember_group_wall FOREIGN KEY (organisation_id, group_id) REFERENCES public.accounts_scimgroup(organisation_id, id);

ALTER TABLE ONLY public.accounts_scimgroupmember
    ADD CONSTRAINT accounts_scimgroupmember_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.accounts_scimuser
    ADD CONSTRAINT accounts_scimuser_organisation_id_ce2199cd_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_scimuser
    ADD CONSTRAINT accounts_scimuser_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.accounts_substitute
    ADD CONSTRAINT accounts_substitute_organisation_id_49d3d65e_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_substitute
    ADD CONSTRAINT accounts_substitute_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.accounts_substitute
    ADD CONSTRAINT accounts_substitute_role_wall FOREIGN KEY (organisation_id, role_id) REFERENCES public.accounts_role(organisation_id, id);

ALTER TABLE ONLY public.accounts_token
    ADD CONSTRAINT accounts_token_organisation_id_7e6a620b_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_token
    ADD CONSTRAINT accounts_token_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.accounts_turn
    ADD CONSTRAINT accounts_turn_organisation_id_4164492d_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_turn
    ADD CONSTRAINT accounts_turn_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.accounts_turn
    ADD CONSTRAINT accounts_turn_rotation_wall FOREIGN KEY (organisation_id, rotation_id) REFERENCES public.accounts_rotation(organisation_id, id);

ALTER TABLE ONLY public.accounts_user_groups
    ADD CONSTRAINT accounts_user_groups_group_id_bd11a704_fk_auth_group_id FOREIGN KEY (group_id) REFERENCES public.auth_group(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_user_groups
    ADD CONSTRAINT accounts_user_groups_user_id_52b62117_fk_accounts_user_id FOREIGN KEY (user_id) REFERENCES public.accounts_user(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_user
    ADD CONSTRAINT accounts_user_last_organisation_id_7897c0fe_fk_accounts_ FOREIGN KEY (last_organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_user_user_permissions
    ADD CONSTRAINT accounts_user_user_p_permission_id_113bb443_fk_auth_perm FOREIGN KEY (permission_id) REFERENCES public.auth_permission(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.accounts_user_user_permissions
    ADD CONSTRAINT accounts_user_user_p_user_id_e4f0a161_fk_accounts_ FOREIGN KEY (user_id) REFERENCES public.accounts_user(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.approvals_baseline
    ADD CONSTRAINT approvals_baseline_approval_request_wall FOREIGN KEY (organisation_id, approval_request_id) REFERENCES public.approvals_question(organisation_id, id);

ALTER TABLE ONLY public.approvals_baseline
    ADD CONSTRAINT approvals_baseline_organisation_id_f0dfd7d1_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.approvals_baseline
    ADD CONSTRAINT approvals_baseline_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.approvals_baselineentry
    ADD CONSTRAINT approvals_baselineen_organisation_id_b4430209_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.approvals_baselineentry
    ADD CONSTRAINT approvals_baselineentry_baseline_wall FOREIGN KEY (organisation_id, baseline_id) REFERENCES public.approvals_baseline(organisation_id, id);

ALTER TABLE ONLY public.approvals_breakglass
    ADD CONSTRAINT approvals_breakglass_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.approvals_breakglass
    ADD CONSTRAINT approvals_breakglass_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.approvals_breakglass
    ADD CONSTRAINT approvals_breakglass_organisation_id_3d573db9_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.approvals_breakglass
    ADD CONSTRAINT approvals_breakglass_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.approvals_breakglass
    ADD CONSTRAINT approvals_breakglass_reviewed_by_wall FOREIGN KEY (organisation_id, reviewed_by_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.approvals_controlchange
    ADD CONSTRAINT approvals_controlcha_organisation_id_6464e142_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.approvals_controlchange
    ADD CONSTRAINT approvals_controlchange_question_wall FOREIGN KEY (organisation_id, question_id) REFERENCES public.approvals_question(organisation_id, id);

ALTER TABLE ONLY public.approvals_debt
    ADD CONSTRAINT approvals_debt_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.approvals_debt
    ADD CONSTRAINT approvals_debt_organisation_id_04fd0fcf_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.approvals_debt
    ADD CONSTRAINT approvals_debt_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.approvals_debt
    ADD CONSTRAINT approvals_debt_question_wall FOREIGN KEY (organisation_id, question_id) REFERENCES public.approvals_question(organisation_id, id);

ALTER TABLE ONLY public.approvals_jointapproval
    ADD CONSTRAINT approvals_jointappro_organisation_id_44dfb2c5_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.approvals_question
    ADD CONSTRAINT approvals_question_beforehand_wall FOREIGN KEY (organisation_id, beforehand_id) REFERENCES public.approvals_question(organisation_id, id);

ALTER TABLE ONLY public.approvals_question
    ADD CONSTRAINT approvals_question_break_glass_wall FOREIGN KEY (organisation_id, break_glass_id) REFERENCES public.approvals_breakglass(organisation_id, id);

ALTER TABLE ONLY public.approvals_question
    ADD CONSTRAINT approvals_question_confirmed_by_wall FOREIGN KEY (organisation_id, confirmed_by_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.approvals_question
    ADD CONSTRAINT approvals_question_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.approvals_question
    ADD CONSTRAINT approvals_question_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.approvals_question
    ADD CONSTRAINT approvals_question_joint_wall FOREIGN KEY (organisation_id, joint_id) REFERENCES public.approvals_jointapproval(organisation_id, id);

ALTER TABLE ONLY public.approvals_question
    ADD CONSTRAINT approvals_question_organisation_id_3616ffc5_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.approvals_question
    ADD CONSTRAINT approvals_question_requester_wall FOREIGN KEY (organisation_id, requester_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.approvals_question
    ADD CONSTRAINT approvals_question_service_wall FOREIGN KEY (organisation_id, service_id) REFERENCES public.deployments_service(organisation_id, id);

ALTER TABLE ONLY public.approvals_rule
    ADD CONSTRAINT approvals_rule_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.approvals_rule
    ADD CONSTRAINT approvals_rule_organisation_id_cf55efaf_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.approvals_rule
    ADD CONSTRAINT approvals_rule_service_wall FOREIGN KEY (organisation_id, service_id) REFERENCES public.deployments_service(organisation_id, id);

ALTER TABLE ONLY public.approvals_rung
    ADD CONSTRAINT approvals_rung_organisation_id_82802eb5_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.approvals_rung
    ADD CONSTRAINT approvals_rung_question_wall FOREIGN KEY (organisation_id, question_id) REFERENCES public.approvals_question(organisation_id, id);

ALTER TABLE ONLY public.approvals_seat
    ADD CONSTRAINT approvals_seat_organisation_id_93711d10_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.approvals_seat
    ADD CONSTRAINT approvals_seat_question_wall FOREIGN KEY (organisation_id, question_id) REFERENCES public.approvals_question(organisation_id, id);

ALTER TABLE ONLY public.approvals_vote
    ADD CONSTRAINT approvals_vote_organisation_id_fd0894ce_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.approvals_vote
    ADD CONSTRAINT approvals_vote_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.approvals_vote
    ADD CONSTRAINT approvals_vote_question_wall FOREIGN KEY (organisation_id, question_id) REFERENCES public.approvals_question(organisation_id, id);

ALTER TABLE ONLY public.approvals_vote
    ADD CONSTRAINT approvals_vote_seat_wall FOREIGN KEY (organisation_id, seat_id) REFERENCES public.approvals_seat(organisation_id, id);

ALTER TABLE ONLY public.auth_group_permissions
    ADD CONSTRAINT auth_group_permissio_permission_id_84c5c92e_fk_auth_perm FOREIGN KEY (permission_id) REFERENCES public.auth_permission(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.auth_group_permissions
    ADD CONSTRAINT auth_group_permissions_group_id_b120cbf9_fk_auth_group_id FOREIGN KEY (group_id) REFERENCES public.auth_group(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.auth_permission
    ADD CONSTRAINT auth_permission_content_type_id_2f476e4b_fk_django_co FOREIGN KEY (content_type_id) REFERENCES public.django_content_type(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.checklists_checklist
    ADD CONSTRAINT checklists_checklist_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.checklists_checklist
    ADD CONSTRAINT checklists_checklist_organisation_id_be7ce0d3_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.checklists_item
    ADD CONSTRAINT checklists_item_checklist_wall FOREIGN KEY (organisation_id, checklist_id) REFERENCES public.checklists_checklist(organisation_id, id);

ALTER TABLE ONLY public.checklists_item
    ADD CONSTRAINT checklists_item_organisation_id_e9754a64_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.checklists_item
    ADD CONSTRAINT checklists_item_owner_wall FOREIGN KEY (organisation_id, owner_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.checklists_tick
    ADD CONSTRAINT checklists_tick_item_wall FOREIGN KEY (organisation_id, item_id) REFERENCES public.checklists_item(organisation_id, id);

ALTER TABLE ONLY public.checklists_tick
    ADD CONSTRAINT checklists_tick_organisation_id_fad13d97_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.checklists_tick
    ADD CONSTRAINT checklists_tick_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.checks_probe
    ADD CONSTRAINT checks_probe_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.checks_probe
    ADD CONSTRAINT checks_probe_organisation_id_a25aa4d4_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.checks_proberound
    ADD CONSTRAINT checks_proberound_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.checks_proberound
    ADD CONSTRAINT checks_proberound_organisation_id_cf7d132b_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_chataccount
    ADD CONSTRAINT communications_chata_organisation_id_37a83919_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_chataccount
    ADD CONSTRAINT communications_chataccount_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.communications_chatgroup
    ADD CONSTRAINT communications_chatg_organisation_id_08624f32_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_chatgroup
    ADD CONSTRAINT communications_chatgroup_connection_wall FOREIGN KEY (organisation_id, connection_id) REFERENCES public.providers_connection(organisation_id, id);

ALTER TABLE ONLY public.communications_chatsubmission
    ADD CONSTRAINT communications_chats_organisation_id_5b14c31b_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_chatsubmission
    ADD CONSTRAINT communications_chatsubmission_connection_wall FOREIGN KEY (organisation_id, connection_id) REFERENCES public.providers_connection(organisation_id, id);

ALTER TABLE ONLY public.communications_chatsubmission
    ADD CONSTRAINT communications_chatsubmission_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.communications_chosenpart
    ADD CONSTRAINT communications_chose_organisation_id_129abbd8_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_chosenpart
    ADD CONSTRAINT communications_chosenpart_component_wall FOREIGN KEY (organisation_id, component_id) REFERENCES public.communications_component(organisation_id, id);

ALTER TABLE ONLY public.communications_chosenpart
    ADD CONSTRAINT communications_chosenpart_subscription_wall FOREIGN KEY (organisation_id, subscription_id) REFERENCES public.communications_subscription(organisation_id, id);

ALTER TABLE ONLY public.communications_component
    ADD CONSTRAINT communications_compo_organisation_id_5a9c27c9_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_component
    ADD CONSTRAINT communications_component_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.communications_counterpart
    ADD CONSTRAINT communications_count_organisation_id_69480c1a_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_counterpart
    ADD CONSTRAINT communications_counterpart_connection_wall FOREIGN KEY (organisation_id, connection_id) REFERENCES public.providers_connection(organisation_id, id);

ALTER TABLE ONLY public.communications_counterpart
    ADD CONSTRAINT communications_counterpart_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.communications_counterpart
    ADD CONSTRAINT communications_counterpart_named_by_wall FOREIGN KEY (organisation_id, named_by_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.communications_dailychecksummary
    ADD CONSTRAINT communications_daily_organisation_id_11c25620_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_dailychecksummary
    ADD CONSTRAINT communications_dailychecksummary_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.communications_device
    ADD CONSTRAINT communications_devic_organisation_id_b55982ed_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_device
    ADD CONSTRAINT communications_device_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.communications_incidentchannel
    ADD CONSTRAINT communications_incid_organisation_id_6129948c_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_incidentchannel
    ADD CONSTRAINT communications_incidentchannel_connection_wall FOREIGN KEY (organisation_id, connection_id) REFERENCES public.providers_connection(organisation_id, id);

ALTER TABLE ONLY public.communications_incidentchannel
    ADD CONSTRAINT communications_incidentchannel_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.communications_link
    ADD CONSTRAINT communications_link_author_wall FOREIGN KEY (organisation_id, author_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.communications_link
    ADD CONSTRAINT communications_link_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.communications_link
    ADD CONSTRAINT communications_link_organisation_id_f4861b7f_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_livingnotice
    ADD CONSTRAINT communications_livin_organisation_id_a686e2e3_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_livingnotice
    ADD CONSTRAINT communications_livingnotice_notice_wall FOREIGN KEY (organisation_id, notice_id) REFERENCES public.communications_notice(organisation_id, id);

ALTER TABLE ONLY public.communications_loudness
    ADD CONSTRAINT communications_loudn_organisation_id_0da19d24_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_maintenancepart
    ADD CONSTRAINT communications_maint_organisation_id_ae42082f_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_maintenance
    ADD CONSTRAINT communications_maint_organisation_id_c899d660_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_maintenance
    ADD CONSTRAINT communications_maintenance_author_wall FOREIGN KEY (organisation_id, author_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.communications_maintenance
    ADD CONSTRAINT communications_maintenance_window_wall FOREIGN KEY (organisation_id, window_id) REFERENCES public.deployments_releasewindow(organisation_id, id);

ALTER TABLE ONLY public.communications_maintenancepart
    ADD CONSTRAINT communications_maintenancepart_component_wall FOREIGN KEY (organisation_id, component_id) REFERENCES public.communications_component(organisation_id, id);

ALTER TABLE ONLY public.communications_maintenancepart
    ADD CONSTRAINT communications_maintenancepart_maintenance_wall FOREIGN KEY (organisation_id, maintenance_id) REFERENCES public.communications_maintenance(organisation_id, id);

ALTER TABLE ONLY public.communications_notice
    ADD CONSTRAINT communications_notic_organisation_id_8b8260b2_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_notice
    ADD CONSTRAINT communications_notice_alert_wall FOREIGN KEY (organisation_id, alert_id) REFERENCES public.detection_alert(organisation_id, id);

ALTER TABLE ONLY public.communications_notice
    ADD CONSTRAINT communications_notice_connection_wall FOREIGN KEY (organisation_id, connection_id) REFERENCES public.providers_connection(organisation_id, id);

ALTER TABLE ONLY public.communications_notice
    ADD CONSTRAINT communications_notice_device_wall FOREIGN KEY (organisation_id, device_id) REFERENCES public.communications_device(organisation_id, id);

ALTER TABLE ONLY public.communications_notice
    ADD CONSTRAINT communications_notice_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.communications_notice
    ADD CONSTRAINT communications_notice_page_wall FOREIGN KEY (organisation_id, page_id) REFERENCES public.communications_page(organisation_id, id);

ALTER TABLE ONLY public.communications_notice
    ADD CONSTRAINT communications_notice_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.communications_notice
    ADD CONSTRAINT communications_notice_question_wall FOREIGN KEY (organisation_id, question_id) REFERENCES public.approvals_question(organisation_id, id);

ALTER TABLE ONLY public.communications_notice
    ADD CONSTRAINT communications_notice_route_wall FOREIGN KEY (organisation_id, route_id) REFERENCES public.communications_route(organisation_id, id);

ALTER TABLE ONLY public.communications_notice
    ADD CONSTRAINT communications_notice_trigger_wall FOREIGN KEY (organisation_id, trigger_id) REFERENCES public.communications_notice(organisation_id, id);

ALTER TABLE ONLY public.communications_notice
    ADD CONSTRAINT communications_notice_update_wall FOREIGN KEY (organisation_id, update_id) REFERENCES public.communications_update(organisation_id, id);

ALTER TABLE ONLY public.communications_notifiedrecipient
    ADD CONSTRAINT communications_notif_organisation_id_585a7b1a_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_notifiedrecipient
    ADD CONSTRAINT communications_notifiedrecipient_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.communications_notifiedrecipient
    ADD CONSTRAINT communications_notifiedrecipient_maintenance_wall FOREIGN KEY (organisation_id, maintenance_id) REFERENCES public.communications_maintenance(organisation_id, id);

ALTER TABLE ONLY public.communications_notifiedrecipient
    ADD CONSTRAINT communications_notifiedrecipient_route_wall FOREIGN KEY (organisation_id, route_id) REFERENCES public.communications_route(organisation_id, id);

ALTER TABLE ONLY public.communications_notifiedrecipient
    ADD CONSTRAINT communications_notifiedrecipient_subscription_wall FOREIGN KEY (organisation_id, subscription_id) REFERENCES public.communications_subscription(organisation_id, id) ON DELETE CASCADE;

ALTER TABLE ONLY public.communications_page
    ADD CONSTRAINT communications_page_acknowledged_by_wall FOREIGN KEY (organisation_id, acknowledged_by_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.communications_page
    ADD CONSTRAINT communications_page_alert_wall FOREIGN KEY (organisation_id, alert_id) REFERENCES public.detection_alert(organisation_id, id);

ALTER TABLE ONLY public.communications_page
    ADD CONSTRAINT communications_page_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.communications_page
    ADD CONSTRAINT communications_page_failure_wall FOREIGN KEY (organisation_id, failure_id) REFERENCES public.detection_failure(organisation_id, id);

ALTER TABLE ONLY public.communications_page
    ADD CONSTRAINT communications_page_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.communications_page
    ADD CONSTRAINT communications_page_organisation_id_6b9a661f_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_page
    ADD CONSTRAINT communications_page_sender_wall FOREIGN KEY (organisation_id, sender_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.communications_page
    ADD CONSTRAINT communications_page_target_person_wall FOREIGN KEY (organisation_id, target_person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.communications_page
    ADD CONSTRAINT communications_page_target_role_wall FOREIGN KEY (organisation_id, target_role_id) REFERENCES public.accounts_role(organisation_id, id);

ALTER TABLE ONLY public.communications_publicsilence
    ADD CONSTRAINT communications_publi_organisation_id_dc64b93d_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_publicsilence
    ADD CONSTRAINT communications_publicsilence_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.communications_publicsilence
    ADD CONSTRAINT communications_publicsilence_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.communications_route
    ADD CONSTRAINT communications_route_client_wall FOREIGN KEY (organisation_id, client_id) REFERENCES public.incidents_client(organisation_id, id);

ALTER TABLE ONLY public.communications_route
    ADD CONSTRAINT communications_route_connection_wall FOREIGN KEY (organisation_id, connection_id) REFERENCES public.providers_connection(organisation_id, id);

ALTER TABLE ONLY public.communications_route
    ADD CONSTRAINT communications_route_organisation_id_fbe3b077_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_route
    ADD CONSTRAINT communications_route_service_wall FOREIGN KEY (organisation_id, service_id) REFERENCES public.deployments_service(organisation_id, id);

ALTER TABLE ONLY public.communications_statuspage
    ADD CONSTRAINT communications_statu_organisation_id_040a665b_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_statuspagelogo
    ADD CONSTRAINT communications_statu_organisation_id_6d25dc88_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_statuspage
    ADD CONSTRAINT communications_statuspage_mail_wall FOREIGN KEY (organisation_id, mail_id) REFERENCES public.providers_connection(organisation_id, id);

ALTER TABLE ONLY public.communications_subscription
    ADD CONSTRAINT communications_subsc_organisation_id_ef2533c2_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_subscription
    ADD CONSTRAINT communications_subscription_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.communications_subscription
    ADD CONSTRAINT communications_subscription_link_wall FOREIGN KEY (organisation_id, link_id) REFERENCES public.communications_link(organisation_id, id);

ALTER TABLE ONLY public.communications_subscription
    ADD CONSTRAINT communications_subscription_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.communications_update
    ADD CONSTRAINT communications_updat_organisation_id_68cd1ed5_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_update
    ADD CONSTRAINT communications_update_author_wall FOREIGN KEY (organisation_id, author_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.communications_update
    ADD CONSTRAINT communications_update_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.communications_update
    ADD CONSTRAINT communications_update_question_wall FOREIGN KEY (organisation_id, question_id) REFERENCES public.approvals_question(organisation_id, id);

ALTER TABLE ONLY public.communications_waitingupdate
    ADD CONSTRAINT communications_waiti_organisation_id_2ab119da_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_waitingmaintenance
    ADD CONSTRAINT communications_waiti_organisation_id_b569b8f2_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.communications_waitingmaintenance
    ADD CONSTRAINT communications_waitingmaintenance_author_wall FOREIGN KEY (organisation_id, author_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.communications_waitingmaintenance
    ADD CONSTRAINT communications_waitingmaintenance_maintenance_wall FOREIGN KEY (organisation_id, maintenance_id) REFERENCES public.communications_maintenance(organisation_id, id);

ALTER TABLE ONLY public.communications_waitingmaintenance
    ADD CONSTRAINT communications_waitingmaintenance_question_wall FOREIGN KEY (organisation_id, question_id) REFERENCES public.approvals_question(organisation_id, id);

ALTER TABLE ONLY public.communications_waitingupdate
    ADD CONSTRAINT communications_waitingupdate_author_wall FOREIGN KEY (organisation_id, author_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.communications_waitingupdate
    ADD CONSTRAINT communications_waitingupdate_corrects_wall FOREIGN KEY (organisation_id, corrects_id) REFERENCES public.communications_update(organisation_id, id);

ALTER TABLE ONLY public.communications_waitingupdate
    ADD CONSTRAINT communications_waitingupdate_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.communications_waitingupdate
    ADD CONSTRAINT communications_waitingupdate_question_wall FOREIGN KEY (organisation_id, question_id) REFERENCES public.approvals_question(organisation_id, id);

ALTER TABLE ONLY public.databases_schemabaseline
    ADD CONSTRAINT databases_schemabase_organisation_id_4da284e5_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.databases_schemabaseline
    ADD CONSTRAINT databases_schemabaseline_candidate_wall FOREIGN KEY (organisation_id, candidate_id) REFERENCES public.databases_schemasnapshot(organisation_id, id);

ALTER TABLE ONLY public.databases_schemabaseline
    ADD CONSTRAINT databases_schemabaseline_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.databases_schemabaseline
    ADD CONSTRAINT databases_schemabaseline_live_period_wall FOREIGN KEY (organisation_id, live_period_id) REFERENCES public.deployments_liveperiod(organisation_id, id);

ALTER TABLE ONLY public.databases_schemabaseline
    ADD CONSTRAINT databases_schemabaseline_snapshot_wall FOREIGN KEY (organisation_id, snapshot_id) REFERENCES public.databases_schemasnapshot(organisation_id, id);

ALTER TABLE ONLY public.databases_schemacomparison
    ADD CONSTRAINT databases_schemacomp_organisation_id_6353f917_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.databases_schemacomparison
    ADD CONSTRAINT databases_schemacomparison_earlier_wall FOREIGN KEY (organisation_id, earlier_id) REFERENCES public.databases_schemasnapshot(organisation_id, id);

ALTER TABLE ONLY public.databases_schemacomparison
    ADD CONSTRAINT databases_schemacomparison_present_wall FOREIGN KEY (organisation_id, present_id) REFERENCES public.databases_schemasnapshot(organisation_id, id);

ALTER TABLE ONLY public.databases_schemaexemption
    ADD CONSTRAINT databases_schemaexem_organisation_id_5ad88d47_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.databases_schemaexemption
    ADD CONSTRAINT databases_schemaexemption_created_by_wall FOREIGN KEY (organisation_id, created_by_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.databases_schemaexemption
    ADD CONSTRAINT databases_schemaexemption_deployment_wall FOREIGN KEY (organisation_id, deployment_id) REFERENCES public.deployments_deployment(organisation_id, id);

ALTER TABLE ONLY public.databases_schemaexemption
    ADD CONSTRAINT databases_schemaexemption_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.databases_schemasnapshot
    ADD CONSTRAINT databases_schemasnap_organisation_id_a2cc3b21_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.databases_schemasource
    ADD CONSTRAINT databases_schemasour_organisation_id_3cddc37a_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.databases_schemasource
    ADD CONSTRAINT databases_schemasource_connection_wall FOREIGN KEY (organisation_id, connection_id) REFERENCES public.providers_connection(organisation_id, id);

ALTER TABLE ONLY public.databases_schemasource
    ADD CONSTRAINT databases_schemasource_snapshot_wall FOREIGN KEY (organisation_id, snapshot_id) REFERENCES public.databases_schemasnapshot(organisation_id, id);

ALTER TABLE ONLY public.deployments_dependency
    ADD CONSTRAINT deployments_dependen_organisation_id_416f1e21_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.deployments_dependency
    ADD CONSTRAINT deployments_dependency_own_wall FOREIGN KEY (organisation_id, own_id) REFERENCES public.deployments_service(organisation_id, id);

ALTER TABLE ONLY public.deployments_dependency
    ADD CONSTRAINT deployments_dependency_service_wall FOREIGN KEY (organisation_id, service_id) REFERENCES public.deployments_service(organisation_id, id);

ALTER TABLE ONLY public.deployments_deployment
    ADD CONSTRAINT deployments_deployme_organisation_id_efecacfb_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.deployments_deployment
    ADD CONSTRAINT deployments_deployment_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.deployments_deployment
    ADD CONSTRAINT deployments_deployment_release_wall FOREIGN KEY (organisation_id, release_id) REFERENCES public.deployments_release(organisation_id, id);

ALTER TABLE ONLY public.deployments_deployment
    ADD CONSTRAINT deployments_deployment_rolled_back_to_wall FOREIGN KEY (organisation_id, rolled_back_to_id) REFERENCES public.deployments_deployment(organisation_id, id);

ALTER TABLE ONLY public.deployments_deployment
    ADD CONSTRAINT deployments_deployment_service_wall FOREIGN KEY (organisation_id, service_id) REFERENCES public.deployments_service(organisation_id, id);

ALTER TABLE ONLY public.deployments_environmentconnection
    ADD CONSTRAINT deployments_environm_organisation_id_b4c94322_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.deployments_environment
    ADD CONSTRAINT deployments_environm_organisation_id_eea2e884_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.deployments_environment
    ADD CONSTRAINT deployments_environment_desired_wall FOREIGN KEY (organisation_id, desired_id) REFERENCES public.deployments_deployment(organisation_id, id);

ALTER TABLE ONLY public.deployments_environment
    ADD CONSTRAINT deployments_environment_live_wall FOREIGN KEY (organisation_id, live_id) REFERENCES public.deployments_deployment(organisation_id, id);

ALTER TABLE ONLY public.deployments_environment
    ADD CONSTRAINT deployments_environment_requires_verification_in_wall FOREIGN KEY (organisation_id, requires_verification_in_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.deployments_environment
    ADD CONSTRAINT deployments_environment_service_wall FOREIGN KEY (organisation_id, service_id) REFERENCES public.deployments_service(organisation_id, id);

ALTER TABLE ONLY public.deployments_environmentconnection
    ADD CONSTRAINT deployments_environmentconnection_connection_wall FOREIGN KEY (organisation_id, connection_id) REFERENCES public.providers_connection(organisation_id, id);

ALTER TABLE ONLY public.deployments_environmentconnection
    ADD CONSTRAINT deployments_environmentconnection_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.deployments_freeze
    ADD CONSTRAINT deployments_freeze_created_by_wall FOREIGN KEY (organisation_id, created_by_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.deployments_freeze
    ADD CONSTRAINT deployments_freeze_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.deployments_freeze
    ADD CONSTRAINT deployments_freeze_lifted_by_wall FOREIGN KEY (organisation_id, lifted_by_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.deployments_freeze
    ADD CONSTRAINT deployments_freeze_organisation_id_8dd86a3b_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.deployments_freeze
    ADD CONSTRAINT deployments_freeze_question_wall FOREIGN KEY (organisation_id, question_id) REFERENCES public.approvals_question(organisation_id, id);

ALTER TABLE ONLY public.deployments_freeze
    ADD CONSTRAINT deployments_freeze_service_wall FOREIGN KEY (organisation_id, service_id) REFERENCES public.deployments_service(organisation_id, id);

ALTER TABLE ONLY public.deployments_freezeswitch
    ADD CONSTRAINT deployments_freezesw_organisation_id_f4b02ce0_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.deployments_freezeswitch
    ADD CONSTRAINT deployments_freezeswitch_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.deployments_liveperiod
    ADD CONSTRAINT deployments_liveperi_organisation_id_b04e0700_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.deployments_liveperiod
    ADD CONSTRAINT deployments_liveperiod_deployment_wall FOREIGN KEY (organisation_id, deployment_id) REFERENCES public.deployments_deployment(organisation_id, id);

ALTER TABLE ONLY public.deployments_liveperiod
    ADD CONSTRAINT deployments_liveperiod_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.deployments_monitoringheaders
    ADD CONSTRAINT deployments_monitori_organisation_id_3f5ab5c1_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.deployments_monitoringheaders
    ADD CONSTRAINT deployments_monitoringheaders_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.deployments_occupancy
    ADD CONSTRAINT deployments_occupanc_organisation_id_e4c89e41_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.deployments_occupancy
    ADD CONSTRAINT deployments_occupancy_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.deployments_occupancy
    ADD CONSTRAINT deployments_occupancy_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.deployments_part
    ADD CONSTRAINT deployments_part_organisation_id_ea64a6a6_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.deployments_part
    ADD CONSTRAINT deployments_part_service_wall FOREIGN KEY (organisation_id, service_id) REFERENCES public.deployments_service(organisation_id, id);

ALTER TABLE ONLY public.deployments_pin
    ADD CONSTRAINT deployments_pin_deployment_wall FOREIGN KEY (organisation_id, deployment_id) REFERENCES public.deployments_deployment(organisation_id, id);

ALTER TABLE ONLY public.deployments_pin
    ADD CONSTRAINT deployments_pin_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.deployments_pin
    ADD CONSTRAINT deployments_pin_organisation_id_6f37959c_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.deployments_productionplace
    ADD CONSTRAINT deployments_producti_organisation_id_db2728b7_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.deployments_productionplace
    ADD CONSTRAINT deployments_productionplace_connection_wall FOREIGN KEY (organisation_id, connection_id) REFERENCES public.providers_connection(organisation_id, id);

ALTER TABLE ONLY public.deployments_productionplace
    ADD CONSTRAINT deployments_productionplace_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.deployments_productionplace
    ADD CONSTRAINT deployments_productionplace_released_by_wall FOREIGN KEY (organisation_id, released_by_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.deployments_registryimage
    ADD CONSTRAINT deployments_registry_organisation_id_ae0411ed_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.deployments_registryimage
    ADD CONSTRAINT deployments_registryimage_connection_wall FOREIGN KEY (organisation_id, connection_id) REFERENCES public.providers_connection(organisation_id, id);

ALTER TABLE ONLY public.deployments_release
    ADD CONSTRAINT deployments_release_organisation_id_f4b7aece_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.deployments_release
    ADD CONSTRAINT deployments_release_service_wall FOREIGN KEY (organisation_id, service_id) REFERENCES public.deployments_service(organisation_id, id);

ALTER TABLE ONLY public.deployments_releasewindow
    ADD CONSTRAINT deployments_releasew_organisation_id_0dffa3b6_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.deployments_releasewindow
    ADD CONSTRAINT deployments_releasewindow_created_by_wall FOREIGN KEY (organisation_id, created_by_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.deployments_releasewindow
    ADD CONSTRAINT deployments_releasewindow_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.deployments_service
    ADD CONSTRAINT deployments_service_organisation_id_8e73a57e_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.detection_alarm
    ADD CONSTRAINT detection_alarm_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.detection_alarm
    ADD CONSTRAINT detection_alarm_judged_by_wall FOREIGN KEY (organisation_id, judged_by_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.detection_alarm
    ADD CONSTRAINT detection_alarm_organisation_id_bef5eece_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.detection_alert
    ADD CONSTRAINT detection_alert_connection_wall FOREIGN KEY (organisation_id, connection_id) REFERENCES public.providers_connection(organisation_id, id);

ALTER TABLE ONLY public.detection_alert
    ADD CONSTRAINT detection_alert_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.detection_alert
    ADD CONSTRAINT detection_alert_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.detection_alert
    ADD CONSTRAINT detection_alert_organisation_id_4b6debc7_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.detection_alert
    ADD CONSTRAINT detection_alert_rule_wall FOREIGN KEY (organisation_id, rule_id) REFERENCES public.detection_alertrule(organisation_id, id);

ALTER TABLE ONLY public.detection_alertrule
    ADD CONSTRAINT detection_alertrule_connection_wall FOREIGN KEY (organisation_id, connection_id) REFERENCES public.providers_connection(organisation_id, id);

ALTER TABLE ONLY public.detection_alertrule
    ADD CONSTRAINT detection_alertrule_created_by_wall FOREIGN KEY (organisation_id, created_by_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.detection_alertrule
    ADD CONSTRAINT detection_alertrule_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.detection_alertrule
    ADD CONSTRAINT detection_alertrule_organisation_id_6c1c5742_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.detection_environmentresponse
    ADD CONSTRAINT detection_environmen_organisation_id_40da3136_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.detection_environmentresponse
    ADD CONSTRAINT detection_environmentresponse_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.detection_failure
    ADD CONSTRAINT detection_failure_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.detection_failure
    ADD CONSTRAINT detection_failure_organisation_id_d01a03dd_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.detection_pagerequest
    ADD CONSTRAINT detection_pagereques_organisation_id_d59e6559_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.detection_pagerequest
    ADD CONSTRAINT detection_pagerequest_alert_wall FOREIGN KEY (organisation_id, alert_id) REFERENCES public.detection_alert(organisation_id, id);

ALTER TABLE ONLY public.detection_pagerequest
    ADD CONSTRAINT detection_pagerequest_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.detection_pagerequest
    ADD CONSTRAINT detection_pagerequest_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.detection_proposal
    ADD CONSTRAINT detection_proposal_agreement_wall FOREIGN KEY (organisation_id, agreement_id) REFERENCES public.detection_standingagreement(organisation_id, id);

ALTER TABLE ONLY public.detection_proposal
    ADD CONSTRAINT detection_proposal_organisation_id_6973d8ef_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.detection_proposal
    ADD CONSTRAINT detection_proposal_release_wall FOREIGN KEY (organisation_id, release_id) REFERENCES public.deployments_deployment(organisation_id, id);

ALTER TABLE ONLY public.detection_proposal
    ADD CONSTRAINT detection_proposal_rollback_wall FOREIGN KEY (organisation_id, rollback_id) REFERENCES public.rollbacks_rollback(organisation_id, id);

ALTER TABLE ONLY public.detection_proposal
    ADD CONSTRAINT detection_proposal_watch_wall FOREIGN KEY (organisation_id, watch_id) REFERENCES public.detection_watch(organisation_id, id);

ALTER TABLE ONLY public.detection_releaseobservation
    ADD CONSTRAINT detection_releaseobs_organisation_id_0b3bda85_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.detection_releaseobservation
    ADD CONSTRAINT detection_releaseobservation_live_period_wall FOREIGN KEY (organisation_id, live_period_id) REFERENCES public.deployments_liveperiod(organisation_id, id);

ALTER TABLE ONLY public.detection_standingagreement
    ADD CONSTRAINT detection_standingag_organisation_id_bcd236b8_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.detection_standingagreement
    ADD CONSTRAINT detection_standingagreement_question_wall FOREIGN KEY (organisation_id, question_id) REFERENCES public.approvals_question(organisation_id, id);

ALTER TABLE ONLY public.detection_standingagreement
    ADD CONSTRAINT detection_standingagreement_revision_wall FOREIGN KEY (organisation_id, revision_id) REFERENCES public.playbooks_revision(organisation_id, id);

ALTER TABLE ONLY public.detection_standingagreement
    ADD CONSTRAINT detection_standingagreement_watch_wall FOREIGN KEY (organisation_id, watch_id) REFERENCES public.detection_watch(organisation_id, id);

ALTER TABLE ONLY public.detection_userreport
    ADD CONSTRAINT detection_userreport_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.detection_userreport
    ADD CONSTRAINT detection_userreport_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.detection_userreport
    ADD CONSTRAINT detection_userreport_organisation_id_f1a93987_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.detection_userreport
    ADD CONSTRAINT detection_userreport_taken_by_wall FOREIGN KEY (organisation_id, taken_by_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.detection_verificationsample
    ADD CONSTRAINT detection_verificati_organisation_id_8da4c740_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.detection_verificationsample
    ADD CONSTRAINT detection_verificationsample_observation_wall FOREIGN KEY (organisation_id, observation_id) REFERENCES public.detection_releaseobservation(organisation_id, id);

ALTER TABLE ONLY public.detection_watch
    ADD CONSTRAINT detection_watch_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.detection_watch
    ADD CONSTRAINT detection_watch_organisation_id_0bfe55c4_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.detection_watch
    ADD CONSTRAINT detection_watch_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.detection_watch
    ADD CONSTRAINT detection_watch_playbook_wall FOREIGN KEY (organisation_id, playbook_id) REFERENCES public.playbooks_playbook(organisation_id, id);

ALTER TABLE ONLY public.drills_calendar
    ADD CONSTRAINT drills_calendar_author_wall FOREIGN KEY (organisation_id, author_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.drills_calendar
    ADD CONSTRAINT drills_calendar_organisation_id_547a5a2b_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.drills_drill
    ADD CONSTRAINT drills_drill_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.drills_drill
    ADD CONSTRAINT drills_drill_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.drills_drill
    ADD CONSTRAINT drills_drill_leader_wall FOREIGN KEY (organisation_id, leader_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.drills_drill
    ADD CONSTRAINT drills_drill_organisation_id_8b733fcc_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.drills_drill
    ADD CONSTRAINT drills_drill_playbook_wall FOREIGN KEY (organisation_id, playbook_id) REFERENCES public.playbooks_playbook(organisation_id, id);

ALTER TABLE ONLY public.drills_drill
    ADD CONSTRAINT drills_drill_schedule_wall FOREIGN KEY (organisation_id, schedule_id) REFERENCES public.drills_drillschedule(organisation_id, id);

ALTER TABLE ONLY public.drills_drillschedule
    ADD CONSTRAINT drills_drillschedule_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.drills_drillschedule
    ADD CONSTRAINT drills_drillschedule_organisation_id_0971b49f_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.drills_drillschedule
    ADD CONSTRAINT drills_drillschedule_playbook_wall FOREIGN KEY (organisation_id, playbook_id) REFERENCES public.playbooks_playbook(organisation_id, id);

ALTER TABLE ONLY public.drills_drillschedule
    ADD CONSTRAINT drills_drillschedule_pre_approval_wall FOREIGN KEY (organisation_id, pre_approval_id) REFERENCES public.detection_standingagreement(organisation_id, id);

ALTER TABLE ONLY public.figures_targets
    ADD CONSTRAINT figures_targets_organisation_id_df58c02e_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.guardian_groupobjectpermission
    ADD CONSTRAINT guardian_groupobject_content_type_id_7ade36b8_fk_django_co FOREIGN KEY (content_type_id) REFERENCES public.django_content_type(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.guardian_groupobjectpermission
    ADD CONSTRAINT guardian_groupobject_group_id_4bbbfb62_fk_auth_grou FOREIGN KEY (group_id) REFERENCES public.auth_group(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.guardian_groupobjectpermission
    ADD CONSTRAINT guardian_groupobject_permission_id_36572738_fk_auth_perm FOREIGN KEY (permission_id) REFERENCES public.auth_permission(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.guardian_userobjectpermission
    ADD CONSTRAINT guardian_userobjectp_content_type_id_2e892405_fk_django_co FOREIGN KEY (content_type_id) REFERENCES public.django_content_type(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.guardian_userobjectpermission
    ADD CONSTRAINT guardian_userobjectp_permission_id_71807bfc_fk_auth_perm FOREIGN KEY (permission_id) REFERENCES public.auth_permission(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.guardian_userobjectpermission
    ADD CONSTRAINT guardian_userobjectp_user_id_d5c1e964_fk_accounts_ FOREIGN KEY (user_id) REFERENCES public.accounts_user(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.health_condition
    ADD CONSTRAINT health_condition_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.health_condition
    ADD CONSTRAINT health_condition_live_period_wall FOREIGN KEY (organisation_id, live_period_id) REFERENCES public.deployments_liveperiod(organisation_id, id);

ALTER TABLE ONLY public.health_condition
    ADD CONSTRAINT health_condition_organisation_id_489fb8f8_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.health_knownpage
    ADD CONSTRAINT health_knownpage_deployment_wall FOREIGN KEY (organisation_id, deployment_id) REFERENCES public.deployments_deployment(organisation_id, id);

ALTER TABLE ONLY public.health_knownpage
    ADD CONSTRAINT health_knownpage_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.health_knownpage
    ADD CONSTRAINT health_knownpage_organisation_id_ea37991b_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.health_smoketest
    ADD CONSTRAINT health_smoketest_live_period_wall FOREIGN KEY (organisation_id, live_period_id) REFERENCES public.deployments_liveperiod(organisation_id, id);

ALTER TABLE ONLY public.health_smoketest
    ADD CONSTRAINT health_smoketest_organisation_id_3e0965fa_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.health_unrecognisedpage
    ADD CONSTRAINT health_unrecognisedp_organisation_id_d718cc15_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.health_unrecognisedpage
    ADD CONSTRAINT health_unrecognisedpage_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.incidents_affected
    ADD CONSTRAINT incidents_affected_client_wall FOREIGN KEY (organisation_id, client_id) REFERENCES public.incidents_client(organisation_id, id);

ALTER TABLE ONLY public.incidents_affected
    ADD CONSTRAINT incidents_affected_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.incidents_affected
    ADD CONSTRAINT incidents_affected_organisation_id_7c302da3_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.incidents_affected
    ADD CONSTRAINT incidents_affected_part_wall FOREIGN KEY (organisation_id, part_id) REFERENCES public.deployments_part(organisation_id, id);

ALTER TABLE ONLY public.incidents_affectedenvironment
    ADD CONSTRAINT incidents_affecteden_organisation_id_b7913324_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.incidents_affectedenvironment
    ADD CONSTRAINT incidents_affectedenvironment_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.incidents_affectedenvironment
    ADD CONSTRAINT incidents_affectedenvironment_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.incidents_attachment
    ADD CONSTRAINT incidents_attachment_note_wall FOREIGN KEY (organisation_id, note_id) REFERENCES public.incidents_note(organisation_id, id);

ALTER TABLE ONLY public.incidents_attachment
    ADD CONSTRAINT incidents_attachment_organisation_id_e30b31e6_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.incidents_client
    ADD CONSTRAINT incidents_client_organisation_id_412e2f97_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.incidents_incident
    ADD CONSTRAINT incidents_incident_commander_wall FOREIGN KEY (organisation_id, commander_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.incidents_incident
    ADD CONSTRAINT incidents_incident_declared_by_wall FOREIGN KEY (organisation_id, declared_by_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.incidents_incident
    ADD CONSTRAINT incidents_incident_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.incidents_incident
    ADD CONSTRAINT incidents_incident_merged_into_wall FOREIGN KEY (organisation_id, merged_into_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.incidents_incident
    ADD CONSTRAINT incidents_incident_organisation_id_dc676cce_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.incidents_incident
    ADD CONSTRAINT incidents_incident_service_wall FOREIGN KEY (organisation_id, service_id) REFERENCES public.deployments_service(organisation_id, id);

ALTER TABLE ONLY public.incidents_incident
    ADD CONSTRAINT incidents_incident_suspect_wall FOREIGN KEY (organisation_id, suspect_id) REFERENCES public.deployments_deployment(organisation_id, id);

ALTER TABLE ONLY public.incidents_note
    ADD CONSTRAINT incidents_note_author_wall FOREIGN KEY (organisation_id, author_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.incidents_note
    ADD CONSTRAINT incidents_note_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.incidents_note
    ADD CONSTRAINT incidents_note_organisation_id_a7b46369_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.incidents_retainedassessment
    ADD CONSTRAINT incidents_retainedas_organisation_id_f37c1439_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.incidents_retainedassessment
    ADD CONSTRAINT incidents_retainedassessment_changed_by_wall FOREIGN KEY (organisation_id, changed_by_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.incidents_retainedassessment
    ADD CONSTRAINT incidents_retainedassessment_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.incidents_retainedassessment
    ADD CONSTRAINT incidents_retainedassessment_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.incidents_searchdocument
    ADD CONSTRAINT incidents_searchdocu_organisation_id_4959dde1_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.incidents_searchdocument
    ADD CONSTRAINT incidents_searchdocument_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.incidents_searchdocument
    ADD CONSTRAINT incidents_searchdocument_survivor_wall FOREIGN KEY (organisation_id, survivor_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.incidents_severitymeaning
    ADD CONSTRAINT incidents_severityme_organisation_id_a857a025_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.mfa_authenticator
    ADD CONSTRAINT mfa_authenticator_user_id_0c3a50c0_fk_accounts_user_id FOREIGN KEY (user_id) REFERENCES public.accounts_user(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.notifications_channelfailure
    ADD CONSTRAINT notifications_channe_organisation_id_5ca97402_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.notifications_channelfailure
    ADD CONSTRAINT notifications_channelfailure_connection_wall FOREIGN KEY (organisation_id, connection_id) REFERENCES public.providers_connection(organisation_id, id);

ALTER TABLE ONLY public.notifications_channelfailure
    ADD CONSTRAINT notifications_channelfailure_device_wall FOREIGN KEY (organisation_id, device_id) REFERENCES public.communications_device(organisation_id, id);

ALTER TABLE ONLY public.notifications_channelfailure
    ADD CONSTRAINT notifications_channelfailure_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.notifications_devicecredential
    ADD CONSTRAINT notifications_device_organisation_id_8c64d3c3_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.notifications_devicecredential
    ADD CONSTRAINT notifications_devicecredential_device_wall FOREIGN KEY (organisation_id, device_id) REFERENCES public.communications_device(organisation_id, id);

ALTER TABLE ONLY public.playbooks_document
    ADD CONSTRAINT playbooks_document_created_by_wall FOREIGN KEY (organisation_id, created_by_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.playbooks_document
    ADD CONSTRAINT playbooks_document_organisation_id_c396605c_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.playbooks_gitsource
    ADD CONSTRAINT playbooks_gitsource_organisation_id_4561cf3c_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.playbooks_gitsource
    ADD CONSTRAINT playbooks_gitsource_playbook_wall FOREIGN KEY (organisation_id, playbook_id) REFERENCES public.playbooks_playbook(organisation_id, id);

ALTER TABLE ONLY public.playbooks_gitsource
    ADD CONSTRAINT playbooks_gitsource_pushed_by_wall FOREIGN KEY (organisation_id, pushed_by_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.playbooks_playbook
    ADD CONSTRAINT playbooks_playbook_organisation_id_8247e9e4_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.playbooks_playbook
    ADD CONSTRAINT playbooks_playbook_published_wall FOREIGN KEY (organisation_id, published_id) REFERENCES public.playbooks_revision(organisation_id, id);

ALTER TABLE ONLY public.playbooks_playbook
    ADD CONSTRAINT playbooks_playbook_retired_by_wall FOREIGN KEY (organisation_id, retired_by_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.playbooks_revision
    ADD CONSTRAINT playbooks_revision_based_on_wall FOREIGN KEY (organisation_id, based_on_id) REFERENCES public.playbooks_revision(organisation_id, id);

ALTER TABLE ONLY public.playbooks_revision
    ADD CONSTRAINT playbooks_revision_created_by_wall FOREIGN KEY (organisation_id, created_by_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.playbooks_revision
    ADD CONSTRAINT playbooks_revision_document_wall FOREIGN KEY (organisation_id, document_id) REFERENCES public.playbooks_document(organisation_id, id);

ALTER TABLE ONLY public.playbooks_revision
    ADD CONSTRAINT playbooks_revision_organisation_id_a8c86644_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.playbooks_revision
    ADD CONSTRAINT playbooks_revision_playbook_wall FOREIGN KEY (organisation_id, playbook_id) REFERENCES public.playbooks_playbook(organisation_id, id);

ALTER TABLE ONLY public.playbooks_revision
    ADD CONSTRAINT playbooks_revision_published_by_wall FOREIGN KEY (organisation_id, published_by_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.playbooks_unsaved
    ADD CONSTRAINT playbooks_unsaved_organisation_id_bd4975ea_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.playbooks_unsaved
    ADD CONSTRAINT playbooks_unsaved_person_wall FOREIGN KEY (organisation_id, person_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.playbooks_unsaved
    ADD CONSTRAINT playbooks_unsaved_playbook_wall FOREIGN KEY (organisation_id, playbook_id) REFERENCES public.playbooks_playbook(organisation_id, id);

ALTER TABLE ONLY public.postmortems_errorratearchive
    ADD CONSTRAINT postmortems_errorrat_organisation_id_d7084d27_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.postmortems_errorratearchive
    ADD CONSTRAINT postmortems_errorratearchive_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.postmortems_postmortem
    ADD CONSTRAINT postmortems_postmort_organisation_id_6289cd40_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.postmortems_postmortem
    ADD CONSTRAINT postmortems_postmortem_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.postmortems_postmortem
    ADD CONSTRAINT postmortems_postmortem_requested_reviewer_wall FOREIGN KEY (organisation_id, requested_reviewer_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.postmortems_postmortem
    ADD CONSTRAINT postmortems_postmortem_reviewer_wall FOREIGN KEY (organisation_id, reviewer_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.postmortems_reviewsnapshot
    ADD CONSTRAINT postmortems_reviewsn_organisation_id_4974e21a_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.postmortems_reviewsnapshot
    ADD CONSTRAINT postmortems_reviewsnapshot_revision_wall FOREIGN KEY (organisation_id, revision_id) REFERENCES public.postmortems_wording(organisation_id, id);

ALTER TABLE ONLY public.postmortems_wording_copy
    ADD CONSTRAINT postmortems_wording__organisation_id_e7c323a5_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.postmortems_wording
    ADD CONSTRAINT postmortems_wording_author_wall FOREIGN KEY (organisation_id, author_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.postmortems_wording_copy
    ADD CONSTRAINT postmortems_wording_copy_base_wall FOREIGN KEY (organisation_id, base_id) REFERENCES public.postmortems_wording(organisation_id, id);

ALTER TABLE ONLY public.postmortems_wording_copy
    ADD CONSTRAINT postmortems_wording_copy_postmortem_wall FOREIGN KEY (organisation_id, postmortem_id) REFERENCES public.postmortems_postmortem(organisation_id, id);

ALTER TABLE ONLY public.postmortems_wording
    ADD CONSTRAINT postmortems_wording_organisation_id_a93fadc6_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.postmortems_wording
    ADD CONSTRAINT postmortems_wording_postmortem_wall FOREIGN KEY (organisation_id, postmortem_id) REFERENCES public.postmortems_postmortem(organisation_id, id);

ALTER TABLE ONLY public.providers_connection
    ADD CONSTRAINT providers_connection_created_by_wall FOREIGN KEY (organisation_id, created_by_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.providers_connection
    ADD CONSTRAINT providers_connection_organisation_id_c8d53f04_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.providers_connection
    ADD CONSTRAINT providers_connection_runner_wall FOREIGN KEY (organisation_id, runner_id) REFERENCES public.providers_runner(organisation_id, id);

ALTER TABLE ONLY public.providers_delivery
    ADD CONSTRAINT providers_delivery_connection_wall FOREIGN KEY (organisation_id, connection_id) REFERENCES public.providers_connection(organisation_id, id);

ALTER TABLE ONLY public.providers_delivery
    ADD CONSTRAINT providers_delivery_organisation_id_3c524397_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.providers_receipt
    ADD CONSTRAINT providers_receipt_connection_wall FOREIGN KEY (organisation_id, connection_id) REFERENCES public.providers_connection(organisation_id, id);

ALTER TABLE ONLY public.providers_receipt
    ADD CONSTRAINT providers_receipt_organisation_id_84cea505_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.providers_rejecteddelivery
    ADD CONSTRAINT providers_rejectedde_organisation_id_5fca4406_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.providers_rejecteddelivery
    ADD CONSTRAINT providers_rejecteddelivery_connection_wall FOREIGN KEY (organisation_id, connection_id) REFERENCES public.providers_connection(organisation_id, id);

ALTER TABLE ONLY public.providers_runner
    ADD CONSTRAINT providers_runner_organisation_id_5f4a6c01_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.providers_runner
    ADD CONSTRAINT providers_runner_token_issued_by_wall FOREIGN KEY (organisation_id, token_issued_by_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.providers_runnerjob
    ADD CONSTRAINT providers_runnerjob_connection_wall FOREIGN KEY (organisation_id, connection_id) REFERENCES public.providers_connection(organisation_id, id);

ALTER TABLE ONLY public.providers_runnerjob
    ADD CONSTRAINT providers_runnerjob_organisation_id_1878d379_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.providers_runnerjob
    ADD CONSTRAINT providers_runnerjob_runner_wall FOREIGN KEY (organisation_id, runner_id) REFERENCES public.providers_runner(organisation_id, id);

ALTER TABLE ONLY public.readiness_environmentreadiness
    ADD CONSTRAINT readiness_environmen_organisation_id_3189ffa5_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.readiness_environmentreadiness
    ADD CONSTRAINT readiness_environmentreadiness_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.readiness_gateoverride
    ADD CONSTRAINT readiness_gateoverri_organisation_id_83ccba42_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.readiness_gateoverride
    ADD CONSTRAINT readiness_gateoverride_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.readiness_notifiedcause
    ADD CONSTRAINT readiness_notifiedca_organisation_id_342df6ea_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.readiness_problem
    ADD CONSTRAINT readiness_problem_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.readiness_problem
    ADD CONSTRAINT readiness_problem_organisation_id_5bca0c9a_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.rollbacks_rollback
    ADD CONSTRAINT rollback_matches_approval_request_hash FOREIGN KEY (organisation_id, question_id, plan_hash) REFERENCES public.approvals_question(organisation_id, id, content_hash);

ALTER TABLE ONLY public.rollbacks_rollback
    ADD CONSTRAINT rollback_matches_plan_hash FOREIGN KEY (organisation_id, plan_id, plan_hash) REFERENCES public.rollbacks_plan(organisation_id, id, hash);

ALTER TABLE ONLY public.rollbacks_attempt
    ADD CONSTRAINT rollbacks_attempt_rollback_wall FOREIGN KEY (organisation_id, rollback_id) REFERENCES public.rollbacks_rollback(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_attempt
    ADD CONSTRAINT rollbacks_attempt_step_wall FOREIGN KEY (organisation_id, step_id) REFERENCES public.rollbacks_step(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_attemptevidence
    ADD CONSTRAINT rollbacks_attemptevi_organisation_id_13bd5b9d_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.rollbacks_attemptevidence
    ADD CONSTRAINT rollbacks_attemptevidence_attempt_wall FOREIGN KEY (organisation_id, attempt_id) REFERENCES public.rollbacks_attempt(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_comparison
    ADD CONSTRAINT rollbacks_comparison_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_comparison
    ADD CONSTRAINT rollbacks_comparison_organisation_id_96a996b6_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.rollbacks_comparison
    ADD CONSTRAINT rollbacks_comparison_service_wall FOREIGN KEY (organisation_id, service_id) REFERENCES public.deployments_service(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_logline
    ADD CONSTRAINT rollbacks_logline_rollback_wall FOREIGN KEY (organisation_id, rollback_id) REFERENCES public.rollbacks_rollback(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_plan
    ADD CONSTRAINT rollbacks_plan_organisation_id_3b48a72a_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.rollbacks_rollback
    ADD CONSTRAINT rollbacks_rollback_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_rollback
    ADD CONSTRAINT rollbacks_rollback_group_wall FOREIGN KEY (organisation_id, group_id) REFERENCES public.rollbacks_rollbackgroup(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_rollback
    ADD CONSTRAINT rollbacks_rollback_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_rollback
    ADD CONSTRAINT rollbacks_rollback_organisation_id_03a82e5e_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.rollbacks_rollback
    ADD CONSTRAINT rollbacks_rollback_plan_wall FOREIGN KEY (organisation_id, plan_id) REFERENCES public.rollbacks_plan(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_rollback
    ADD CONSTRAINT rollbacks_rollback_previous_wall FOREIGN KEY (organisation_id, previous_id) REFERENCES public.deployments_deployment(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_rollback
    ADD CONSTRAINT rollbacks_rollback_question_wall FOREIGN KEY (organisation_id, question_id) REFERENCES public.approvals_question(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_rollback
    ADD CONSTRAINT rollbacks_rollback_requester_wall FOREIGN KEY (organisation_id, requester_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_rollback
    ADD CONSTRAINT rollbacks_rollback_revision_wall FOREIGN KEY (organisation_id, revision_id) REFERENCES public.playbooks_revision(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_rollback
    ADD CONSTRAINT rollbacks_rollback_service_wall FOREIGN KEY (organisation_id, service_id) REFERENCES public.deployments_service(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_rollback
    ADD CONSTRAINT rollbacks_rollback_target_wall FOREIGN KEY (organisation_id, target_id) REFERENCES public.deployments_deployment(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_rollbackgroup
    ADD CONSTRAINT rollbacks_rollbackgr_organisation_id_8f4d0b1e_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.rollbacks_rollbackgroup
    ADD CONSTRAINT rollbacks_rollbackgroup_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_rollbackgroup
    ADD CONSTRAINT rollbacks_rollbackgroup_joint_approval_wall FOREIGN KEY (organisation_id, joint_approval_id) REFERENCES public.approvals_jointapproval(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_rollbackgroup
    ADD CONSTRAINT rollbacks_rollbackgroup_requester_wall FOREIGN KEY (organisation_id, requester_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_rowcount
    ADD CONSTRAINT rollbacks_rowcount_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_rowcount
    ADD CONSTRAINT rollbacks_rowcount_organisation_id_f8a34901_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.rollbacks_stage
    ADD CONSTRAINT rollbacks_stage_organisation_id_051ae444_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.rollbacks_stage
    ADD CONSTRAINT rollbacks_stage_rollback_wall FOREIGN KEY (organisation_id, rollback_id) REFERENCES public.rollbacks_rollback(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_step
    ADD CONSTRAINT rollbacks_step_organisation_id_9871d39e_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.rollbacks_step
    ADD CONSTRAINT rollbacks_step_question_wall FOREIGN KEY (organisation_id, question_id) REFERENCES public.approvals_question(organisation_id, id);

ALTER TABLE ONLY public.rollbacks_step
    ADD CONSTRAINT rollbacks_step_rollback_wall FOREIGN KEY (organisation_id, rollback_id) REFERENCES public.rollbacks_rollback(organisation_id, id);

ALTER TABLE ONLY public.socialaccount_socialtoken
    ADD CONSTRAINT socialaccount_social_account_id_951f210e_fk_socialacc FOREIGN KEY (account_id) REFERENCES public.socialaccount_socialaccount(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.socialaccount_socialtoken
    ADD CONSTRAINT socialaccount_social_app_id_636a42d7_fk_socialacc FOREIGN KEY (app_id) REFERENCES public.socialaccount_socialapp(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.socialaccount_socialaccount
    ADD CONSTRAINT socialaccount_social_user_id_8146e70c_fk_accounts_ FOREIGN KEY (user_id) REFERENCES public.accounts_user(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.status_pages_startnotice
    ADD CONSTRAINT status_pages_startno_organisation_id_3e6ed08c_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.status_pages_startnotice
    ADD CONSTRAINT status_pages_startnotice_environment_wall FOREIGN KEY (organisation_id, environment_id) REFERENCES public.deployments_environment(organisation_id, id);

ALTER TABLE ONLY public.status_pages_startnotice
    ADD CONSTRAINT status_pages_startnotice_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.timeline_event
    ADD CONSTRAINT timeline_event_actor_wall FOREIGN KEY (organisation_id, actor_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE ONLY public.timeline_event
    ADD CONSTRAINT timeline_event_incident_wall FOREIGN KEY (organisation_id, incident_id) REFERENCES public.incidents_incident(organisation_id, id);

ALTER TABLE ONLY public.timeline_event
    ADD CONSTRAINT timeline_event_revises_wall FOREIGN KEY (organisation_id, revises_id) REFERENCES public.timeline_event(organisation_id, id);

ALTER TABLE ONLY public.timeline_eventcursor
    ADD CONSTRAINT timeline_eventcursor_organisation_id_00cf18e4_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.timeline_failedevent
    ADD CONSTRAINT timeline_failedevent_event_wall FOREIGN KEY (organisation_id, event_id) REFERENCES public.timeline_event(organisation_id, id);

ALTER TABLE ONLY public.timeline_failedevent
    ADD CONSTRAINT timeline_failedevent_organisation_id_71d67d20_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.timeline_head
    ADD CONSTRAINT timeline_head_organisation_id_5bfcdc8e_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.usersessions_usersession
    ADD CONSTRAINT usersessions_usersession_user_id_af5e0a6d_fk_accounts_user_id FOREIGN KEY (user_id) REFERENCES public.accounts_user(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.approvals_vote
    ADD CONSTRAINT vote_matches_request_content FOREIGN KEY (organisation_id, question_id, requester_id, content_hash) REFERENCES public.approvals_question(organisation_id, id, requester_id, content_hash);

ALTER TABLE ONLY public.webhooks_webhookdelivery
    ADD CONSTRAINT webhooks_webhookdeli_organisation_id_e9bd4c15_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.webhooks_webhookdelivery
    ADD CONSTRAINT webhooks_webhookdelivery_endpoint_wall FOREIGN KEY (organisation_id, endpoint_id) REFERENCES public.webhooks_webhookendpoint(organisation_id, id);

ALTER TABLE ONLY public.webhooks_webhookendpoint
    ADD CONSTRAINT webhooks_webhookendp_organisation_id_d4502376_fk_accounts_ FOREIGN KEY (organisation_id) REFERENCES public.accounts_organisation(id) DEFERRABLE INITIALLY DEFERRED;

ALTER TABLE ONLY public.webhooks_webhookendpoint
    ADD CONSTRAINT webhooks_webhookendpoint_owner_wall FOREIGN KEY (organisation_id, owner_id) REFERENCES public.accounts_person(organisation_id, id);

ALTER TABLE public.accounts_accessreview ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.accounts_cover ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.accounts_grant ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.accounts_groupmapping ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.accounts_holiday ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.accounts_idempotentanswer ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.accounts_person ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.accounts_role ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.accounts_roleholding ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.accounts_rotation ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.accounts_scimchange ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.accounts_scimdirectory ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.accounts_scimgroup ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.accounts_scimgroupmember ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.accounts_scimuser ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.accounts_substitute ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.accounts_token ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.accounts_turn ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.approvals_baseline ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.approvals_baselineentry ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.approvals_breakglass ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.approvals_controlchange ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.approvals_debt ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.approvals_jointapproval ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.approvals_question ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.approvals_rule ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.approvals_rung ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.approvals_seat ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.approvals_vote ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.checklists_checklist ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.checklists_item ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.checklists_tick ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.checks_probe ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.checks_proberound ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_chataccount ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_chatgroup ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_chatsubmission ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_chosenpart ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_component ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_counterpart ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_dailychecksummary ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_device ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_incidentchannel ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_link ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_livingnotice ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_loudness ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_maintenance ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_maintenancepart ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_notice ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_notifiedrecipient ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_page ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_publicsilence ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_route ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_statuspage ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_statuspagelogo ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_subscription ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_update ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_waitingmaintenance ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.communications_waitingupdate ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.databases_schemabaseline ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.databases_schemacomparison ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.databases_schemaexemption ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.databases_schemasnapshot ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.databases_schemasource ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.deployments_dependency ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.deployments_deployment ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.deployments_environment ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.deployments_environmentconnection ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.deployments_freeze ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.deployments_freezeswitch ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.deployments_liveperiod ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.deployments_monitoringheaders ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.deployments_occupancy ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.deployments_part ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.deployments_pin ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.deployments_productionplace ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.deployments_registryimage ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.deployments_release ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.deployments_releasewindow ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.deployments_service ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.detection_alarm ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.detection_alert ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.detection_alertrule ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.detection_environmentresponse ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.detection_failure ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.detection_pagerequest ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.detection_proposal ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.detection_releaseobservation ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.detection_standingagreement ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.detection_userreport ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.detection_verificationsample ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.detection_watch ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.drills_calendar ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.drills_drill ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.drills_drillschedule ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.figures_targets ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.health_condition ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.health_knownpage ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.health_smoketest ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.health_unrecognisedpage ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.incidents_affected ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.incidents_affectedenvironment ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.incidents_attachment ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.incidents_client ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.incidents_incident ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.incidents_note ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.incidents_retainedassessment ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.incidents_searchdocument ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.incidents_severitymeaning ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.notifications_channelfailure ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.notifications_devicecredential ENABLE ROW LEVEL SECURITY;

CREATE POLICY organisation_wall ON public.accounts_accessreview USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.accounts_cover USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.accounts_grant USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.accounts_groupmapping USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.accounts_holiday USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.accounts_idempotentanswer USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.accounts_person USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.accounts_role USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.accounts_roleholding USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.accounts_rotation USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.accounts_scimchange USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.accounts_scimdirectory USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.accounts_scimgroup USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.accounts_scimgroupmember USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.accounts_scimuser USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.accounts_substitute USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.accounts_token USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.accounts_turn USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.approvals_baseline USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.approvals_baselineentry USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.approvals_breakglass USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.approvals_controlchange USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.approvals_debt USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.approvals_jointapproval USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.approvals_question USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.approvals_rule USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.approvals_rung USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.approvals_seat USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.approvals_vote USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.checklists_checklist USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.checklists_item USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.checklists_tick USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.checks_probe USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.checks_proberound USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_chataccount USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_chatgroup USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_chatsubmission USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_chosenpart USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_component USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_counterpart USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_dailychecksummary USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_device USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_incidentchannel USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_link USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_livingnotice USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_loudness USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_maintenance USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_maintenancepart USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_notice USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_notifiedrecipient USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_page USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_publicsilence USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_route USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_statuspage USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_statuspagelogo USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_subscription USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_update USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_waitingmaintenance USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.communications_waitingupdate USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.databases_schemabaseline USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.databases_schemacomparison USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.databases_schemaexemption USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.databases_schemasnapshot USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.databases_schemasource USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.deployments_dependency USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.deployments_deployment USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.deployments_environment USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.deployments_environmentconnection USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.deployments_freeze USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.deployments_freezeswitch USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.deployments_liveperiod USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.deployments_monitoringheaders USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.deployments_occupancy USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.deployments_part USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.deployments_pin USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.deployments_productionplace USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.deployments_registryimage USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.deployments_release USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.deployments_releasewindow USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.deployments_service USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.detection_alarm USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.detection_alert USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.detection_alertrule USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.detection_environmentresponse USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.detection_failure USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.detection_pagerequest USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.detection_proposal USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.detection_releaseobservation USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.detection_standingagreement USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.detection_userreport USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.detection_verificationsample USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.detection_watch USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.drills_calendar USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.drills_drill USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.drills_drillschedule USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.figures_targets USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.health_condition USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.health_knownpage USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.health_smoketest USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.health_unrecognisedpage USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.incidents_affected USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.incidents_affectedenvironment USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.incidents_attachment USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.incidents_client USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.incidents_incident USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.incidents_note USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.incidents_retainedassessment USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.incidents_searchdocument USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.incidents_severitymeaning USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.notifications_channelfailure USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.notifications_devicecredential USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.playbooks_document USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.playbooks_gitsource USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.playbooks_playbook USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.playbooks_revision USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.playbooks_unsaved USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.postmortems_errorratearchive USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.postmortems_postmortem USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.postmortems_reviewsnapshot USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.postmortems_wording USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.postmortems_wording_copy USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.providers_connection USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.providers_delivery USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.providers_receipt USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.providers_rejecteddelivery USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.providers_runner USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.providers_runnerjob USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.readiness_environmentreadiness USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.readiness_gateoverride USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.readiness_notifiedcause USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.readiness_problem USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.rollbacks_attempt USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.rollbacks_attemptevidence USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.rollbacks_comparison USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.rollbacks_logline USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.rollbacks_plan USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.rollbacks_rollback USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.rollbacks_rollbackgroup USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.rollbacks_rowcount USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.rollbacks_stage USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.rollbacks_step USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.status_pages_startnotice USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.timeline_event USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.timeline_eventcursor USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.timeline_failedevent USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.timeline_head USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.webhooks_webhookdelivery USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

CREATE POLICY organisation_wall ON public.webhooks_webhookendpoint USING ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL)) WITH CHECK ((NULLIF(COALESCE((organisation_id = (NULLIF(current_setting('app.organisation'::text, true), ''::text))::uuid), true), false) IS NOT NULL));

ALTER TABLE public.playbooks_document ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.playbooks_gitsource ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.playbooks_playbook ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.playbooks_revision ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.playbooks_unsaved ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.postmortems_errorratearchive ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.postmortems_postmortem ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.postmortems_reviewsnapshot ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.postmortems_wording ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.postmortems_wording_copy ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.providers_connection ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.providers_delivery ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.providers_receipt ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.providers_rejecteddelivery ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.providers_runner ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.providers_runnerjob ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.readiness_environmentreadiness ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.readiness_gateoverride ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.readiness_notifiedcause ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.readiness_problem ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.rollbacks_attempt ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.rollbacks_attemptevidence ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.rollbacks_comparison ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.rollbacks_logline ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.rollbacks_plan ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.rollbacks_rollback ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.rollbacks_rollbackgroup ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.rollbacks_rowcount ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.rollbacks_stage ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.rollbacks_step ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.status_pages_startnotice ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.timeline_event ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.timeline_eventcursor ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.timeline_failedevent ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.timeline_head ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.webhooks_webhookdelivery ENABLE ROW LEVEL SECURITY;

ALTER TABLE public.webhooks_webhookendpoint ENABLE ROW LEVEL SECURITY;

REVOKE ALL ON FUNCTION public.find_incident_candidates(organisation uuid, term text, max_hits integer, titles_only boolean) FROM PUBLIC;

REVOKE ALL ON FUNCTION public.find_rollback_candidates(organisation uuid, term text, max_hits integer) FROM PUBLIC;

INSERT INTO public.django_migrations (app, name, applied) VALUES
    ('account', '0001_initial', now()),
    ('account', '0002_email_max_length', now()),
    ('account', '0003_alter_emailaddress_create_unique_verified_email', now()),
    ('account', '0004_alter_emailaddress_drop_unique_email', now()),
    ('account', '0005_emailaddress_idx_upper_email', now()),
    ('account', '0006_emailaddress_lower', now()),
    ('account', '0007_emailaddress_idx_email', now()),
    ('account', '0008_emailaddress_unique_primary_email_fixup', now()),
    ('account', '0009_emailaddress_unique_primary_email', now()),
    ('accounts', '0001_initial', now()),
    ('accounts', '0001_who_signs_in', now()),
    ('accounts', '0002_people', now()),
    ('accounts', '0002_rights', now()),
    ('accounts', '0003_fewer_indexes', now()),
    ('accounts', '0003_grants', now()),
    ('accounts', '0004_membership', now()),
    ('accounts', '0004_places_and_substitutes', now()),
    ('accounts', '0005_access', now()),
    ('accounts', '0005_everybody_still_sees', now()),
    ('accounts', '0006_a_right_to_destroy', now()),
    ('accounts', '0006_ask_databases', now()),
    ('accounts', '0007_how_people_are_told', now()),
    ('accounts', '0007_on_call_and_holidays', now()),
    ('accounts', '0008_invitations_that_are_due', now()),
    ('accounts', '0009_erasure', now()),
    ('accounts', '0010_standard_names', now()),
    ('accounts', '0011_invite_links', now()),
    ('accounts', '0012_kept_shifts', now()),
    ('accounts', '0013_copied_link_accounts', now()),
    ('accounts', '0014_rename_constraints', now()),
    ('accounts', '0015_scim', now()),
    ('accounts', '0016_scim_identity', now()),
    ('accounts', '0017_released_addresses', now()),
    ('accounts', '0018_former_duplicates', now()),
    ('accounts', '0019_break_glass_options', now()),
    ('accounts', '0020_approval_defaults', now()),
    ('accounts', '0021_redeployment_approval', now()),
    ('accounts', '0022_token_expiry_warning', now()),
    ('accounts', '0023_password_reset_retries', now()),
    ('accounts', '0024_erasure_functions', now()),
    ('approvals', '0001_initial', now()),
    ('approvals', '0001_tables', now()),
    ('approvals', '0002_initial', now()),
    ('approvals', '0002_promises', now()),
    ('approvals', '0003_involved', now()),
    ('approvals', '0003_rules', now()),
    ('approvals', '0004_control_changes', now()),
    ('approvals', '0004_one_moment', now()),
    ('approvals', '0005_fewer_indexes', now()),
    ('approvals', '0005_who_counts', now()),
    ('approvals', '0006_erased_names', now()),
    ('approvals', '0006_rules_and_clocks', now()),
    ('approvals', '0007_counted_where_it_matters', now()),
    ('approvals', '0007_one_clock', now()),
    ('approvals', '0008_missing_votes_sqlstate', now()),
    ('approvals', '0008_no_glass_without_a_place', now()),
    ('approvals', '0009_agreed_beforehand', now()),
    ('approvals', '0009_standard_names', now()),
    ('approvals', '0010_joint_approvals', now()),
    ('approvals', '0011_risks', now()),
    ('approvals', '0012_independent_participants', now()),
    ('approvals', '0013_rename_constraints', now()),
    ('approvals', '0014_assistant_proposals', now()),
    ('approvals', '0015_baseline', now()),
    ('approvals', '0016_enforce_baseline', now()),
    ('approvals', '0017_request_field_names', now()),
    ('approvals', '0018_emergency_rule', now()),
    ('approvals', '0019_convert_self_approval', now()),
    ('approvals', '0020_waiting_rules', now()),
    ('approvals', '0021_baseline_names', now()),
    ('approvals', '0022_approval_functions', now()),
    ('approvals', '0023_break_glass_reach', now()),
    ('approvals', '0024_freeze_authors', now()),
    ('approvals', '0025_restore_freezes', now()),
    ('approvals', '0026_automatic_requests', now()),
    ('approvals', '0027_self_approval_reach', now()),
    ('approvals', '0028_request_reasons', now()),
    ('approvals', '0029_vote_matching', now()),
    ('approvals', '0030_voters_can_read', now()),
    ('approvals', '0031_slot_permissions', now()),
    ('auth', '0001_initial', now()),
    ('auth', '0002_alter_permission_name_max_length', now()),
    ('auth', '0003_alter_user_email_max_length', now()),
    ('auth', '0004_alter_user_username_opts', now()),
    ('auth', '0005_alter_user_last_login_null', now()),
    ('auth', '0006_require_contenttypes_0002', now()),
    ('auth', '0007_alter_validators_add_error_messages', now()),
    ('auth', '0008_alter_user_username_max_length', now()),
    ('auth', '0009_alter_user_last_name_max_length', now()),
    ('auth', '0010_alter_group_name_max_length', now()),
    ('auth', '0011_update_proxy_permissions', now()),
    ('auth', '0012_alter_user_first_name_max_length', now()),
    ('chat', '0001_move_models', now()),
    ('checklists', '0001_initial', now()),
    ('checklists', '0001_tables', now()),
    ('checklists', '0002_promises', now()),
    ('checklists', '0002_rules', now()),
    ('checklists', '0003_fewer_indexes', now()),
    ('checklists', '0003_standard_names', now()),
    ('checklists', '0004_owners', now()),
    ('checklists', '0004_rename_constraints', now()),
    ('checklists', '0005_keys_and_item_kinds', now()),
    ('checklists', '0006_checklist_kinds', now()),
    ('checklists', '0007_backfill_kinds', now()),
    ('checks', '0001_initial', now()),
    ('checks', '0001_tables', now()),
    ('checks', '0002_probe', now()),
    ('checks', '0002_probe_rescheduling', now()),
    ('checks', '0003_certificates', now()),
    ('checks', '0003_fewer_indexes', now()),
    ('communications', '0001_initial', now()),
    ('communications', '0001_tables', now()),
    ('communications', '0002_fewer_indexes', now()),
    ('communications', '0002_promises', now()),
    ('communications', '0003_what_the_public_reads', now()),
    ('communications', '0003_words_that_wait', now()),
    ('communications', '0004_links_and_status_page', now()),
    ('communications', '0004_people_are_reached', now()),
    ('communications', '0005_people_are_called', now()),
    ('communications', '0005_routes', now()),
    ('communications', '0006_chats_and_paging', now()),
    ('communications', '0006_erased_names', now()),
    ('communications', '0007_database_clock', now()),
    ('communications', '0007_what_an_organisation_says', now()),
    ('communications', '0008_standard_names', now()),
    ('communications', '0008_subscribers', now()),
    ('communications', '0009_chat_forms_and_channels', now()),
    ('communications', '0009_where_it_is_shown', now()),
    ('communications', '0010_logo_and_uptime', now()),
    ('communications', '0011_subscription_selection', now()),
    ('communications', '0012_rename_constraints', now()),
    ('communications', '0013_maintenance_relations', now()),
    ('communications', '0014_pages', now()),
    ('communications', '0015_notified_recipients', now()),
    ('communications', '0016_notification_alert', now()),
    ('communications', '0017_update_subject', now()),
    ('communications', '0018_check_summary_threshold', now()),
    ('communications', '0019_notification_scope', now()),
    ('communications', '0020_start_consumers', now()),
    ('communications', '0021_pending_update_links', now()),
    ('contenttypes', '0001_initial', now()),
    ('contenttypes', '0002_remove_content_type_name', now()),
    ('databases', '0001_schema_snapshots', now()),
    ('databases', '0002_outages_and_gate_reads', now()),
    ('databases', '0003_applied_repairs', now()),
    ('databases', '0004_hosted_databases', now()),
    ('databases', '0005_confirmed_no_database', now()),
    ('databases', '0006_migration_exemptions', now()),
    ('databases', '0007_outages_are_conditions', now()),
    ('deployments', '0001_initial', now()),
    ('deployments', '0001_tables', now()),
    ('deployments', '0002_freezes', now()),
    ('deployments', '0002_rules', now()),
    ('deployments', '0003_served_and_together', now()),
    ('deployments', '0003_taken_back', now()),
    ('deployments', '0004_reach', now()),
    ('deployments', '0004_switch_within_organisation', now()),
    ('deployments', '0005_fewer_indexes', now()),
    ('deployments', '0005_witnesses', now()),
    ('deployments', '0006_newest_first', now()),
    ('deployments', '0006_rights_in_places', now()),
    ('deployments', '0007_targets_at', now()),
    ('deployments', '0007_variables_kept', now()),
    ('deployments', '0008_a_right_to_destroy', now()),
    ('deployments', '0008_uses_of_a_connection', now()),
    ('deployments', '0009_desired_release', now()),
    ('deployments', '0009_what_an_organisation_says', now()),
    ('deployments', '0010_standard_names', now()),
    ('deployments', '0011_deployment_already_live_at', now()),
    ('deployments', '0012_release_search_indexes', now()),
    ('deployments', '0013_rename_and_archive', now()),
    ('deployments', '0014_releases', now()),
    ('deployments', '0015_link_releases', now()),
    ('deployments', '0016_deployment_provider_url', now()),
    ('deployments', '0017_deployment_migrations_reported', now()),
    ('deployments', '0018_verification', now()),
    ('deployments', '0019_verification_queue', now()),
    ('deployments', '0020_confirmed_deployments', now()),
    ('deployments', '0021_merge_duplicate_deployments', now()),
    ('deployments', '0022_builds_and_promotion', now()),
    ('deployments', '0023_readiness_requirement', now()),
    ('deployments', '0024_images', now()),
    ('deployments', '0025_rename_constraints', now()),
    ('deployments', '0026_organisation_environments', now()),
    ('deployments', '0027_freeze_schedules', now()),
    ('deployments', '0028_release_key_lock', now()),
    ('deployments', '0029_verification_evidence', now()),
    ('deployments', '0030_monitoring_settings', now()),
    ('deployments', '0031_standing_evidence', now()),
    ('deployments', '0032_configuration_changes', now()),
    ('deployments', '0033_live_period_window', now()),
    ('deployments', '0034_pin_exemptions', now()),
    ('deployments', '0035_standard_field_names', now()),
    ('deployments', '0036_relink_similar_names', now()),
    ('deployments', '0037_serving_periods', now()),
    ('deployments', '0038_target_trials', now()),
    ('deployments', '0039_outage_notifications', now()),
    ('deployments', '0040_asset_checks', now()),
    ('deployments', '0041_freeze_origin', now()),
    ('deployments', '0042_maintenance_mode', now()),
    ('deployments', '0043_has_workers', now()),
    ('deployments', '0044_stored_mismatch', now()),
    ('deployments', '0045_freeze_origins', now()),
    ('detection', '0001_signals', now()),
    ('detection', '0002_agreed_beforehand', now()),
    ('detection', '0003_told_late', now()),
    ('detection', '0004_database_clock', now()),
    ('detection', '0005_standard_names', now()),
    ('detection', '0006_alert_state', now()),
    ('detection', '0007_plausible_timestamps', now()),
    ('detection', '0008_release_observations', now()),
    ('detection', '0009_metric_histories', now()),
    ('detection', '0010_pre_approval_covers_verification', now()),
    ('detection', '0011_proposals_follow_merges', now()),
    ('detection', '0012_pre_approved_drills', now()),
    ('detection', '0013_rename_constraints', now()),
    ('detection', '0014_last_triggered_at', now()),
    ('detection', '0015_alert_observed_at', now()),
    ('detection', '0016_pre_approval_monitoring_revision', now()),
    ('detection', '0017_alert_series', now()),
    ('detection', '0018_page_requests', now()),
    ('detection', '0019_self_approval', now()),
    ('detection', '0020_pre_approval_renewal', now()),
    ('detection', '0021_responses', now()),
    ('detection', '0022_replaced_proposals', now()),
    ('detection', '0023_after_switch_commands', now()),
    ('detection', '0024_alert_resumption', now()),
    ('detection', '0025_accepted_unknown_migrations', now()),
    ('drills', '0001_drills', now()),
    ('drills', '0002_standard_names', now()),
    ('drills', '0003_unattended_drills', now()),
    ('drills', '0004_rename_constraints', now()),
    ('drills', '0005_state_labels', now()),
    ('figures', '0001_targets', now()),
    ('figures', '0002_losses_and_users', now()),
    ('figures', '0003_rename_constraints', now()),
    ('figures', '0004_standard_names', now()),
    ('guardian', '0001_initial', now()),
    ('guardian', '0002_generic_permissions_index', now()),
    ('guardian', '0003_remove_groupobjectpermission_guardian_gr_content_ae6aec_idx_and_more', now()),
    ('guardian', '0004_restore_content_type_object_pk_index', now()),
    ('health', '0001_move_samples', now()),
    ('health', '0002_paths_and_sources', now()),
    ('health', '0003_observation_findings', now()),
    ('health', '0004_observation_retry', now()),
    ('health', '0005_fingerprints', now()),
    ('health', '0006_pages', now()),
    ('health', '0007_confirmation', now()),
    ('health', '0008_edge_failures', now()),
    ('health', '0009_smoke_tests', now()),
    ('health', '0010_asset_checks', now()),
    ('health', '0011_rounds_set_aside', now()),
    ('health', '0012_move_failures', now()),
    ('health', '0013_accepted_pages', now()),
    ('health', '0014_failure_causes', now()),
    ('health', '0015_conditions', now()),
    ('health', '0016_open_signal_conditions', now()),
    ('incidents', '0001_initial', now()),
    ('incidents', '0001_tables', now()),
    ('incidents', '0002_promises', now()),
    ('incidents', '0002_rules', now()),
    ('incidents', '0003_fewer_indexes', now()),
    ('incidents', '0003_longer_media_types', now()),
    ('incidents', '0004_newest_first', now()),
    ('incidents', '0004_notes_and_files', now()),
    ('incidents', '0005_closing', now()),
    ('incidents', '0005_database_clock', now()),
    ('incidents', '0006_declared_by_a_signal', now()),
    ('incidents', '0006_standard_names', now()),
    ('incidents', '0007_affected_environments', now()),
    ('incidents', '0007_privacy_at_risk', now()),
    ('incidents', '0008_merging', now()),
    ('incidents', '0008_what_an_organisation_says', now()),
    ('incidents', '0009_suspect_follows_merges', now()),
    ('incidents', '0010_rename_constraints', now()),
    ('incidents', '0011_impact_history', now()),
    ('incidents', '0012_search_index', now()),
    ('incidents', '0013_search_triggers', now()),
    ('incidents', '0014_assistant_incidents', now()),
    ('incidents', '0015_fallback_severity', now()),
    ('incidents', '0016_retained_assessments', now()),
    ('incidents', '0017_recovery', now()),
    ('incidents', '0018_inherited_impact', now()),
    ('incidents', '0019_start_source', now()),
    ('incidents', '0020_recovery_columns', now()),
    ('mfa', '0001_initial', now()),
    ('mfa', '0002_authenticator_timestamps', now()),
    ('mfa', '0003_authenticator_type_uniq', now()),
    ('notifications', '0001_move_models', now()),
    ('notifications', '0002_standard_names', now()),
    ('notifications', '0003_channel_failures', now()),
    ('notifications', '0004_push_apps', now()),
    ('notifications', '0005_kinds_and_quotas', now()),
    ('notifications', '0006_backfill_kinds', now()),
    ('notifications', '0007_state_text', now()),
    ('paging', '0001_move_models', now()),
    ('paging', '0002_repeats', now()),
    ('paging', '0003_manual_pages', now()),
    ('paging', '0004_erase_page_messages', now()),
    ('paging', '0005_failure_pages', now()),
    ('paging', '0006_complete_pages', now()),
    ('playbooks', '0001_initial', now()),
    ('playbooks', '0001_tables', now()),
    ('playbooks', '0002_promises', now()),
    ('playbooks', '0002_rules', now()),
    ('playbooks', '0003_documents_are_corrected', now()),
    ('playbooks', '0003_fewer_indexes', now()),
    ('playbooks', '0004_erased_names', now()),
    ('playbooks', '0004_freshness_and_retirement', now()),
    ('playbooks', '0005_documents', now()),
    ('playbooks', '0005_standard_names', now()),
    ('playbooks', '0006_git_source', now()),
    ('playbooks', '0006_unsaved', now()),
    ('playbooks', '0007_document_choices', now()),
    ('playbooks', '0007_reasons_for_warnings', now()),
    ('playbooks', '0008_redact_documents', now()),
    ('playbooks', '0009_rename_constraints', now()),
    ('playbooks', '0010_organisation_playbooks', now()),
    ('playbooks', '0011_playbook_file_deleted_at', now()),
    ('playbooks', '0012_revision_authors', now()),
    ('playbooks', '0013_convert_documents_to_utf8', now()),
    ('postmortems', '0001_postmortems', now()),
    ('postmortems', '0002_standard_names', now()),
    ('postmortems', '0003_rename_constraints', now()),
    ('postmortems', '0004_review_snapshots', now()),
    ('postmortems', '0005_autosave_and_charts', now()),
    ('postmortems', '0006_release_times', now()),
    ('providers', '0001_initial', now()),
    ('providers', '0001_tables', now()),
    ('providers', '0002_hooks', now()),
    ('providers', '0002_removed_connections', now()),
    ('providers', '0003_fewer_indexes', now()),
    ('providers', '0003_standard_names', now()),
    ('providers', '0004_rejected_deliveries', now()),
    ('providers', '0005_runners', now()),
    ('providers', '0006_runner_outages', now()),
    ('providers', '0007_credentials_destination', now()),
    ('providers', '0008_runner_environment_ids', now()),
    ('providers', '0009_connection_separate_version', now()),
    ('providers', '0010_credentials_expiry', now()),
    ('providers', '0011_rename_constraints', now()),
    ('providers', '0012_drop_binding_trigger', now()),
    ('providers', '0013_runner_outdated_reported_at', now()),
    ('readiness', '0001_stored_readiness', now()),
    ('readiness', '0002_problems_and_overrides', now()),
    ('readiness', '0003_urgent_checks', now()),
    ('readiness', '0004_check_records', now()),
    ('readiness', '0005_daily_summary', now()),
    ('readiness', '0006_drop_audit_log_cursor', now()),
    ('rollbacks', '0001_initial', now()),
    ('rollbacks', '0001_tables', now()),
    ('rollbacks', '0002_promises', now()),
    ('rollbacks', '0002_rules', now()),
    ('rollbacks', '0003_attempts_people_allow', now()),
    ('rollbacks', '0003_cheaper_steps', now()),
    ('rollbacks', '0004_epoch', now()),
    ('rollbacks', '0004_second_person', now()),
    ('rollbacks', '0005_decisions', now()),
    ('rollbacks', '0005_reach', now()),
    ('rollbacks', '0006_agreements_run_out', now()),
    ('rollbacks', '0006_ground', now()),
    ('rollbacks', '0007_fewer_indexes', now()),
    ('rollbacks', '0007_turns', now()),
    ('rollbacks', '0008_step_agreements', now()),
    ('rollbacks', '0009_find_steps_by_their_run', now()),
    ('rollbacks', '0009_row_counts', now()),
    ('rollbacks', '0010_names_of_states', now()),
    ('rollbacks', '0010_nothing_stays_on', now()),
    ('rollbacks', '0011_newest_first', now()),
    ('rollbacks', '0011_stages_after_a_run', now()),
    ('rollbacks', '0012_erased_names', now()),
    ('rollbacks', '0013_known_keys', now()),
    ('rollbacks', '0014_database_clock', now()),
    ('rollbacks', '0015_last_approved_first', now()),
    ('rollbacks', '0016_standard_names', now()),
    ('rollbacks', '0017_standard_error_messages', now()),
    ('rollbacks', '0018_causes', now()),
    ('rollbacks', '0019_reviewed_attempts', now()),
    ('rollbacks', '0020_commit_comparisons', now()),
    ('rollbacks', '0021_rollback_groups', now()),
    ('rollbacks', '0022_worker_self_test', now()),
    ('rollbacks', '0023_approval_expiry', now()),
    ('rollbacks', '0024_unattended_drills', now()),
    ('rollbacks', '0025_rename_functions', now()),
    ('rollbacks', '0026_rename_triggers', now()),
    ('rollbacks', '0027_rename_constraints', now()),
    ('rollbacks', '0028_organisation_attempts', now()),
    ('rollbacks', '0029_assistant_proposals', now()),
    ('rollbacks', '0030_rollback_effects', now()),
    ('rollbacks', '0031_standard_names', now()),
    ('rollbacks', '0032_rollback_outcomes', now()),
    ('rollbacks', '0033_flag_restorations', now()),
    ('rollbacks', '0034_configured_keys', now()),
    ('rollbacks', '0035_late_results', now()),
    ('rollbacks', '0036_state_labels', now()),
    ('rollbacks', '0037_move_responses', now()),
    ('rollbacks', '0038_response_advice', now()),
    ('rollbacks', '0039_drop_function_wrappers', now()),
    ('rollbacks', '0040_schema_epoch', now()),
    ('rollbacks', '0041_response_codes', now()),
    ('sessions', '0001_initial', now()),
    ('socialaccount', '0001_initial', now()),
    ('socialaccount', '0002_token_max_lengths', now()),
    ('socialaccount', '0003_extra_data_default_dict', now()),
    ('socialaccount', '0004_app_provider_id_settings', now()),
    ('socialaccount', '0005_socialtoken_nullable_app', now()),
    ('socialaccount', '0006_alter_socialaccount_extra_data', now()),
    ('status_pages', '0001_move_models', now()),
    ('status_pages', '0002_standing_subscriptions', now()),
    ('status_pages', '0003_standard_names', now()),
    ('status_pages', '0004_delete_deadline_handler_failures', now()),
    ('status_pages', '0005_update_instructions', now()),
    ('status_pages', '0006_connection_routes', now()),
    ('status_pages', '0007_data_loss_notice', now()),
    ('status_pages', '0008_start_notices', now()),
    ('status_pages', '0009_drop_notified_incidents', now()),
    ('timeline', '0001_initial', now()),
    ('timeline', '0001_tables', now()),
    ('timeline', '0002_promises', now()),
    ('timeline', '0002_walls', now()),
    ('timeline', '0003_chain', now()),
    ('timeline', '0003_second_wall', now()),
    ('timeline', '0004_chain_with_fewer_statements', now()),
    ('timeline', '0004_event_looked_for_first', now()),
    ('timeline', '0005_erased_names', now()),
    ('timeline', '0005_fewer_indexes', now()),
    ('timeline', '0006_chain_at_once', now()),
    ('timeline', '0006_wall_lets_most_through', now()),
    ('timeline', '0007_second_wall', now()),
    ('timeline', '0007_standard_names', now()),
    ('timeline', '0008_consumers', now()),
    ('timeline', '0009_clock_state', now()),
    ('usersessions', '0001_initial', now()),
    ('webhooks', '0001_tables', now()),
    ('webhooks', '0002_start_seq', now()),
    ('webhooks', '0003_drop_cursor', now());
