"""The folder of the cluster files, chaos scenarios and examples that come with Barnabas.

This module imports only `pathlib`, because the help of some commands needs it and must appear quickly.
"""

from pathlib import Path

CONFIGS = Path(__file__).resolve().parents[2] / "configs"  # the same place in a checkout and in an installation
