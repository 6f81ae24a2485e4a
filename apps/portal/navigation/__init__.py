"""The shell of every page: the menu, the sidebar and the search for pages."""
