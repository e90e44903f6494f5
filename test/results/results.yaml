# The latest result of each test and benchmark. See test/README.md.
backlog: |
  `GOMEMLIMIT=460MiB make bench ARGS='-only "^direct-local(-distinct-keys|-scheduled)?$$" -backlogs 100000,1000000 -write test/results/results.yaml'` at commit 080a04a9416c.
  AMD EPYC, 2 cores, 24 GiB of memory, Linux 7.3.0-fc-v793, ext4, go1.26.8. Load average at the end: 2.30. Steal time: 0%.

  Memory is the producer's heap and stacks at the end of the phase.

  | System | Backlog | Phase | Jobs/s | CPU per job | Memory |
  |---|---|---|---|---|---|
  | direct-local | 100,000 | fill | 97,000 | 14 µs | 220 MiB |
  | direct-local | 100,000 | steady | 38,000 | 42 µs | 310 MiB |
  | direct-local | 100,000 | drain | 65,000 | 27 µs | 240 MiB |
  | direct-local | 1,000,000 | fill | 85,000 | 19 µs | 430 MiB |
  | direct-local | 1,000,000 | steady | 54,000 | 32 µs | 330 MiB |
  | direct-local | 1,000,000 | drain | 60,000 | 30 µs | 150 MiB |
  | direct-local-distinct-keys | 100,000 | fill | 77,000 | 20 µs | 200 MiB |
  | direct-local-distinct-keys | 100,000 | steady | 25,000 | 72 µs | 360 MiB |
  | direct-local-distinct-keys | 100,000 | drain | 47,000 | 39 µs | 290 MiB |
  | direct-local-distinct-keys | 1,000,000 | fill | 76,000 | 21 µs | 430 MiB |
  | direct-local-distinct-keys | 1,000,000 | steady | 22,000 | 81 µs | 440 MiB |
  | direct-local-distinct-keys | 1,000,000 | drain | 39,000 | 46 µs | 440 MiB |
  | direct-local-scheduled | 100,000 | fill | 65,000 | 24 µs | 190 MiB |
  | direct-local-scheduled | 100,000 | steady | 12,000 | 78 µs | 240 MiB |
  | direct-local-scheduled | 100,000 | drain | 61,000 | 30 µs | 200 MiB |
  | direct-local-scheduled | 1,000,000 | fill | 72,000 | 22 µs | 360 MiB |
  | direct-local-scheduled | 1,000,000 | steady | 0 | 0 µs | 360 MiB |
  | direct-local-scheduled | 1,000,000 | drain | 19,000 | 53 µs | 250 MiB |
batch-memory: |
  In `make test-memory` at commit 698cf209, a producer with a limit of 512 MiB peaked at 444 MiB. It ran a million jobs in one batch, on a Local and
  on a Memory queue, and 131,000 batches of one job on a Local queue.
batches: |
  `make crash FOCUS=TestBatchesSurvive DURATION=2m SEED=282011` at commit 9114b332, 2 cores. Every batch matched.

  | Queue | Fault | Batches | Jobs stored without an answer |
  |---|---|--:|--:|
  | Local | Kills | 405 | 54 |
  | PostgreSQL | Kills | 136 | 66 |
  | Local, on ext4 | 39 power losses | 656 | 27 |
benchmark: |
  `make bench ARGS='-only "^(direct-(memory|local|postgres)(-batched|-keys|-headers)?|sidecars-(grpc-.*|https?-local)|post-only|jetstream-.*|rabbitmq-quorum(-single)?|river(-standby)?)/flood/256B/(4|500)w|^(sidecars-http-local|rabbitmq-quorum)/paced" -write test/results/results.yaml'` at commit f1e751ee6433.
  AMD EPYC, 2 cores, 24 GiB of memory, Linux 7.3.0-fc-v793, ext4, go1.26.8. Load average at the end: 4.05. Steal time: 1%.

  A ratio is Workpulling's figure divided by the reference's. Higher is better for jobs/s, lower for latency and CPU.

  | Load | Workpulling | Reference | Figure | Ratio |
  |---|---|---|---|---|
  | full | sidecars-http-local | rabbitmq-quorum | jobs/s | 0.86 |
  | full, prefetch 500 | sidecars-http-local | rabbitmq-quorum | jobs/s | 0.94 |
  | full | sidecars-grpc-local | rabbitmq-quorum | jobs/s | 2.9 |
  | full, prefetch 500 | sidecars-grpc-local | rabbitmq-quorum | jobs/s | 3.6 |
  | full | sidecars-grpc-memory | jetstream-memory | jobs/s | 1.2 |
  | full, prefetch 500 | sidecars-grpc-memory | jetstream-memory | jobs/s | 1.7 |
  | full | direct-local | jetstream-file | jobs/s | 1.5 |
  | full, prefetch 500 | direct-local | jetstream-file | jobs/s | 1.6 |
  | full | direct-memory | jetstream-memory | jobs/s | 1.8 |
  | full, prefetch 500 | direct-memory | jetstream-memory | jobs/s | 3.3 |
  | full | direct-postgres | river | jobs/s | 2.7 |
  | full, prefetch 500 | direct-postgres | river | jobs/s | 2.8 |
  | full | sidecars-grpc-postgres-standby | river-standby | jobs/s | 2.5 |
  | full, prefetch 500 | sidecars-grpc-postgres-standby | river-standby | jobs/s | 2.6 |
  | full | sidecars-https-local | rabbitmq-quorum-single | jobs/s | 0.98 |
  | full, prefetch 500 | sidecars-https-local | rabbitmq-quorum-single | jobs/s | 1.1 |
  | full, 500 workers against 4 | direct-memory | direct-memory | CPU/job | 4.2 |
  | full, 500 workers against 4 | direct-local | direct-local | CPU/job | 4.4 |
  | full, 500 workers against 4 | direct-memory-batched | direct-memory-batched | CPU/job | 1.5 |
  | full, 500 workers against 4 | direct-local-batched | direct-local-batched | CPU/job | 1.2 |
  | full | direct-local | jetstream-file-always | jobs/s | 18 |
  | full | direct-memory-keys | direct-memory | jobs/s | 0.47 |
  | full | direct-local-keys | direct-local | jobs/s | 0.50 |
  | full | direct-local-headers | direct-local | jobs/s | 0.76 |
  | full | sidecars-http-local | post-only | jobs/s | 0.37 |
  | 2,000/s | sidecars-http-local | rabbitmq-quorum | p50 | 1.5 |
  | 2,000/s | sidecars-http-local | rabbitmq-quorum | p99 | 1.6 |
benchmark-rows: |
  `make bench ARGS='-only "^(direct-(memory|local|postgres)(-batched|-keys|-headers)?|sidecars-(grpc-.*|https?-local)|post-only|jetstream-.*|rabbitmq-quorum(-single)?|river(-standby)?)/flood/256B/(4|500)w|^(sidecars-http-local|rabbitmq-quorum)/paced" -write test/results/results.yaml'` at commit f1e751ee6433.
  AMD EPYC, 2 cores, 24 GiB of memory, Linux 7.3.0-fc-v793, ext4, go1.26.8. Load average at the end: 4.05. Steal time: 1%.

  A ratio is Workpulling's figure divided by the reference's. Higher is better for jobs/s, lower for latency and CPU.

  | Load | Workpulling | Reference | Figure | Ratio |
  |---|---|---|---|---|
  | full | sidecars-http-local | rabbitmq-quorum | jobs/s | 0.86 |
  | full, prefetch 500 | sidecars-http-local | rabbitmq-quorum | jobs/s | 0.94 |
  | full | sidecars-grpc-local | rabbitmq-quorum | jobs/s | 2.9 |
  | full, prefetch 500 | sidecars-grpc-local | rabbitmq-quorum | jobs/s | 3.6 |
  | full | sidecars-grpc-memory | jetstream-memory | jobs/s | 1.2 |
  | full, prefetch 500 | sidecars-grpc-memory | jetstream-memory | jobs/s | 1.7 |
  | full | direct-local | jetstream-file | jobs/s | 1.5 |
  | full, prefetch 500 | direct-local | jetstream-file | jobs/s | 1.6 |
  | full | direct-memory | jetstream-memory | jobs/s | 1.8 |
  | full, prefetch 500 | direct-memory | jetstream-memory | jobs/s | 3.3 |
  | full | direct-postgres | river | jobs/s | 2.7 |
  | full, prefetch 500 | direct-postgres | river | jobs/s | 2.8 |
  | full | sidecars-grpc-postgres-standby | river-standby | jobs/s | 2.5 |
  | full, prefetch 500 | sidecars-grpc-postgres-standby | river-standby | jobs/s | 2.6 |
  | full | sidecars-https-local | rabbitmq-quorum-single | jobs/s | 0.98 |
  | full, prefetch 500 | sidecars-https-local | rabbitmq-quorum-single | jobs/s | 1.1 |
  | full, 500 workers against 4 | direct-memory | direct-memory | CPU/job | 4.2 |
  | full, 500 workers against 4 | direct-local | direct-local | CPU/job | 4.4 |
  | full, 500 workers against 4 | direct-memory-batched | direct-memory-batched | CPU/job | 1.5 |
  | full, 500 workers against 4 | direct-local-batched | direct-local-batched | CPU/job | 1.2 |
  | full | direct-local | jetstream-file-always | jobs/s | 18 |
  | full | direct-memory-keys | direct-memory | jobs/s | 0.47 |
  | full | direct-local-keys | direct-local | jobs/s | 0.50 |
  | full | direct-local-headers | direct-local | jobs/s | 0.76 |
  | full | sidecars-http-local | post-only | jobs/s | 0.37 |
  | 2,000/s | sidecars-http-local | rabbitmq-quorum | p50 | 1.5 |
  | 2,000/s | sidecars-http-local | rabbitmq-quorum | p99 | 1.6 |

  ### Throughput

  Full load. Payload: 256 B. Workers: 4.

  | System | Jobs/s | Range of the runs | CPU per job |
  |---|---|---|---|
  | direct-memory | 88,000 | 78,000–130,000 | 20 µs |
  | direct-local | 55,000 | 45,000–85,000 | 31 µs |
  | direct-postgres | 25,000 | 21,000–42,000 | 55 µs |
  | direct-memory-batched | 94,000 | 70,000–150,000 | 19 µs |
  | direct-local-batched | 48,000 | 43,000–78,000 | 37 µs |
  | direct-memory-keys | 41,000 | 34,000–59,000 | 44 µs |
  | direct-local-keys | 28,000 | 27,000–38,000 | 64 µs |
  | direct-local-headers | 42,000 | 35,000–67,000 | 42 µs |
  | sidecars-grpc-memory | 61,000 | 49,000–77,000 | 30 µs |
  | sidecars-grpc-local | 38,000 | 31,000–50,000 | 46 µs |
  | sidecars-grpc-postgres-standby | 17,000 | 14,000–19,000 | 87 µs |
  | sidecars-http-local | 11,000 | 9,100–15,000 | 170 µs |
  | sidecars-https-local | 4,200 | 3,500–5,400 | 440 µs |
  | jetstream-memory | 49,000 | 46,000–83,000 | 38 µs |
  | jetstream-file | 38,000 | 32,000–60,000 | 45 µs |
  | jetstream-file-always | 3,000 | 1,400–3,600 | 190 µs |
  | rabbitmq-quorum | 13,000 | 11,000–20,000 | 140 µs |
  | rabbitmq-quorum-single | 4,300 | 3,200–7,000 | 440 µs |
  | river | 9,200 | 6,800–12,000 | 190 µs |
  | river-standby | 6,700 | 5,000–9,100 | 260 µs |
  | post-only | 30,000 | 26,000–41,000 | 59 µs |

  Jobs per second by payload × workers:

  | System | 256 B × 4, prefetch 500 | 256 B × 500 |
  |---|---|---|
  | sidecars-http-local | 12,000 |  |
  | sidecars-grpc-local | 46,000 |  |
  | sidecars-grpc-memory | 85,000 |  |
  | direct-local | 62,000 | 14,000 |
  | direct-memory | 160,000 | 24,000 |
  | direct-postgres | 25,000 |  |
  | sidecars-grpc-postgres-standby | 17,000 |  |
  | sidecars-https-local | 4,500 |  |
  | direct-memory-batched |  | 68,000 |
  | direct-local-batched |  | 41,000 |

  ### Latency

  Jobs arrive at a fixed rate. Latency runs from a job's scheduled time to the call of its handler.

  | System | Jobs/s | p50 | p99 | CPU per job |
  |---|---|---|---|---|
  | sidecars-http-local | 2,000 | 3.9 ms | 13 ms | 790 µs |
  | rabbitmq-quorum | 2,000 | 2.6 ms | 8.3 ms | 740 µs |

  ### Systems

  - `direct-memory`: Go API, producer and workers in two processes, gRPC over loopback with TLS 1.3; Memory queue.
  - `direct-local`: like direct-memory; Local queue, synced before a job counts as stored.
  - `direct-postgres`: like direct-memory; PostgreSQL queue, committed before a job counts as stored; postgres (PostgreSQL) 15.18 (Debian 15.18-0+deb12u1) over loopback, fsync and synchronous_commit on, shared_buffers=256MB, max_wal_size=4GB, checkpoint_timeout=15min, max_connections=100.
  - `direct-memory-batched`: like direct-memory; dispatch: Batched.
  - `direct-local-batched`: like direct-local; dispatch: Batched.
  - `direct-memory-keys`: like direct-memory; jobs have three priorities and 10,000 keys.
  - `direct-local-keys`: like direct-local; jobs have three priorities and 10,000 keys.
  - `direct-local-headers`: like direct-local; jobs have two ordinary headers and no options.
  - `sidecars-grpc-memory`: apps and sidecars in separate processes, default memory limit, TLS 1.3 between sidecars; 8 gRPC streams in with 256 credits each, one per worker out, on Unix sockets; the apps use wire.Codec; Memory queue.
  - `sidecars-grpc-local`: apps and sidecars in separate processes, default memory limit, TLS 1.3 between sidecars; 8 gRPC streams in with 256 credits each, one per worker out, on Unix sockets; the apps use wire.Codec; Local queue, synced before a job counts as stored.
  - `sidecars-grpc-postgres-standby`: apps and sidecars in separate processes, default memory limit, TLS 1.3 between sidecars; 8 gRPC streams in with 256 credits each, one per worker out, on Unix sockets; the apps use wire.Codec; PostgreSQL queue, committed before a job counts as stored; a synchronous standby on the same disk; a relay adds 1ms to each round trip of the clients and of the standby.
  - `sidecars-http-local`: apps and sidecars in separate processes, default memory limit, TLS 1.3 between sidecars; batched CloudEvents over HTTP in, one POST per job out on loopback, 16 at a time per worker; Local queue, synced before a job counts as stored.
  - `sidecars-https-local`: like sidecars-http-local, but one request per job in, from 64 callers, over HTTP/1.1 and TLS 1.3, with a ServiceAccount token (RS256) that is checked as in a cluster; a stub answers for the API server.
  - `jetstream-memory`: NATS 2.15.3 embedded in the producer's process, work-queue retention, memory storage, one replica, no TLS; batched async publishing over loopback; one shared durable pull consumer, an ack per job, batches of 500, max ack pending 20000.
  - `jetstream-file`: like jetstream-memory; file storage, synced every two minutes (the default).
  - `jetstream-file-always`: like jetstream-memory; file storage, synced on every write.
  - `rabbitmq-quorum`: rabbitmq-server-4.2.5 with one quorum queue, no TLS, +sbwt none +sbwtdcpu none +sbwtdio none; persistent messages on 4 channels, publisher confirms awaited in batches; manual acks of up to 32 jobs, prefetch 500 per worker.
  - `rabbitmq-quorum-single`: like rabbitmq-quorum, but over TLS 1.3; each of 64 callers has a connection, and awaits the confirm of each job.
  - `river`: inserts with COPY (InsertManyFast), completes in batches; 500 runners per worker, fetch cooldown 1ms; the same server settings as direct-postgres.
  - `river-standby`: like river; a synchronous standby on the same disk; a relay adds 1ms to each round trip of the clients and of the standby.
  - `post-only`: no queue and no sidecars; one POST per job to the workers' net/http servers on loopback, without CloudEvents headers, 16 at a time per worker.
broken-worker: |
  `make bench-elastic SCENARIO=broken-worker ARGS='-seed 1 -scale 1 -window 30s'` at commit ec0c3019fede, 2 cores, load average 0.28.

  Each system received 90 good jobs, which are 360 seconds of work.

  | System | Dead letters | Failed executions | Broken pod removed after | Last job ended after | Pod seconds |
  |---|--:|--:|--:|--:|--:|
  | WorkerPool, built-in autoscaling | 0 | 61 | 64 s | 146 s | 438 |
  | Deployment, tuned, 20 attempts | 7 | 184 | Never | 189 s | 603 |
  | Deployment, tuned, no limit on attempts | 0 | 192 | Never | 197 s | 633 |
celery: |
  `make bench-sdk ARGS='--only celery-workpulling celery-redis celery-rabbitmq --rounds 3 --broker-jobs 1000 --singles 50'` at commit 481d15c8, on two cores of an Intel Xeon.

  | Broker | Tasks/s | Median time from `delay()` to the start | CPU time for a task: publisher, servers, worker |
  |---|---|---|---|
  | A flow with a Local queue | 200 | 6.3 ms | 3.1, 1.8 and 3.5 ms |
  | A RabbitMQ quorum queue | 240 | 4.1 ms | 2.6, 1.4 and 2.6 ms |
  | Redis, which writes nothing to disk | 240 | 3.1 ms | 2.8, 0.5 and 3.6 ms |

  **A flow reaches 0.84 of RabbitMQ's rate** (0.69 to 0.90 in the rounds).
changes: |
  The specs of `make nightly STEPS=e2e-elastic` at commit b73e2812, 2 cores, load average up to 75. The tables below are from the same run.

  | Change | Time until the affected workers were gone |
  |---|---:|
  | Scale from 10 to 3, all busy | 12 s |
  | New pod template | 56 s |
  | Drain a node with six workers, PodDisruptionBudget `minAvailable: 80%` | 31 s |
  | Evict three workers | 26 s |
  | Delete three workers | 33 s |
chaos: |
  `make chaos MINUTES=35 SEED=369314` at commit b73e281266c8, 2 cores, load average 27.63.

  The run passed.

  | Flow | Stored | Confirmed | Cancelled | Dead letters | Lost | Reruns after a success | Unexplained reruns |
  |---|--:|--:|--:|--:|--:|--:|--:|
  | `local` | 52,716 | 47,389 | 2,636 | 2,691 | 0 | 26 | 0 |
  | `postgresql` | 52,538 | 47,245 | 2,624 | 2,669 | 0 | 58 | 0 |

  | Fault | Times | Longest stall of `local` | Longest stall of `postgresql` | Longest recovery |
  |---|--:|--:|--:|--:|
  | SIGKILL of a worker's sidecar | 6 | under 1 s | 1 s | 42 s |
  | SIGKILL of a worker's app | 3 | under 1 s | under 1 s | 7 s |
  | worker pod deleted by force | 2 | under 1 s | under 1 s | 9 s |
  | SIGKILL of a producer | 3 | 13 s | 2 s | 19 s |
  | producer pod deleted by force | 2 | 7 s | 3 s | 11 s |
  | SIGSTOP of the active producer across a takeover | 2 | under 1 s | 13 s | 3 s |
  | node cut off | 3 | 15 s | 8 s | 14 s |
  | node lost, and then marked out of service | 2 | 71 s | 11 s | 6 s |
  | node drained | 3 | 22 s | 3 s | 6 s |
  | API server down | 1 | 1 s | under 1 s | 4 s |
  | API server silent | 1 | 3 s | 2 s | 4 s |
  | operator scaled to zero | 2 | under 1 s | under 1 s | 4 s |
  | SIGKILL of the operator | 1 | under 1 s | under 1 s | 2 s |
  | PostgreSQL down | 1 | 1 s | 22 s | 8 s |
  | etcd restored from a snapshot | 1 | under 1 s | under 1 s | 10 s |
  | pool rolled | 3 | 1 s | 1 s | 4 s |
  | pool scaled up and down | 2 | 3 s | 1 s | 4 s |
  | serving certificates replaced | 1 | 2 s | 1 s | 3 s |
  | certificate authority replaced | 1 | 1 s | under 1 s | 2 s |
  | signing key of tokens replaced | 1 | 2 s | 1 s | 5 s |
  | no fault | 0 | under 1 s | 2 s | under 1 s |
console: |
  `make bench-console ARGS='-rounds 3 -window 4s'` at commit f1e751ee, on two cores of an AMD EPYC.

  Over a million waiting jobs, five of eight pages answered within 5 ms. The newest jobs took 54 ms, those of one key 150 ms, and 10,000 dead letters 78 ms.
  The cost of eight open pages to the flow was below the machine's noise.
crash-local: |
  `make crash FOCUS=TestKillsUnderLoad DURATION=2m0s SEED=282011` at commit 9114b33201b6, 2 cores, load average 11.24.

  67 faults in 2m7s. Peak resident memory: producer 81 MiB, worker 43 MiB.
  Jobs: 28,422 stored, 28,387 confirmed, 35 dead letters, **0 lost**.
  Reruns: 815, of which 59 followed a success. Overlapping runs on one worker: 0.
crash-outage: |
  `make crash FOCUS=TestTheAPIServerIsAway DURATION=2m0s SEED=282011` at commit 9114b33201b6, 2 cores, load average 7.39.

  Jobs: 42,048 stored, 42,003 confirmed, 45 dead letters, **0 lost**.
  Reruns: 934, of which 12 followed a success. Overlapping runs on one worker: 0.
crash-postgres: |
  `make crash FOCUS=TestKillsOnASharedQueue DURATION=2m0s SEED=282011` at commit 9114b33201b6, 2 cores, load average 6.24.

  60 faults in 2m26s. Peak resident memory: producer 64 MiB, worker 43 MiB.
  Jobs: 14,184 stored, 14,165 confirmed, 19 dead letters, **0 lost**.
  Reruns: 471, of which 131 followed a success. Overlapping runs on one worker: 0.
crash-takeover: |
  `make crash FOCUS=TestTakeoverTime DURATION=2m0s SEED=282011` at commit 9114b33201b6, 2 cores, load average 9.09.

  Takeover time over 36 kills: shortest 426ms, median 754ms, longest 987ms.
  Jobs lost: 0 of 27,778.
disk: |
  `go test ./runtime/queue/local -run - -bench Space -benchtime 1x` at commit f1e751ee.

  | State | Bytes per job | Multiple of the payload |
  |---|---:|---:|
  | All jobs wait | 750 | 2.9 |
  | After the drain | 430 | 1.7 |
  | After the deduplication window | 78 | 0.3 |
elastic: |
  `make bench-elastic SCENARIO=elastic ARGS='-seed 1 -scale 1 -window 30s'` at commit 032ae13757a8, 2 cores, load average 1.77.

  Every system completed all 60 jobs, which are 1,269 seconds of work.

  | System | Executions repeated | Work seconds wasted | Pod seconds | Wait p50 | Wait p99 | API writes | Pods evicted |
  |---|--:|--:|--:|--:|--:|--:|--:|
  | WorkerPool, built-in autoscaling | 0 | 0 | 1,400 | 8 s | 35 s | 1,100 | 2 |
  | WorkerPool, HPA | 0 | 0 | 1,800 | 17 s | 45 s | 1,100 | 3 |
  | Deployment, default grace | 5 | 270 | 2,100 | 17 s | 178 s | 660 | 3 |
  | Deployment, tuned | 0 | 0 | 2,000 | 16 s | 43 s | 720 | 3 |
  | Job per message | 0 | 0 | 1,400 | 12 s | 48 s | 1,400 | 3 |
failover: |
  | The leader was | Time to the pod | Time to the flow's updated status |
  |---|---:|---:|
  | Deleted | 4 to 6 s | 5 to 12 s |
  | Killed | 18 to 19 s | 20 to 31 s |
  | Partitioned | 17 to 19 s | 20 to 29 s |

  The first row misses the test's limit of 5 s. With less other work on the machine, it took 2.4 to 3.2 s.
fuzzing: |
  `make fuzz TIME=30s` at commit 1df17ffe8fcb, 2 cores, load average 7.53.

  Fuzzers: 68. Executions: 802133. Failed: none.
go: |
  `make bench ARGS='-runs 3 -only "^(sidecars-(grpc|tasks|http)-local|rabbitmq-quorum)/flood/256B/4w$$"'` at commit c0360a69, on two cores of an Intel Xeon.

  | Worker | Jobs/s | Ratio to a RabbitMQ quorum queue |
  |---|---|---|
  | `Serve` with a `Handler` | 22,000 | 2.7 |
  | `Serve` with a typed task, whose JSON holds the payload in Base64 | 18,000 | 2.1 |
  | An HTTP handler | 10,000 | 1.2 |
large: |
  `make bench ARGS='-only /102400B/ -runs 3 -warm 2 -write test/results/results.yaml'` at commit a717647380a3.
  Intel(R) Xeon(R) Processor @ 2.00GHz, 2 cores, 24 GiB of memory, Linux 7.3.0-fc-v793, ext4, go1.26.8. Load average at the end: 4.55. Steal time: 0%.

  A ratio is Workpulling's figure divided by the reference's. Higher is better for jobs/s, lower for latency and CPU.

  | Load | Workpulling | Reference | Figure | Ratio |
  |---|---|---|---|---|
  | full, 100 KiB | direct-local | rabbitmq-quorum | jobs/s | 0.93 |
  | full, 100 KiB | sidecars-http-local | rabbitmq-quorum | jobs/s | 0.72 |
  | full, 100 KiB | sidecars-grpc-local | rabbitmq-quorum | jobs/s | 0.74 |
  | full, 100 KiB | direct-postgres | river | jobs/s | 2.2 |
large-rows: |
  `make bench ARGS='-only /102400B/ -runs 3 -warm 2 -write test/results/results.yaml'` at commit a717647380a3.
  Intel(R) Xeon(R) Processor @ 2.00GHz, 2 cores, 24 GiB of memory, Linux 7.3.0-fc-v793, ext4, go1.26.8. Load average at the end: 4.55. Steal time: 0%.

  A ratio is Workpulling's figure divided by the reference's. Higher is better for jobs/s, lower for latency and CPU.

  | Load | Workpulling | Reference | Figure | Ratio |
  |---|---|---|---|---|
  | full, 100 KiB | direct-local | rabbitmq-quorum | jobs/s | 0.93 |
  | full, 100 KiB | sidecars-http-local | rabbitmq-quorum | jobs/s | 0.72 |
  | full, 100 KiB | sidecars-grpc-local | rabbitmq-quorum | jobs/s | 0.74 |
  | full, 100 KiB | direct-postgres | river | jobs/s | 2.2 |

  ### Throughput

  Full load. Payload: 102400 B. Workers: 4.

  | System | Jobs/s | Range of the runs | CPU per job |
  |---|---|---|---|
  | direct-local | 950 | 750–1,200 | 1,600 µs |
  | rabbitmq-quorum | 1,000 | 920–1,100 | 1,400 µs |
  | sidecars-http-local | 730 | 730–840 | 2,400 µs |
  | sidecars-grpc-local | 750 | 630–780 | 2,400 µs |
  | direct-postgres | 400 | 320–420 | 3,100 µs |
  | river | 180 | 97–180 | 11,000 µs |
losses: |
  | Loss of one worker | Three workers ready again | Reruns |
  |---|---:|---:|
  | Evicted by the kubelet | 2 s after detection | 0 |
  | Force-deleted | 11 s after detection | 3 |
  | App out of memory | 6 s after detection | 1 |
  | Node died | 112 s after the failure | 1 |
  | Node died, with a 5 s toleration for unreachable nodes | 53 s after the failure | 1 |

  When the node died, the other workers had its jobs after 12 s, and the longest stall was 0.9 s.
mutants: |
  `make mutants RECORD=1` at commit b7d9e3f4390a, 2 cores, load average 5.26.

  - Found by the simulator: 137, within 3,743 seeds.
  - Found by the tests that the patch names: 13.
  - Not found: none.
  - Not run: 0.
mutants-progress: |
  {"commit":"b7d9e3f4390a","found":{"001":true,"002":true,"003":true,"004":true,"005":true,"006":true,"007":true,"008":true,"009":true,"010":true,"011":true,"012":true,"013":true,"014":true,"015":true,"016":true,"017":true,"018":true,"019":true,"020":true,"021":true,"022":true,"023":true,"024":true,"025":true,"026":true,"027":true,"028":true,"029":true,"030":true,"031":true,"032":true,"033":true,"034":true,"035":true,"036":true,"037":true,"038":true,"039":true,"040":true,"041":true,"042":true,"043":true,"044":true,"045":true,"046":true,"047":true,"048":true,"049":true,"050":true,"051":true,"052":true,"053":true,"054":true,"055":true,"056":true,"057":true,"058":true,"059":true,"060":true,"061":true,"062":true,"063":true,"064":true,"065":true,"066":true,"067":true,"068":true,"069":true,"070":true,"071":true,"072":true,"073":true,"074":true,"075":true,"076":true,"077":true,"078":true,"079":true,"080":true,"081":true,"082":true,"083":true,"084":true,"085":true,"086":true,"087":true,"088":true,"089":true,"090":true,"091":true,"092":true,"093":true,"094":true,"095":true,"100":true,"101":true,"102":true,"103":true,"104":true,"105":true,"106":true,"107":true,"108":true,"109":true,"110":true,"111":true,"112":true,"113":true,"114":true,"115":true,"116":true,"117":true,"118":true,"119":true,"120":true,"121":true,"122":true,"123":true,"124":true,"125":true,"126":true,"127":true,"128":true,"129":true,"130":true,"131":true,"132":true,"133":true,"134":true,"135":true,"136":true,"137":true,"138":true,"139":true,"140":true,"141":true,"142":true,"143":true,"144":true,"145":true,"146":true,"147":true,"160":true,"161":true,"162":true,"163":true,"164":true,"165":true,"166":true},"maxSeeds":3743}
nightly: |
  | Step | Result | Minutes | Commit |
  |---|---|--:|---|
  | unit | Passed | 35 | 54857833a200 |
  | seeds | Passed | 16 | 9114b33201b6 |
  | mutants | Passed | 47 | b7d9e3f4390a |
  | fuzz | Passed | 54 | 1df17ffe8fcb |
  | crash | Passed | 27 | 9114b33201b6 |
  | memory | Passed | 60 | 698cf209be32 |
  | soak | Passed | 7 | 52fa7983b211 |
  | lagging-caches | Passed | 16 | 60688154dfe3 |
  | full-volume | Passed | 38 | 60688154dfe3 |
  | race | Passed | 49 | 52ea9f10c20a |
  | integration | Passed | 26 | 52ea9f10c20a |
  | chaos | Passed | 49 | b73e281266c8 |
  | cluster | Passed | 3 | 52fa7983b211 |
  | e2e-elastic | 24 of 27 passed on a busy machine. Two faulty specs were corrected, and a timed one needs a quieter machine; all three then passed at 9114b332 | 69 | b73e281266c8 |
  | e2e-faults | Passed | 50 | 4f18fac53652 |
  | e2e-features | Passed | 129 | 4f18fac53652 |
  | sources | Passed | 26 | df951fe3d14e |
  | rabbitmq4 | Passed | 9 | df951fe3d14e |
  | console | Passed | 8 | 04e3b958ec74 |
  | sdk | Passed | 8 | 52fa7983b211 |
  | examples | Passed | 19 | 6fc24829a84a |
  | monitoring | Passed | 3 | df951fe3d14e |
  | install | Passed | 66 | 9114b33201b6 |
  | compat | Not run | | |
  | compat-first-release | Passed | 4 | df951fe3d14e |
  | compat-second-release | Passed | 6 | df951fe3d14e |
  | compat-third-release | Passed | 5 | df951fe3d14e |
  | upgrade | Passed | 53 | b73e281266c8 |
  | upgrade-first-release | Passed | 12 | 47e3f7ed7a81 |
  | upgrade-second-release | Passed | 12 | 47e3f7ed7a81 |
  | upgrade-third-release | Passed | 59 | e893ab143a3a |
  | oldest-kubernetes | Passed | 24 | 52ea9f10c20a |
  | helm4 | Passed | 15 | 52fa7983b211 |
  | microbench | Passed | 11 | f1e751ee6433 |
operator: |
  `make bench-operator ARGS='-flows=1000 -namespaces=20 -deployments -patience=10m -restart=false'` at commit f1e751ee, on two cores of an AMD EPYC.

  | Phase | Time, s | Ratio | Writes | CPU, s | Peak memory, MiB |
  |---|---:|---:|---:|---:|---:|
  | Create everything | 420 (170) | 2.6 | 35,000 (20,000) | 110 (46) | 440 (660) |
  | Add a worker to each pool | 91 (55) | 1.7 | 4,100 (8,200) | 46 (19) | 440 (740) |
  | Remove one from each | 120 (51) | 2.3 | 4,200 (8,000) | 71 (19) | 440 (770) |
  | Kill ten workers | 1.8 (1.5) | 1.3 | 71 (74) | 0.9 (0.2) | 440 (770) |
outages: |
  The specs of `make nightly STEPS=e2e-faults` at commit 4f18fac5, 2 cores, load average about 30.

  | Outage | Jobs stored | Lost | Reruns | Observed |
  |---|---:|---:|---:|---|
  | API server, 3 min | 1,465 | 0 | 1 | 903 jobs finished meanwhile; workers were bound again 5 s after the producer's crash |
  | Operator, 3 min | 1,027 | 0 | 2 | 904 jobs finished meanwhile; workers were bound again after 3 s |
  | etcd restored from a snapshot | 565 | 0 | 0 | The snapshot predated the producer and three workers |
  | Token signing key rotated | 446 | 0 | 0 | No stream was interrupted |

  A worker that was requested right after the API server's outage was bound 82 s later.
pooler: |
  `go test ./runtime/queue/postgres -run - -bench Life -benchtime 2000x`, twice, with PostgreSQL 15 at commit f1e751ee, on two cores of an AMD EPYC.

  | Jobs per transaction | Direct | Behind PgBouncer |
  |---:|---:|---:|
  | 1 | 500–620 µs | 1,500–2,000 µs |
  | 16 | 50 µs | 95–140 µs |
  | 340 | 15–20 µs | 30 µs |
restart: |
  A producer restarts over ten million waiting jobs of 32 B in a Local queue in 27 s, with a peak of 120 MiB of Go memory:
  `go test ./runtime/endpoint -run '^$' -bench Restart -benchtime 1x -timeout 30m -restart-jobs 10000000` at commit f1e751ee, on two cores of an AMD EPYC.
sdk: |
  `make bench-sdk ARGS='--rounds 5'` at commit f1e751ee, on two cores of an AMD EPYC.

  | System | Jobs at once | Jobs/s | Median time from submit to result |
  |---|---|---|---|
  | Python SDK | 8 | 3,100 | 3.5 ms |
  | Celery 5.6 on a RabbitMQ 4.2 quorum queue, with late acknowledgements | 8 | 390 | 4.2 ms |
  | **Ratio** | | **7.1** (6.3 to 8.2) | **0.8** (0.7 to 0.9) |
  | TypeScript SDK | 100 | 5,500 | 2.7 ms |
  | BullMQ 6.9 on Redis 7.0, with `appendfsync always` | 100 | 3,700 | 2.2 ms |
  | **Ratio** | | **1.5** (1.3 to 1.9) | **1.2** (0.9 to 1.6) |
seeds: |
  `make sweep SEEDS=20000` at commit 9114b33201b6, 2 cores, load average 14.73.

  Seeds 1 to 20,000 broke no invariant.
slow-start: |
  `make bench-elastic SCENARIO=slow-start ARGS='-seed 1 -scale 1'` at commit f1e751ee6433, 2 cores, load average 0.39.

  Every system completed all 24 jobs, which are 127 seconds of work.

  | System | Start | Pod seconds | Simulated | Wait p50 | Simulated | Wait p95 | Simulated |
  |---|--:|--:|--:|--:|--:|--:|--:|
  | Seed 1: WorkerPool, defaults | 40 s | 1201 | 1195 (-0 %) | 21 s | 23 s | 41 s | 41 s |
  | Seed 1: WorkerPool, wait target | 33 s | 229 | 211 (-8 %) | 43 s | 40 s | 52 s | 47 s |
  | Seed 1: Deployment, HPA | 32 s | 1090 |  | 22 s |  | 40 s |  |
  | Seed 2: WorkerPool, defaults | 37 s | 1203 | 1195 (-1 %) | 2 s | 0 s | 40 s | 38 s |
  | Seed 2: WorkerPool, wait target | 32 s | 229 | 202 (-12 %) | 29 s | 24 s | 46 s | 39 s |
  | Seed 2: Deployment, HPA | 32 s | 1105 |  | 1 s |  | 38 s |  |
  | Seed 3: WorkerPool, defaults | 38 s | 1241 | 1236 (-0 %) | 5 s | 5 s | 40 s | 40 s |
  | Seed 3: WorkerPool, wait target | 32 s | 245 | 233 (-5 %) | 25 s | 22 s | 61 s | 55 s |
  | Seed 3: Deployment, HPA | 32 s | 1150 |  | 6 s |  | 42 s |  |
soak: |
  `make bench ARGS='-only ^direct-local$$ -soak 30m -write test/results/results.yaml'` at commit 9114b33201b6.
  Intel(R) Xeon(R) Processor @ 2.00GHz, 2 cores, 24 GiB of memory, Linux 7.3.0-fc-v793, ext4, go1.26.8. Load average at the end: 13.56. Steal time: 3%.

  direct-local handled 3,603,484 jobs at 2,000 per second, with a deduplication window of 5m0s. Median resident memory:

  | Process | Second third | Last third | Verdict |
  |---|---|---|---|
  | producer-0 | 150 MiB | 170 MiB | flat |
  | worker-1 | 34 MiB | 32 MiB | flat |
sources: |
  `make bench ARGS='-only "^(source-.*|sidecars-grpc-local)/flood/256B/4w$$" -runs 3 -warm 4 -seconds 2'` at commit f1e751ee, on two cores of an AMD EPYC.

  | Source | Jobs/s | Ratio to the same flow without a source |
  |---|---|---|
  | JetStream | 11,000 | 0.34 |
  | PostgreSQL outbox | 11,000 | 0.34 |
  | RabbitMQ quorum queue | 7,300 | 0.22 |
start: |
  `make bench-elastic SCENARIO=start ARGS='-seed 1 -scale 1'` at commit f1e751ee6433, 2 cores, load average 1.68.

  | Pod | Starts | Fastest | Median | Slowest | Median over a plain pod |
  |---|--:|--:|--:|--:|--:|
  | Plain pod | 5 | 0.6 s | 0.6 s | 0.7 s | +0.0 s |
  | Worker, HTTP handler | 5 | 0.8 s | 0.9 s | 0.9 s | +0.3 s |
  | Worker, command | 5 | 0.9 s | 0.9 s | 1.0 s | +0.3 s |
storm: |
  When 200 worker sidecars started at once in one process, all were bound after 1.2 s. Each made two API requests, and the producer about 30:
  `go test -tags integration ./test/integration/storm -v` at commit f1e751ee, on two cores of an AMD EPYC.
wake: |
  | From the submission until | Median | Longest |
  |---|---:|---:|
  | The pod exists | 2.2 s | 4.3 s |
  | The first job runs, excluding pod startup | 2.3 s | 4.3 s |
  | The first job runs | 5.7 s | 8.3 s |

  The pod existed at most 0.12 s after the submission was answered.
