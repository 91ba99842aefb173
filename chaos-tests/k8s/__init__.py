"""The Kubernetes trial: docs/KUBERNETES.md on a real control plane and kubelet."""
