# A program that uses the SDK. Each pod is the node web/POD_NAME. It needs the Secret unum-web; see
# docs/operate/KUBERNETES.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: unum-example
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: unum-example
  template:
    metadata:
      labels:
        app.kubernetes.io/name: unum-example
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10004
        runAsGroup: 10004
        fsGroup: 10004
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: web
          image: unum-example
          imagePullPolicy: IfNotPresent
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # Python uses the HTTP port. A Rust program uses unum:7400.
            - name: UNUM_ENDPOINTS
              value: unum:7401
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
      volumes:
        - name: certs
          secret: {secretName: unum-web, defaultMode: 0440}
