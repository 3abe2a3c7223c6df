"""A client of /api/v1/ that checks every request and answer against the OpenAPI file that the node serves."""

import base64
import http.client
import json
from urllib.parse import urlencode

from nodes import wait_until

TYPES = {"object": dict, "array": list, "string": str, "integer": int, "boolean": bool, "null": type(None)}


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

        wait_until(is_met, 60, f"the expected answer of {path}")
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
        return {"type": "object", "required": [name for part in parts for name in part.get("required", [])],
                "properties": {name: one for part in parts for name, one in part["properties"].items()}}

    def check(self, value, schema, where="answer", closed=True):
        """Returns `value` if it fits. With `closed`, a member that the schema does not describe is an error, too."""
        schema = self.resolve(schema)
        kinds = schema.get("type", list(TYPES))
        assert type(value) in [TYPES[kind] for kind in ([kinds] if isinstance(kinds, str) else kinds)], (where, value)
        assert value in schema.get("enum", [value]), (where, value)
        if isinstance(value, list):
            for element in value:
                self.check(element, schema["items"], where + "[]", closed)
        if isinstance(value, dict):
            assert set(schema.get("required", [])) <= set(value), (where, value)
            for name, member in value.items():
                described = schema.get("properties", {}).get(name, schema.get("additionalProperties"))
                assert described or not closed or "properties" not in schema, f"{where}.{name} is not described"
                if described:
                    self.check(member, described, f"{where}.{name}", closed)
        return value
