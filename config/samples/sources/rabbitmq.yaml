# Moves a RabbitMQ queue into the flow of ../flow.yaml.
#
#   kubectl create secret generic rabbitmq --from-literal=url=amqp://USER:PASSWORD@HOST/VHOST
apiVersion: workpulling.dev/v1alpha1
kind: JobSource
metadata:
  name: rabbitmq
spec:
  flow: documents
  rabbitMQ:
    queue: documents
  readAhead:
    maxJobs: 1000
  credentialsSecretRef:
    name: rabbitmq
