apiVersion: v2
name: holdfast
description: Holdfast agents, and the controller that registers Kubernetes load balancers with them.
version: 0.3.0
appVersion: "0.3.0"
kubeVersion: ">=1.27.0-0"
