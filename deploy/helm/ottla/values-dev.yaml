# One pod with all roles and its records on a volume, for a first try. It has no security.
singleNode: true
controllers:
  resources:
    requests: {cpu: 100m, memory: 1Gi}
    limits: {memory: 1Gi}
