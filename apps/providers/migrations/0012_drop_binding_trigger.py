"""Drop the trigger that bound the credentials of connections that version 0.5.0 inserted."""

from django.db import migrations

DROP_SQL = """
DROP TRIGGER bind_connection_credentials ON providers_connection;
DROP FUNCTION bind_connection_credentials, connection_destination;
"""


class Migration(migrations.Migration):
    dependencies = [("providers", "0011_rename_constraints")]
    operations = [migrations.RunSQL([DROP_SQL])]
