apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - bases/workpulling.dev_workpullingflows.yaml
  - bases/workpulling.dev_workerpools.yaml
  - bases/workpulling.dev_jobsources.yaml
