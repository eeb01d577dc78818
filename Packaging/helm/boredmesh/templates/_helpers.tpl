{{/*
The prefix of all object names. With its suffix, a StatefulSet's name must fit in 52 characters.
*/}}
{{- define "boredmesh.name" -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,43}$" .Release.Name) }}
{{- fail "Choose a release name of up to 44 letters, digits and hyphens, starting with a letter." }}
{{- end }}
{{- .Release.Name }}
{{- end }}

{{/*
The templates below take a dictionary: `root` is the chart's context, and `component` is "node" or
"gateway".
*/}}

{{/* The labels that select a component's pods. They cannot change in an upgrade. */}}
{{- define "boredmesh.selector" -}}
app.kubernetes.io/name: {{ .root.Chart.Name }}
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
app.kubernetes.io/component: {{ .component }}
{{- end }}

{{- define "boredmesh.labels" -}}
{{ include "boredmesh.selector" . }}
app.kubernetes.io/managed-by: {{ .root.Release.Service }}
helm.sh/chart: {{ .root.Chart.Name }}-{{ .root.Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "boredmesh.metadata" -}}
name: {{ include "boredmesh.name" .root }}-{{ .component }}
namespace: {{ .root.Release.Namespace | quote }}
labels:
  {{- include "boredmesh.labels" . | nindent 2 }}
{{- end }}

{{- define "boredmesh.podMetadata" -}}
{{- $selector := include "boredmesh.selector" . -}}
labels:
  {{- $selector | nindent 2 }}
  {{- range $name, $value := (get .root.Values .component).podLabels }}
  {{- if hasKey (fromYaml $selector) $name }}
  {{- fail (printf "%s.podLabels must not contain %s, which selects the pods." $.component $name) }}
  {{- end }}
  {{ quote $name }}: {{ quote $value }}
  {{- end }}
{{- with (get .root.Values .component).podAnnotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The fields of a pod's spec that nodes and the gateway share. */}}
{{- define "boredmesh.pod" -}}
{{- $values := get .root.Values .component -}}
automountServiceAccountToken: false
# A Service whose name starts with "bored" would add variables in the program's BORED_ namespace.
enableServiceLinks: false
# After SIGTERM, a node takes up to 3 s to migrate requests, and the gateway 20 s to finish them.
terminationGracePeriodSeconds: 30
securityContext:
  runAsNonRoot: true
  # The image names its user, but runAsNonRoot can only verify a number.
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .root.Values.imagePullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $field := list "nodeSelector" "tolerations" "affinity" }}
{{- with get $values $field }}
{{ $field }}:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- with $values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with $values.topologySpreadConstraints }}
{{- $own := dict "matchLabels" (include "boredmesh.selector" $ | fromYaml) }}
topologySpreadConstraints:
  {{- range . }}
  {{- /* Without a selector, a constraint would count no pods and so have no effect. */}}
  - {{ hasKey . "labelSelector" | ternary . (merge (dict "labelSelector" $own) .) | toJson }}
  {{- end }}
{{- end }}
initContainers:
  # Applying fsGroup makes files group-readable, and the program refuses a key that is. Some storage
  # drivers apply it at every mount, whatever fsGroupChangePolicy says. The volume's root belongs to
  # another user, so the data is in a subdirectory.
  - name: permissions
    {{- include "boredmesh.container" . | nindent 4 }}
    command: [sh, -c, "mkdir -p /data/bored && chmod -R go= /data/bored"]
    volumeMounts:
      - {name: data, mountPath: /data}
{{- end }}

{{/* The fields that all containers share. */}}
{{- define "boredmesh.container" -}}
image: {{ quote .root.Values.image }}
imagePullPolicy: {{ .root.Values.imagePullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
resources:
  {{- toYaml (get .root.Values .component).resources | nindent 2 }}
{{- end }}

{{/*
A component's environment, which also applies to probes and to commands run with `kubectl exec`.
It ends with the `env` list, so that the caller can add to it.
*/}}
{{- define "boredmesh.environment" -}}
{{- $values := get .root.Values .component -}}
{{- $prefix := include "boredmesh.name" .root -}}
{{- $nodes := printf "%s-node.%s.svc:7777" $prefix .root.Release.Namespace -}}
{{- with $values.envSecrets -}}
envFrom:
  {{- range . }}
  - secretRef: {name: {{ quote . }}}
  {{- end }}
{{ end -}}
env:
  - {name: BORED_DATA, value: /data/bored}
  - name: BORED_JOIN
    valueFrom:
      secretKeyRef:
        name: {{ quote $values.inviteSecret.name }}
        key: {{ quote $values.inviteSecret.key }}
  - {name: BORED_PEERS, value: {{ prepend .root.Values.peers $nodes | join "," | quote }}}
  - {name: BORED_NO_LOCAL_DISCOVERY, value: "1"}
  {{- range $name, $value := $values.env }}
  {{- include "boredmesh.checkVariable" (dict "name" $name "component" $.component) }}
  {{- /* toJson writes a large number without an exponent. */}}
  - name: {{ quote $name }}
    value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
  {{- end }}
{{- end }}

{{/* Fails if `name` is a variable that must not be in the values of `component`. */}}
{{- define "boredmesh.checkVariable" -}}
{{- $remedies := dict
  "BORED_JOIN" "Put the invite code in the Secret that inviteSecret names."
  "BORED_KEY" "Put the API key in the Secret that gateway.apiKeySecret names."
  "BORED_KEY_FILE" "Put the API key in the Secret that gateway.apiKeySecret names."
  "HF_TOKEN" "Put it in a Secret, and list that in envSecrets."
  "BORED_PEERS" "Use the value peers."
  "BORED_RUN" "Use the value node.run."
}}
{{- range list "AS" "DATA" "LISTEN" "NODE_NAME" "NO_LOCAL_DISCOVERY" "NO_PORT_MAPPING" }}
{{- $_ := set $remedies (print "BORED_" .) "The chart sets this option itself." }}
{{- end }}
{{- with get $remedies .name }}
{{- fail (printf "%s.env must not contain %s. %s" $.component $.name .) }}
{{- end }}
{{- end }}

{{/* The entries that a component's values add to its pod's `volumes`. */}}
{{- define "boredmesh.extraVolumes" -}}
{{- $values := get .root.Values .component }}
{{- range $values.extraVolumes }}
{{- if or (eq .name "data") (and (eq .name "api-key") (eq $.component "gateway")) }}
{{- fail (printf "%s.extraVolumes must not use the chart's name %s." $.component .name) }}
{{- end }}
{{- end }}
{{- toYaml $values.extraVolumes }}
{{- end }}

{{- define "boredmesh.volumeClaim" -}}
{{- $storage := (get .root.Values .component).storage -}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata: {name: data}
  spec:
    accessModes: [ReadWriteOnce]
    {{- with $storage.className }}
    storageClassName: {{ quote . }}
    {{- end }}
    resources:
      requests: {storage: {{ quote $storage.size }}}
{{- end }}

{{/*
The probe of a node. Exit code 1 means that the mesh lacks layers of a model, which restarting this
node would not fix.
*/}}
{{- define "boredmesh.nodeProbe" -}}
exec:
  command: [sh, -c, "bored health --here > /dev/null || [ $? = 1 ]"]
timeoutSeconds: 20
{{- end }}
