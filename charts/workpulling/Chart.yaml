apiVersion: v2
name: workpulling
description: Reliable, elastic worker pools that pull their jobs
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.33.0-0"
home: https://github.com/workpulling/workpulling
keywords: [operator, queue, worker, autoscaling]
