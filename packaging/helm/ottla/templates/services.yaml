# The address that clients begin with.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ottla.name" . }}
  labels: {{- include "ottla.labels" . | nindent 4 }}
spec:
  selector: {{- include "ottla.labels" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: http, port: 8080, targetPort: http}
    - {name: schemas, port: 8081, targetPort: schemas}
---
# A host name for each node.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ottla.name" . }}-nodes
  labels: {{- include "ottla.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Nodes become ready only after they have reached each other.
  publishNotReadyAddresses: true
  selector: {{- include "ottla.labels" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: controller, port: 9093, targetPort: controller}
