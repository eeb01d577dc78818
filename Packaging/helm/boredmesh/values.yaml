# Required: an image built from the repository's Dockerfile, with a tag or a digest.
image: ""
imagePullPolicy: IfNotPresent
# Names of Secrets with registry credentials.
imagePullSecrets: []

# Bootstrap peers outside this release, as HOST:PORT. Its own pods find each other through DNS.
peers: []

node:
  # Required: an existing Secret with the invite code that all nodes share.
  inviteSecret: {name: "", key: invite}
  # StatefulSet, or DaemonSet for one node on each machine. See values-idle.yaml.
  kind: StatefulSet
  # The number of nodes in a StatefulSet.
  replicas: 3
  # How an upgrade replaces nodes: RollingUpdate, or OnDelete for only those whose pods you delete.
  # maxUnavailable is a number or a percentage. A StatefulSet replaces one node at a time unless the
  # cluster has the feature gate MaxUnavailableStatefulSet.
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 10%}
  # Limits how many nodes of a StatefulSet can be evicted at once, as a number or a percentage.
  podDisruptionBudget: {enabled: false, maxUnavailable: 10%}
  # When to serve requests: always, or auto for only while the machine is idle.
  run: always
  # The volume of each node in a StatefulSet, for its key, ledger and models. Kubernetes refuses
  # an upgrade that changes these. An empty className selects the default storage class.
  storage: {size: 50Gi, className: ""}
  # A directory on each machine for the data of a DaemonSet's node. It must exist and belong to user
  # 10001. If empty, the data is deleted with the pod. Violates the baseline Pod Security Standard.
  hostPath: ""
  # Use UDP port 7777 of the machine, where computers outside the cluster can reach the node.
  # Violates the baseline Pod Security Standard.
  hostNetwork: false
  # Create a PriorityClass with which nodes give way to other pods and never preempt one.
  lowPriority: false
  # An existing PriorityClass, instead of lowPriority.
  priorityClassName: ""
  # By default, a node uses up to 75% of its memory limit for weights.
  resources:
    requests: {cpu: 1}
    limits: {memory: 8Gi}
  # Options of `bored node` as environment variables, such as BORED_MODELS: qwen.
  env: {}
  # Names of Secrets whose keys become environment variables, such as HF_TOKEN.
  envSecrets: []
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  # A constraint without a labelSelector counts the nodes of this release.
  topologySpreadConstraints: []
  # More volumes for the pod, and where its main container mounts them.
  extraVolumes: []
  extraVolumeMounts: []

gateway:
  enabled: true
  # Required: an existing Secret with the gateway's invite code. Give the gateway a code of its own,
  # because anyone with this code can sign for work in its name.
  inviteSecret: {name: "", key: invite}
  # Required: an existing Secret with the operator's API key.
  apiKeySecret: {name: "", key: api-key}
  # Also listen on IPv6. Required if the cluster's primary address family is IPv6.
  ipv6: false
  service: {type: ClusterIP, port: 7777, annotations: {}}
  # The volume for the customers' API keys and the ledger. See node.storage.
  storage: {size: 10Gi, className: ""}
  # The gateway stores and runs each model's embedding and output head.
  resources:
    requests: {cpu: 1}
    limits: {memory: 4Gi}
  # Options of `bored serve` as environment variables, such as BORED_HOSTS: mesh.example.org.
  env: {}
  envSecrets: []
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  topologySpreadConstraints: []
  extraVolumes: []
  extraVolumeMounts: []
