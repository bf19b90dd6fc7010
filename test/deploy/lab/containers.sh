# Images, and a Kubernetes node. The lab reaches no registry, so it builds the images of others from their programs.

# The default format has no health check.
export BUILDAH_FORMAT=docker PODMAN_IGNORE_CGROUPSV1_WARNING=1
base_image=$(awk '/^FROM/ { print $2; exit }' /clone/deploy/container/Containerfile)

# The image store of containerd takes the place of the registry.
docker() {
  case $1 in
    push) podman save "$2" | ctr --namespace k8s.io images import - ;;
    build) podman build --pull=never --network host "${@:2}" ;;
    *) podman "$@" ;;
  esac
}
crictl() { [ "$1" = pull ] && ctr --namespace k8s.io images list --quiet | grep -Fx "$2"; }

import_base_image() { tar -C /roots/base -c . | podman import --change 'ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin' - $base_image; }

# Usage: publish NAME CONTEXT INSTRUCTION...
publish() { printf '%s\n' "${@:3}" | docker build --tag "$1" --file - "$2" && docker push "$1"; }

# Starts containerd with the images that kubeadm expects, and a kubelet that waits for kubeadm.
start_node() {
  local setting file images name
  # These belong to the lab's own network namespace.
  mount --bind /proc/sys/net /proc/sys/net && mount -o remount,bind,rw /proc/sys/net || return
  # The kubelet demands these global settings. It gets private files, and the kernel's stay as they are.
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1; do
    file=$(mktemp -p /run) && echo ${setting#*=} > $file && mount --bind $file /proc/sys/${setting%=*} || return
  done
  containerd &> /var/log/containerd.log &
  eventually ctr version || return
  images=$(kubeadm config images list --kubernetes-version "$(kubeadm version --output short)")
  publish localhost/pause:1 /usr/bin 'FROM scratch' 'COPY catatonit /' 'ENTRYPOINT ["/catatonit", "-P"]' || return
  publish "$(grep /etcd: <<< "$images")" /opt/etcd "FROM $base_image" 'COPY etcd /usr/local/bin/' || return
  for name in kube-apiserver kube-controller-manager kube-scheduler; do
    publish "$(grep /$name: <<< "$images")" /opt/kubernetes "FROM $base_image" "COPY $name /usr/local/bin/" || return
  done
  run_kubelet &> /var/log/kubelet.log &
}

run_kubelet() {
  # Opening the pipe that replaces the kernel's log would block without a writer.
  exec 9<> /dev/kmsg
  eventually '[ -s /var/lib/kubelet/config.yaml ]' &&
    exec kubelet --config /var/lib/kubelet/config.yaml --kubeconfig /etc/kubernetes/kubelet.conf --node-ip 10.0.0.254
}

# Completes the ClusterConfiguration in kubeadm.yaml. Without a version, kubeadm would look for the latest on the internet.
adapt_kubeadm_config() {
  printf 'kubernetesVersion: %s\n---\n' "$(kubeadm version --output short)" | cat - /clone/test/deploy/lab/kubeadm.yaml >> kubeadm.yaml
}

# Resolves the host names that the service synod-peers publishes, as CoreDNS would.
serve_pod_names() {
  local name='{.hostname}.synod-peers.default.svc'
  local format="{range .items[*].endpoints[?(@.conditions.ready==true)]}{.addresses[0]} $name.cluster.local $name{'\n'}{end}"
  touch /run/pods
  dnsmasq --keep-in-foreground --no-resolv --local=/#/ --addn-hosts /run/pods &
  while sleep 2; do
    kubectl get endpointslices --selector kubernetes.io/service-name=synod-peers --output jsonpath="$format" > /run/pods.new &&
      mv /run/pods.new /run/pods && kill -HUP $!
  done
}

add_volume() {
  mkdir -p /var/lib/volumes/$1 && kubectl create --filename - << END
apiVersion: v1
kind: PersistentVolume
metadata: { name: $1 }
spec:
  capacity: { storage: 10Gi }
  accessModes: [ReadWriteOnce]
  local: { path: /var/lib/volumes/$1 }
  nodeAffinity: { required: { nodeSelectorTerms: [matchExpressions: [{ key: kubernetes.io/hostname, operator: Exists }]] } }
END
}
