#!/bin/bash
# Creates the kind cluster "drystone" for `cargo xtask kubelet`, and writes its kubeconfig to the file $1.
set -euo pipefail
export KUBECONFIG=${1:?usage: kind.sh KUBECONFIG}

kind create cluster --name drystone --wait 5m --config - <<END
apiVersion: kind.x-k8s.io/v1alpha4
kind: Cluster
networking: {ipFamily: dual}
nodes: [{role: control-plane}, {role: worker}, {role: worker}, {role: worker}]
END

# kubeadm may turn off the DNS cache for the cluster's own names. The restart scenarios need it.
kubectl -n kube-system get configmap coredns -o json |
    jq '.data.Corefile |= gsub(" *disable (success|denial) .*\n"; "")' | kubectl replace -f -
kubectl -n kube-system rollout restart deployment coredns
kubectl -n kube-system rollout status deployment coredns --timeout 5m
