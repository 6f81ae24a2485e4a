"""Store the response loop's decision without its wording. The loop's next pass fills in `wait_reason`."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("rollbacks", "0040_schema_epoch")]
    operations = [
        *(
            migrations.RemoveField("environmentresponse", name)
            for name in ("title", "details", "explanation", "action_note", "advice", "advice_title")
        ),
        migrations.AddField("environmentresponse", "wait_reason", models.TextField(blank=True, db_default="")),
    ]
