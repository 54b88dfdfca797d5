# A member beside a control plane, with kubeadm's paths and certificates, for those who write
# /etc/kubernetes/manifests/etcd.yaml themselves. `kubeadm upgrade` overwrites that file: where
# kubeadm manages etcd, set the image in its configuration instead (docs/start/kubernetes.md).
#
# Replace IMAGE, and NODE and ADDRESS by this node's. MEMBERS is the same on all nodes, and has
# NODE=https://ADDRESS:2380 for each, with commas. A node that lists only itself founds its own cluster.
apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
  annotations:
    # `kubeadm join` finds the members by this.
    kubeadm.kubernetes.io/etcd.advertise-client-urls: https://ADDRESS:2379
  labels:
    component: etcd
    tier: control-plane
spec:
  hostNetwork: true
  priorityClassName: system-node-critical
  securityContext:
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: etcd
      image: IMAGE
      imagePullPolicy: IfNotPresent
      command:
        - /usr/bin/drystone
        - --name=NODE
        - --data-dir=/var/lib/etcd
        - --listen-client-urls=https://127.0.0.1:2379,https://ADDRESS:2379
        - --advertise-client-urls=https://ADDRESS:2379
        - --listen-peer-urls=https://ADDRESS:2380
        - --initial-advertise-peer-urls=https://ADDRESS:2380
        - --initial-cluster=MEMBERS
        - --listen-metrics-urls=http://127.0.0.1:2381
        - --cert-file=/etc/kubernetes/pki/etcd/server.crt
        - --key-file=/etc/kubernetes/pki/etcd/server.key
        - --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --client-cert-auth=true
        - --peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt
        - --peer-key-file=/etc/kubernetes/pki/etcd/peer.key
        - --peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --peer-client-cert-auth=true
        - --watch-progress-notify-interval=5s
      resources:
        requests:
          cpu: 100m
          memory: 256Mi
      # The files of kubeadm and the data belong to root on the node.
      securityContext:
        runAsUser: 0
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
      startupProbe:
        httpGet: {host: 127.0.0.1, path: /livez, port: 2381, scheme: HTTP}
        initialDelaySeconds: 10
        periodSeconds: 10
        timeoutSeconds: 15
        failureThreshold: 24
      livenessProbe:
        httpGet: {host: 127.0.0.1, path: /livez, port: 2381, scheme: HTTP}
        periodSeconds: 10
        timeoutSeconds: 15
        failureThreshold: 8
      readinessProbe:
        httpGet: {host: 127.0.0.1, path: /readyz, port: 2381, scheme: HTTP}
        periodSeconds: 1
        timeoutSeconds: 15
        failureThreshold: 3
      volumeMounts:
        - name: data
          mountPath: /var/lib/etcd
        - name: certificates
          mountPath: /etc/kubernetes/pki/etcd
          readOnly: true
        # For the temporary files of `drystone ctl diff` and `revert`.
        - name: tmp
          mountPath: /tmp
  volumes:
    - name: tmp
      emptyDir: {}
    - name: data
      hostPath:
        path: /var/lib/etcd
        type: DirectoryOrCreate
    - name: certificates
      hostPath:
        path: /etc/kubernetes/pki/etcd
        type: DirectoryOrCreate
