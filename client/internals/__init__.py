"""The code that blocking and asyncio clients share. Applications do not import from here."""
