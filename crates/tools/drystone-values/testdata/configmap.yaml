apiVersion: v1
binaryData:
  blob: AP8=
data:
  crlf: "a\r\nb"
  empty: ""
  indented: |2+
      größe
    b

  "on": "yes"
  url: postgres://web:<hidden, 7 bytes>@db/shop
kind: ConfigMap
metadata:
  creationTimestamp: "2026-12-28T09:48:25Z"
  managedFields:
  - apiVersion: v1
    fieldsType: FieldsV1
    fieldsV1:
      f:binaryData:
        .: {}
        f:blob: {}
      f:data:
        .: {}
        f:crlf: {}
        f:empty: {}
        f:indented: {}
        f:on: {}
        f:url: {}
    manager: Go-http-client
    operation: Update
    time: "2026-12-28T09:48:25Z"
  name: web
  namespace: default
  uid: a4f5953a-8965-4206-9d11-7dc4c7e5e4ac
