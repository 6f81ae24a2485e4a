"""Take a reassigned email address into account when detecting duplicate accounts and erasing a user."""

from django.db import migrations

# A person's requests outlive their address and account, so removing either must not clear a suspected duplicate.
DUPLICATE_ACCOUNTS = """
CREATE OR REPLACE FUNCTION possible_duplicate_accounts(organisation uuid)
RETURNS TABLE(one uuid, other uuid, same text)
LANGUAGE sql STABLE AS $function$
  WITH RECURSIVE known AS (
    SELECT p.id, coalesce(nullif(p.former_email, ''), p.email)::text AS email, p.name::text
      FROM accounts_person p WHERE p.organisation_id = organisation
    UNION ALL
    SELECT p.id, s.extra_data #>> '{id_token,email}', s.extra_data #>> '{id_token,name}'
      FROM accounts_person p JOIN socialaccount_socialaccount s ON s.user_id = p.user_id
     WHERE p.organisation_id = organisation
  ), looks AS (
    SELECT DISTINCT k.id, l.look FROM known k, identity_match_keys(k.email, k.name) l (look)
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
    SELECT a.id, b.id, split_part(a.look, ' ', 1), 1 FROM looks a JOIN looks b ON b.look = a.look
    UNION ALL SELECT k.id, k.copier, 'link', 2 FROM controllers k
    UNION ALL SELECT k.copier, k.id, 'link', 2 FROM controllers k
    UNION ALL SELECT a.id, b.id, 'copier', 3 FROM controllers a JOIN controllers b ON b.copier = a.copier
  )
  SELECT DISTINCT ON (m.one, m.other) m.one, m.other, m.same FROM matches m
   WHERE m.one <> m.other
     AND NOT EXISTS (SELECT FROM accounts_person p WHERE p.id = m.one AND m.other = ANY (p.apart_from))
   ORDER BY m.one, m.other, m.priority, m.same
$function$;
"""

# An address that now belongs to someone else is redacted only in the events by or about the erased person.
REDACTION_RULES = r"""
CREATE OR REPLACE FUNCTION redaction_rules(p accounts_person, pseudonym text, address text,
  OUT everywhere jsonb, OUT alone jsonb, OUT theirs jsonb, OUT seek text)
RETURNS record
LANGUAGE plpgsql STABLE AS $function$
BEGIN
  WITH names AS (
    SELECT DISTINCT btrim(name) AS word FROM (
      SELECT p.name
      UNION SELECT unnest(ARRAY[details ->> 'before', details ->> 'name']) FROM timeline_event
        WHERE organisation_id = p.organisation_id AND subject_kind = 'person' AND subject_id = p.id::text
          AND kind = 'person.renamed'
      UNION SELECT name FROM accounts_user WHERE id = p.user_id
      UNION SELECT name FROM communications_chataccount WHERE person_id = p.id) known(name)
    WHERE btrim(name) <> '' AND lower(btrim(name)) NOT IN (
      SELECT unnest(ARRAY[lower(slug), lower(name)]) FROM accounts_role WHERE organisation_id = p.organisation_id)
  ), words AS (
    SELECT word, '(?<![[:alnum:]_])' AS before, '(?![[:alnum:]_])' AS behind, pseudonym AS put,
        CASE WHEN EXISTS (SELECT FROM accounts_person other WHERE other.organisation_id = p.organisation_id
                          AND other.id <> p.id AND lower(btrim(other.name)) = lower(word)) THEN 'theirs'
             WHEN word ~ '\s' THEN 'everywhere' WHEN word ~ '[^a-z0-9._-]' THEN 'alone' ELSE 'theirs' END AS sought
      FROM names
    UNION ALL SELECT DISTINCT lower(email), '(?<![[:alnum:]._%+-])', '(?![[:alnum:]-]|\.[[:alnum:]])', address, 'everywhere'
      FROM (SELECT p.email UNION SELECT email FROM accounts_user WHERE id = p.user_id
        UNION (SELECT unnest(other_emails) FROM accounts_scimuser WHERE person_id = p.id
               EXCEPT SELECT email FROM accounts_person WHERE organisation_id = p.organisation_id)) known(email)
    UNION ALL SELECT DISTINCT details ->> 'email', '(?<![[:alnum:]._%+-])', '(?![[:alnum:]-]|\.[[:alnum:]])', address, 'theirs'
      FROM timeline_event WHERE organisation_id = p.organisation_id AND subject_kind = 'person' AND subject_id = p.id::text
        AND kind = 'person.email_released'
    UNION ALL SELECT DISTINCT details ->> 'place', '(?<![[:alnum:].:])', '(?![[:alnum:]:]|\.[0-9])', 'an erased place', 'theirs'
      FROM timeline_event WHERE organisation_id = p.organisation_id AND actor_id = p.id AND kind = 'person.signed_in'
        AND details ->> 'place' <> 'this machine'
    UNION ALL SELECT p.phone, '(?<![0-9])', '(?![0-9])', pseudonym, 'everywhere' WHERE length(p.phone) > 5
  ), told AS (
    SELECT sought, length(word) AS long, word, jsonb_build_object('put', put,
        'how', CASE sought WHEN 'everywhere' THEN 'gi' ELSE 'g' END,
        'find', before || regexp_replace(regexp_replace(word, '([]{}().*+?^$|\\[])', '\\\1', 'g'), '\s+', '\\s+', 'g') || behind
      ) AS said
    FROM words
  )
  SELECT coalesce(jsonb_agg(said ORDER BY long DESC) FILTER (WHERE sought = 'everywhere'), '[]'),
    coalesce(jsonb_agg(said ORDER BY long DESC) FILTER (WHERE sought = 'alone'), '[]'),
    coalesce(jsonb_agg(said ORDER BY long DESC) FILTER (WHERE sought = 'theirs'), '[]'),
    string_agg(regexp_replace(word, '[^[:alnum:]]+', '.{1,60}', 'g'), '|') FILTER (WHERE sought <> 'theirs')
  INTO everywhere, alone, theirs, seek FROM told;
END $function$;
"""


class Migration(migrations.Migration):
    dependencies = [("accounts", "0016_scim_identity")]
    operations = [migrations.RunSQL([DUPLICATE_ACCOUNTS, REDACTION_RULES], migrations.RunSQL.noop)]
