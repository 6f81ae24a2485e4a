"""Defer a firing that arrives just after its alert's resolution."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("detection", "0023_after_switch_commands")]
    operations = [
        migrations.AddField(
            model_name="alert",
            name="resumes_at",
            field=models.DateTimeField(null=True),
        ),
        migrations.AddIndex(
            model_name="alert",
            index=models.Index(
                condition=models.Q(("resumes_at__isnull", False)), fields=["resumes_at"], name="alerts_to_resume"
            ),
        ),
    ]
