"""What adapters of one kind share: status pages, databases that can be restored. Each adapter may import it."""
