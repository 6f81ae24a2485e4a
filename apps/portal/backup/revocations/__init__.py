"""Ends again the access that a restored backup would revive, including that of erased users.

`journal` saves a `Snapshot` of the database that is being replaced, in the transaction that replaces it. After the
migrations, `reapply` compares the restored rows with that snapshot and ends whatever it shows as ended. A copy without
secrets or names stays in the database, because a newer backup can have rows that this one lacks.
"""
