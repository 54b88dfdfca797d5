# Three members inside a cluster of Kubernetes, for applications that want a store of their own.
# Replace IMAGE. The size is fixed: deploy/helm/drystone scales, and has backup and monitoring.
#
# Certificates come from two secrets with the keys tls.crt, tls.key and ca.crt, as cert-manager
# writes them. Each needs the names drystone-{0,1,2}.drystone-peers.NAMESPACE.svc (the one for
# clients also drystone-client.NAMESPACE.svc), and both client and server use.
# Renewed files are read without a restart.
apiVersion: v1
kind: Service
metadata:
  name: drystone-peers
  labels: {app.kubernetes.io/name: drystone}
spec:
  clusterIP: None
  # Members find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: drystone}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
    # Scrape it in a job with "drystone" in its name, which the alerts in deploy/monitoring select.
    - {name: metrics, port: 2381}
---
apiVersion: v1
kind: Service
metadata:
  name: drystone-client
  labels: {app.kubernetes.io/name: drystone}
spec:
  selector: {app.kubernetes.io/name: drystone}
  ports:
    - {name: client, port: 2379}
---
# One member may be away at a time: two of three are the quorum.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: drystone
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: drystone}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: drystone
  labels: {app.kubernetes.io/name: drystone}
spec:
  serviceName: drystone-peers
  replicas: 3
  # A new cluster needs a majority before anyone is ready.
  podManagementPolicy: Parallel
  # Cluster DNS serves a replaced pod's old address for up to 30 s. Restart the next pod only after that.
  minReadySeconds: 35
  selector:
    matchLabels: {app.kubernetes.io/name: drystone}
  template:
    metadata:
      labels: {app.kubernetes.io/name: drystone}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: drystone}
      containers:
        - name: drystone
          image: IMAGE
          imagePullPolicy: IfNotPresent
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: ETCDCTL_ENDPOINTS, value: "https://$(POD).drystone-peers.$(NAMESPACE).svc:2379"}
            - {name: ETCDCTL_CACERT, value: /etc/drystone/client/ca.crt}
            - {name: ETCDCTL_CERT, value: /etc/drystone/client/tls.crt}
            - {name: ETCDCTL_KEY, value: /etc/drystone/client/tls.key}
          args:
            - --name=$(POD)
            - --data-dir=/var/lib/drystone/data
            - --listen-client-urls=https://0.0.0.0:2379
            - --advertise-client-urls=https://$(POD).drystone-peers.$(NAMESPACE).svc:2379
            - --listen-peer-urls=https://0.0.0.0:2380
            - --initial-advertise-peer-urls=https://$(POD).drystone-peers.$(NAMESPACE).svc:2380
            - "--initial-cluster=\
              drystone-0=https://drystone-0.drystone-peers.$(NAMESPACE).svc:2380,\
              drystone-1=https://drystone-1.drystone-peers.$(NAMESPACE).svc:2380,\
              drystone-2=https://drystone-2.drystone-peers.$(NAMESPACE).svc:2380"
            - --initial-cluster-token=$(NAMESPACE)-drystone
            # A pod whose volume was lost comes back as a new member without a human.
            - --auto-join=true
            - --auto-compaction-retention=1h
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --cert-file=/etc/drystone/client/tls.crt
            - --key-file=/etc/drystone/client/tls.key
            - --trusted-ca-file=/etc/drystone/client/ca.crt
            - --client-cert-auth=true
            - --peer-cert-file=/etc/drystone/peer/tls.crt
            - --peer-key-file=/etc/drystone/peer/tls.key
            - --peer-trusted-ca-file=/etc/drystone/peer/ca.crt
            - --peer-client-cert-auth=true
            # The same CA may sign the certificates of clients. All pods share one peer certificate.
            - --peer-cert-allowed-hostname=drystone-0.drystone-peers.$(NAMESPACE).svc
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 100m, memory: 256Mi}
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 15
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 15
            failureThreshold: 8
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 15
          volumeMounts:
            - {name: data, mountPath: /var/lib/drystone}
            # For the temporary files of `drystone ctl diff` and `revert`.
            - {name: tmp, mountPath: /tmp}
            - {name: client-certificates, mountPath: /etc/drystone/client, readOnly: true}
            - {name: peer-certificates, mountPath: /etc/drystone/peer, readOnly: true}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: client-certificates
          secret: {secretName: drystone-client-tls}
        - name: peer-certificates
          secret: {secretName: drystone-peer-tls}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
