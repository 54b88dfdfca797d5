users:
  root: {password: 0123}
  app: {roles: app}
  cron: {roles: [backup]}
roles:
  app:
    read: ""
    write: [/app/]
  backup:
    privileges: [snapshot]
tenants:
  shop: {quota: 1MiB, password: secret}
