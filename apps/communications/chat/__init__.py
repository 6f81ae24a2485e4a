"""Routes chat commands and forms to the apps that implement them."""
