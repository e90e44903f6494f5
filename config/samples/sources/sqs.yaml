# Moves an SQS queue into the flow of ../flow.yaml, with an IAM role for the ServiceAccount sqs-source.
# For access keys, set credentialsSecretRef to a Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
apiVersion: workpulling.dev/v1alpha1
kind: JobSource
metadata:
  name: sqs
spec:
  flow: documents
  readAhead:
    maxJobs: 1000
  sqs:
    queueURL: https://sqs.eu-west-1.amazonaws.com/123456789012/documents # a FIFO queue needs keys.ordering Strict on the flow
  serviceAccountMetadata:
    annotations:
      eks.amazonaws.com/role-arn: arn:aws:iam::123456789012:role/documents-source
