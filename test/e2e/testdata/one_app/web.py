"""Is the web app of app.py. `submit` makes its requests, and `report` waits for their jobs and prints what it sees."""

import sys

from app import app, charge, database, import_album, locate, pay, reindex, remind

ADDRESSES = 20


def submit() -> None:
    with database() as db:
        charge.options(id="charge-17", transaction=db).submit(17)
        remind.options(id="remind-17", delay=3600, transaction=db).submit(17)
        remind.options(id="remind-18", delay=3600, transaction=db).submit(18)
    with database() as db:
        pay.options(id="pay-17", transaction=db).submit(17)
    with database() as db:
        charge.options(id="charge-99", transaction=db).submit(99)
        db.rollback()
    for edit in range(5):
        with database() as db:
            reindex.options(unique="article-7", delay=20, transaction=db).submit(edit)
    charge.options(id="charge-17").submit(17)
    charge.options(id="charge-13").submit(13)
    import_album.submit(200)
    for address in range(ADDRESSES):
        locate.options(id=f"locate-{address}").submit(address)


def report() -> None:
    print("pay-17", pay.job("pay-17").result(timeout=60))
    print("charge-17", charge.job("charge-17").result(timeout=60))
    print("charge-13", charge.job("charge-13").status().state)
    for name in ("remind-17", "remind-18"):
        print(name, remind.job(name).status().state)
    print("reminders", app.client.counts(type="remind").scheduled)
    print("failed charges", app.client.counts(type="charge").dead_letters)
    remind.job("remind-18").cancel()


{"submit": submit, "report": report}[sys.argv[1]]()
