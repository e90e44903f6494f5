# The image with every binary that a cluster runs. `make install` and `make release` build the same
# image without a container engine.
#
#   docker buildx build --platform linux/amd64,linux/arm64 .
#
# --target sidecar builds the small image of producers and workers, for the chart's sidecarImage.
#
# BUILDER needs Go and /etc/ssl/certs/ca-certificates.crt. The binaries need nothing from BASE.
ARG BUILDER=golang:1.27
ARG BASE=scratch

FROM --platform=$BUILDPLATFORM ${BUILDER} AS build
ENV GOTOOLCHAIN=auto
WORKDIR /src
COPY go.mod go.sum ./
RUN ["go", "mod", "download"]
COPY . .
ARG TARGETARCH
ENV CGO_ENABLED=0 GOOS=linux GOARCH=$TARGETARCH
RUN ["go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", "/out/", \
     "./cmd/operator", "./cmd/prestop", "./cmd/scaler", "./cmd/sidecar", "./cmd/source", "./cmd/workpulling"]

FROM ${BASE} AS sidecar
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /out/sidecar /out/prestop /workpulling/
USER 65532:65532
ENTRYPOINT ["/workpulling/sidecar"]

FROM ${BASE}
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /out/ /workpulling/
# Numeric, so that the kubelet can verify runAsNonRoot.
USER 65532:65532
ENTRYPOINT ["/workpulling/operator"]
