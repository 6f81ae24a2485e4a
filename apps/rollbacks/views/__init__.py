"""Views for rollback pages. They look up objects, call the domain layer and render the result."""
