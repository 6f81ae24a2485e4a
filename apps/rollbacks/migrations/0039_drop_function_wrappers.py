"""Drop the former names of SQL functions, which only version 0.5.0 called."""

from django.db import migrations

DROP_SQL = "DROP FUNCTION demand_as_known, perhaps_one_person, reworded, rightful_holdings, voter_still_may, words_for"


class Migration(migrations.Migration):
    dependencies = [("rollbacks", "0038_response_advice")]
    operations = [migrations.RunSQL([DROP_SQL])]
