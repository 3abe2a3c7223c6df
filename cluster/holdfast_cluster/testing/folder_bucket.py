"""An S3 bucket that serves the files of a folder, so that an archive can hold its objects. It checks no signature."""

import hashlib
import re
import time
from urllib.parse import parse_qs, unquote, urlsplit

from holdfast_cluster.testing.buckets import Answer, Service, error, write_key


class FolderBucket(Service):
    url_of_bucket = "s3://stored/cluster"

    def __init__(self, folder):
        super().__init__(self._answer)
        folder.mkdir(exist_ok=True)
        self.folder = folder
        key_file = write_key(folder.with_suffix(".key"))
        self.flags = (f"--object-store-endpoint={self.url}", f"--object-store-key-file={key_file}")
        self.serve_options = (f"--object-store={self.url_of_bucket}", *self.flags)

    def _answer(self, request, body):
        method, target, headers = request
        address = urlsplit(target)
        name = unquote(address.path).removeprefix("/stored").lstrip("/")
        if not name:
            return self._list({key: values[0] for key, values in parse_qs(address.query, True).items()})
        path = self.folder / name
        if method == "PUT":
            path.parent.mkdir(parents=True, exist_ok=True)
            partial = self.folder.with_name(f"{path.name}.{time.monotonic_ns()}")
            partial.write_bytes(body)
            partial.replace(path)
            return Answer(200, b"", {"etag": f'"{hashlib.md5(body).hexdigest()}"'})
        if method == "DELETE":
            path.unlink(missing_ok=True)
            return Answer(204)
        if not path.is_file():
            return error(404, "NoSuchKey")
        data = path.read_bytes()
        if not (wanted := re.fullmatch(r"bytes=(\d+)-(\d+)", headers.get("range", ""))):
            return Answer(200, data)
        first, last = int(wanted[1]), min(int(wanted[2]), len(data) - 1)
        return Answer(206, data[first : last + 1], {"content-range": f"bytes {first}-{last}/{len(data)}"})

    def _list(self, query):
        if "list-type" not in query:
            return Answer(200, b"<VersioningConfiguration></VersioningConfiguration>")
        after = query.get("continuation-token") or query.get("start-after", "")
        files = {str(path.relative_to(self.folder)): path for path in self.folder.rglob("*") if path.is_file()}
        names = sorted(name for name in files if name.startswith(query.get("prefix", "")) and name > after)
        page, text = names[: int(query.get("max-keys", 1000))], ""
        for name in page:
            status = files[name].stat()
            modified = time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(status.st_mtime))
            text += f"<Contents><Key>{name}</Key><LastModified>{modified}</LastModified>"
            text += f"<Size>{status.st_size}</Size></Contents>"
        if page != names:
            text += f"<NextContinuationToken>{page[-1]}</NextContinuationToken>"
        text += f"<IsTruncated>{str(page != names).lower()}</IsTruncated>"
        return Answer(200, f"<ListBucketResult>{text}</ListBucketResult>".encode())
