"""Judge changes by what is nearly always true first: the event is there. Comparing two whole rows costs more."""

import django.db.models.deletion
from django.db import migrations, models

RULES = """
CREATE OR REPLACE FUNCTION demand_event() RETURNS trigger LANGUAGE plpgsql AS $$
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
  RAISE EXCEPTION 'A change of % was not recorded.', TG_TABLE_NAME USING ERRCODE = 'RG012';
END $$;
"""
# An event is chained to the head of its organisation, which has a key to the organisation itself.
ORGANISATION = models.ForeignKey(
    "accounts.organisation",
    db_constraint=False,
    db_index=False,
    on_delete=django.db.models.deletion.PROTECT,
    related_name="+",
)


class Migration(migrations.Migration):
    dependencies = [("timeline", "0003_second_wall")]
    operations = [
        migrations.AlterField(model_name="event", name="organisation", field=ORGANISATION),
        migrations.RunSQL(RULES, migrations.RunSQL.noop),
    ]
