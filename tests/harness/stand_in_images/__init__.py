"""Stand-ins for the images that the tests on kind pull from Docker Hub, for machines without a registry.

They are made as root from Debian's packages and the pinned Go modules, and kept in the cache.
The list below says how they differ from the originals. Keep it complete.

In place of each of these, the tests have:

* `kindest/node:v1.37.0`: Debian 13 with kind's own files. Kubernetes 1.37.4 with kubeadm, etcd, containerd
  and the CNI plugins are built from source. runc is Debian's. The versions of the last three differ from
  kind's.
* a node that needs cgroup v2: `failCgroupV1: false` for the kubelet. systemd gets
  `systemd.unified_cgroup_hierarchy=0` and `SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1`.
* containerd's configuration: `restrict_oom_score_adj = true`, if root cannot lower an OOM score.
* the images of the control plane and kube-proxy: one binary each. kube-proxy's is on Debian 13, with legacy
  iptables and kmod.
* kindnet: a static CNI configuration, static routes, a masquerade rule and the empty ConfigMap `no-kindnet`.
  A node's pod range follows from its address. NetworkPolicies have no effect.
* the storage provisioner: kind's fallback, a StorageClass for `kubernetes.io/host-path`.
* CoreDNS, the CNI plugin `portmap`, crictl, fuse-overlayfs, and the tools for NFS, iSCSI and ext4: nothing.
  CoreDNS's pods stay in `ImagePullBackOff`, and `hostPort` has no effect.
* `registry.k8s.io/pause`: a test program, which the node already has.
* `python:3.15-slim-trixie`: Debian 13 with conda-forge's Python 3.15. It trusts the host's certificate
  authorities.
* the released kind and kubectl: kind 0.33.0 built from source, and the node's kubectl.
"""
