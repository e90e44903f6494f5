# FFmpeg as a worker: each job is an audio file, and its result is that file in Opus.
# README.md walks through it.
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
    maxAttempts: 5 # few, because a batch ends only when its bad files have used them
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
      # Add no playlist format (concat, dash, hls) to the list: a job could then read other files.
      argv: [
        ffmpeg, -nostdin, -loglevel, error, -xerror, -abort_on, empty_output,
        -protocol_whitelist, file, -format_whitelist, "aac,ac3,aiff,amr,asf,au,avi,caf,flac,flv,matroska,mov,mp3,mpeg,mpegts,ogg,wav,wv",
        -i, /dev/stdin, -vn, -af, "aformat=channel_layouts=stereo|mono", -c:a, libopus, -b:a, 32k, -f, ogg, "pipe:1"]
      timeoutSeconds: 600
  template:
    spec:
      containers:
        - name: app
          image: registry.example/ffmpeg # any image with ffmpeg; a run on one machine ignores it
