{{- $context := dict "root" . "component" "node" }}
{{- $name := printf "%s-node" (include "boredmesh.name" .) }}
{{- $node := .Values.node }}
{{- $isStateful := eq $node.kind "StatefulSet" }}
{{- if and $isStateful $node.hostPath }}
{{- fail "node.hostPath needs node.kind=DaemonSet. A StatefulSet uses node.storage." }}
{{- end }}
{{- /* A PriorityClass has no namespace, so its name includes that of the release. */}}
{{- $priority := printf "%s.%s" $name .Release.Namespace -}}
# Resolves to the addresses of all nodes, including those that are still starting.
apiVersion: v1
kind: Service
metadata:
  {{- include "boredmesh.metadata" $context | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "boredmesh.selector" $context | nindent 4 }}
  ports:
    - {name: mesh, port: 7777, protocol: UDP}
---
apiVersion: apps/v1
kind: {{ $node.kind }}
metadata:
  {{- include "boredmesh.metadata" $context | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "boredmesh.selector" $context | nindent 6 }}
  # Gives an upgraded node time to load its layers before the next one stops.
  minReadySeconds: 30
  {{- if $isStateful }}
  serviceName: {{ $name }}
  replicas: {{ int $node.replicas }}
  podManagementPolicy: Parallel
  volumeClaimTemplates:
    {{- include "boredmesh.volumeClaim" $context | nindent 4 }}
  {{- end }}
  template:
    metadata:
      {{- include "boredmesh.podMetadata" $context | nindent 6 }}
    spec:
      {{- include "boredmesh.pod" $context | nindent 6 }}
      {{- if $node.lowPriority }}
      priorityClassName: {{ $priority }}
      {{- end }}
      {{- if $node.hostNetwork }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      containers:
        - name: node
          {{- include "boredmesh.container" $context | nindent 10 }}
          args: [node, --no-port-mapping, --run, {{ $node.run }}]
          {{- include "boredmesh.environment" $context | nindent 10 }}
            # All nodes are one fleet member, whose name they would otherwise share.
            - name: BORED_NODE_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
          ports:
            - {name: mesh, containerPort: 7777, protocol: UDP}
          volumeMounts:
            - {name: data, mountPath: /data}
          startupProbe:
            {{- include "boredmesh.nodeProbe" . | nindent 12 }}
            periodSeconds: 5
            failureThreshold: 60
          livenessProbe:
            {{- include "boredmesh.nodeProbe" . | nindent 12 }}
            periodSeconds: 30
            failureThreshold: 4
      {{- if not $isStateful }}
      volumes:
        - name: data
          {{- if $node.hostPath }}
          hostPath: {path: {{ quote $node.hostPath }}, type: Directory}
          {{- else }}
          emptyDir: {}
          {{- end }}
      {{- end }}
{{- if $node.lowPriority }}
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: {{ $priority }}
  labels:
    {{- include "boredmesh.labels" $context | nindent 4 }}
description: BoredMesh nodes that use spare capacity and give way to other pods.
value: -100
preemptionPolicy: Never
{{- end }}
