# An agent on every Kubernetes node, published as host/NODE_NAME. It needs the Secret unum-agent; see
# docs/operate/KUBERNETES.md.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: unum-agent
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: unum-agent
  template:
    metadata:
      labels:
        app.kubernetes.io/name: unum-agent
    spec:
      automountServiceAccountToken: false
      # Without these, the agent would report the pod's interfaces and processes instead of the node's.
      hostNetwork: true
      hostPID: true
      dnsPolicy: ClusterFirstWithHostNet
      tolerations:
        - operator: Exists
      securityContext:
        runAsNonRoot: true
        # Not the replicas' user: with hostPID, that user could read their files, including the CA, through /proc.
        runAsUser: 10002
        runAsGroup: 10002
        fsGroup: 10002
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: agent
          image: unum:0.6.0
          command: [unum, agent]
          args: [--node-type=host, --id=$(NODE_NAME), --ip=$(NODE_IP), --whole-host]
          env:
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - name: NODE_IP
              valueFrom: {fieldRef: {fieldPath: status.hostIP}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: UNUM_ENDPOINTS
              value: unum.$(POD_NAMESPACE).svc:7400
            - name: UNUM_CERTS
              value: /etc/unum/certs
            - name: UNUM_STATE_DIR
              value: /var/lib/unum-agent
          resources:
            requests: {cpu: 20m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: certs, mountPath: /etc/unum/certs, readOnly: true}
            - {name: state, mountPath: /var/lib/unum-agent}
      volumes:
        - name: certs
          secret: {secretName: unum-agent, defaultMode: 0440}
        - name: state
          emptyDir: {}
