"""Reads the sidecar's requests to the supervisor.

The supervisor passes on every job, so it needs a compiled parser: h11 costs a fifth of the rate.
"""

from typing import NamedTuple

import httptools  # type: ignore[import-untyped, unused-ignore]

from ._stream import MAX_HEADER_BYTES


class SidecarRequest(NamedTuple):
    method: str
    headers: dict[str, str]
    body: bytes


class RequestReader:
    """Is a Reader. The parser calls the methods whose names begin with on."""

    def __init__(self) -> None:
        self._parser = httptools.HttpRequestParser(self)
        self._headers: dict[str, str] = {}
        self._body = bytearray()
        self._head_bytes = 0
        self._has_head = False
        self._complete: SidecarRequest | None = None

    def feed(self, data: bytes) -> None:
        try:
            self._parser.feed_data(data)
        except (httptools.HttpParserError, httptools.HttpParserUpgrade) as error:
            if self._complete is None:  # otherwise the fault lies after the request
                raise ValueError(str(error)) from None
        if self._complete is None and not self._has_head:
            self._head_bytes += len(data)
        if self._head_bytes > MAX_HEADER_BYTES:
            raise ValueError("the headers are too long")

    def take(self) -> SidecarRequest | None:
        request, self._complete = self._complete, None
        return request

    def on_header(self, name: bytes, value: bytes) -> None:
        self._headers[name.decode("latin-1").lower()] = value.decode("latin-1")

    def on_headers_complete(self) -> None:
        self._has_head = True
        self._head_bytes = 0

    def on_body(self, part: bytes) -> None:
        self._body += part

    def on_message_complete(self) -> None:
        if self._complete is None:
            self._complete = SidecarRequest(self._parser.get_method().decode(), self._headers, bytes(self._body))
        self._headers = {}
        self._body = bytearray()
        self._has_head = False
