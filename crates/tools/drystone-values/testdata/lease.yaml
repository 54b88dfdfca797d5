apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  creationTimestamp: "2026-12-28T09:48:25Z"
  managedFields:
  - apiVersion: coordination.k8s.io/v1
    fieldsType: FieldsV1
    fieldsV1:
      f:spec:
        f:holderIdentity: {}
        f:renewTime: {}
    manager: Go-http-client
    operation: Update
    time: "2026-12-28T09:48:25Z"
  name: web
  namespace: default
  uid: 2942bd78-8ac2-43cd-886b-22494c7b202d
spec:
  holderIdentity: web
  renewTime: "2026-01-02T03:04:05.000678Z"
