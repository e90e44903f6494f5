"""Reads a scanned PDF with Tesseract. README.md walks through it.

A document exceeds the limit of a payload, and its text that of a checkpoint. Both are therefore files in a
directory that submitters and workers share, and the job and the checkpoint only point into them.
"""

import os
import re
import subprocess
from pathlib import Path

from workpulling import Delay, Job, Reject, worker

DOCUMENTS = Path("documents")
STEP_SECONDS = 60


def run(*command: str | Path, data: bytes = b"") -> bytes:
    return subprocess.run(command, input=data, stdout=subprocess.PIPE, check=True, timeout=STEP_SECONDS).stdout


def count_pages(pdf: Path) -> int:
    try:
        # The last match, because a title comes earlier and can hold any text.
        return int(re.findall(rb"^Pages: +(\d+)$", run("pdfinfo", pdf), re.MULTILINE)[-1])
    except subprocess.CalledProcessError as error:
        if error.returncode < 0:  # it was killed, so another attempt may succeed
            raise
        raise Reject(f"{pdf.name} is not a readable PDF") from None


def read_page(pdf: Path, page: int) -> bytes:
    # 3508 pixels are 300 dpi on A4. A fixed size bounds the memory that an oversized page takes.
    image = run("pdftoppm", "-gray", "-scale-to", "3508", "-f", str(page), "-l", str(page), pdf)
    return run("tesseract", "stdin", "stdout", "--dpi", "300", data=image)


@worker
def ocr(name: str, job: Job) -> dict[str, str | int]:
    """Writes the text of documents/<name> to documents/<name>.txt, with a form feed after each page."""
    pdf, output = DOCUMENTS / name, DOCUMENTS / f"{name}.txt"
    if Path(name).name != name or not pdf.is_file():
        raise Reject(f"{name!r} is not a file in {DOCUMENTS}")
    pages = count_pages(pdf)

    output.touch()
    done, size = job.checkpoint or (0, 0)
    if output.stat().st_size < size:  # somebody has removed the text
        done, size = 0, 0
    # Writing at the checkpoint's offset, unlike appending, is harmless to repeat after a crash.
    with output.open("r+b") as text:
        text.seek(size)
        for page in range(done + 1, pages + 1):
            if job.draining:
                raise Delay(reason=f"the worker is draining before page {page}")
            job.progress(100 * (page - 1) / pages, f"page {page} of {pages}", extend_timeout=3 * STEP_SECONDS)
            print(f"{name}: reading page {page} of {pages}", flush=True)
            text.write(read_page(pdf, page).rstrip() + b"\n\f")
            text.flush()
            os.fsync(text.fileno())  # the checkpoint must not be durable before the text is
            job.save_checkpoint([page, text.tell()])
        text.truncate()
    return {"text": output.name, "pages": pages}


if __name__ == "__main__":
    ocr.run()
