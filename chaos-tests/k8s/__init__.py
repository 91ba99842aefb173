"""The Kubernetes trial: docs/operate/KUBERNETES.md on a real control plane and kubelet."""
