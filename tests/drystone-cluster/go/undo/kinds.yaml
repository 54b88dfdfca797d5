# An object of each kind that the control plane does not create itself. The default name is "web".
- kind: Pod
  spec:
    automountServiceAccountToken: false
    securityContext: {runAsUser: 0}
    containers:
    - name: web
      image: nginx:1.29
      args: [--port, "80", "echo one\necho two\n", ""]
      env:
      - {name: DB_PASSWORD, value: hunter2}
      - {name: API_TOKEN, valueFrom: {secretKeyRef: {name: web, key: login}}}
      resources: {limits: {cpu: "1", memory: 64Mi}}
      readinessProbe: {httpGet: {port: http}}
    volumes: [{name: cache, emptyDir: {}}, {name: login, secret: {secretName: web}}]
- kind: ConfigMap
  data: {"on": "yes", empty: "", indented: "  größe\nb\n\n", crlf: "a\r\nb", url: "postgres://web:hunter2@db/shop"}
  binaryData: {blob: AP8=}
- kind: Secret
  metadata:
    name: web
    annotations:
      kubectl.kubernetes.io/last-applied-configuration: |
        {"apiVersion":"v1","kind":"Secret","metadata":{"name":"web"},"stringData":{"login":"hunter2"}}
  stringData: {login: hunter2}
- kind: PodTemplate
  template: &template
    metadata: {labels: {app: web}}
    spec: {containers: &containers [{name: web, image: nginx}]}
- {kind: Deployment, spec: &workload {selector: &selector {matchLabels: {app: web}}, template: *template}}
- {kind: DaemonSet, spec: *workload}
- {kind: StatefulSet, spec: *workload}
- {kind: ReplicationController, spec: {replicas: 0, template: *template}}
- {kind: ControllerRevision, revision: 0, data: {spec: {list: [1.5, [true]]}}}
- {kind: Job, spec: &job {template: {spec: {restartPolicy: Never, containers: *containers}}}}
- {kind: CronJob, spec: {schedule: "*/5 * * * *", jobTemplate: {spec: *job}}}
- {kind: HorizontalPodAutoscaler, spec: {maxReplicas: 3, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}}}
- {kind: PodDisruptionBudget, spec: {maxUnavailable: 0, selector: *selector}}
- {kind: PriorityClass, value: -5}
- {kind: RuntimeClass, handler: runc}
- {kind: Node, spec: {taints: [{key: a, effect: NoSchedule}]}}
- {kind: Event, involvedObject: {kind: Pod, namespace: default, name: web}, message: "a: b # c"}
- {kind: Lease, spec: {holderIdentity: web, renewTime: "2026-01-02T03:04:05.000678Z"}}
- {kind: LimitRange, spec: {limits: [{type: PersistentVolumeClaim, max: {storage: 1Ti}}]}}
- {kind: ResourceQuota, spec: {hard: {count/others.example.com: "5"}}}

- {kind: Service, spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}}
- {kind: Endpoints, subsets: [{addresses: [{ip: 192.0.2.1}], ports: [{port: 80}]}]}
- {kind: EndpointSlice, addressType: IPv4, endpoints: [{addresses: [192.0.2.1], conditions: {ready: false}}]}
- kind: Ingress
  spec: {rules: [{http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}
- {kind: IngressClass, spec: {controller: example.com/web}}
- {kind: NetworkPolicy, spec: {podSelector: {}, ingress: [{}]}}

- {kind: PersistentVolume, spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, hostPath: {path: /srv}}}
- {kind: PersistentVolumeClaim, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
- {kind: StorageClass, provisioner: example.com/disk}
- {kind: CSIDriver, spec: {attachRequired: false}}
- {kind: CSINode, spec: {drivers: [{name: web, nodeID: web}]}}
- {kind: CSIStorageCapacity, storageClassName: web, capacity: 1Ti}
- {kind: VolumeAttachment, spec: {attacher: web, nodeName: web, source: {persistentVolumeName: web}}}
- {kind: VolumeAttributesClass, driverName: web, parameters: {iops: "100"}}

- {kind: DeviceClass, spec: {config: [{opaque: {driver: example.com, parameters: {a: 1}}}]}}
- {kind: ResourceClaim, spec: &claim {devices: {requests: [{name: a, exactly: {deviceClassName: web}}]}}}
- {kind: ResourceClaimTemplate, spec: {spec: *claim}}
- kind: ResourceSlice
  spec:
    driver: example.com
    nodeName: web
    pool: {name: web, resourceSliceCount: 1}
    devices: [{name: a, attributes: {index: {int: 0}}}]

- {kind: Role, rules: &rules [{apiGroups: [""], resources: [pods], verbs: ["*"]}]}
- {kind: ClusterRole, rules: *rules}
- {kind: RoleBinding, roleRef: {kind: Role, name: web}, subjects: [{kind: User, name: web}]}
- {kind: ClusterRoleBinding, roleRef: {kind: ClusterRole, name: web}}
- {kind: CertificateSigningRequest, spec: {signerName: example.com/web, usages: [client auth]}}

# These match no request.
- kind: ValidatingWebhookConfiguration
  webhooks: &webhooks
  - name: web.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: {service: {namespace: default, name: web}}
    rules: &nothing [{operations: [CREATE], apiGroups: [example.com], apiVersions: [v1], resources: [others]}]
- {kind: MutatingWebhookConfiguration, webhooks: *webhooks}
- {kind: ValidatingAdmissionPolicy, spec: {matchConstraints: {resourceRules: *nothing}, validations: [{expression: "true"}]}}
- {kind: ValidatingAdmissionPolicyBinding, spec: {policyName: web, validationActions: [Deny]}}

- kind: CustomResourceDefinition
  metadata: {name: widgets.example.com}
  spec:
    group: example.com
    scope: Namespaced
    names: {kind: Widget, plural: widgets}
    versions:
    - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {size: {type: number}}}}}
- {kind: Widget, apiVersion: example.com/v1, size: 1.5}
