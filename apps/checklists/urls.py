"""URL patterns for checklists."""

from django.urls import path

from apps.checklists import views

app_name = "checklists"
urlpatterns = [
    path("incidents/<uuid:pk>/tasks/", views.assign_task, name="assign_task"),
    path("checklist-items/completions/", views.check_off_item, name="complete_item"),
    path("checklist-items/<uuid:pk>/", views.item_detail, name="item"),
    path("checklist-items/<uuid:pk>/completions/", views.check_off_item_with_note, name="complete_item_with_note"),
]
