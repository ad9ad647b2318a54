"""The password of `barnabas user`, from a file."""

import pytest

from barnabas.cli.common.arguments import WrongUsage
from barnabas.cli.security.users import MAX_PASSWORD_CHARS, _first_line
from support.limits import at_limit


@at_limit("users.MAX_PASSWORD_CHARS")
def test_a_password_is_the_first_line_and_has_a_limited_length(tmp_path):
    path, longest = tmp_path / "password", " é" * (MAX_PASSWORD_CHARS // 2)
    path.write_text(f"{longest}\r\nmore\n", "utf-8")
    assert _first_line(str(path)) == longest
    for wrong in (f"{longest}x", "", "\nsecond"):
        path.write_text(wrong, "utf-8")
        with pytest.raises(WrongUsage, match="is no password"):
            _first_line(str(path))
    with pytest.raises(WrongUsage, match="is no password"):
        _first_line("/dev/zero")
