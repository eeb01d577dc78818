{{- $context := dict "root" . "component" "node" }}
{{- $name := printf "%s-node" (include "boredmesh.name" .) }}
{{- $node := .Values.node }}
{{- $isStateful := eq $node.kind "StatefulSet" }}
{{- if and $isStateful $node.hostPath }}
{{- fail "node.hostPath needs node.kind=DaemonSet. A StatefulSet uses node.storage." }}
{{- end }}
{{- if and $node.lowPriority $node.priorityClassName }}
{{- fail "node.priorityClassName needs node.lowPriority=false." }}
{{- end }}
{{- /* `helm upgrade --reuse-values` omits the values that the installed chart did not have. */}}
{{- $budget := $node.podDisruptionBudget | default dict }}
{{- if and $budget.enabled (not $isStateful) }}
{{- fail "node.podDisruptionBudget needs node.kind=StatefulSet. Drains skip a DaemonSet." }}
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
  {{- with $node.updateStrategy }}
  updateStrategy:
    type: {{ .type }}
    {{- if eq .type "RollingUpdate" }}
    rollingUpdate:
      maxUnavailable: {{ dig "rollingUpdate" "maxUnavailable" 1 . | toJson }}
      {{- if $isStateful }}
      # If Kubernetes set this default, Helm could not remove it in a change to OnDelete.
      partition: 0
      {{- end }}
    {{- else }}
    rollingUpdate: null
    {{- end }}
  {{- end }}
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
          {{- with $node.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
          {{- end }}
          startupProbe:
            {{- include "boredmesh.nodeProbe" . | nindent 12 }}
            periodSeconds: 5
            failureThreshold: 60
          livenessProbe:
            {{- include "boredmesh.nodeProbe" . | nindent 12 }}
            periodSeconds: 30
            failureThreshold: 4
      {{- if or (not $isStateful) $node.extraVolumes }}
      volumes:
        {{- if not $isStateful }}
        - name: data
          {{- if $node.hostPath }}
          hostPath: {path: {{ quote $node.hostPath }}, type: Directory}
          {{- else }}
          emptyDir: {}
          {{- end }}
        {{- end }}
        {{- if $node.extraVolumes }}
        {{- include "boredmesh.extraVolumes" $context | nindent 8 }}
        {{- end }}
      {{- end }}
{{- if $budget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "boredmesh.metadata" $context | nindent 2 }}
spec:
  maxUnavailable: {{ toJson $budget.maxUnavailable }}
  selector:
    matchLabels:
      {{- include "boredmesh.selector" $context | nindent 6 }}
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
