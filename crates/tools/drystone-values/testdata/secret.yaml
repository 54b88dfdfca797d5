apiVersion: v1
data:
  login: <hidden, 7 bytes>
kind: Secret
metadata:
  annotations:
    kubectl.kubernetes.io/last-applied-configuration: <hidden, 95 bytes>
  creationTimestamp: "2026-12-28T09:48:25Z"
  managedFields:
  - apiVersion: v1
    fieldsType: FieldsV1
    fieldsV1:
      f:data:
        .: {}
        f:login: {}
      f:metadata:
        f:annotations:
          .: {}
          f:kubectl.kubernetes.io/last-applied-configuration: {}
      f:type: {}
    manager: Go-http-client
    operation: Update
    time: "2026-12-28T09:48:25Z"
  name: web
  namespace: default
  uid: bb1c2c8e-a74d-40b4-9396-594b634a0a0e
type: Opaque
