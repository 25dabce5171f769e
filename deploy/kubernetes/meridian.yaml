# Generated from deploy/helm/meridian by "make chart-update". Do not edit.
---
# Source: meridian/templates/guards.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: meridian
  labels:
    app.kubernetes.io/name: meridian
    app.kubernetes.io/instance: meridian
    app.kubernetes.io/version: "0.1.0"
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: meridian
      app.kubernetes.io/instance: meridian
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: peers}]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: meridian
              app.kubernetes.io/instance: meridian
    - ports: [{port: clients}]
    - ports: [{port: metrics}]

---
# Source: meridian/templates/guards.yaml
# Allows only one pod eviction at a time, across all regions.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: meridian
  labels:
    app.kubernetes.io/name: meridian
    app.kubernetes.io/instance: meridian
    app.kubernetes.io/version: "0.1.0"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: meridian
      app.kubernetes.io/instance: meridian

---
# Source: meridian/templates/services.yaml
# Routes clients to any ready node.
apiVersion: v1
kind: Service
metadata:
  name: meridian
  labels:
    app.kubernetes.io/name: meridian
    app.kubernetes.io/instance: meridian
    app.kubernetes.io/version: "0.1.0"
spec:
  selector:
    app.kubernetes.io/name: meridian
    app.kubernetes.io/instance: meridian
  ports:
    - {name: https, port: 7001, targetPort: clients, appProtocol: https}

---
# Source: meridian/templates/services.yaml
# Gives each node a DNS name for its peers, even before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: meridian-nodes
  labels:
    app.kubernetes.io/name: meridian
    app.kubernetes.io/instance: meridian
    app.kubernetes.io/version: "0.1.0"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: meridian
    app.kubernetes.io/instance: meridian
  ports:
    - {name: peers, port: 7101, targetPort: peers}
    - {name: metrics, port: 9101, targetPort: metrics}

---
# Source: meridian/templates/nodes.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: meridian-eu
  labels:
    app.kubernetes.io/name: meridian
    app.kubernetes.io/instance: meridian
    app.kubernetes.io/version: "0.1.0"
spec:
  serviceName: meridian-nodes
  replicas: 1
  ordinals:
    start: 1
  podManagementPolicy: Parallel
  # Rolling updates would restart all regions at once. Restart one pod at a time instead; see
  # docs/operate/deployment.md.
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels:
      app.kubernetes.io/name: meridian
      app.kubernetes.io/instance: meridian
      meridian/region: "eu"
  template:
    metadata:
      labels:
        app.kubernetes.io/name: meridian
        app.kubernetes.io/instance: meridian
        app.kubernetes.io/version: "0.1.0"
        meridian/region: "eu"
    spec:
      automountServiceAccountToken: false
      # The node transfers leadership and agents before it stops.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: meridian
              app.kubernetes.io/instance: meridian
      containers:
        - name: node
          image: "meridian:0.1.0"
          imagePullPolicy: IfNotPresent
          env:
            - name: MERIDIAN_NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: MERIDIAN_CLUSTER
              value: "meridian"
            - name: MERIDIAN_REGION
              value: "eu"
            - name: MERIDIAN_ROUND_TRIP_MS
              value: "250"
            - name: MERIDIAN_CA
              value: /certs/ca.pem
            - name: MERIDIAN_CERT
              value: /certs/node-$(MERIDIAN_NODE_ID).pem
            - name: MERIDIAN_KEY
              value: /certs/node-$(MERIDIAN_NODE_ID).key
          ports:
            - {name: clients, containerPort: 7001}
            - {name: peers, containerPort: 7101}
            - {name: metrics, containerPort: 9101}
          # The node replays its log at startup, which can be slow after a crash.
          startupProbe:
            httpGet: {path: /healthz, port: metrics, scheme: HTTPS}
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: {path: /healthz, port: metrics, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 1Gi
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: certs, mountPath: /certs, readOnly: true}
      volumes:
        # Holds only this region's certificates. Renewals arrive without a restart.
        - name: certs
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: meridian-node-1
                  items:
                    - {key: tls.crt, path: node-1.pem}
                    - {key: tls.key, path: node-1.key}
                    - {key: ca.crt, path: ca.pem}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 20Gi

---
# Source: meridian/templates/nodes.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: meridian-us
  labels:
    app.kubernetes.io/name: meridian
    app.kubernetes.io/instance: meridian
    app.kubernetes.io/version: "0.1.0"
spec:
  serviceName: meridian-nodes
  replicas: 1
  ordinals:
    start: 2
  podManagementPolicy: Parallel
  # Rolling updates would restart all regions at once. Restart one pod at a time instead; see
  # docs/operate/deployment.md.
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels:
      app.kubernetes.io/name: meridian
      app.kubernetes.io/instance: meridian
      meridian/region: "us"
  template:
    metadata:
      labels:
        app.kubernetes.io/name: meridian
        app.kubernetes.io/instance: meridian
        app.kubernetes.io/version: "0.1.0"
        meridian/region: "us"
    spec:
      automountServiceAccountToken: false
      # The node transfers leadership and agents before it stops.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: meridian
              app.kubernetes.io/instance: meridian
      containers:
        - name: node
          image: "meridian:0.1.0"
          imagePullPolicy: IfNotPresent
          env:
            - name: MERIDIAN_NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: MERIDIAN_CLUSTER
              value: "meridian"
            - name: MERIDIAN_REGION
              value: "us"
            - name: MERIDIAN_ROUND_TRIP_MS
              value: "250"
            - name: MERIDIAN_CA
              value: /certs/ca.pem
            - name: MERIDIAN_CERT
              value: /certs/node-$(MERIDIAN_NODE_ID).pem
            - name: MERIDIAN_KEY
              value: /certs/node-$(MERIDIAN_NODE_ID).key
          ports:
            - {name: clients, containerPort: 7001}
            - {name: peers, containerPort: 7101}
            - {name: metrics, containerPort: 9101}
          # The node replays its log at startup, which can be slow after a crash.
          startupProbe:
            httpGet: {path: /healthz, port: metrics, scheme: HTTPS}
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: {path: /healthz, port: metrics, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 1Gi
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: certs, mountPath: /certs, readOnly: true}
      volumes:
        # Holds only this region's certificates. Renewals arrive without a restart.
        - name: certs
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: meridian-node-2
                  items:
                    - {key: tls.crt, path: node-2.pem}
                    - {key: tls.key, path: node-2.key}
                    - {key: ca.crt, path: ca.pem}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 20Gi

---
# Source: meridian/templates/nodes.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: meridian-ap
  labels:
    app.kubernetes.io/name: meridian
    app.kubernetes.io/instance: meridian
    app.kubernetes.io/version: "0.1.0"
spec:
  serviceName: meridian-nodes
  replicas: 1
  ordinals:
    start: 3
  podManagementPolicy: Parallel
  # Rolling updates would restart all regions at once. Restart one pod at a time instead; see
  # docs/operate/deployment.md.
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels:
      app.kubernetes.io/name: meridian
      app.kubernetes.io/instance: meridian
      meridian/region: "ap"
  template:
    metadata:
      labels:
        app.kubernetes.io/name: meridian
        app.kubernetes.io/instance: meridian
        app.kubernetes.io/version: "0.1.0"
        meridian/region: "ap"
    spec:
      automountServiceAccountToken: false
      # The node transfers leadership and agents before it stops.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: meridian
              app.kubernetes.io/instance: meridian
      containers:
        - name: node
          image: "meridian:0.1.0"
          imagePullPolicy: IfNotPresent
          env:
            - name: MERIDIAN_NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: MERIDIAN_CLUSTER
              value: "meridian"
            - name: MERIDIAN_REGION
              value: "ap"
            - name: MERIDIAN_ROUND_TRIP_MS
              value: "250"
            - name: MERIDIAN_CA
              value: /certs/ca.pem
            - name: MERIDIAN_CERT
              value: /certs/node-$(MERIDIAN_NODE_ID).pem
            - name: MERIDIAN_KEY
              value: /certs/node-$(MERIDIAN_NODE_ID).key
          ports:
            - {name: clients, containerPort: 7001}
            - {name: peers, containerPort: 7101}
            - {name: metrics, containerPort: 9101}
          # The node replays its log at startup, which can be slow after a crash.
          startupProbe:
            httpGet: {path: /healthz, port: metrics, scheme: HTTPS}
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: {path: /healthz, port: metrics, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 1Gi
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: certs, mountPath: /certs, readOnly: true}
      volumes:
        # Holds only this region's certificates. Renewals arrive without a restart.
        - name: certs
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: meridian-node-3
                  items:
                    - {key: tls.crt, path: node-3.pem}
                    - {key: tls.key, path: node-3.key}
                    - {key: ca.crt, path: ca.pem}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 20Gi
