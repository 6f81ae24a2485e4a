"""Deletes the failed events of a removed handler, which nothing retries and `doctor` would report indefinitely."""

from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [("status_pages", "0003_standard_names"), ("timeline", "0008_consumers")]

    operations = [
        migrations.RunSQL(
            "DELETE FROM timeline_failedevent WHERE handler = 'apply update deadlines'", migrations.RunSQL.noop
        ),
    ]
