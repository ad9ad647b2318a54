"""`python -m barnabas` is the command `barnabas`."""

import sys

if not sys.flags.safe_path:  # Python has put the working directory first, where a `queue.py` would hide its own
    sys.path.append(sys.path.pop(0))

from .cli.main import main

sys.exit(main())
