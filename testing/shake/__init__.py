"""Shake: runs a test of the user again for each fault that fits its requests, and reports what the application did.

`plan` chooses faults from the requests of a clean run. `runs` runs a command with one of them, `verdict` judges that
run, and `engine` joins these steps. `session` is the part for pytest; the other modules do not import pytest.
"""
