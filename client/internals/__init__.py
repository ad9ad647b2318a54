"""What the blocking clients and those for asyncio share. Applications do not import from here."""
