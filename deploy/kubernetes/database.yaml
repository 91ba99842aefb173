# An agent that monitors databases over the network. It needs the Secrets unum-databases and unum-database-passwords;
# see docs/operate/KUBERNETES.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: unum-databases
data:
  # One [[node]] for each server; see docs/databases/SOURCES.md. The file names the nodes, so they outlive the agent's
  # pod.
  agent.toml: |
    state_dir = "/var/lib/unum-agent"

    [[node]]
    type = "postgres"
    id = "main"

    [[node.source]]
    kind = "postgres"
    url = "postgres://unum@postgres:5432/postgres"
    password = { file = "/etc/unum/passwords/main" }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: unum-databases
spec:
  # A node has one publisher at a time.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels:
      app.kubernetes.io/name: unum-databases
  template:
    metadata:
      labels:
        app.kubernetes.io/name: unum-databases
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        # Not the DaemonSet's user, which could read the passwords through /proc.
        runAsUser: 10003
        runAsGroup: 10003
        fsGroup: 10003
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: agent
          image: unum:0.6.0
          command: [unum, agent, --config=/etc/unum/config/agent.toml]
          env:
            - name: UNUM_ENDPOINTS
              value: unum:7400
            - name: UNUM_CERTS
              value: /etc/unum/certs
          resources:
            requests: {cpu: 20m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: certs, mountPath: /etc/unum/certs, readOnly: true}
            - {name: config, mountPath: /etc/unum/config, readOnly: true}
            - {name: passwords, mountPath: /etc/unum/passwords, readOnly: true}
            - {name: state, mountPath: /var/lib/unum-agent}
      volumes:
        - name: certs
          secret: {secretName: unum-databases, defaultMode: 0440}
        - name: config
          configMap: {name: unum-databases}
        - name: passwords
          secret: {secretName: unum-database-passwords, defaultMode: 0440}
        - name: state
          emptyDir: {}
