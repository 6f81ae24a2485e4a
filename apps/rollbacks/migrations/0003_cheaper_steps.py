"""What keeps a step's promises, in the words that cost least: they are judged with every write of every step."""

import django.db.models.deletion
from django.db import migrations, models

# Postgres reads a trigger's condition anew with every statement, so a short one spares more than a long one does.
RULES = """
CREATE OR REPLACE FUNCTION step_is_agreed_on() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  IF (OLD.state = 'pending' AND NEW.state <> 'pending' AND (NEW.state <> 'skipped' OR NEW.kind = 'gate'))
     OR (NEW.agreement = 'granted' AND OLD.agreement <> 'granted')
     OR (NEW.kind = 'gate' AND NEW.state = 'succeeded' AND OLD.state <> 'succeeded') THEN
    IF NEW.kind = 'gate' AND NEW.state = 'skipped' THEN
      RAISE EXCEPTION 'A gate is never left out.' USING ERRCODE = 'RG009';
    END IF;
    PERFORM demand_agreement(NEW);
  END IF;
  RETURN NEW;
END $$;
DROP TRIGGER step_is_agreed_on ON rollbacks_step;
CREATE TRIGGER step_is_agreed_on BEFORE UPDATE OF state, agreement ON rollbacks_step FOR EACH ROW
  WHEN (NEW.agreement <> '') EXECUTE FUNCTION step_is_agreed_on();
"""


def _vouched_for(model: str) -> migrations.AlterField:
    """Drop the key to the organisation: the composite key to the rollback holds it."""
    organisation = models.ForeignKey(
        "accounts.organisation",
        db_constraint=False,
        db_index=False,
        on_delete=django.db.models.deletion.PROTECT,
        related_name="+",
    )
    return migrations.AlterField(model_name=model, name="organisation", field=organisation)


class Migration(migrations.Migration):
    dependencies = [("rollbacks", "0002_promises")]
    operations = [
        _vouched_for("attempt"),
        _vouched_for("logline"),
        migrations.RunSQL(RULES, migrations.RunSQL.noop),
    ]
