-- Without an after_switch command, the hash is the same as before, so that the upgrade suspends no pre-approval.
-- With one, its second half covers the commands, so that the portal can say which of the two has changed.
CREATE OR REPLACE FUNCTION environment_configuration_hash(environment uuid) RETURNS text LANGUAGE sql STABLE AS $$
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
