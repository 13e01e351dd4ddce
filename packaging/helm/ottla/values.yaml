# Required: build packaging/Containerfile, and push the image to a registry of yours.
image: ""
imagePullSecrets: []

# Every node is a broker. Drain and remove the last node before you lower this number: see docs/operating/operations.md.
replicas: 3
# The first so many nodes form the cluster and vote. Later, `ottla cluster add --voter ID` changes the voters.
voters: 3

# Settings by Kafka's keys. They override those of the chart. Passwords belong in `env` or in a mounted file.
config:
  default.replication.factor: 3
  min.insync.replicas: 2

storage:
  size: 20Gi
  # Empty for the default class.
  className: ""

resources:
  requests:
    cpu: 500m
    memory: 1Gi

# A node is ready before its replicas have caught up. A rolling update waits this long before it stops the next node.
minReadySeconds: 60

clusterDomain: cluster.local

# Only the nodes reach port 9093. The lists have peers of a NetworkPolicy, and an empty one admits no other pod.
# The policy has an effect only if the cluster's network plug-in enforces it.
networkPolicy:
  enabled: true
  # They reach all other ports, without a login unless `config` requires one. The default is the pods of the same namespace.
  clients:
    - podSelector: {}
  # They reach port 8080, which has the metrics.
  monitoring: []

# For workload identity, with which the nodes reach a bucket without a stored key.
serviceAccount:
  # Otherwise the pods use an account that exists.
  create: true
  # Empty for the name of the StatefulSet, or without `create` for the namespace's default account.
  name: ""
  annotations: {}

# These are added to the pod as they are.
env: []
volumes: []
volumeMounts: []
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
