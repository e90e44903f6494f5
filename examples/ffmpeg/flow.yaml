# FFmpeg as a worker: each job is an audio file, and its result is that file in Opus.
# docs/tutorials/ffmpeg.md walks through it.
#
#   workpulling run -f examples/ffmpeg
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata:
  name: audio
spec:
  payload:
    maxBytes: 8388608
  results:
    retentionSeconds: 3600
    maxResultBytes: 8388608
  keys:
    maxConcurrency: 1
  redelivery:
    maxAttempts: 3
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata:
  name: audio
spec:
  flows: [audio]
  replicas: 1
  concurrency: 2
  handler:
    command:
      argv: [ffmpeg, -loglevel, error, -protocol_whitelist, pipe, -i, "pipe:0", -c:a, libopus, -b:a, 32k, -f, ogg, "pipe:1"]
      timeoutSeconds: 600
  template:
    spec:
      containers:
        - name: app
          image: registry.example/ffmpeg # any image with ffmpeg; a run on one machine ignores it
