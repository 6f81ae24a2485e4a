from apps.communications.releases.recipients import list_authors
