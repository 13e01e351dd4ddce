{{- $host := printf "$(POD_NAME).%s" (include "ottla.domain" .) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "ottla.name" . }}
  labels: {{- include "ottla.labels" . | nindent 4 }}
spec:
  serviceName: {{ include "ottla.name" . }}-nodes
  replicas: {{ .Values.replicas }}
  # No node becomes ready alone.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .Values.minReadySeconds }}
  selector:
    matchLabels: {{- include "ottla.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "ottla.labels" . | nindent 8 }}
        {{- range $name, $value := .Values.podLabels }}
        {{ quote $name }}: {{ quote $value }}
        {{- end }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      serviceAccountName: {{ include "ottla.serviceAccount" . }}
      # Workload identity does not use the token for the Kubernetes API.
      automountServiceAccountToken: false
      # A node takes up to 5 s to hand over its partitions, and 30 s for the requests in progress.
      terminationGracePeriodSeconds: 45
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "ottla.labels" . | nindent 20 }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      volumes: {{ toJson .Values.volumes }}
      containers:
        - name: ottla
          image: {{ required "set image to an image that was built from packaging/Containerfile" .Values.image | quote }}
          args:
            - server
            - --log-format=json
            - --http=0.0.0.0:8080
            - --set=node.id=$(POD_INDEX)
            - --set=log.dirs=/data
            - --set=controller.quorum.voters={{ include "ottla.voters" . }}
            - --set=listeners=PLAINTEXT://:9092,CONTROLLER://:9093
            - --set=advertised.listeners=PLAINTEXT://{{ $host }}:9092,CONTROLLER://{{ $host }}:9093
            - --set=ottla.schema.registry.listeners=http://0.0.0.0:8081
            {{- range $key, $value := .Values.config }}
            {{- /* As JSON, a large number has no exponent. */}}
            - {{ printf "--set=%s=%s" $key (kindIs "string" $value | ternary $value (toJson $value)) | quote }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_INDEX
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            {{- range .Values.env }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: controller, containerPort: 9093}
            - {name: http, containerPort: 8080}
            - {name: schemas, containerPort: 8081}
          # It also answers while the node recovers its logs or waits for other nodes.
          livenessProbe:
            httpGet: {path: /health/live, port: http}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /health/ready, port: http}
            timeoutSeconds: 5
            periodSeconds: 5
          resources: {{ toJson .Values.resources }}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- range .Values.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
