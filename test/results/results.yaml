# The latest result of each test and benchmark. See test/README.md.
backlog: |
  `GOMEMLIMIT=460MiB make bench ARGS='-only "^direct-local(-distinct-keys|-scheduled)?$$" -backlogs 100000,1000000 -write test/results/results.yaml'` at commit e43fde5b5af4.
  Intel(R) Xeon(R) Processor @ 2.00GHz, 2 cores, 24 GiB of memory, Linux 7.3.0-fc-v793, ext4, go1.26.8. Load average at the end: 3.04. Steal time: 0%.

  Memory is the producer's heap and stacks at the end of the phase.

  | System | Backlog | Phase | Jobs/s | CPU per job | Memory |
  |---|---|---|---|---|---|
  | direct-local | 100,000 | fill | 57,000 | 27 µs | 210 MiB |
  | direct-local | 100,000 | steady | 19,000 | 96 µs | 310 MiB |
  | direct-local | 100,000 | drain | 31,000 | 59 µs | 260 MiB |
  | direct-local | 1,000,000 | fill | 43,000 | 41 µs | 430 MiB |
  | direct-local | 1,000,000 | steady | 16,000 | 110 µs | 430 MiB |
  | direct-local | 1,000,000 | drain | 30,000 | 61 µs | 150 MiB |
  | direct-local-distinct-keys | 100,000 | fill | 38,000 | 42 µs | 200 MiB |
  | direct-local-distinct-keys | 100,000 | steady | 13,000 | 140 µs | 310 MiB |
  | direct-local-distinct-keys | 100,000 | drain | 24,000 | 75 µs | 300 MiB |
  | direct-local-distinct-keys | 1,000,000 | fill | 42,000 | 41 µs | 430 MiB |
  | direct-local-distinct-keys | 1,000,000 | steady | 15,000 | 120 µs | 430 MiB |
  | direct-local-distinct-keys | 1,000,000 | drain | 26,000 | 71 µs | 440 MiB |
  | direct-local-scheduled | 100,000 | fill | 41,000 | 40 µs | 190 MiB |
  | direct-local-scheduled | 100,000 | steady | 11,000 | 130 µs | 290 MiB |
  | direct-local-scheduled | 100,000 | drain | 40,000 | 46 µs | 220 MiB |
  | direct-local-scheduled | 1,000,000 | fill | 37,000 | 46 µs | 380 MiB |
  | direct-local-scheduled | 1,000,000 | steady | 0 | 0 µs | 380 MiB |
  | direct-local-scheduled | 1,000,000 | drain | 21,000 | 67 µs | 280 MiB |
batch-memory: |
  In `make test-memory` at commit 698cf209, a producer with a limit of 512 MiB peaked at 444 MiB. It ran a million jobs in one batch, on a Local and
  on a Memory queue, and 131,000 batches of one job on a Local queue.
batches: |
  `make crash FOCUS=TestBatchesSurvive DURATION=2m SEED=524911` at commit 7b620296, 2 cores. Every batch matched.

  | Queue | Fault | Batches | Jobs stored without an answer |
  |---|---|--:|--:|
  | Local | Kills | 658 | 17 |
  | PostgreSQL | Kills | 181 | 56 |
  | Local, on ext4 | 39 power losses | 686 | 18 |
benchmark: |
  `make bench ARGS='-only "^(direct-(memory|local|postgres)(-batched|-keys|-headers)?|sidecars-(grpc-.*|tasks-local|https?-local)|post-only|jetstream-.*|rabbitmq-quorum(-single)?|river(-standby)?)/flood/256B/(4|500)w|^(sidecars-http-local|rabbitmq-quorum)/paced" -runs 3 -write test/results/results.yaml'` at commit 459a32cc2856.
  Intel(R) Xeon(R) Processor @ 2.00GHz, 2 cores, 24 GiB of memory, Linux 7.3.0-fc-v793, ext4, go1.26.8. Load average at the end: 4.10. Steal time: 1%.

  A ratio is Workpulling's figure divided by the reference's. Higher is better for jobs/s, lower for latency and CPU.

  | Load | Workpulling | Reference | Figure | Ratio |
  |---|---|---|---|---|
  | full | sidecars-http-local: 13,000 | rabbitmq-quorum: 8,800 | jobs/s | 1.4 |
  | full, prefetch 500 | sidecars-http-local: 8,000 | rabbitmq-quorum: 8,800 | jobs/s | 0.90 |
  | full | sidecars-grpc-local: 27,000 | rabbitmq-quorum: 8,800 | jobs/s | 3.1 |
  | full, prefetch 500 | sidecars-grpc-local: 24,000 | rabbitmq-quorum: 8,800 | jobs/s | 2.7 |
  | full | sidecars-tasks-local: 11,000 | rabbitmq-quorum: 8,800 | jobs/s | 1.3 |
  | full, prefetch 500 | sidecars-tasks-local: 11,000 | rabbitmq-quorum: 8,800 | jobs/s | 1.2 |
  | full | sidecars-grpc-memory: 30,000 | jetstream-memory: 51,000 | jobs/s | 0.59 |
  | full, prefetch 500 | sidecars-grpc-memory: 33,000 | jetstream-memory: 51,000 | jobs/s | 0.65 |
  | full | direct-local: 36,000 | jetstream-file: 40,000 | jobs/s | 0.89 |
  | full, prefetch 500 | direct-local: 33,000 | jetstream-file: 40,000 | jobs/s | 0.83 |
  | full | direct-memory: 45,000 | jetstream-memory: 51,000 | jobs/s | 0.89 |
  | full, prefetch 500 | direct-memory: 65,000 | jetstream-memory: 51,000 | jobs/s | 1.3 |
  | full | direct-postgres: 17,000 | river: 8,000 | jobs/s | 2.2 |
  | full, prefetch 500 | direct-postgres: 16,000 | river: 8,000 | jobs/s | 2.0 |
  | full | sidecars-grpc-postgres-standby: 16,000 | river-standby: 3,400 | jobs/s | 4.8 |
  | full, prefetch 500 | sidecars-grpc-postgres-standby: 11,000 | river-standby: 3,400 | jobs/s | 3.3 |
  | full | sidecars-https-local: 5,000 | rabbitmq-quorum-single: 3,800 | jobs/s | 1.3 |
  | full, prefetch 500 | sidecars-https-local: 3,700 | rabbitmq-quorum-single: 3,800 | jobs/s | 0.98 |
  | full, 500 workers against 4 | direct-memory: 110 µs | direct-memory: 39 µs | CPU/job | 2.7 |
  | full, 500 workers against 4 | direct-local: 200 µs | direct-local: 47 µs | CPU/job | 4.2 |
  | full, 500 workers against 4 | direct-memory-batched: 45 µs | direct-memory-batched: 36 µs | CPU/job | 1.3 |
  | full, 500 workers against 4 | direct-local-batched: 68 µs | direct-local-batched: 55 µs | CPU/job | 1.3 |
  | full | direct-local: 36,000 | jetstream-file-always: 3,300 | jobs/s | 11 |
  | full | direct-memory-keys: 29,000 | direct-memory: 45,000 | jobs/s | 0.64 |
  | full | direct-local-keys: 27,000 | direct-local: 36,000 | jobs/s | 0.77 |
  | full | direct-local-headers: 33,000 | direct-local: 36,000 | jobs/s | 0.94 |
  | full | sidecars-http-local: 13,000 | post-only: 18,000 | jobs/s | 0.70 |
  | 2,000/s | sidecars-http-local: 5.8 ms | rabbitmq-quorum: 4.1 ms | p50 | 1.4 |
  | 2,000/s | sidecars-http-local: 20 ms | rabbitmq-quorum: 13 ms | p99 | 1.5 |
benchmark-rows: |
  `make bench ARGS='-only "^(direct-(memory|local|postgres)(-batched|-keys|-headers)?|sidecars-(grpc-.*|tasks-local|https?-local)|post-only|jetstream-.*|rabbitmq-quorum(-single)?|river(-standby)?)/flood/256B/(4|500)w|^(sidecars-http-local|rabbitmq-quorum)/paced" -runs 3 -write test/results/results.yaml'` at commit 459a32cc2856.
  Intel(R) Xeon(R) Processor @ 2.00GHz, 2 cores, 24 GiB of memory, Linux 7.3.0-fc-v793, ext4, go1.26.8. Load average at the end: 4.10. Steal time: 1%.

  A ratio is Workpulling's figure divided by the reference's. Higher is better for jobs/s, lower for latency and CPU.

  | Load | Workpulling | Reference | Figure | Ratio |
  |---|---|---|---|---|
  | full | sidecars-http-local: 13,000 | rabbitmq-quorum: 8,800 | jobs/s | 1.4 |
  | full, prefetch 500 | sidecars-http-local: 8,000 | rabbitmq-quorum: 8,800 | jobs/s | 0.90 |
  | full | sidecars-grpc-local: 27,000 | rabbitmq-quorum: 8,800 | jobs/s | 3.1 |
  | full, prefetch 500 | sidecars-grpc-local: 24,000 | rabbitmq-quorum: 8,800 | jobs/s | 2.7 |
  | full | sidecars-tasks-local: 11,000 | rabbitmq-quorum: 8,800 | jobs/s | 1.3 |
  | full, prefetch 500 | sidecars-tasks-local: 11,000 | rabbitmq-quorum: 8,800 | jobs/s | 1.2 |
  | full | sidecars-grpc-memory: 30,000 | jetstream-memory: 51,000 | jobs/s | 0.59 |
  | full, prefetch 500 | sidecars-grpc-memory: 33,000 | jetstream-memory: 51,000 | jobs/s | 0.65 |
  | full | direct-local: 36,000 | jetstream-file: 40,000 | jobs/s | 0.89 |
  | full, prefetch 500 | direct-local: 33,000 | jetstream-file: 40,000 | jobs/s | 0.83 |
  | full | direct-memory: 45,000 | jetstream-memory: 51,000 | jobs/s | 0.89 |
  | full, prefetch 500 | direct-memory: 65,000 | jetstream-memory: 51,000 | jobs/s | 1.3 |
  | full | direct-postgres: 17,000 | river: 8,000 | jobs/s | 2.2 |
  | full, prefetch 500 | direct-postgres: 16,000 | river: 8,000 | jobs/s | 2.0 |
  | full | sidecars-grpc-postgres-standby: 16,000 | river-standby: 3,400 | jobs/s | 4.8 |
  | full, prefetch 500 | sidecars-grpc-postgres-standby: 11,000 | river-standby: 3,400 | jobs/s | 3.3 |
  | full | sidecars-https-local: 5,000 | rabbitmq-quorum-single: 3,800 | jobs/s | 1.3 |
  | full, prefetch 500 | sidecars-https-local: 3,700 | rabbitmq-quorum-single: 3,800 | jobs/s | 0.98 |
  | full, 500 workers against 4 | direct-memory: 110 µs | direct-memory: 39 µs | CPU/job | 2.7 |
  | full, 500 workers against 4 | direct-local: 200 µs | direct-local: 47 µs | CPU/job | 4.2 |
  | full, 500 workers against 4 | direct-memory-batched: 45 µs | direct-memory-batched: 36 µs | CPU/job | 1.3 |
  | full, 500 workers against 4 | direct-local-batched: 68 µs | direct-local-batched: 55 µs | CPU/job | 1.3 |
  | full | direct-local: 36,000 | jetstream-file-always: 3,300 | jobs/s | 11 |
  | full | direct-memory-keys: 29,000 | direct-memory: 45,000 | jobs/s | 0.64 |
  | full | direct-local-keys: 27,000 | direct-local: 36,000 | jobs/s | 0.77 |
  | full | direct-local-headers: 33,000 | direct-local: 36,000 | jobs/s | 0.94 |
  | full | sidecars-http-local: 13,000 | post-only: 18,000 | jobs/s | 0.70 |
  | 2,000/s | sidecars-http-local: 5.8 ms | rabbitmq-quorum: 4.1 ms | p50 | 1.4 |
  | 2,000/s | sidecars-http-local: 20 ms | rabbitmq-quorum: 13 ms | p99 | 1.5 |

  ### Throughput

  Full load. Payload: 256 B. Workers: 4.

  | System | Jobs/s | Range of the runs | CPU per job |
  |---|---|---|---|
  | direct-memory | 45,000 | 43,000–61,000 | 39 µs |
  | direct-local | 36,000 | 31,000–39,000 | 47 µs |
  | direct-postgres | 17,000 | 15,000–20,000 | 80 µs |
  | direct-memory-batched | 50,000 | 45,000–73,000 | 36 µs |
  | direct-local-batched | 33,000 | 29,000–42,000 | 55 µs |
  | direct-memory-keys | 29,000 | 25,000–38,000 | 62 µs |
  | direct-local-keys | 27,000 | 21,000–30,000 | 64 µs |
  | direct-local-headers | 33,000 | 22,000–39,000 | 52 µs |
  | sidecars-grpc-memory | 30,000 | 30,000–41,000 | 61 µs |
  | sidecars-grpc-local | 27,000 | 18,000–28,000 | 67 µs |
  | sidecars-tasks-local | 11,000 | 8,700–13,000 | 160 µs |
  | sidecars-grpc-postgres-standby | 16,000 | 9,100–17,000 | 92 µs |
  | sidecars-http-local | 13,000 | 6,800–13,000 | 150 µs |
  | sidecars-https-local | 5,000 | 2,700–5,200 | 370 µs |
  | jetstream-memory | 51,000 | 31,000–52,000 | 37 µs |
  | jetstream-file | 40,000 | 25,000–42,000 | 43 µs |
  | jetstream-file-always | 3,300 | 2,600–3,400 | 160 µs |
  | rabbitmq-quorum | 8,800 | 6,100–12,000 | 210 µs |
  | rabbitmq-quorum-single | 3,800 | 2,100–3,800 | 500 µs |
  | river | 8,000 | 4,500–8,400 | 230 µs |
  | river-standby | 3,400 | 3,300–6,600 | 550 µs |
  | post-only | 18,000 | 17,000–34,000 | 98 µs |

  Jobs per second by payload × workers:

  | System | 256 B × 4, prefetch 500 | 256 B × 500 |
  |---|---|---|
  | sidecars-http-local | 8,000 |  |
  | sidecars-grpc-local | 24,000 |  |
  | sidecars-tasks-local | 11,000 |  |
  | sidecars-grpc-memory | 33,000 |  |
  | direct-local | 33,000 | 9,100 |
  | direct-memory | 65,000 | 18,000 |
  | direct-postgres | 16,000 |  |
  | sidecars-grpc-postgres-standby | 11,000 |  |
  | sidecars-https-local | 3,700 |  |
  | direct-memory-batched |  | 42,000 |
  | direct-local-batched |  | 26,000 |

  ### Latency

  Jobs arrive at a fixed rate. Latency runs from a job's scheduled time to the call of its handler.

  | System | Jobs/s | p50 | p99 | CPU per job |
  |---|---|---|---|---|
  | sidecars-http-local | 2,000 | 5.8 ms | 20 ms | 830 µs |
  | rabbitmq-quorum | 2,000 | 4.1 ms | 13 ms | 820 µs |

  ### Systems

  - `direct-memory`: Go API, producer and workers in two processes, gRPC over loopback with TLS 1.3; Memory queue.
  - `direct-local`: like direct-memory; Local queue, synced before a job counts as stored.
  - `direct-postgres`: like direct-memory; PostgreSQL queue, committed before a job counts as stored; postgres (PostgreSQL) 15.18 (Debian 15.18-0+deb12u1) over loopback, fsync and synchronous_commit on, shared_buffers=256MB, max_wal_size=4GB, checkpoint_timeout=15min, max_connections=100.
  - `direct-memory-batched`: like direct-memory; dispatch: Batched.
  - `direct-local-batched`: like direct-local; dispatch: Batched.
  - `direct-memory-keys`: like direct-memory; jobs have three priorities and 10,000 keys.
  - `direct-local-keys`: like direct-local; jobs have three priorities and 10,000 keys.
  - `direct-local-headers`: like direct-local; jobs have two ordinary headers and no options.
  - `sidecars-grpc-memory`: apps and sidecars in separate processes, default memory limit, TLS 1.3 between sidecars; 8 gRPC streams in with 256 credits each, one per worker out, on Unix sockets; the submitters use wire.Codec, and the workers Serve; Memory queue.
  - `sidecars-grpc-local`: apps and sidecars in separate processes, default memory limit, TLS 1.3 between sidecars; 8 gRPC streams in with 256 credits each, one per worker out, on Unix sockets; the submitters use wire.Codec, and the workers Serve; Local queue, synced before a job counts as stored.
  - `sidecars-tasks-local`: apps and sidecars in separate processes, default memory limit, TLS 1.3 between sidecars; 8 gRPC streams in with 256 credits each, one per worker out, on Unix sockets; the submitters use wire.Codec, and the workers Serve with five typed tasks, whose JSON holds the payload in Base64; results, keys and retries as in `init --tasks`; Local queue, synced before a job counts as stored.
  - `sidecars-grpc-postgres-standby`: apps and sidecars in separate processes, default memory limit, TLS 1.3 between sidecars; 8 gRPC streams in with 256 credits each, one per worker out, on Unix sockets; the submitters use wire.Codec, and the workers Serve; PostgreSQL queue, committed before a job counts as stored; a synchronous standby on the same disk; a relay adds 1ms to each round trip of the clients and of the standby.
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
  `make bench-elastic SCENARIO=broken-worker ARGS='-seed 1 -scale 1 -window 30s'` at commit 346cdc6d68cd, 2 cores, load average 0.39.

  Each system received 90 good jobs, which are 360 seconds of work.

  | System | Dead letters | Failed executions | Broken pod removed after | Last job ended after | Pod seconds |
  |---|--:|--:|--:|--:|--:|
  | WorkerPool, built-in autoscaling | 0 | 32 | 36 s | 135 s | 407 |
  | Deployment, tuned, 20 attempts | 7 | 186 | Never | 191 s | 604 |
  | Deployment, tuned, no limit on attempts | 0 | 192 | Never | 198 s | 634 |
changes: |
  The specs of `make test-e2e FOCUS=elastic` that report a time, at commit 5d9eceaf, alone on 2 cores, mean load average 2.2. The tables below are from the same run.

  | Change | Time until the affected workers were gone |
  |---|---:|
  | Scale from 10 to 3, all busy | 8 s |
  | New pod template | 12 s |
  | Drain a node with six workers, PodDisruptionBudget `minAvailable: 80%` | 16 s |
  | Evict three workers | 6 s |
  | Delete three workers | 5 s |
chaos: |
  `make chaos MINUTES=10 SEED=891001` at commit eb181e79f328, 2 cores, load average 6.06.

  The run passed.

  | Flow | Stored | Confirmed | Cancelled | Dead letters | Lost | Reruns after a success | Unexplained reruns |
  |---|--:|--:|--:|--:|--:|--:|--:|
  | `local` | 15,233 | 13,696 | 761 | 776 | 0 | 1 | 0 |
  | `postgresql` | 15,233 | 13,700 | 762 | 771 | 0 | 6 | 0 |

  | Fault | Times | Longest stall of `local` | Longest stall of `postgresql` | Longest recovery |
  |---|--:|--:|--:|--:|
  | SIGKILL of a worker's sidecar | 1 | under 1 s | under 1 s | 2 s |
  | worker pod deleted by force | 1 | under 1 s | under 1 s | 45 s |
  | SIGKILL of a producer | 3 | 1 s | under 1 s | 16 s |
  | producer pod deleted by force | 1 | 2 s | under 1 s | 4 s |
  | SIGSTOP of the active producer across a takeover | 1 | under 1 s | 10 s | 2 s |
  | node cut off | 2 | 12 s | 4 s | 6 s |
  | node drained | 2 | 8 s | under 1 s | 2 s |
  | API server down | 1 | 1 s | under 1 s | 2 s |
  | PostgreSQL down | 1 | under 1 s | 23 s | 8 s |
  | pool scaled up and down | 1 | under 1 s | under 1 s | 2 s |
  | certificate authority replaced | 1 | under 1 s | under 1 s | 2 s |
  | signing key of tokens replaced | 1 | under 1 s | under 1 s | 2 s |
  | no fault | 0 | under 1 s | 3 s | under 1 s |
console: |
  `make bench-console ARGS='-rounds 3 -window 4s'` at commit e43fde5b, on two cores of an Intel Xeon.

  Over a million waiting jobs, five of eight pages answered within 8 ms. The newest jobs took 110 ms, those of one key 330 ms, and 10,000 dead letters 290 ms.
  The cost of eight open pages to the flow was below the machine's noise.
crash-local: |
  `make crash FOCUS=TestKillsUnderLoad DURATION=2m0s SEED=524911` at commit 7b620296b73c, 2 cores, load average 4.34.

  76 faults in 2m3s. Peak resident memory: producer 69 MiB, worker 44 MiB.
  Jobs: 36,000 stored, 35,968 confirmed, 32 dead letters, **0 lost**.
  Reruns: 902, of which 76 followed a success. Overlapping runs on one worker: 0.
crash-outage: |
  `make crash FOCUS=TestTheAPIServerIsAway DURATION=2m0s SEED=524911` at commit 7b620296b73c, 2 cores, load average 4.73.

  Jobs: 42,062 stored, 42,022 confirmed, 40 dead letters, **0 lost**.
  Reruns: 859, of which 15 followed a success. Overlapping runs on one worker: 0.
crash-postgres: |
  `make crash FOCUS=TestKillsOnASharedQueue DURATION=2m0s SEED=524911` at commit 7b620296b73c, 2 cores, load average 3.32.

  68 faults in 2m3s. Peak resident memory: producer 66 MiB, worker 42 MiB.
  Jobs: 5,617 stored, 5,613 confirmed, 4 dead letters, **0 lost**.
  Reruns: 200, of which 90 followed a success. Overlapping runs on one worker: 0.
crash-takeover: |
  `make crash FOCUS=TestTakeoverTime DURATION=2m0s SEED=524911` at commit 7b620296b73c, 2 cores, load average 8.49.

  Takeover time over 35 kills: shortest 423ms, median 773ms, longest 963ms.
  Jobs lost: 0 of 21,589.
disk: |
  `go test ./runtime/queue/local -run - -bench Space -benchtime 1x` at commit e43fde5b.

  | State | Bytes per job | Multiple of the payload |
  |---|---:|---:|
  | All jobs wait | 750 | 2.9 |
  | After the drain | 440 | 1.7 |
  | After the deduplication window | 78 | 0.3 |
elastic: |
  `make bench-elastic SCENARIO=elastic ARGS='-seed 1 -scale 1 -window 30s'` at commit 346cdc6d68cd, 2 cores, load average 0.57.

  Every system completed all 60 jobs, which are 1,269 seconds of work.

  | System | Executions repeated | Work seconds wasted | Pod seconds | Wait p50 | Wait p99 | API writes | Pods evicted |
  |---|--:|--:|--:|--:|--:|--:|--:|
  | WorkerPool, built-in autoscaling | 0 | 0 | 1,700 | 16 s | 42 s | 1,200 | 3 |
  | WorkerPool, HPA | 0 | 0 | 2,000 | 20 s | 52 s | 1,100 | 3 |
  | Deployment, default grace | 7 | 360 | 2,300 | 19 s | 167 s | 680 | 3 |
  | Deployment, tuned | 0 | 0 | 2,000 | 19 s | 46 s | 700 | 3 |
  | Job per message | 0 | 0 | 1,600 | 19 s | 67 s | 1,400 | 3 |
failover: |
  `make test-e2e FOCUS=elastic E2E_PROCS=3` at commit b102547ff97b, on two cores of an AMD EPYC.

  | The leader was | Time to the pod | Time to the flow's updated status |
  |---|---:|---:|
  | Deleted | 1 to 3 s | 2 to 4 s |
  | Killed | 16 to 17 s | 18 to 23 s |
  | Partitioned | 16 to 17 s | 18 to 23 s |
fan-out-growth: |
  `go test ./test/goapi -run - -bench FanOutGrowth -benchtime 1x` at commit b48b0a25, on two cores of an AMD EPYC. One run each.

  | Members | Store | Run | Read the results | List those that are retrying |
  |--:|--:|--:|--:|--:|
  | 5,000 | 29 | 27 | 3.7 | 0.3 |
  | 50,000 | 29 | 42 | 5.9 | 0.2 |
  | 500,000 | 43 | 48 | 5.6 | 0.2 |
features: |
  `make bench-features` at commit d9e559b18365: Intel(R) Xeon(R) Processor, 2 cores, load average 2.78.

  | Milliseconds | Python | TypeScript | Go | CLI |
  |---|--:|--:|--:|--:|
  | Fan-out of 1,000, with final step | 410/2900 | 200/1300 | 210/690 |  |
  | `map` of 1,000 | 330/3400 | 170/1300 |  | 180/1300 |
  | 200 unique calls | 150/1600 | 160/1200 | 130/870 |  |
  | 200 transactions | 340/3100 | 300/2300 | 210/1200 |  |
  | List 100 retrying jobs | 2.9/25 | 2.2/14 | 1.1/4.9 | 25/56 |
  | Look up one | 0.29/0.47 | 0.3/0.46 | 0.23/0.2 | 20/20 |
  | Read its input |  |  | 0.23/0.21 | 20/19 |
  | Retry all | 4.4/31 | 3.9/26 | 3.4/25 | 24/68 |
  | List 100 dead letters | 2.2/20 | 2.9/19 | 1/5.2 | 24/49 |
  | Submit 10,000 rate-limited jobs | 460/5600 | 350/3600 | 310/2800 | 250/2400 |
  | Run 1,000 others beside them | 440/550 | 230/110 | 250/240 | 160/240 |
  | Their batch's counts | 2.2/12 | 2.5/13 | 3.5/12 | 22/21 |
  | `counts(type=…)` | 2.1/25 | 2.6/25 | 3.1/24 |  |
  | List all jobs | 160/1500 | 130/1100 | 110/960 | 250/2000 |
  | List by type: 1,000 | 22/230 | 17/200 | 17/150 | 42/280 |
  | List by state: 10,000 | 110/1500 | 100/1200 | 99/1100 | 170/2000 |
  | `--contains` |  |  |  | 180/1500 |
fuzzing: |
  `make fuzz TIME=30s` at commit 1df17ffe8fcb, 2 cores, load average 7.53.

  Fuzzers: 68. Executions: 802133. Failed: none.
large: |
  `make bench ARGS='-only /102400B/ -runs 3 -warm 2 -write test/results/results.yaml'` at commit 459a32cc2856.
  Intel(R) Xeon(R) Processor @ 2.00GHz, 2 cores, 24 GiB of memory, Linux 7.3.0-fc-v793, ext4, go1.26.8. Load average at the end: 3.39. Steal time: 1%.

  A ratio is Workpulling's figure divided by the reference's. Higher is better for jobs/s, lower for latency and CPU.

  | Load | Workpulling | Reference | Figure | Ratio |
  |---|---|---|---|---|
  | full, 100 KiB | direct-local: 890 | rabbitmq-quorum: 930 | jobs/s | 0.95 |
  | full, 100 KiB | sidecars-http-local: 710 | rabbitmq-quorum: 930 | jobs/s | 0.77 |
  | full, 100 KiB | sidecars-grpc-local: 760 | rabbitmq-quorum: 930 | jobs/s | 0.82 |
  | full, 100 KiB | direct-postgres: 340 | river: 170 | jobs/s | 2.0 |
large-rows: |
  `make bench ARGS='-only /102400B/ -runs 3 -warm 2 -write test/results/results.yaml'` at commit 459a32cc2856.
  Intel(R) Xeon(R) Processor @ 2.00GHz, 2 cores, 24 GiB of memory, Linux 7.3.0-fc-v793, ext4, go1.26.8. Load average at the end: 3.39. Steal time: 1%.

  A ratio is Workpulling's figure divided by the reference's. Higher is better for jobs/s, lower for latency and CPU.

  | Load | Workpulling | Reference | Figure | Ratio |
  |---|---|---|---|---|
  | full, 100 KiB | direct-local: 890 | rabbitmq-quorum: 930 | jobs/s | 0.95 |
  | full, 100 KiB | sidecars-http-local: 710 | rabbitmq-quorum: 930 | jobs/s | 0.77 |
  | full, 100 KiB | sidecars-grpc-local: 760 | rabbitmq-quorum: 930 | jobs/s | 0.82 |
  | full, 100 KiB | direct-postgres: 340 | river: 170 | jobs/s | 2.0 |

  ### Throughput

  Full load. Payload: 102400 B. Workers: 4.

  | System | Jobs/s | Range of the runs | CPU per job |
  |---|---|---|---|
  | direct-local | 890 | 830–1,100 | 1,900 µs |
  | rabbitmq-quorum | 930 | 890–1,100 | 1,500 µs |
  | sidecars-http-local | 710 | 510–730 | 2,500 µs |
  | sidecars-grpc-local | 760 | 550–870 | 2,400 µs |
  | direct-postgres | 340 | 320–430 | 3,000 µs |
  | river | 170 | 120–190 | 11,000 µs |
limits: |
  `make bench-limits` at commit 8cd8f467ba2f, 2 cores, load average 1.10.

  | Unique submissions a second | TypeScript SDK | BullMQ | Ratio |
  |---|---|---|---|
  | Distinct names | 7,052 (6,603 to 8,241) | 15,906 (15,433 to 16,434) | 0.46 (0.40 to 0.52) |
  | 8 names, equal arguments | 8,292 (6,440 to 9,389) | 22,125 (19,459 to 22,862) | 0.37 (0.33 to 0.41) |
  | 8 names, new arguments | 5,519 (5,395 to 5,546) | 12,548 (12,116 to 14,064) | 0.44 (0.39 to 0.45) |

  Each cell is the median of the rounds, with their range.

  | Limit | Starts a second | Shortest gap, ms | p99 gap, ms | Most starts in 100 ms |
  |---|---|---|---|---|
  | `rate: "20/s"` | 20.00 | 48.95 | 51.0 | 3 |
  | BullMQ, `max: 20, duration: 1000` | 20.00 | 0.00 | 1001.8 | 20 |
  | BullMQ, `max: 1, duration: 50` | 19.65 | 49.34 | 52.6 | 3 |
losses: |
  | Loss of one worker | Three workers ready again | Reruns |
  |---|---:|---:|
  | Evicted by the kubelet | 1.5 s after detection | 0 |
  | Force-deleted | 1.1 s after detection | 1 |
  | App out of memory | 0.4 s after detection | 1 |
  | Node died | 64 s after the failure | 1 |
  | Node died, with a 5 s toleration for unreachable nodes | 52 s after the failure | 1 |

  When the node died, the other workers had its jobs after 11 s, and the longest stall was 0.3 s.
  An app that froze in a job with a timeout of an hour was restarted by its liveness probe after 39 s.
  On a full cluster, workers were back at their evicted or preempted producer within 24 s, and no job ran twice.
migration: |
  `go test ./runtime/queue/local ./runtime/queue/postgres -run - -bench Migration -benchtime 1x` at commit b48b0a25, on two cores of an AMD EPYC. One run each, with a warm cache.
  For the second time, a control group limited the disk, and other tests shared the cores.

  | Queue | Time | Time at 125 MB/s and 3,000 IOPS | Written |
  |---|--:|--:|--:|
  | Local | 13 s | 24 s | 1,750 MB |
  | PostgreSQL | 61 s | 68 s | 2,750 MB of WAL |

  On that disk, with an empty cache and memory limited to 512 MiB, the Local queue took 49 s.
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
  | seeds | Passed | 3 | 3b3025152a2d |
  | mutants | Passed | 47 | b7d9e3f4390a |
  | fuzz | Passed | 54 | 1df17ffe8fcb |
  | crash | Passed | 24 | 7b620296b73c |
  | memory | Passed | 60 | 698cf209be32 |
  | soak | Passed | 7 | 52fa7983b211 |
  | lagging-caches | Passed | 16 | 60688154dfe3 |
  | failure-policy | Passed | 5 | b408938353fd |
  | full-volume | Passed | 38 | 60688154dfe3 |
  | race | Passed | 49 | 52ea9f10c20a |
  | integration | Passed | 26 | 52ea9f10c20a |
  | chaos | Passed, with 10 minutes of faults | 14 | eb181e79f328 |
  | cluster | Passed | 3 | 52fa7983b211 |
  | e2e-elastic | Passed, with `E2E_PROCS=3` | 48 | b102547ff97b |
  | e2e-faults | Passed, with `E2E_PROCS=3` | 25 | b102547ff97b |
  | e2e-features | Passed, with the parallel and the serial specs in two runs | 105 | 346cdc6d68cd |
  | sources | Passed | 16 | cdfab5c2ffc3 |
  | rabbitmq4 | Passed | 9 | df951fe3d14e |
  | console | Passed | 5 | 08aef60a9e6c |
  | compose | Passed | 4 | 459a32cc2856 |
  | sdk | Passed | 8 | 52fa7983b211 |
  | examples | Passed without `test-celery` | 4 | eb181e79f328 |
  | monitoring | Passed | 3 | df951fe3d14e |
  | install | Passed | 19 | b102547ff97b |
  | compat | Passed | 4 | 08aef60a9e6c |
  | upgrade | Passed | 19 | 08aef60a9e6c |
  | oldest-kubernetes | Passed | 24 | 52ea9f10c20a |
  | helm4 | Passed | 15 | 52fa7983b211 |
  | microbench | Passed | 11 | f1e751ee6433 |
operator: |
  `make bench-operator ARGS='-flows=1000 -namespaces=20 -deployments -patience=10m -restart=false'` at commit e43fde5b, on two cores of an Intel Xeon.

  | Phase | Time, s | Ratio | Writes | CPU, s | Peak memory, MiB |
  |---|---:|---:|---:|---:|---:|
  | Create everything | 490 (180) | 2.7 | 36,000 (20,000) | 130 (50) | 440 (670) |
  | Add a worker to each pool | 110 (56) | 2.0 | 4,200 (8,000) | 64 (18) | 440 (680) |
  | Remove one from each | 97 (51) | 1.9 | 4,200 (8,000) | 64 (19) | 440 (800) |
  | Kill ten workers | 1.8 (2.1) | 0.86 | 71 (78) | 0.9 (0.3) | 440 (800) |
outages: |
  The specs of `make test-e2e FOCUS=outage` at commit 5d9eceaf, alone on 2 cores.

  | Outage | Jobs stored | Lost | Reruns | Observed |
  |---|---:|---:|---:|---|
  | API server, 3 min | 1,254 | 0 | 1 | 904 jobs finished meanwhile; workers were bound again 2 s after the producer's crash |
  | Operator, 3 min | 954 | 0 | 0 | 900 jobs finished meanwhile; workers were bound again after 3 s |
  | etcd restored from a snapshot | 206 | 0 | 0 | The snapshot predated the producer and three workers |
  | Token signing key rotated (at commit 459a32cc) | 330 | 0 | 0 | The rotation interrupted no stream and refused no submission |

  A worker that was requested right after the API server's outage was bound 61 s later.
pooler: |
  `go test ./runtime/queue/postgres -run - -bench Life -benchtime 2000x`, twice, with PostgreSQL 15 at commit e43fde5b, on two cores of an Intel Xeon.

  | Jobs per transaction | Direct | Behind PgBouncer |
  |---:|---:|---:|
  | 1 | 690–820 µs | 2,800–3,100 µs |
  | 16 | 90–95 µs | 240 µs |
  | 340 | 39–44 µs | 49–59 µs |
restart: |
  A producer restarts over ten million waiting jobs of 32 B in a Local queue in 48 s, with a peak of 120 MiB of Go memory:
  `go test ./runtime/endpoint -run '^$' -bench Restart/Local/plain -benchtime 1x -timeout 30m -restart-jobs 10000000` at commit e43fde5b, on two cores of an Intel Xeon.
restart-history: |
  `workpulling run` with the flow of `init --tasks` at commit b312184c, on two cores of an AMD EPYC. One run each.

  | Start | Read until the first job is stored | Times the file | Time at 125 MB/s and 3,000 IOPS | Peak resident memory |
  |---|--:|--:|--:|--:|
  | After a stop | 1,364 MB | 1.02 | 12 s | 131 MiB |
  | After a kill under load | 1,389 MB | 1.01 | 12 s | 150 MiB |
  | Without a free list | 20,912 MB | 16 | Not measured | 467 MiB |
restart-limited: |
  Restarts over a million waiting jobs, one run each, at commit 8cd8f467 on two cores of an AMD EPYC:
  `go test ./runtime/endpoint -run '^$' -bench Restart -benchtime 1x -restart-jobs 1000000`.

  | Jobs | Local queue | PostgreSQL |
  |---|--:|--:|
  | Of a task without limits | 1.3 s | 2.7 s |
  | Of a limited task | 2.1 s | 3.5 s |
  | Of a task with `per`, until other tasks can start | 2.1 s | 2.8 s |
  | The same, until the task itself can start | 7.4 s | 11 s |

  In `make test-memory FOCUS=AMillionLimited`, each job also has a key of its own, and the producer has its default limit of 512 MiB. It peaked at 451 MiB.
  Another task's job started within 0.5 s of its submission. After a kill, that took 5.9 s, and the limited task started after 15 s.
sdk: |
  `make bench-sdk ARGS='--only python celery python-processes celery-prefork typescript bullmq celery-workpulling celery-redis celery-rabbitmq --rounds 5 --jobs 5000 --broker-jobs 1000 --singles 100'`
  at commit 346cdc6d, on two cores of an AMD EPYC, with Celery 5.6, a RabbitMQ 4.2 quorum queue, Node.js 26, BullMQ 6.9 and Redis 8.8.

  | Setup | Workpulling | Alternative | Ratio of the rates | Ratio of the times |
  |---|---|---|---|---|
  | Python SDK, eight threads | 2,200 jobs/s, 5.5 ms | Celery on RabbitMQ: 400 jobs/s, 5.2 ms | **5.6** (4.7 to 5.9) | 1.09 (0.72 to 1.29) |
  | Python SDK, eight processes | 1,200 jobs/s, 6.8 ms | Celery on RabbitMQ: 330 jobs/s, 6.5 ms | **3.7** (3.6 to 4.2) | 1.01 (0.95 to 1.44) |
  | TypeScript SDK, 100 jobs at once | 4,800 jobs/s, 5.3 ms | BullMQ: 2,900 jobs/s, 3.3 ms | **1.7** (1.5 to 2.3) | 1.40 (0.76 to 2.00) |
  | A Celery app with eight processes and its results in Redis | 200 jobs/s, 6.2 ms | On RabbitMQ: 270 jobs/s, 4.7 ms | **0.73** (0.67 to 1.09) | 1.32 (1.04 to 1.80) |
  | The same app | The same | On Redis: 320 jobs/s, 3.3 ms | **0.62** (0.50 to 0.87) | 1.96 (1.57 to 2.53) |
sdk-fan-out: |
  `make bench-sdk ARGS='--only python-fan-out celery-chord --rounds 2 --singles 10 --celery-pool prefork'` at commit b96e0b59, on two cores of an AMD EPYC.

  | System | Members/s |
  |---|---|
  | Python SDK, `batch` with a final step | 4,000 |
  | Celery's `chord` on RabbitMQ, with its results in Redis | 520 |
  | **Ratio** | **7.9** (6.6 to 9.3) |
sdk-processes: |
  Processes pay off when jobs compute. With 100 ms of work in each job, they finish 19 jobs a second, and threads 10:
  `make bench-sdk ARGS='--only python python-processes --compute-ms 100 --rounds 3 --jobs 40'` at commit 17ab1802, on two cores of an Intel Xeon.

  Each process imports the app. With four processes that import FastAPI, a worker takes 191 MiB, 68 MiB with `preload=True`, and 138 MiB with Celery's prefork pool, as proportional set sizes.
  Its rate is 3.1 (2.9 to 3.3) times Celery's, and 3.7 (3.3 to 3.9) times with `preload=True`. A single job takes 1.07 and 0.93 of Celery's time:
  `make bench-sdk ARGS='--only python-processes python-preload celery-prefork --python-concurrency 4 --imports fastapi --rounds 3 --jobs 5000 --singles 100'` at commit 75823a7f, on two cores of an AMD EPYC, with Python 3.11.
sdk-submit: |
  `python3 sdk/bench/submit.py sdk/python/src` at commit d492c02d, on two cores of an AMD EPYC.

  | Call | The client's CPU time | Until the job is stored |
  |---|---|---|
  | `submit()` | 0.24 ms | 0.54 ms |
  | `submit(timeout=10)` | 0.24 ms | 0.56 ms |
  | `await submit()` | 0.32 ms | 0.63 ms |
search: |
  `go test -C test/console -tags browser -run '^$' -bench Search . -rounds 4 -window 6s` at commit d9e559b1, on two cores of an Intel Xeon. PostgreSQL used `-dsn`.

  | Queue | 100,000 jobs | A million jobs | A busy flow keeps this share of its rate |
  |---|--:|--:|--:|
  | Local | 0.24 s | 2.5 s | 0.90 (0.81 to 0.99) |
  | PostgreSQL | 0.54 s | 7.7 s | 0.91 (0.90 to 1.10) |
seeds: |
  `make sweep SEEDS=20000` at commit 3b3025152a2d, 2 cores, load average 2.88.

  Seeds 1 to 20,000 broke no invariant.
slow-start: |
  `make bench-elastic SCENARIO=slow-start ARGS='-seed 1 -scale 1'` at commit 7b620296b73c, 2 cores, load average 2.13.

  Every system completed all 48 jobs, which are 254 seconds of work.

  | System | Start | Pod seconds | Simulated | Wait p50 | Simulated | Wait p95 | Simulated | Pod starts | Simulated |
  |---|--:|--:|--:|--:|--:|--:|--:|--:|--:|
  | WorkerPool, defaults | 31 s | 2295 | 2213 (-4 %) | 35 s | 32 s | 36 s | 34 s | 20 | 20 |
  | Deployment, KEDA's defaults | 31 s | 6801 |  | 56 s |  | 71 s |  | 20 |  |
  | WorkerPool, wait target | 31 s | 514 | 522 (+2 %) | 46 s | 46 s | 75 s | 76 s | 8 | 8 |
soak: |
  `make bench ARGS='-only ^direct-local$$ -soak 30m -write test/results/results.yaml'` at commit 7b620296b73c.
  Intel(R) Xeon(R) Processor @ 2.00GHz, 2 cores, 24 GiB of memory, Linux 7.3.0-fc-v793, ext4, go1.26.8. Load average at the end: 3.34. Steal time: 1%.

  direct-local handled 3,602,063 jobs at 2,000 per second, with a deduplication window of 5m0s. Median resident memory:

  | Process | Second third | Last third | Verdict |
  |---|---|---|---|
  | producer-0 | 180 MiB | 180 MiB | flat |
  | worker-1 | 45 MiB | 46 MiB | flat |
sources: |
  `make bench ARGS='-only "^(source-.*|sidecars-grpc-local)/flood/256B/4w$$" -runs 3 -warm 4 -seconds 2'` at commit e43fde5b, on two cores of an Intel Xeon.

  | Source | Jobs/s | Ratio to the same flow without a source |
  |---|---|---|
  | JetStream | 8,900 | 0.42 |
  | PostgreSQL outbox | 8,800 | 0.41 |
  | RabbitMQ quorum queue | 5,600 | 0.26 |
start: |
  `make bench-elastic SCENARIO=start ARGS='-seed 1 -scale 1'` at commit e43fde5b5af4, 2 cores, load average 2.22.

  | Pod | Starts | Fastest | Median | Slowest | Median over a plain pod |
  |---|--:|--:|--:|--:|--:|
  | Plain pod | 5 | 0.5 s | 0.5 s | 0.6 s | +0.0 s |
  | Worker, HTTP handler | 5 | 0.8 s | 0.8 s | 1.1 s | +0.3 s |
  | Worker, command | 5 | 0.8 s | 0.9 s | 0.9 s | +0.3 s |
storm: |
  When 200 worker sidecars started at once in one process, all were bound after 2.3 s. Each made two API requests, and the producer four:
  `go test -tags integration ./test/integration/storm -v` at commit e43fde5b, on two cores of an Intel Xeon.
tasks: |
  `make bench ARGS='-only "^(sidecars-(tasks|history)-.*|sidecars-(http|grpc)-local|river-outputs|rabbitmq-quorum)/flood/256B/4w|^(sidecars-http-local|rabbitmq-quorum)/paced" -runs 3'` at commit 346cdc6d68cd.
  AMD EPYC, 2 cores, 24 GiB of memory, Linux 7.3.0-fc-v793, ext4, go1.27.5. Load average at the end: 4.86. Steal time: 1%.

  A ratio is Workpulling's figure divided by the reference's. Higher is better for jobs/s, lower for latency and CPU.

  | Load | Workpulling | Reference | Figure | Ratio |
  |---|---|---|---|---|
  | full | sidecars-http-local: 10,000 | rabbitmq-quorum: 12,000 | jobs/s | 0.81 |
  | full, prefetch 500 | sidecars-http-local: 12,000 | rabbitmq-quorum: 12,000 | jobs/s | 0.99 |
  | full | sidecars-grpc-local: 24,000 | rabbitmq-quorum: 12,000 | jobs/s | 2.0 |
  | full, prefetch 500 | sidecars-grpc-local: 39,000 | rabbitmq-quorum: 12,000 | jobs/s | 3.2 |
  | full | sidecars-tasks-local: 14,000 | rabbitmq-quorum: 12,000 | jobs/s | 1.1 |
  | full, prefetch 500 | sidecars-tasks-local: 18,000 | rabbitmq-quorum: 12,000 | jobs/s | 1.5 |
  | full | sidecars-tasks-postgres: 12,000 | river-outputs: 8,800 | jobs/s | 1.4 |
  | full, prefetch 500 | sidecars-tasks-postgres: 12,000 | river-outputs: 8,800 | jobs/s | 1.4 |
  | full | sidecars-history-local: 9,400 | sidecars-tasks-local: 14,000 | jobs/s | 0.67 |
  | full, after a million jobs against none | sidecars-history-local: 8,400 | sidecars-history-local: 9,400 | jobs/s | 0.89 |
  | 2,000/s | sidecars-http-local: 6.4 ms | rabbitmq-quorum: 3.0 ms | p50 | 2.1 |
  | 2,000/s | sidecars-http-local: 21 ms | rabbitmq-quorum: 11 ms | p99 | 1.8 |
transactions: |
  `make bench-transactions` at commit 07018efe, with PostgreSQL 15 and River 0.52, on two otherwise idle cores of an AMD EPYC.

  | Measure | `InTx` | With the source behind PgBouncer | River's `InsertTx` |
  |---|---|---|---|
  | 600 jobs, ten a second: median | 11 ms | 11 ms | 22 ms |
  | The same: 99th percentile | 55 ms | 34 ms | 420 ms |
  | Seven jobs, each after a quiet minute: median | 24 ms | 22 ms | 1.5 ms |
  | The same: slowest | 120 ms | 120 ms | 2.8 ms |
  | Idle: share of a core of the database | 1.7% | | 0.08% |
  | Idle: traffic in both directions, without TLS and TCP headers | 0.57 GB a month | | 1.1 GB a month |
unique: |
  `make bench-unique` at commit 8cd8f467ba2f, 2 cores, load average 1.10.

  | Unique submissions a second | Go API | River | Ratio |
  |---|---|---|---|
  | Distinct names | 8540 (8202 to 8827) | 4097 (3683 to 4260) | 2.15 (1.93 to 2.32) |
  | 8 names, equal arguments | 7123 (6263 to 7325) | 3369 (3210 to 3446) | 2.13 (1.86 to 2.22) |
wake: |
  | From the submission until | Median | Longest |
  |---|---:|---:|
  | The pod exists | 0.22 s | 0.25 s |
  | The first job runs, excluding pod startup | 0.25 s | 0.28 s |
  | The first job runs | 1.0 s | 1.2 s |

  The pod existed at most 0.06 s after the submission was answered.
