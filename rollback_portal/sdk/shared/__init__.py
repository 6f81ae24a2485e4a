"""Code shared by adapters of the same category, such as status pages or databases.

It is public like the rest of `rollback_portal.sdk`: any adapter, including a plugin, may import and subclass it.
"""
