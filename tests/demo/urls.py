"""The root URLconf of a demo, which mounts the demo's routes at start-up."""

from django.urls import include, path

from apps.portal import urls

handler403, handler404 = urls.handler403, urls.handler404
urlpatterns = [path("demo/", include("apps.demo.urls")), *urls.urlpatterns]
