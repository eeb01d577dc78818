# Runs one node on each machine, which serves requests only while the machine is otherwise idle.
node:
  kind: DaemonSet
  run: auto
  lowPriority: true
  # The node's own low scheduling priority applies only within its container. Against other pods,
  # its share of a busy CPU follows from this request.
  resources:
    requests: {cpu: 10m, memory: 256Mi}
