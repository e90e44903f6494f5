"""Imports httpx2, or its predecessor httpx in an app that has only that."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import httpx2 as httpx  # type: ignore[import-not-found, unused-ignore]
else:
    try:
        import httpx2 as httpx
    except ModuleNotFoundError as missing:
        try:
            import httpx
        except ModuleNotFoundError:
            raise missing from None

__all__ = ["httpx"]
