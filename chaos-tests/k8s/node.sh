#!/usr/bin/env bash
# Runs a one-node Kubernetes cluster and a PostgreSQL server, inside the container that cluster.py starts.
# Exits if one of them does.
set -euo pipefail
ip=10.200.0.1 pods=10.201.0.0/24 services=10.96.0.0/16 pki=/etc/kubernetes/pki
[ "${container-}" = systemd-nspawn ] || { echo "run this script only through cluster.py" >&2 && exit 1; }

start() { "$@" >"/work/logs/$1.log" 2>&1 & }

# The namespace has no link to the host. The default route exists only so that Service addresses are routable.
ip link set lo up
ip link add eth0 type veth peer name unused
ip address add $ip/24 dev eth0
ip link set eth0 up
ip link set unused up
ip route add default dev eth0
echo "127.0.0.1 localhost node" >/etc/hosts
# Like a workstation, the node cannot resolve the names of pods.
echo "nameserver 127.0.0.1" >/etc/resolv.conf
ln -sf /dev/null /dev/kmsg

# The kubelet insists on these host-wide kernel settings. /proc/sys stays read-only, and plain files stand in for them.
[ ! -w /proc/sys/kernel/panic ]
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    file=$(mktemp)
    echo "${setting#*=}" >"$file"
    mount --bind "$file" "/proc/sys/${setting%=*}"
done
# These belong to the network namespace.
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,rw /proc/sys/net
mount --make-rshared /

for phase in "certs all --service-cidr=$services" "kubeconfig super-admin"; do
    # shellcheck disable=SC2086
    kubeadm init phase $phase --apiserver-advertise-address=$ip --kubernetes-version="$(kubeadm version -o short)"
done
start etcd --data-dir=/run/etcd
start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=$ip --service-cluster-ip-range=$services \
    --allow-privileged --client-ca-file=$pki/ca.crt --tls-cert-file=$pki/apiserver.crt --tls-private-key-file=$pki/apiserver.key \
    --service-account-issuer=trial --service-account-key-file=$pki/sa.pub --service-account-signing-key-file=$pki/sa.key \
    --kubelet-preferred-address-types=InternalIP

mkdir -p /etc/containerd /etc/cni/net.d
cat >/etc/containerd/config.toml <<EOF
version = 2
[plugins."io.containerd.grpc.v1.cri"]
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
sandbox_image = "docker.io/library/pause:latest"
cni.bin_dir = "/usr/lib/cni"
EOF
cat >/etc/cni/net.d/pods.conf <<EOF
{"cniVersion": "0.4.0", "name": "pods", "type": "ptp",
 "ipam": {"type": "host-local", "subnet": "$pods", "routes": [{"dst": "0.0.0.0/0"}]}}
EOF
start containerd
until ctr version && kubectl get --raw=/readyz; do sleep 1; done >/dev/null 2>&1
for image in /work/images/*.tar; do
    ctr --namespace k8s.io images import "$image"
    rm "$image"
done

start kube-controller-manager --kubeconfig="$KUBECONFIG" --leader-elect=false --root-ca-file=$pki/ca.crt \
    --service-account-private-key-file=$pki/sa.key
start kube-scheduler --kubeconfig="$KUBECONFIG" --leader-elect=false
start kube-proxy --kubeconfig="$KUBECONFIG" --cluster-cidr=$pods --conntrack-max-per-core=0 \
    --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0 --oom-score-adj=0
cat >/etc/Corefile <<EOF
. {
    bind $ip
    kubernetes cluster.local {
        kubeconfig $KUBECONFIG kubernetes-super-admin@kubernetes
    }
}
EOF
start coredns -conf /etc/Corefile
cat >/etc/kubelet.yaml <<EOF
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupDriver: cgroupfs
cgroupsPerQOS: false
clusterDNS: [$ip]
clusterDomain: cluster.local
enforceNodeAllocatable: []
evictionHard: {memory.available: "0%"}
failSwapOn: false
imageGCHighThresholdPercent: 100
localStorageCapacityIsolation: false
oomScoreAdj: 0
protectKernelDefaults: true
syncFrequency: 10s
EOF
start kubelet --kubeconfig="$KUBECONFIG" --config=/etc/kubelet.yaml --node-ip=$ip

echo "host all all $pods scram-sha-256" | tee -a /etc/postgresql/*/main/pg_hba.conf
pg_conftool set listen_addresses '*'
pg_conftool set port 5432
pg_conftool set shared_preload_libraries pg_stat_statements
service postgresql start

until kubectl get serviceaccount default && kubectl wait --for=condition=Ready node/node; do sleep 1; done >/dev/null 2>&1
for number in 0 1 2 3; do
    mkdir "/work/volumes/$number"
    cat <<EOF
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume-$number}
spec:
  capacity: {storage: 20Gi}
  accessModes: [ReadWriteOnce]
  local: {path: /work/volumes/$number}
  nodeAffinity: {required: {nodeSelectorTerms: [matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]]}}
EOF
done | kubectl apply -f -
kubectl create service clusterip postgres --tcp=5432
kubectl apply -f - <<EOF
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: postgres, labels: {kubernetes.io/service-name: postgres}}
addressType: IPv4
ports: [{name: "5432", port: 5432}]
endpoints: [addresses: [$ip]]
EOF
touch /work/ready
wait -n
