"""Keep two accounts suspected of being duplicates when one of them changes its name or address."""

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models

RULES = """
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
    UNION ALL SELECT pair.one, pair.other, 'former', 4
      FROM accounts_person p, unnest(p.former_duplicates) former,
           LATERAL (VALUES (p.id, former), (former, p.id)) pair (one, other)
     WHERE p.organisation_id = organisation
  )
  SELECT DISTINCT ON (m.one, m.other) m.one, m.other, m.same FROM matches m
   WHERE m.one <> m.other
     AND NOT EXISTS (SELECT FROM accounts_person p WHERE p.id = m.one AND m.other = ANY (p.apart_from))
   ORDER BY m.one, m.other, m.priority, m.same
$function$;

CREATE FUNCTION keep_suspected_duplicates() RETURNS trigger LANGUAGE plpgsql AS $$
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
CREATE TRIGGER suspected_duplicates_are_kept BEFORE UPDATE OF name, email, user_id, former_duplicates
  ON accounts_person FOR EACH ROW EXECUTE FUNCTION keep_suspected_duplicates();
"""


class Migration(migrations.Migration):
    dependencies = [("accounts", "0017_released_addresses")]
    operations = [
        migrations.AddField(
            "person", "former_duplicates", ArrayField(models.UUIDField(), blank=True, default=list, db_default=[])
        ),
        migrations.RunSQL([RULES]),
    ]
