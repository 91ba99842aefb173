# How a node's kubelet works, and what runs beside it.
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication:
  anonymous:
    enabled: false
  webhook:
    cacheTTL: 2m0s
    enabled: true
  x509:
    clientCAFile: /var/lib/kubelet/pki/ca.crt
clusterDNS:
- 10.32.0.10
clusterDomain: "cluster.local"
evictionHard:
  memory.available: 5%
  nodefs.available: "10%"
cpuManagerReconcilePeriod: 0s
failSwapOn: yes
maxPods: 110
podPidsLimit: -1
rotateCertificates: true # since 1.8
tlsCipherSuites: [TLS_AES_128_GCM_SHA256, TLS_AES_256_GCM_SHA384]
resolvConf: null
staticPodPath:
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  labels: {app: web, tier: 'front end'}
  annotations:
    description: >-
      Two lines that
      are one.
    version: "1.10"
spec:
  replicas: 3
  template:
    spec:
      containers:
      - name: web
        image: registry.example.com/web:1.19@sha256:0123456789abcdef
        args: ["--level", "info", '--name=it''s']
        ports:
        - containerPort: 8080
          protocol: TCP
        resources:
          limits: {cpu: 500m, memory: 128Mi}
        env:
        - name: MODE
          value: "on"
        - name: WHEN
          value: 2024-03-01
      - &side
        name: side
        image: busybox
      terminationGracePeriodSeconds: 30
      umask: 0022
