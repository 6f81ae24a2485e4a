"""The portal as a whole: what needs every other app, such as the URLs, the navigation, `doctor` and backups."""
