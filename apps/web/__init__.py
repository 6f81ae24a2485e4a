"""What every app's pages and API share: the request, middleware, the REST toolkit, search, pickers and bulk import."""
