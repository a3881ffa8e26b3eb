# Runs once inside the node's file system, when all files are in place.
set -eu

# Units for the hardware and the consoles of a machine must not start in a container.
units=/usr/lib/systemd/system
for wanted in /etc/systemd/system/*.wants "$units"/basic.target.wants "$units"/local-fs.target.wants \
    "$units"/multi-user.target.wants; do
    rm -rf "$wanted"
done
rm -f "$units"/sysinit.target.wants/systemd-tmpfiles-setup.service
find "$units"/sockets.target.wants \( -name '*udev*' -o -name '*initctl*' \) -delete
# The kernel's log and its binary formats belong to the host.
echo ReadKMsg=no >>/etc/systemd/journald.conf
systemctl --quiet mask systemd-binfmt.service
systemctl --quiet enable containerd.service kubelet.service pod-network.service undo-mount-hacks.service

mkdir -p /etc/kubernetes/manifests
sed -i 's|^KUBELET_EXTRA_ARGS=|&--config-dir=/etc/kubelet.conf.d |' /etc/default/kubelet

# kind's configuration of containerd names this file as the template for containers.
ctr oci spec >/tmp/spec.json
jq 'del(.process.rlimits) | .hooks.createContainer += [{path: "/kind/bin/mount-product-files.sh"}]' \
    /tmp/spec.json >/etc/containerd/cri-base.json

# A node unpacks each image on first use, with the snapshotter that suits its host.
containerd --log-level=fatal &
timeout 60 sh -c 'until ctr version >/dev/null 2>&1; do sleep 0.2; done'
for archive in /images/*.tar; do
    ctr --namespace=k8s.io images import --local --no-unpack --label=io.cri-containerd.pinned=pinned "$archive"
done
kill $!
wait
rm -rf /images /run/containerd /run/nri /tmp/spec.json
