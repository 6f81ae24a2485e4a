"""HTTP and TLS for the requests that the portal routes through a runner."""
