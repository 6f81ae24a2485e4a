"""Postmortem URLs: the list, and the pages nested under each incident."""

from django.urls import path

from apps.postmortems import views
from apps.postmortems.similar_incidents.views import similar_incidents_card

app_name = "postmortems"
urlpatterns = [
    path("postmortems/", views.postmortem_list, name="list"),
    path("incidents/<uuid:pk>/similar/", similar_incidents_card, name="similar_incidents"),
    path("incidents/<uuid:pk>/postmortem/", views.postmortem_detail, name="postmortem"),
    path("incidents/<uuid:pk>/postmortem/new/", views.create_postmortem, name="create"),
    path("incidents/<uuid:pk>/postmortem/edit/", views.edit_postmortem, name="edit"),
    path("incidents/<uuid:pk>/postmortem/file/", views.download_markdown, name="markdown"),
    path("incidents/<uuid:pk>/postmortem/public/", views.public_version, name="public_version"),
    path("incidents/<uuid:pk>/postmortem/sharing/", views.update_sharing, name="update_sharing"),
    path("status/<uuid:pk>/postmortem/", views.shared_postmortem, name="shared"),
    path("incidents/<uuid:pk>/postmortem/meeting/", views.download_meeting, name="meeting"),
    path("incidents/<uuid:pk>/evidence/", views.export_evidence, name="export_evidence"),
    path("incidents/<uuid:pk>/postmortem/review-request/", views.request_review, name="request_review"),
    path("incidents/<uuid:pk>/postmortem/review/", views.review_postmortem, name="review"),
    path("incidents/<uuid:pk>/postmortem/publication/", views.publish_postmortem, name="publish"),
    path("incidents/<uuid:pk>/postmortem/tasks/", views.create_task, name="create_task"),
]
