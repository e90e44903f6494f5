# Moves a JetStream stream into the flow of ../flow.yaml, over TLS with a private CA.
#
#   kubectl create secret generic nats --from-file=nats.creds
#   kubectl create secret generic nats-ca --from-file=ca.crt
apiVersion: workpulling.dev/v1alpha1
kind: JobSource
metadata:
  name: jetstream
spec:
  flow: documents
  readAhead:
    maxJobs: 1000
  jetStream:
    url: tls://nats.nats.svc:4222
    stream: DOCUMENTS
  credentialsSecretRef:
    name: nats
  caSecretRef:
    name: nats-ca
