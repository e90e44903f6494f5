import fcntl
import json
import re
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import httpx
import pytest
import yaml
from conftest import free_port, until

TOO_LONG = r"the handler answered 400; response: request \(\d+ tokens\) exceeds the available context size"


def start(example, flags=""):
    """Follows the guide up to a running flow."""
    example.sh(example.block("tiny_model.py").splitlines()[0])
    return run(example, flags)


def run(example, flags=""):
    return example.run(f"{example.block('tiny_model.py').splitlines()[1]} {flags}")


def write_batch(example, prompts, **options):
    with (example.dir / "batch.jsonl").open("w") as file:
        for custom_id, prompt in prompts.items():
            body = {"messages": [{"role": "user", "content": prompt}], "max_tokens": 4} | options
            print(json.dumps({"custom_id": custom_id, "body": body}), file=file)


def submit(example, code=0):
    """Runs the guide's submission, and returns the results by custom_id."""
    example.sh(example.block("workpulling submit"), code)
    lines = (example.dir / "results.jsonl").read_text().splitlines()
    return {result["custom_id"]: result for result in map(json.loads, lines)}


def query(example, command):
    return json.loads(example.sh(f"workpulling {command} -o json --data workpulling-data").stdout)


@contextmanager
def held_back(model):
    """Blocks each open() of the file with a lease, which Linux breaks after 45 s."""
    previous = signal.signal(signal.SIGIO, signal.SIG_IGN)
    try:
        with model.open() as file:
            fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
            yield
    finally:
        signal.signal(signal.SIGIO, previous)


def test_guide(example):
    start(example)
    submit(example, code=3)
    shown = ".*".join(map(re.escape, example.block('"custom_id": "capital"').split("…")))
    assert re.fullmatch(shown, (example.dir / "results.jsonl").read_text())


def test_long_prompts_are_rejected_after_one_call(example):
    # More adjacent failures than the ten that would pause the pool.
    prompts = {f"{i} ü|%": "x" * (300 if 100 <= i < 115 else i % 100 + 1) for i in range(300)}
    write_batch(example, prompts)
    process = start(example)
    results = submit(example, code=3)
    example.stop(process)

    assert list(results) == list(prompts)
    for custom_id, prompt in prompts.items():
        if len(prompt) > 256:
            assert re.match(TOO_LONG, results[custom_id]["error"]["message"])
        else:  # a token for each letter, and three from the template, show whose answer this is
            assert results[custom_id]["response"]["body"]["usage"]["prompt_tokens"] == len(prompt) + 3
    assert example.log().count("send_error") == 15  # the server logs each refusal


@pytest.mark.parametrize("probe", [True, False], ids=["unready", "answers_503"])
def test_slow_load_uses_no_attempt(example, probe):
    write_batch(example, {"a": "hello", "b": "hello"})
    example.sh("python3 tiny_model.py")
    port = free_port()

    def unready():
        return "/health answered 503" in example.log()

    def delayed():
        jobs = query(example, "jobs list llm --state unfinished")["items"]
        return len(jobs) == 2 and all("Loading model" in job.get("delayReason", "") for job in jobs)

    with ThreadPoolExecutor() as background, held_back(example.dir / "model.gguf"):
        run(example, f"--port llm={port}" + ("" if probe else " --skip-probes"))
        results = background.submit(submit, example)
        until(unready if probe else delayed)
        assert httpx.get(f"http://127.0.0.1:{port}/health", trust_env=False).status_code == 503

    assert [result["error"] for result in results.result().values()] == [None, None]
    for custom_id in "ab":
        job = query(example, f"jobs get llm may-{custom_id}")
        assert job["attempts"] == 0
        assert (len(job["history"]) == 1) == probe, "only a worker without the probe gets jobs during the load"


def test_no_request_waits_inside_the_server(example):
    write_batch(example, {str(i): "hello" for i in range(60)}, max_tokens=200)
    port = free_port()
    start(example, f"--port llm={port} --env llm=LLAMA_ARG_ENDPOINT_METRICS=1")
    until(lambda: "1 of 1 workers ready" in example.log())
    seen = set()  # pairs of running and waiting requests
    with ThreadPoolExecutor() as background, httpx.Client(trust_env=False, timeout=None) as client:
        results = background.submit(submit, example)
        while not results.done():
            metrics = client.get(f"http://127.0.0.1:{port}/metrics").text
            seen.add(tuple(re.findall(r"^llamacpp:requests_(?:processing|deferred) (\d+)$", metrics, re.MULTILINE)))
    assert len(results.result()) == 60
    assert ("2", "0") in seen
    assert {deferred for _, deferred in seen} == {"0"}


def test_stream_is_confirmed_with_one_warning(example):
    write_batch(example, {"a": "hello", "b": "hello", "c": "hello"}, stream=True)
    process = start(example)
    assert [result["response"]["body"][:5] for result in submit(example).values()] == ["data:"] * 3
    example.stop(process)
    assert example.log().count("event stream") == 1


@pytest.mark.parametrize("manifest", ["flow.yaml", "cluster.yaml"])
def test_manifest_is_valid_and_fits_the_server_and_a_full_batch(example, manifest):
    example.sh(f"workpulling run -f {manifest} --replicas llm=0 --command llm=true --listen none --exit-when-empty=1s")
    flow, pool = (item["spec"] for item in yaml.safe_load_all((example.dir / manifest).read_text()))
    args = pool["template"]["spec"]["containers"][0]["args"]
    assert pool["concurrency"] == int(args[args.index("--parallel") + 1])
    assert "queue" not in flow, "the default of maxBytes is a tenth of the volume"
    assert flow["results"].get("maxBytes", 1 << 30) >= 50_000 * (10_000 + 512)  # each result counts 512 bytes more
