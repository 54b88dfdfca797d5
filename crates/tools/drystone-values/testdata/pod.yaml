apiVersion: v1
kind: Pod
metadata:
  creationTimestamp: "2026-12-28T09:48:25Z"
  generation: 1
  managedFields:
  - apiVersion: v1
    fieldsType: FieldsV1
    fieldsV1:
      f:spec:
        f:automountServiceAccountToken: {}
        f:containers:
          k:{"name":"web"}:
            .: {}
            f:args: {}
            f:env:
              .: {}
              k:{"name":"API_TOKEN"}:
                .: {}
                f:name: {}
                f:valueFrom:
                  .: {}
                  f:secretKeyRef: {}
              k:{"name":"DB_PASSWORD"}:
                .: {}
                f:name: {}
                f:value: {}
            f:image: {}
            f:imagePullPolicy: {}
            f:name: {}
            f:readinessProbe:
              .: {}
              f:failureThreshold: {}
              f:httpGet:
                .: {}
                f:path: {}
                f:port: {}
                f:scheme: {}
              f:periodSeconds: {}
              f:successThreshold: {}
              f:timeoutSeconds: {}
            f:resources:
              .: {}
              f:limits:
                .: {}
                f:cpu: {}
                f:memory: {}
              f:requests:
                .: {}
                f:cpu: {}
                f:memory: {}
            f:terminationMessagePath: {}
            f:terminationMessagePolicy: {}
        f:dnsPolicy: {}
        f:enableServiceLinks: {}
        f:restartPolicy: {}
        f:schedulerName: {}
        f:securityContext:
          .: {}
          f:runAsUser: {}
        f:terminationGracePeriodSeconds: {}
        f:volumes:
          .: {}
          k:{"name":"cache"}:
            .: {}
            f:emptyDir: {}
            f:name: {}
          k:{"name":"login"}:
            .: {}
            f:name: {}
            f:secret:
              .: {}
              f:defaultMode: {}
              f:secretName: {}
    manager: Go-http-client
    operation: Update
    time: "2026-12-28T09:48:25Z"
  name: web
  namespace: default
  uid: eea0924d-9590-4b56-809c-42c3995998c1
spec:
  automountServiceAccountToken: false
  containers:
  - args:
    - --port
    - "80"
    - |
      echo one
      echo two
    - ""
    env:
    - name: DB_PASSWORD
      value: <hidden, 7 bytes>
    - name: API_TOKEN
      valueFrom:
        secretKeyRef:
          key: login
          name: web
    image: nginx:1.29
    imagePullPolicy: IfNotPresent
    name: web
    readinessProbe:
      failureThreshold: 3
      httpGet:
        path: /
        port: http
        scheme: HTTP
      periodSeconds: 10
      successThreshold: 1
      timeoutSeconds: 1
    resources:
      limits:
        cpu: "1"
        memory: 64Mi
      requests:
        cpu: "1"
        memory: 64Mi
    terminationMessagePath: /dev/termination-log
    terminationMessagePolicy: File
  dnsPolicy: ClusterFirst
  enableServiceLinks: true
  preemptionPolicy: PreemptLowerPriority
  priority: 0
  restartPolicy: Always
  schedulerName: default-scheduler
  securityContext:
    runAsUser: 0
  serviceAccount: default
  serviceAccountName: default
  terminationGracePeriodSeconds: 30
  tolerations:
  - effect: NoExecute
    key: node.kubernetes.io/not-ready
    operator: Exists
    tolerationSeconds: 300
  - effect: NoExecute
    key: node.kubernetes.io/unreachable
    operator: Exists
    tolerationSeconds: 300
  volumes:
  - emptyDir: {}
    name: cache
  - name: login
    secret:
      defaultMode: 420
      secretName: web
status:
  phase: Pending
  qosClass: Guaranteed
