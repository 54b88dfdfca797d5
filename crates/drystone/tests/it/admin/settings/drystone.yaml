initial-auth-file: auth.yaml
