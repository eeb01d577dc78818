{{- if .Values.gateway.enabled }}
{{- $context := dict "root" . "component" "gateway" }}
{{- $gateway := .Values.gateway -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "boredmesh.metadata" $context | nindent 2 }}
  {{- with $gateway.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $gateway.service.type }}
  selector:
    {{- include "boredmesh.selector" $context | nindent 4 }}
  ports:
    - {name: http, port: {{ int $gateway.service.port }}, targetPort: http}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "boredmesh.metadata" $context | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "boredmesh.selector" $context | nindent 6 }}
  serviceName: {{ include "boredmesh.name" . }}-gateway
  # API keys and their usage are on the pod's volume, so a second replica would not know them.
  replicas: 1
  volumeClaimTemplates:
    {{- include "boredmesh.volumeClaim" $context | nindent 4 }}
  template:
    metadata:
      {{- include "boredmesh.podMetadata" $context | nindent 6 }}
    spec:
      {{- include "boredmesh.pod" $context | nindent 6 }}
      containers:
        - name: gateway
          {{- include "boredmesh.container" $context | nindent 10 }}
          args:
            - serve
            - --listen
            - 0.0.0.0:7777
            {{- if $gateway.ipv6 }}
            - --listen
            - "[::]:7777"
            {{- end }}
            - --key-file
            - /run/bored/api-key
            # A persistent identity lets nodes reuse their KV caches after the gateway restarts.
            - --as
            - gateway
          {{- include "boredmesh.environment" $context | nindent 10 }}
          ports:
            - {name: http, containerPort: 7777}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: api-key, mountPath: /run/bored, readOnly: true}
          {{- with $gateway.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
          {{- end }}
          # /health needs no API key, and succeeds whatever the state of the mesh.
          startupProbe:
            httpGet: {path: /health, port: http}
            timeoutSeconds: 5
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: {path: /health, port: http}
            timeoutSeconds: 5
            periodSeconds: 10
            failureThreshold: 6
      volumes:
        - name: api-key
          secret:
            secretName: {{ quote $gateway.apiKeySecret.name }}
            # 0440 in octal.
            defaultMode: 288
            items:
              - {key: {{ quote $gateway.apiKeySecret.key }}, path: api-key}
        {{- if $gateway.extraVolumes }}
        {{- include "boredmesh.extraVolumes" $context | nindent 8 }}
        {{- end }}
{{- end }}
