"""The names that users' programs and scripts can depend on, each as a line such as "flag produce --topic"."""

import json
import re
import subprocess


def public_names(repository, program):
    """Names of the sources in `repository`, from which `program` was built."""
    sources = repository / "Sources"
    described = json.loads(subprocess.run([program, "help", "--json"], stdout=subprocess.PIPE, check=True).stdout)
    metrics = (sources / "Handbook" / "Reference" / "Metrics.md").read_text()
    [alarms] = sources.rglob("AlarmCode.swift")
    return {
        *commands_and_settings(described),
        *metrics_and_labels(metrics),
        *(f"alarm {text or name}" for name, text in re.findall(r'case (\w+)(?: = "(.*)")?', alarms.read_text())),
        *(name for path in sources.rglob("WebUI/files/openapi*") for name in api(path)),
        *(name for path in sources.glob("Programs/Reports/*Fields.swift") for name in report_fields(path.read_text())),
        *(name for path in sources.glob("HoldfastClient/**/*.swift") for name in swift_api(path.read_text())),
    }


def commands_and_settings(described):
    for command in [*described["commands"], {"name": "common", **described["common"]}]:
        yield f"command {command['name']}"
        for flag in command["flags"]:
            yield from (f"flag {command['name']} {name}" for name in re.findall(r"(?<!\S)--?[\w.-]+", flag["label"]))
    for scope, settings in described["settings"].items():
        yield from (f"setting {scope} {setting['name']}" for setting in settings)


def metrics_and_labels(page):
    for name, labels in re.findall(r"(?m)^\| `(holdfast_\w+)` \| \w+ \|(.*?)\|", page):
        yield f"metric {name}"
        yield from (f"label {name} {label}" for label in re.findall(r"`(\w+)`", labels))


def api(path):
    """Routes, parameters and fields of the OpenAPI files. A field is named with its route or its schema."""
    if path.is_dir():
        for part in path.iterdir():
            yield from api(part)
        return
    document = json.loads(path.read_text())
    for route, methods in document.get("paths", {}).items():
        yield from (f"route {method} {route}" for method in methods)
        yield from (f"field {route} {name}" for name in fields(methods))
        for schema, definition in document.get("components", {}).get("schemas", {}).items():
            if f'schemas/{schema}"' in json.dumps(methods):
                yield from (f"field {route} {name}" for name in fields(definition))
    for kind in document.get("components", {}).values():
        for schema, definition in kind.items():
            yield from (f"field {schema} {name}" for name in fields(definition))


def fields(value):
    if isinstance(value, dict):
        yield from value["properties"] if isinstance(value.get("properties"), dict) else ()
        yield from [value["name"]] if value.get("in") == "query" else ()
        value = list(value.values())
    for part in value if isinstance(value, list) else ():
        yield from fields(part)


def report_fields(text):
    """Fields of the JSON that nodes and the command line share, such as that of /status."""
    owner = ""
    for declared, name in re.findall(r"(?m)^(?:package enum|extension) (\w+)|static var `?(\w+)`?: Field<", text):
        owner = declared or owner
        yield from [f"field {owner} {name}"] if name else ()


def swift_api(text):
    """Public declarations with their argument labels, and the cases of public enums."""
    owners = []
    text = re.sub(r"(?m)^\s*//.*\n", "", text)
    for line in re.finditer(r"(?m)^( *)(\S.*)", text):
        depth, code = len(line[1]), line[2]
        owners = [owner for owner in owners if owner[0] < depth]
        path = ".".join(name for _, name, _ in owners)
        is_public = re.match(r"(@\w+ )*public ", code)
        if found := re.match(r"(?:[@\w]+ )*?(struct|class|enum|actor|protocol|extension) ([\w.]+)", code):
            yield from [f"swift {path}.{found[2]}".replace(" .", " ")] if is_public else ()
            owners.append((depth, found[2], bool(is_public) and found[1] in ("enum", "protocol")))
            continue
        is_member = bool(owners) and owners[-1][2] and depth == owners[-1][0] + 4
        if is_member and code.startswith("case "):
            cases = re.sub(r"\(.*\)|\(.*|=[^,]*", "", code.removeprefix("case "))
            yield from (f"swift {path}.{name.strip()}" for name in cases.split(",") if name.strip())
        elif is_public and (
            found := re.search(r"\b(?:(?:func|var|let|typealias) `?([^\s(<:`]+)|(init|subscript))", code)
        ):
            name = f"swift {path}.{found[1] or found[2]}"
            if found[2] or found[0].startswith("func"):
                # An optional parameter has a line of its own, so that adding one changes no line.
                labels = argument_labels(text[line.start(2) + found.end() :])
                name += "(" + "".join(f"{label}:" for label, is_optional in labels if not is_optional) + ")"
                yield from (f"{name} {label}" for label, is_optional in labels if is_optional)
            yield name


def argument_labels(text):
    """The label of each parameter in the first parentheses of `text`, with whether a caller may leave it out."""
    depth, parameters = 0, ""
    for character in text[text.index("(") :].replace("->", ""):
        depth += (character in "([<") - (character in ")]>")
        if depth == 0:
            break
        parameters += character if depth == 1 else ""
    return [(re.search(r"\w+", one)[0], "=" in one) for one in parameters.split(",") if ":" in one]
