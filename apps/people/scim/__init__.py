"""The SCIM 2.0 endpoint and its settings page. `views` imports the SCIM libraries on first use."""
