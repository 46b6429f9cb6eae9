apiVersion: v2
name: understudy
description: A cluster of any program that is made with Understudy
type: application
version: 0.2.0
kubeVersion: ">=1.30.0-0"
