"""The launcher: installs, starts, supervises and stops the product. Uses only the standard library."""
