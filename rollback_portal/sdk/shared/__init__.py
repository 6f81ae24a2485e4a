"""Code shared by adapters of the same category, such as status pages or databases. Any adapter may import it."""
