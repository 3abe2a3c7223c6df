"""A client of /api/v1/ that checks every request and answer against the OpenAPI file that the node serves."""

import base64
import http.client
import json
from urllib.parse import urlencode

from jsonschema import Draft202012Validator, validators

from holdfast_cluster.testing.clusters import wait_applied
from holdfast_cluster.waiting import wait_until

# The API has no fractions. JSON Schema would accept 1.0 as an integer, and any number where a schema has no type.
TYPES = ["object", "array", "string", "integer", "boolean", "null"]
Validator = validators.extend(
    Draft202012Validator,
    type_checker=Draft202012Validator.TYPE_CHECKER.redefine("integer", lambda _, value: type(value) is int),
)


class Api:
    def __init__(self, node, token=None, login=None):
        """`login` is "USER:PASSWORD"."""
        self.node, self.token, self.login = node, token, login
        self.description = json.loads(self.exchange("GET", "/api/v1/openapi.json")[2])

    def exchange(self, method, target, body=None, **headers):
        """Status, headers and body of one request. Nothing is checked."""
        if self.token:
            headers["Authorization"] = "Bearer " + self.token
        if self.login:
            headers["Authorization"] = "Basic " + base64.b64encode(self.login.encode()).decode()
        connection = http.client.HTTPConnection(self.node.host, self.node.admin_port, timeout=60)
        try:
            connection.request(method, target, body, {"Content-Type": "application/json", **headers})
            answer = connection.getresponse()
            return answer.status, answer.headers, answer.read()
        finally:
            connection.close()

    def __call__(self, path, status=200, **parameters):
        """The answer of `path`, which must have this status. A "_" at the end of a parameter's name is dropped."""
        parameters = {name.rstrip("_"): value for name, value in parameters.items()}
        [(method, operation)] = self.description["paths"][path].items()
        if method == "get":
            found, _, body = self.exchange("GET", f"/api/v1{path}?{urlencode(parameters)}")
        else:
            found, _, body = self.exchange("POST", "/api/v1" + path, json.dumps(parameters))
        assert found == status, body
        if status < 300 and method == "get":
            assert set(parameters) <= {self.resolve(one)["name"] for one in operation.get("parameters", [])}
        elif status < 300:
            self.check(parameters, operation["requestBody"]["content"]["application/json"]["schema"])
        response = self.resolve(operation["responses"][str(status) if status < 300 else "default"])
        return self.check(json.loads(body), response["content"]["application/json"]["schema"])

    def until(self, condition, path, **parameters):
        """The first answer that meets `condition`. Answers are shared for a moment, so the first ones may be old."""
        answers = []

        def is_met():
            answers.append(self(path, **parameters))
            return condition(answers[-1])

        wait_until(is_met, 120, f"the expected answer of {path}")
        return answers[-1]

    def fits(self, value, name, closed=True):
        return self.check(value, {"$ref": "#/components/schemas/" + name}, closed=closed)

    def resolve(self, schema):
        """Follows $ref, and merges the objects of allOf into one."""
        if "$ref" in schema:
            _, _, kind, name = schema["$ref"].split("/")
            return self.resolve(self.description["components"][kind][name])
        if "allOf" not in schema:
            return schema
        parts = [self.resolve(part) for part in schema["allOf"]]
        return {
            "type": "object",
            "required": [name for part in parts for name in part.get("required", [])],
            "properties": {name: one for part in parts for name, one in part["properties"].items()},
        }

    def strict(self, schema, closed):
        """`schema` without references. With `closed`, its objects have no members but those that it describes."""
        schema = {"type": TYPES, "items": False, **self.resolve(schema)}
        for keyword in ("items", "additionalProperties"):
            if isinstance(schema.get(keyword), dict):
                schema[keyword] = self.strict(schema[keyword], closed)
        if "properties" in schema:
            schema["properties"] = {name: self.strict(one, closed) for name, one in schema["properties"].items()}
            schema.setdefault("additionalProperties", not closed)
        return schema

    def check(self, value, schema, closed=True):
        """Returns `value` if it fits. With `closed`, a member that the schema does not describe is an error, too."""
        errors = Validator(self.strict(schema, closed)).iter_errors(value)
        problems = [f"{error.json_path}: {error.message}" for error in errors]
        assert not problems, problems
        return value


def walk(api, **parameters):
    """All messages of a search, page by page."""
    found = []
    given, taken = ("from_", "before") if parameters.get("order") == "oldest" else ("before", "from")
    while True:
        answer = api("/messages", **parameters)
        found += answer["messages"]
        if not answer["more"]:
            return found
        assert parameters.get(given) != answer[taken], "the search makes no progress"
        parameters[given] = answer[taken]


def stored(api, topic, count):
    """Waits until the node of `api` has applied this many offsets of the topic."""
    wait_applied(api.node.cluster)
    api.until(lambda answer: sum(one["end"] for one in answer["partitions"]) == count, "/messages", topic=topic)


def values(answer):
    return [message["value"]["data"] for message in answer["messages"]]
