"""Main loop of a client site's process. Each line on standard input is a request, and gets one line back."""

import json
import os
import sys
from collections.abc import Callable
from typing import Any, NoReturn


def answer_requests(site_type: Callable[[dict[str, Any]], object], *errors: type[Exception]) -> NoReturn:
    """The request "begin" makes a `site_type`; every other one names its method. `errors` become replies."""
    site = None
    # Standard output has only the replies. Clients log to standard error.
    for line in sys.stdin:
        try:
            request = json.loads(line)
            if request["do"] == "begin":
                site, reply = site_type(request), {}
            else:
                reply = getattr(site, request["do"])(request)
        except (ValueError, KeyError, OSError, *errors) as error:
            reply = {"error": f"{type(error).__name__}: {error}"}
        print(json.dumps(reply), flush=True)
    os._exit(0)
