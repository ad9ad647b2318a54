"""The program of the compiler's process: runs protoc once, with limits, on files that have no name on the disk.

It starts for each schema, so it imports as little as it can, and nothing of Barnabas. compiler.py sends its input.
"""

import marshal
import os
import resource
import sys


def fill(number: int, content: bytes) -> None:
    """Make /dev/fd/NUMBER a file that ends with this process."""
    if hasattr(os, "memfd_create"):
        descriptor = os.memfd_create("schema")
    else:
        import tempfile

        with tempfile.TemporaryFile() as temporary:
            descriptor = os.dup(temporary.fileno())
    with open(descriptor, "wb") as file:
        file.write(content)
        file.seek(0)
        os.dup2(descriptor, number)


def main() -> int:
    library, limits, contents, arguments = marshal.loads(sys.stdin.buffer.read())
    sys.path.append(library)
    from grpc_tools import _protoc_compiler

    for kind, wanted in limits.items():
        hard = resource.getrlimit(kind)[1]
        allowed = wanted if hard == resource.RLIM_INFINITY else min(wanted, hard)
        if kind != resource.RLIMIT_DATA or sys.platform == "linux":  # macOS may refuse a limit of memory
            resource.setrlimit(kind, (allowed, allowed))
    for number, content in contents.items():
        fill(number, content)
    return int(_protoc_compiler.run_main([os.fsencode(word) for word in arguments]))


if __name__ == "__main__":
    os._exit(main())
