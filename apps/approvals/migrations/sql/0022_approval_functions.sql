-- The approval functions that had no source file. Behaviour is unchanged. So are the parameter names, because
-- renaming one means dropping a function that the previous version is calling.

-- Requests and votes

CREATE OR REPLACE FUNCTION check_approval_request_change()
RETURNS trigger LANGUAGE plpgsql AS $$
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

CREATE OR REPLACE FUNCTION reject_involvement_change()
RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  RAISE EXCEPTION 'The users involved in an approval request cannot be changed.' USING ERRCODE = 'RG011';
END $$;

CREATE OR REPLACE FUNCTION check_vote_change()
RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  IF (to_jsonb(NEW) - 'consumed_at' - 'withdrawn_at' - 'withdrawn_because')
     IS DISTINCT FROM (to_jsonb(OLD) - 'consumed_at' - 'withdrawn_at' - 'withdrawn_because')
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

CREATE OR REPLACE FUNCTION set_vote_cast_at()
RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  NEW.cast_at := clock_timestamp();
  RETURN NEW;
END $$;

CREATE OR REPLACE FUNCTION check_voter_permission()
RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
  request approvals_question;
BEGIN
  SELECT * INTO request FROM approvals_question WHERE organisation_id = NEW.organisation_id AND id = NEW.question_id;
  IF request.break_glass_id IS NULL
    AND NOT EXISTS (SELECT FROM permitted_role_assignments(request) r WHERE r.person_id = NEW.person_id) THEN
    RAISE EXCEPTION 'The approver lacks the required permission.' USING ERRCODE = 'RG009';
  END IF;
  RETURN NEW;
END $$;

CREATE OR REPLACE FUNCTION permitted_role_assignments(q approvals_question)
RETURNS TABLE(person_id uuid, slug text) LANGUAGE sql STABLE AS $$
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
$$;

CREATE OR REPLACE FUNCTION is_voter_eligible(q approvals_question, s approvals_seat, v approvals_vote)
RETURNS boolean LANGUAGE sql STABLE AS $$
  SELECT EXISTS (SELECT 1 FROM accounts_person p JOIN accounts_user u ON u.id = p.user_id
    JOIN permitted_role_assignments(q) r ON r.person_id = p.id
    WHERE p.organisation_id = v.organisation_id AND p.id = v.person_id AND p.active AND u.is_active
      AND p.id <> q.requester_id
      AND (cardinality(s.roles) = 0 OR r.slug = ANY (s.roles)
        OR (p.id = ANY (s.substitutes) AND v.cast_at >= s.substitutes_from AND EXISTS (
          SELECT 1 FROM accounts_substitute x JOIN accounts_role covered_role ON covered_role.id = x.role_id
          WHERE x.organisation_id = v.organisation_id AND x.person_id = p.id AND covered_role.slug = ANY (s.roles)
            AND get_baseline_entry(x.organisation_id, 'substitute', x.role_id, p.id::text) IS NOT NULL))))
$$;

CREATE OR REPLACE FUNCTION check_acknowledgement_change()
RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  IF TG_OP = 'DELETE' OR OLD.acknowledged_at IS NOT NULL
     OR (to_jsonb(NEW) - 'acknowledged_at' - 'overdue_recorded_at')
        IS DISTINCT FROM (to_jsonb(OLD) - 'acknowledged_at' - 'overdue_recorded_at') THEN
    RAISE EXCEPTION 'A pending acknowledgement cannot be edited or deleted.' USING ERRCODE = 'RG011';
  END IF;
  RETURN NEW;
END $$;

-- Independent approvers

CREATE OR REPLACE FUNCTION identity_match_keys(email text, name text)
RETURNS SETOF text LANGUAGE sql IMMUTABLE AS $$
  SELECT 'mailbox ' || replace(split_part(split_part(lower(email), '@', 1), '+', 1), '.', '') || '@'
         || replace(split_part(lower(email), '@', 2), 'googlemail.com', 'gmail.com') WHERE email <> ''
  UNION ALL
  SELECT 'name ' || string_agg(word, ' ' ORDER BY word)
    FROM regexp_split_to_table(regexp_replace(normalize(lower(name), NFKD), '[\u0300-\u036f]', '', 'g'), '[\s,.]+') word
   WHERE word <> '' HAVING count(*) > 0
$$;

CREATE OR REPLACE FUNCTION possible_duplicate_accounts(organisation uuid)
RETURNS TABLE(one uuid, other uuid, same text) LANGUAGE sql STABLE AS $$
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

CREATE OR REPLACE FUNCTION keep_suspected_duplicates()
RETURNS trigger LANGUAGE plpgsql AS $$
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

CREATE OR REPLACE FUNCTION check_request_approver_independence()
RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  PERFORM require_independent_approver(NEW);
  RETURN NEW;
END $$;

CREATE OR REPLACE FUNCTION check_rollback_approver_independence()
RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  PERFORM require_independent_approver(q) FROM approvals_question q
    WHERE q.organisation_id = NEW.organisation_id AND q.id = NEW.question_id;
  RETURN NEW;
END $$;

-- The baseline of approved configuration

CREATE OR REPLACE FUNCTION lock_baseline(organisation uuid)
RETURNS void LANGUAGE sql AS $$
  SELECT pg_advisory_xact_lock(hashtext('approval-baseline'), hashtext(organisation::text))
$$;

CREATE OR REPLACE FUNCTION apply_baseline()
RETURNS trigger LANGUAGE plpgsql AS $$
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

CREATE OR REPLACE FUNCTION get_baseline_entry(organisation uuid, entry_kind text, subject uuid, entry_part text)
RETURNS jsonb LANGUAGE plpgsql STABLE AS $$
BEGIN
  RETURN (SELECT e.content FROM approvals_baselineentry e WHERE e.organisation_id = organisation
             AND e.kind = entry_kind AND e.subject_id = subject AND e.part = entry_part);
END $$;

CREATE OR REPLACE FUNCTION compare_with_baseline(organisation uuid, selectors jsonb)
RETURNS TABLE(kind text, subject_id uuid, part text, approved jsonb, live jsonb) LANGUAGE plpgsql STABLE AS $$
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

CREATE OR REPLACE FUNCTION is_permission_approved(assignment uuid, permission text, scope text)
RETURNS boolean LANGUAGE plpgsql STABLE AS $$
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

CREATE OR REPLACE FUNCTION list_usable_assignments(organisation uuid)
RETURNS TABLE(id uuid, person_id uuid, permissions text[]) LANGUAGE sql STABLE AS $$
  -- The role assignments of the people who can sign in, each with its permissions in any scope.
  SELECT h.id, h.person_id, r.rights::text[] || ARRAY(SELECT unnest(g.rights)::text FROM accounts_grant g
                                                       WHERE g.role_id = r.id)
    FROM accounts_roleholding h JOIN accounts_role r ON r.id = h.role_id
    JOIN accounts_person p ON p.id = h.person_id AND p.active
    JOIN accounts_user u ON u.id = p.user_id AND u.is_active AND (u.password NOT LIKE '!%' OR u.last_login IS NOT NULL)
   WHERE h.organisation_id = organisation
$$;

CREATE OR REPLACE FUNCTION has_baseline_vote(organisation uuid, request uuid)
RETURNS boolean LANGUAGE plpgsql STABLE AS $$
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

CREATE OR REPLACE FUNCTION has_other_baseline_approver(organisation uuid, person uuid)
RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
  RETURN EXISTS (SELECT FROM list_usable_assignments(organisation) a
                  WHERE a.person_id <> person AND 'approve' = ANY (a.permissions)
                    AND is_permission_approved(a.id, 'approve', NULL));
END $$;

CREATE OR REPLACE FUNCTION list_baseline_rules(organisation uuid, situation jsonb)
RETURNS TABLE(rule jsonb, is_waiver boolean) LANGUAGE sql STABLE AS $$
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

CREATE OR REPLACE FUNCTION list_plan_targets(run rollbacks_rollback, plan jsonb)
RETURNS TABLE(is_current boolean, is_approved boolean) LANGUAGE sql STABLE AS $$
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

CREATE OR REPLACE FUNCTION requires_approvers(q approvals_question, requirement jsonb)
RETURNS boolean LANGUAGE sql STABLE AS $$
  -- Whether the request has a slot for each `all_of` role, and enough slots that only `any_of` roles can fill.
  SELECT NOT EXISTS (
    SELECT FROM (SELECT jsonb_build_array(role) AS roles, 1 AS needed
                   FROM jsonb_array_elements(requirement -> 'all_of') role
                 UNION ALL
                 SELECT requirement -> 'any_of', coalesce((requirement ->> 'needed')::int, 1)
                  WHERE requirement -> 'any_of' <> '[]') required
     WHERE required.needed > (SELECT count(*) FROM approvals_seat s WHERE s.question_id = q.id
                               AND cardinality(s.roles) > 0 AND to_jsonb(s.roles) <@ required.roles))
$$;

CREATE OR REPLACE FUNCTION require_baseline_waiver(run rollbacks_rollback, plan jsonb, situation jsonb)
RETURNS void LANGUAGE plpgsql AS $$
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

-- Runs and steps

CREATE OR REPLACE FUNCTION check_rollback_transition()
RETURNS trigger LANGUAGE plpgsql AS $$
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

CREATE OR REPLACE FUNCTION check_assistant_proposal()
RETURNS trigger LANGUAGE plpgsql AS $$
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

CREATE OR REPLACE FUNCTION check_group_member()
RETURNS trigger LANGUAGE plpgsql AS $$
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

CREATE OR REPLACE FUNCTION approval_validity(run rollbacks_rollback)
RETURNS text LANGUAGE plpgsql AS $$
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

CREATE OR REPLACE FUNCTION gate_intent()
RETURNS trigger LANGUAGE plpgsql AS $$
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

CREATE OR REPLACE FUNCTION planned_step(organisation uuid, rollback uuid, place integer)
RETURNS jsonb LANGUAGE sql STABLE AS $$
  SELECT jsonb_path_query_first(convert_from(p.canonical, 'UTF8')::jsonb, '$.steps[*] ? (@.position == $place)',
                                jsonb_build_object('place', place))
    FROM rollbacks_rollback r JOIN rollbacks_plan p ON p.organisation_id = r.organisation_id AND p.id = r.plan_id
   WHERE r.organisation_id = organisation AND r.id = rollback
$$;

CREATE OR REPLACE FUNCTION step_content(organisation uuid, rollback uuid, place integer)
RETURNS text LANGUAGE sql STABLE AS $$
  SELECT jsonb_build_object(
      'kind', 'rollback.step', 'rollback', r.id, 'plan', r.plan_hash, 'position', place,
      'step', encode(sha256(convert_to(planned_step(organisation, rollback, place)::text, 'UTF8')), 'hex'))::text
    FROM rollbacks_rollback r WHERE r.organisation_id = organisation AND r.id = rollback
$$;

CREATE OR REPLACE FUNCTION set_step_approval_requirement()
RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  NEW.agreement := CASE WHEN planned_step(NEW.organisation_id, NEW.rollback_id, NEW.position) -> 'approvals' IS NULL
                        THEN '' ELSE 'needed' END;
  RETURN NEW;
END $$;

CREATE OR REPLACE FUNCTION reject_approval_requirement_change()
RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  RAISE EXCEPTION 'The approval requirement of a step must match the plan.' USING ERRCODE = 'RG011';
END $$;

CREATE OR REPLACE FUNCTION check_step_approval()
RETURNS trigger LANGUAGE plpgsql AS $$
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

-- Pre-approvals

CREATE OR REPLACE FUNCTION check_pre_approval_change()
RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  IF TG_OP = 'DELETE' OR OLD.ended_at IS NOT NULL
     OR (to_jsonb(NEW) - 'ended_at') IS DISTINCT FROM (to_jsonb(OLD) - 'ended_at') THEN
    RAISE EXCEPTION 'A pre-approval cannot be edited or reactivated.' USING ERRCODE = 'RG011';
  END IF;
  RETURN NEW;
END $$;

CREATE OR REPLACE FUNCTION check_pre_approval_link()
RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  IF OLD.beforehand_id IS NOT NULL OR OLD.state <> 'open' OR NEW.beforehand_id = NEW.id THEN
    RAISE EXCEPTION 'The decision on an approval request is immutable.' USING ERRCODE = 'RG011';
  END IF;
  RETURN NEW;
END $$;

CREATE OR REPLACE FUNCTION reject_pre_approved_risks()
RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  RAISE EXCEPTION 'A plan with risks to accept cannot be pre-approved.' USING ERRCODE = 'RG017';
END $$;

CREATE OR REPLACE FUNCTION require_covered_drill(run rollbacks_rollback, agreement detection_standingagreement,
  plan jsonb)
RETURNS void LANGUAGE plpgsql AS $$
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
END $$;

-- Status updates

CREATE OR REPLACE FUNCTION check_pending_update_request()
RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  IF NOT EXISTS (SELECT 1 FROM approvals_question q
    WHERE q.organisation_id = NEW.organisation_id AND q.id = NEW.question_id
      AND q.kind = 'message.external' AND q.requester_id = NEW.author_id
      AND q.content_hash = encode(sha256(convert_to(concat_ws(E'\n', nullif(NEW.subject, ''), NEW.incident_id::text,
          NEW.audience, NEW.phase, coalesce(NEW.next_update_minutes::text, ''), NEW.text), 'UTF8')), 'hex')) THEN
    RAISE EXCEPTION 'This status update has no matching approval request.' USING ERRCODE = 'RG009';
  END IF;
  RETURN NEW;
END $$;

CREATE OR REPLACE FUNCTION check_update_approval()
RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  IF NOT EXISTS (SELECT 1 FROM communications_waitingupdate w
      JOIN approvals_question q ON q.organisation_id = w.organisation_id AND q.id = w.question_id
      WHERE w.organisation_id = NEW.organisation_id AND w.question_id = NEW.question_id AND q.state = 'granted'
        AND (w.incident_id, w.audience, w.phase, w.text)
            IS NOT DISTINCT FROM (NEW.incident_id, NEW.audience, NEW.phase, NEW.text)
        AND (w.corrects_id = NEW.id OR w.corrects_id IS NULL AND w.author_id IS NOT DISTINCT FROM NEW.author_id)
        AND (w.corrects_id IS NOT NULL OR w.subject = NEW.subject)
        AND NOT EXISTS (SELECT 1 FROM approvals_seat s
          WHERE s.organisation_id = q.organisation_id AND s.question_id = q.id
          AND NOT EXISTS (SELECT 1 FROM approvals_vote v
            WHERE v.organisation_id = s.organisation_id AND v.seat_id = s.id
            AND v.decision = 'approve' AND v.content_hash = q.content_hash AND v.consumed_at IS NOT NULL))) THEN
    RAISE EXCEPTION 'This status update has not been approved.' USING ERRCODE = 'RG009';
  END IF;
  RETURN NEW;
END $$;
