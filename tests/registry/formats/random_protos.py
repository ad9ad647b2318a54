"""Writes random valid .proto files. It spells things in other ways than the printer does."""

from __future__ import annotations

from itertools import count
from random import Random

OPTIONS = """syntax = "proto2"; package opt;
import "google/protobuf/descriptor.proto"; import "google/protobuf/any.proto";
enum Level { LOW = 1; HIGH = -2; }
message Rule {
  optional string s = 1; repeated Rule rules = 2; map<string, int32> m = 3; optional Level l = 4; optional float f = 5;
  optional google.protobuf.Any any = 6; optional group G = 7 { optional bytes b = 1; } extensions 100;
}
extend Rule { optional bool more = 100; }
""" + "".join(
    f"""message {place} {{ extend google.protobuf.{place}Options {{
      optional Rule rule = 5001; repeated sint64 numbers = 5002; optional double real = 5003; optional bytes raw = 5004;
      optional Level level = 5005; optional string text = 5006 [retention = RETENTION_SOURCE]; optional float f = 5007;
    }} }}"""
    for place in ("File", "Message", "Field", "Oneof", "Enum", "EnumValue", "Service", "Method", "ExtensionRange")
)
STRINGS = ("''", r"'a\"b\'c\\'", r"'\n\t\0 1\x7f'", "'é€😀\u2028'", "'/* // */' \"};\"")
REALS = ("0", "-0.0", "1e30", "1.5e-7", "inf", "-inf", "nan", "0.1", "16777217")
DEFAULTS = {
    "string": STRINGS,
    "bytes": (*STRINGS, r"'\xff\001?'"),
    "double": REALS,
    "float": REALS,
    "bool": ("true", "false"),
    **dict.fromkeys(("int32", "sint32", "sfixed32"), ("-2147483648", "0x10", "017")),
    **dict.fromkeys(("int64", "sint64", "sfixed64"), ("-9223372036854775808", "0")),
    **dict.fromkeys(("uint32", "fixed32"), ("4294967295",)),
    **dict.fromkeys(("uint64", "fixed64"), ("18446744073709551615",)),
}


class RandomFile:
    def __init__(self, seed: int):
        self.random = Random(seed)
        self.serial = count(1)
        self.syntax = ("proto2", "proto3", "2023", "proto2", "2024")[seed % 5]
        self.editions = self.syntax.isdigit()
        self.package = f"p{seed}.sub"
        parts = [self.message(0) for _ in range(self.random.randint(1, 3))]
        parts += [self.enum(), self.service(), self.statements("File"), self.extension(0), self.extension(0)]
        parts.append(f"message Base {{ {'extensions 1 to max;' * (self.syntax != 'proto3')} }}")
        parts.append("enum Kind { KIND_ZERO = 0; }" + self.maybe("option optimize_for = CODE_SIZE;"))
        self.random.shuffle(parts)
        self.text = (
            f"{'edition' if self.editions else 'syntax'} = '{self.syntax}'; package {self.package};"
            f"import 'google/protobuf/empty.proto'; import {self.maybe('public')} 'options.proto';" + "\n".join(parts)
        )

    def maybe(self, text: str) -> str:
        return text if self.random.random() < 0.3 else ""

    def options(self, place: str) -> list[str]:
        pick = self.random.choice
        rule = (
            f"s: {pick(STRINGS)} rules: [{{}}, {{ l: HIGH f: {pick(REALS)} }}] m {{ key: 'a' value: 1 }}"
            "[opt.more]: true G { b: '\\377' } any { [type.googleapis.com/opt.Rule] { s: 'x' } }"
        )
        choices = [
            pick((f"rule) = {{ {rule} }}", "rule) = {}", "rule).l = LOW")),
            "numbers) = -5",
            "numbers) = 7",
            f"real) = {pick(REALS)}",
            f"f) = {pick(REALS)}",
            f"raw) = {pick(DEFAULTS['bytes'])}",
            "level) = HIGH",
            f"text) = {pick(STRINGS)}",
        ]
        return [f"(opt.{place}.{choice}" for choice in self.random.sample(choices, pick((0, 0, 0, 1, 3)))]

    def statements(self, place: str) -> str:
        return "".join(f"option {option};" for option in self.options(place))

    def brackets(self, place: str, *more: str) -> str:
        listed = [*self.options(place), *filter(None, more)]
        return f"[{', '.join(listed)}]" if listed else ""

    def field(self, depth: int, place: str = "message") -> str:
        serial, pick = next(self.serial), self.random.choice
        name, number = f"f{serial}{self.maybe('_x_yz')}", serial + pick((0, 2000, 4000))
        labels = {"proto2": ["optional", "repeated"], "proto3": ["", "optional", "repeated"]}
        label = pick(labels.get(self.syntax, ["", "repeated"]) + ["required"] * (self.syntax == "proto2"))
        label = "" if place == "oneof" else label.replace("required", "optional") if place == "extend" else label
        kind = pick((*DEFAULTS, "Base", "sub.Kind", "google.protobuf.Empty", *["map", "group"] * 7))
        more = [self.maybe("deprecated = true"), self.maybe(f"json_name = 'j {serial}'") * (place != "extend")]
        if kind == "group" and self.syntax == "proto2" and depth < 3:
            return f"{label} group G{serial} = {number} {self.brackets('Field')} {{ {self.body(depth + 1)} }}"
        if kind == "map" and place == "message":
            label, kind = "", f"map<{pick(('string', 'bool', 'sint64'))}, {pick(('bytes', 'Base', 'Kind'))}>"
        elif kind in ("map", "group"):
            kind = "Base"
            more.append("features.message_encoding = DELIMITED" * self.editions)
        elif self.syntax != "proto3" and label != "repeated" and kind in (*DEFAULTS, "sub.Kind"):
            more.append(self.maybe(f"default = {pick(DEFAULTS.get(kind, ['KIND_ZERO']))}"))
        return f"{label} {kind} {name} = {number} {self.brackets('Field', *more)};"

    def oneof(self, depth: int) -> str:
        fields = "".join(self.field(depth, "oneof") for _ in range(self.random.randint(1, 3)))
        return f"oneof o{next(self.serial)} {{ {fields} {self.statements('Oneof')} }}"

    def extension(self, depth: int) -> str:
        if self.syntax == "proto3":
            return ""
        return f"extend Base {{ {self.field(depth, 'extend')} {self.maybe(self.field(depth, 'extend'))} }}"

    def reserved(self, _depth: int = 0) -> str:
        serial, quote = next(self.serial), "" if self.editions else "'"
        first = 100_000 + serial * 10
        return f"reserved {first + 5} to {first + 7}, {first}; reserved {quote}r{serial}{quote};"

    def body(self, depth: int) -> str:
        kinds = [self.field] * 4 + [self.oneof, self.extension, self.reserved, self.enum] + [self.message] * 2
        parts = [self.random.choice(kinds)(depth) for _ in range(self.random.randint(0, 10 - 3 * depth))]
        if self.syntax != "proto3":
            parts.append(self.maybe(f"extensions 900000 to max, 800000 {self.brackets('ExtensionRange')};"))
        return " ".join(parts) + self.statements("Message")

    def message(self, depth: int) -> str:
        visibility = self.maybe(self.random.choice(("local", "export"))) * (self.syntax == "2024")
        return f"{visibility} message M{next(self.serial)} {{ {self.body(depth + 1) if depth < 3 else ''} }}"

    def enum(self, _depth: int = 0) -> str:
        numbers = [0, *self.random.sample((-2147483648, -1, 1, 7), self.random.randint(0, 3))]
        alias = self.maybe("option allow_alias = true;")
        values = [f"V{next(self.serial)} = {n} {self.brackets('EnumValue')};" for n in numbers + [0] * bool(alias)]
        rest = self.maybe(self.reserved()) + self.maybe("reserved -9 to -5, 9000000 to max;") + self.statements("Enum")
        rest += self.maybe("option features.enum_type = CLOSED;") * self.editions
        visibility = self.maybe("local") * (self.syntax == "2024")
        return f"{visibility} enum E{next(self.serial)} {{ {alias} {' '.join(values)} {rest} }}"

    def service(self) -> str:
        methods = [
            f"rpc R{next(self.serial)} ({self.maybe('stream')} Base) returns ({self.maybe('stream')} Base)"
            + (f"{{ {options} }}" if (options := self.statements("Method")) else ";")
            for _ in range(self.random.randint(0, 3))
        ]
        return f"service S {{ {self.statements('Service')} {' '.join(methods)} }}"
