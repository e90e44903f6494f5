apiVersion: v2
name: workpulling-crds
description: The CustomResourceDefinitions of Workpulling
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.33.0-0"
home: https://github.com/workpulling/workpulling
