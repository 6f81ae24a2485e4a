CREATE OR REPLACE FUNCTION check_vote_change() RETURNS trigger LANGUAGE plpgsql AS $$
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

CREATE CONSTRAINT TRIGGER vote_move_is_recorded AFTER UPDATE OF seat_id ON approvals_vote
  DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION require_audit_event();

CREATE OR REPLACE FUNCTION requires_approvers(q approvals_question, requirement jsonb)
RETURNS boolean LANGUAGE sql STABLE AS $$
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
