# One image for the web server and the workers, under Compose and in a cluster. docs/guides/compose.md builds it.
FROM python:3.14-slim
COPY --from=sdk . /tmp/sdk
RUN pip install --no-cache-dir /tmp/sdk
COPY --from=workpulling:dev /workpulling/workpulling /usr/local/bin/
# A new volume takes the owner of its mount point.
RUN install -d -o 65532 -g 65532 /data /intake
WORKDIR /app
COPY *.py flow.yaml ./
USER 65532:65532
