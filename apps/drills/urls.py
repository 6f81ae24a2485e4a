"""URLs for drills."""

from django.urls import path

from apps.drills import views

app_name = "drills"
urlpatterns = [
    path("", views.drill_list, name="drills"),
    path("calendars/", views.create_calendar, name="create_calendar"),
    path("calendars/<uuid:pk>/revocation/", views.revoke_calendar, name="revoke_calendar"),
    path("calendars/<str:token>.ics", views.ics_feed, name="feed"),
    path("playbooks/<slug:slug>/", views.plan_drill, name="plan"),
    path("playbooks/<slug:slug>/start/", views.start_drill, name="start"),
    path("playbooks/<slug:slug>/schedules/", views.create_schedule, name="create_schedule"),
    path("schedules/<uuid:pk>/revocation/", views.revoke_schedule, name="revoke_schedule"),
    path("<uuid:pk>/", views.drill_detail, name="drill"),
    path("<uuid:pk>/outcome/", views.close_drill, name="close"),
    path("<uuid:pk>/cancellation/", views.cancel_drill, name="cancel"),
]
