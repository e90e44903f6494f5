"""Compresses each object that arrives in an S3 bucket. README.md walks through it."""

import gzip
import json
import shutil
import tempfile
from contextlib import suppress
from typing import Any
from urllib.parse import unquote_plus

import boto3

from workpulling import Reject, worker

INPUT, OUTPUT = "incoming/", "compressed/"

s3 = boto3.client("s3")


def created_objects(message: Any) -> list[tuple[str, str]]:
    """Returns the bucket and key of each new object in a notification."""
    match message:
        case {"Records": [*records]}:
            return [
                (record["s3"]["bucket"]["name"], unquote_plus(record["s3"]["object"]["key"]))
                for record in records
                if record["eventName"].startswith("ObjectCreated:")
            ]
        case {"Event": "s3:TestEvent"}:  # S3 sends it when the notification is configured
            return []
        case {"Type": "Notification", "Message": str(text)}:  # the envelope of an SNS topic
            with suppress(json.JSONDecodeError):
                return created_objects(json.loads(text))
    raise Reject("the message is not an S3 notification")


def compress(bucket: str, key: str) -> str | None:
    """Returns the output's key, or None if the object has been deleted."""
    try:
        body = s3.get_object(Bucket=bucket, Key=key)["Body"]
    except s3.exceptions.NoSuchKey:
        return None
    # The output's key depends only on the input's, so a repeated job replaces its own output.
    output = f"{OUTPUT}{key.removeprefix(INPUT)}.gz"
    with body, tempfile.TemporaryFile() as file:
        with gzip.GzipFile(fileobj=file, mode="wb", mtime=0) as archive:
            shutil.copyfileobj(body, archive)
        file.seek(0)
        s3.upload_fileobj(file, bucket, output)
    return output


@worker
def handle(message: dict[str, Any]) -> dict[str, str | None]:
    # Without the prefix check, an unfiltered notification would turn each output into an input.
    # A key that ends in a slash is a folder of the S3 console.
    return {
        key: compress(bucket, key)
        for bucket, key in created_objects(message)
        if key.startswith(INPUT) and not key.endswith("/")
    }


if __name__ == "__main__":
    handle.run()
