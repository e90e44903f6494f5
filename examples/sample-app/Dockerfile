# The sample app. Build it in the root of the repository:
#
#   docker build -f examples/sample-app/Dockerfile .
ARG BUILDER=golang:1.27
ARG BASE=scratch

FROM --platform=$BUILDPLATFORM ${BUILDER} AS build
WORKDIR /src
COPY . .
ARG TARGETARCH
ENV GOTOOLCHAIN=auto CGO_ENABLED=0 GOOS=linux GOARCH=$TARGETARCH
RUN ["go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", "/app", "./examples/sample-app"]

FROM ${BASE}
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /app /app
USER 65532:65532
ENTRYPOINT ["/app"]
