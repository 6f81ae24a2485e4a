from apps.people.access.forms import TokenForm
