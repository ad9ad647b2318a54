"""The options of `demo`."""

from ..common.arguments import Commands, positive
from . import on_demand

FLIGHTS = 20_000
RATE = 4_000  # per second, so that sending takes 5 s and can be interrupted by a kill


def register(commands: Commands) -> None:
    demo = commands.add_parser(
        "demo",
        help="see a real cluster survive the loss of a broker, in under a minute",
        examples="""
            barnabas demo
            barnabas demo --flights 100000 --rate 20000
        """,
    )
    demo.add_argument("--flights", type=positive, default=FLIGHTS, metavar="N", help=f"default: {FLIGHTS}")
    demo.add_argument("--rate", type=positive, default=RATE, metavar="N", help=f"flights a second (default: {RATE})")
    demo.set_defaults(run=on_demand("demo", "run_demo"))
