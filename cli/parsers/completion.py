"""The options of `completion`."""

from ..common.arguments import Commands
from . import on_demand

SHELLS = ("bash", "zsh", "fish")


def register(commands: Commands) -> None:
    completion = commands.add_parser(
        "completion",
        help="print a script with which a shell completes commands, options and topics",
        examples="""
            eval "$(barnabas completion bash)"     in ~/.bashrc
            eval "$(barnabas completion zsh)"      in ~/.zshrc, below compinit
            barnabas completion fish | source      in ~/.config/fish/config.fish
        """,
    )
    completion.add_argument("shell", metavar="SHELL", choices=SHELLS, help=" or ".join(SHELLS))
    completion.set_defaults(run=on_demand("completion", "run_completion"))
