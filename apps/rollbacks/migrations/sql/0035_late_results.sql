CREATE OR REPLACE FUNCTION fence_outcome() RETURNS trigger LANGUAGE plpgsql AS $$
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
