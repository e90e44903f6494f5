version: v2
plugins:
  - local: protoc-gen-go
    out: runtime
    opt: paths=source_relative
  - local: protoc-gen-go-grpc
    out: runtime
    opt: paths=source_relative
  # The root module pins this plugin, because its output calls helpers of the same version.
  - local: [go, tool, protoc-gen-go-vtproto]
    out: runtime
    opt:
      - paths=source_relative
      - features=marshal+unmarshal+size+pool
      # wire.Recycle returns these to their pools.
      - pool=github.com/workpulling/workpulling/runtime/protocol/v1.ControllerFrame
      - pool=github.com/workpulling/workpulling/runtime/protocol/v1.SequencedMessage
      - pool=github.com/workpulling/workpulling/runtime/protocol/v1.Delivery
      - pool=github.com/workpulling/workpulling/runtime/protocol/v1.Job
      - pool=github.com/workpulling/workpulling/runtime/protocol/v1.WorkerFrame
      - pool=github.com/workpulling/workpulling/runtime/protocol/v1.Ack
      - pool=github.com/workpulling/workpulling/runtime/protocol/v1.ProducerFrame
      - pool=github.com/workpulling/workpulling/runtime/protocol/v1.ProducerBatch
      - pool=github.com/workpulling/workpulling/runtime/protocol/v1.Produced
      - pool=github.com/workpulling/workpulling/runtime/protocol/v1.GrantFrame
      - pool=github.com/workpulling/workpulling/runtime/protocol/v1.GrantBatch
    types:
      - workpulling.v1.WorkerFrame
      - workpulling.v1.ControllerFrame
      - workpulling.v1.ProducerFrame
      - workpulling.v1.GrantFrame
      - workpulling.app.v1.AppFrame
      - workpulling.app.v1.SidecarFrame
inputs:
  - directory: runtime
