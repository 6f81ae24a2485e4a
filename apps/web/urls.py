"""URL routes for global search and pickers."""

from django.urls import path

from apps.web.pickers.views import search
from apps.web.search import views as search_views

app_name = "web"
urlpatterns = [
    path("pickers/<slug:name>/", search, name="picker"),
    path("search/", search_views.search_page, name="search"),
    path("search/results/", search_views.palette_results, name="search_results"),
]
