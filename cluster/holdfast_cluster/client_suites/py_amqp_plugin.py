"""Pytest plugin that gives py-amqp's tests the certificates that its source package lacks."""

import os
import shutil
from pathlib import Path

made, wanted = Path(os.environ["SUITE_CERTIFICATES"]), Path("t/certs")
wanted.mkdir(exist_ok=True)
for source, target in (
    ("ca.crt", "ca_certificate.pem"),
    ("client.crt", "client_certificate.pem"),
    ("client.key", "client_key.pem"),
    ("client.crt", "client_certificate_broken.pem"),
    ("server.key", "client_key_broken.pem"),
):
    shutil.copyfile(made / source, wanted / target)
