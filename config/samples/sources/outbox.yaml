# Moves the rows of an outbox table into the flow of ../flow.yaml. `workpulling outbox documents --sql` prints the table.
#
#   kubectl create secret generic shop-database --from-literal=uri=postgres://USER:PASSWORD@HOST/DATABASE
apiVersion: workpulling.dev/v1alpha1
kind: JobSource
metadata:
  name: outbox
spec:
  flow: documents
  readAhead:
    minJobs: 50000
  postgreSQL: {}
  credentialsSecretRef:
    name: shop-database
    urlKey: uri
