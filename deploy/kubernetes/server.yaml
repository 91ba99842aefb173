# The Unum replicas. They need the Secret unum-authority; see docs/operate/KUBERNETES.md.

# Stable DNS names for the pods. Readiness requires a quorum, so the names must resolve before the pods are ready.
apiVersion: v1
kind: Service
metadata:
  name: unum-replicas
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: unum
  ports:
    - {name: grpc, port: 7400, targetPort: grpc}
    - {name: peer, port: 7402, targetPort: peer}
---
# The address for clients and agents.
apiVersion: v1
kind: Service
metadata:
  name: unum
spec:
  selector:
    app.kubernetes.io/name: unum
  ports:
    - {name: grpc, port: 7400, targetPort: grpc}
    - {name: http, port: 7401, targetPort: http}
    - {name: mysql, port: 7406, targetPort: mysql}
---
# The address for the console and stale reads without a quorum, when no pod is ready.
apiVersion: v1
kind: Service
metadata:
  name: unum-any
spec:
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: unum
  ports:
    - {name: grpc, port: 7400, targetPort: grpc}
    - {name: http, port: 7401, targetPort: http}
    - {name: mysql, port: 7406, targetPort: mysql}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: unum
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: unum
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: unum
data:
  # Longer timeouts than the defaults, because pods share CPUs and may run in different zones.
  unumd.toml: |
    [raft]
    heartbeat_interval_ms = 400
    election_timeout_min_ms = 1000
    election_timeout_max_ms = 2000
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: unum
spec:
  serviceName: unum-replicas
  replicas: 3
  # No pod becomes ready alone, so they must start together.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: unum
  template:
    metadata:
      labels:
        app.kubernetes.io/name: unum
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: unum
      containers:
        - name: unumd
          image: unum:0.6.0
          command: [unumd, serve]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: DOMAIN
              value: unum-replicas.$(POD_NAMESPACE).svc
            - name: UNUMD_CONFIG
              value: /etc/unum/config/unumd.toml
            - name: UNUMD_WATCH_CONFIG
              value: "true"
            - name: UNUMD_ID
              value: auto
            - name: UNUMD_DATA_DIR
              value: /var/lib/unum
            - name: UNUMD_AUTHORITY
              value: /etc/unum/authority
            - name: UNUMD_CERT_HOSTS
              value: "localhost,127.0.0.1,\
                unum,unum.$(POD_NAMESPACE),unum.$(POD_NAMESPACE).svc,unum.$(POD_NAMESPACE).svc.cluster.local,\
                unum-any,unum-any.$(POD_NAMESPACE),unum-any.$(POD_NAMESPACE).svc,unum-any.$(POD_NAMESPACE).svc.cluster.local"
            - name: UNUMD_LISTEN
              value: 0.0.0.0:7400
            - name: UNUMD_HTTP_LISTEN
              value: 0.0.0.0:7401
            - name: UNUMD_ADVERTISE
              value: $(POD_NAME).$(DOMAIN):7402
            # These two list the first three pods at every scale.
            - name: UNUMD_INITIAL_CLUSTER
              value: 1=unum-0.$(DOMAIN):7402,2=unum-1.$(DOMAIN):7402,3=unum-2.$(DOMAIN):7402
            - name: UNUMD_JOIN
              value: unum-0.$(DOMAIN):7400,unum-1.$(DOMAIN):7400,unum-2.$(DOMAIN):7400
          ports:
            - {name: grpc, containerPort: 7400}
            - {name: http, containerPort: 7401}
            - {name: peer, containerPort: 7402}
            - {name: mysql, containerPort: 7406}
          # A replica does not serve HTTP while it loads its data, or waits for a quorum to give it an ID.
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 5
            failureThreshold: 720
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 2
          # Keeps serving until the Service has stopped sending new connections.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          resources:
            requests: {cpu: "1", memory: 4Gi}
            # The catalog quota is one eighth of this.
            limits: {memory: 4Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/unum}
            - {name: authority, mountPath: /etc/unum/authority, readOnly: true}
            - {name: config, mountPath: /etc/unum/config, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: authority
          secret: {secretName: unum-authority, defaultMode: 0440}
        - name: config
          configMap: {name: unum}
        # Holds the replica's private keys.
        - name: tmp
          emptyDir: {medium: Memory}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
