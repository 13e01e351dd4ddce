apiVersion: v2
name: ottla
description: Event streaming platform that speaks Apache Kafka's protocol
version: 0.3.0
appVersion: 0.3.0
# The node id comes from the label apps.kubernetes.io/pod-index.
kubeVersion: ">=1.28.0-0"
