# What kubeadm needs in the lab, in addition to a ClusterConfiguration.
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: { advertiseAddress: 10.0.0.254 }
nodeRegistration: { taints: [] }
# The lab has no registry, no init system, and no images of kube-proxy and CoreDNS.
skipPhases: [preflight, addon]
timeouts: { controlPlaneComponentHealthCheck: 8m, kubernetesAPICall: 5m }
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
cgroupsPerQOS: false
enforceNodeAllocatable: [none]
failSwapOn: false
protectKernelDefaults: true
oomScoreAdj: 0
makeIPTablesUtilChains: false
imageGCHighThresholdPercent: 100
evictionHard: { nodefs.available: 0% }
clusterDNS: [10.0.0.254]
