"""Recognises certificates and keys that a configuration has as text, in place of the path of a file."""

import re


def is_pem_text(value: str) -> bool:
    return "-----BEGIN " in value


def normal_pem(text: str) -> str:
    """Return the text with its line ends. Kafka's configs have blanks or a backslash with an n in their place."""
    blocks = re.findall(r"-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END \1-----", text.replace("\\n", "\n"), re.DOTALL)
    lines = []
    for label, body in blocks:
        has_headers = ":" in body  # an encrypted key in the format before PKCS8
        content = body.strip().splitlines() if has_headers else re.findall(".{1,64}", "".join(body.split()))
        lines += [f"-----BEGIN {label}-----", *content, f"-----END {label}-----"]
    return "\n".join(lines) + "\n"
