"""URLs for imported documents."""

from django.urls import path

from apps.runbook_import.views import documents

app_name = "runbook_import"
urlpatterns = [
    path("", documents.create_document, name="create_document"),
    path("new/", documents.new_document, name="new_document"),
    path("<uuid:id>/", documents.document_detail, name="document"),
    path("<uuid:id>/choices/", documents.create_choices, name="create_choices"),
    path("<uuid:id>/corrections/", documents.create_correction, name="create_correction"),
    path("<uuid:id>/original/", documents.download_original, name="original"),
]
