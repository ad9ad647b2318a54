"""Tells setuptools that the repository root is the package `barnabas`, and builds the optional C extension.
pyproject.toml has everything else.
"""

import shutil
import sys
import sysconfig
from pathlib import Path
from zlib import crc32

from setuptools import Extension, find_packages, setup
from setuptools.command.build_ext import build_ext
from setuptools.command.build_py import build_py


class BuildPackage(build_py):
    """Copies the modules and data files of the package, and nothing else."""

    def run(self) -> None:
        # The last build in this checkout left its files here. Some modules may have been deleted since.
        shutil.rmtree(Path(self.build_lib, "barnabas"), ignore_errors=True)
        super().run()

    def find_package_modules(self, package: str, package_dir: str) -> list[tuple[str, str, str]]:
        """Leave out setup.py, and the scripts that people keep at the root of their checkout."""
        found = super().find_package_modules(package, package_dir)
        return [entry for entry in found if package != "barnabas" or entry[1] in {"__init__", "__main__"}]


class BuildExtension(build_ext):
    """Builds the extension if it can. Barnabas works without it, so no failure here ends an installation."""

    def run(self) -> None:
        self.force = True  # the times of files do not tell whether an earlier build is current
        try:
            super().run()
        except Exception as error:  # noqa: BLE001  `optional` covers only the errors of a compiler that was set up
            self.warn(f"the optional C extension is not built: {error}")


SOURCE = "storage/records/record_loops.c"
extension = Extension(
    "barnabas.storage.records.record_loops",
    [SOURCE],
    define_macros=[("SOURCE_CRC", str(crc32(Path(SOURCE).read_bytes()) & 0x7FFF_FFFF))],  # for compiled.py
    py_limited_api=True,
    optional=True,
)
has_stable_abi = sys.implementation.name == "cpython" and not sysconfig.get_config_var("Py_GIL_DISABLED")

# Type checkers and editors find an editable package only in a folder with its name. The links in src are such a folder,
# unless a zip file has turned them into text.
through_links = "editable_wheel" in sys.argv and Path("src/barnabas/actors").is_dir()

setup(
    package_dir={"": "src"} if through_links else {"barnabas": "."},
    packages=["barnabas", *(f"barnabas.{name}" for name in find_packages())],
    ext_modules=[extension] if has_stable_abi else [],
    options={"bdist_wheel": {"py_limited_api": "cp311"}} if has_stable_abi else {},
    cmdclass={"build_py": BuildPackage, "build_ext": BuildExtension},
)
