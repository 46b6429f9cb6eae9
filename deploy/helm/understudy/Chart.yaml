apiVersion: v2
name: understudy
description: A cluster of any program that is made with Understudy
type: application
version: 0.1.0
# The preStop action `sleep` needs Kubernetes 1.30.
kubeVersion: ">=1.30.0-0"
