apiVersion: v2
name: workpulling-crds
description: The CustomResourceDefinitions of Workpulling
type: application
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">=1.33.0-0"
home: https://github.com/workpulling/workpulling
