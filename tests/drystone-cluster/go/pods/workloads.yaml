# Workloads as production clusters have them. `spec` is that of the pod, with these abbreviations:
#   $APP, $NS  the workload's name and namespace
#   $SUM       a checksum of 64 digits, another one each time
#   env        NAME=VALUE, separated by white space; a value may be field:PATH, limit:RESOURCE or secret:NAME/KEY
#   mounts     PATH=KIND:NAME, where KIND is config, secret, empty, host, claim or token
#   ports      NAME=PORT
#   size       the requests of CPU and memory, then their limits
#   probes     PORT/PATH, PORT or a command: for the startup, readiness and liveness probes
sidecars:
  - &istio-init
    name: istio-init
    image: docker.io/istio/proxyv2:1.27.3
    args: [istio-iptables, -p, "15001", -z, "15006", -u, "1337", -m, REDIRECT, -i, "*", -b, "*", -d, "15090,15021,15020", --log_output_level=default:info]
    size: 100m 128Mi 2 1Gi
    securityContext: {capabilities: {add: [NET_ADMIN, NET_RAW], drop: [ALL]}, runAsUser: 0, runAsNonRoot: false}
  - &istio
    name: istio-proxy
    image: docker.io/istio/proxyv2:1.27.3
    args: [proxy, sidecar, --domain, $(POD_NAMESPACE).svc.cluster.local, --proxyLogLevel=warning, --proxyComponentLogLevel=misc:error]
    ports: http-envoy-prom=15090
    size: 100m 128Mi 2 1Gi
    readinessProbe: {httpGet: {path: /healthz/ready, port: 15021}, periodSeconds: 15, failureThreshold: 4}
    securityContext: &locked {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}, readOnlyRootFilesystem: true, runAsNonRoot: true, runAsUser: 1337}
    env: >
      PILOT_CERT_PROVIDER=istiod CA_ADDR=istiod.istio-system.svc:15012 POD_NAME=field:metadata.name POD_NAMESPACE=field:metadata.namespace
      INSTANCE_IP=field:status.podIP SERVICE_ACCOUNT=field:spec.serviceAccountName ISTIO_CPU_LIMIT=limit:cpu GOMEMLIMIT=limit:memory
      PROXY_CONFIG={"holdApplicationUntilProxyStarts":true} ISTIO_META_CLUSTER_ID=prod-eu-1 ISTIO_META_INTERCEPTION_MODE=REDIRECT
      ISTIO_META_WORKLOAD_NAME=$APP ISTIO_META_OWNER=kubernetes://apis/apps/v1/namespaces/$NS/deployments/$APP TRUST_DOMAIN=cluster.local
    mounts: /etc/istio/proxy=empty:istio-envoy /var/lib/istio/data=empty:istio-data /var/run/secrets/istio=config:istio-ca-root-cert /var/run/secrets/tokens=token:istio-ca
  - &linkerd
    name: linkerd-proxy
    image: cr.l5d.io/linkerd/proxy:edge-25.10.4
    ports: linkerd-proxy=4143 linkerd-admin=4191
    probes: 4191/ready
    size: 50m 32Mi 1 250Mi
    lifecycle: {postStart: {exec: {command: [/usr/lib/linkerd/linkerd-await, --timeout=2m, --port=4191]}}}
    env: >
      _pod_name=field:metadata.name _pod_ns=field:metadata.namespace LINKERD2_PROXY_LOG=warn,linkerd=info,hickory=error
      LINKERD2_PROXY_DESTINATION_SVC_ADDR=linkerd-dst-headless.linkerd.svc.cluster.local.:8086 LINKERD2_PROXY_POLICY_WORKLOAD=$(_pod_ns):$(_pod_name)
      LINKERD2_PROXY_POLICY_CLUSTER_NETWORKS=10.0.0.0/8,100.64.0.0/10,172.16.0.0/12 LINKERD2_PROXY_INBOUND_CONNECT_TIMEOUT=100ms
      LINKERD2_PROXY_OUTBOUND_LISTEN_ADDR=127.0.0.1:4140 LINKERD2_PROXY_INBOUND_IPS=field:status.podIPs LINKERD2_PROXY_INBOUND_ACCEPT_KEEPALIVE=10000ms
      LINKERD2_PROXY_INBOUND_PORTS_DISABLE_PROTOCOL_DETECTION=25,587,3306,4444,5432,6379,9300,11211
      LINKERD2_PROXY_IDENTITY_LOCAL_NAME=$APP.$NS.serviceaccount.identity.linkerd.cluster.local
    mounts: /var/run/linkerd/identity/end-entity=empty:linkerd-identity-end-entity /var/run/secrets/tokens=token:linkerd-identity
  - &logs
    name: fluent-bit
    image: cr.fluentbit.io/fluent/fluent-bit:4.1.1
    size: 20m 48Mi 200m 128Mi
    ports: log-metrics=2020
    probes: 2020/api/v1/health
    env: LOKI_HOST=loki-gateway.observability.svc LOKI_TENANT=$NS LOG_PARSER=json FLUSH_SECONDS=5 POD_UID=field:metadata.uid LOKI_PASSWORD=secret:loki-writer/password
    mounts: /fluent-bit/etc=config:$APP-fluent-bit /var/log/app=empty:logs
  - &vault
    name: vault-agent
    image: hashicorp/vault:1.20.4
    command: [/bin/sh, -ec, "echo ${VAULT_CONFIG?} | base64 -d > /home/vault/config.json && vault agent -config=/home/vault/config.json"]
    size: 250m 64Mi 500m 128Mi
    securityContext: *locked
    env: VAULT_ADDR=https://vault.security.example.com:8200 VAULT_ROLE=$NS-$APP VAULT_LOG_LEVEL=info VAULT_LOG_FORMAT=standard VAULT_CONFIG=secret:$APP-vault/config HOST_IP=field:status.hostIP
    mounts: /home/vault=empty:home-sidecar /vault/secrets=empty:vault-secrets /vault/tls=secret:vault-ca
  - &otel
    name: otc-container
    image: otel/opentelemetry-collector-contrib:0.138.0
    args: [--config=env:OTEL_CONFIG, --feature-gates=+receiver.otlp.resourceMetadata]
    ports: otlp-grpc=4317 otlp-http=4318 otel-metrics=8888
    size: 40m 96Mi 400m 256Mi
    env: >
      OTEL_CONFIG=secret:otel-sidecar/config OTEL_RESOURCE_ATTRIBUTES_POD_NAME=field:metadata.name OTEL_RESOURCE_ATTRIBUTES_NODE_NAME=field:spec.nodeName
      OTEL_RESOURCE_ATTRIBUTES=k8s.deployment.name=$APP,k8s.namespace.name=$NS,k8s.pod.name=$(OTEL_RESOURCE_ATTRIBUTES_POD_NAME),deployment.environment=production
  - &sql-proxy
    name: cloud-sql-proxy
    image: gcr.io/cloud-sql-connectors/cloud-sql-proxy:2.18.2
    args: [--structured-logs, --auto-iam-authn, --private-ip, --health-check, --max-sigterm-delay=30s, "example-prod:europe-west4:$APP"]
    probes: 9090/readiness
    size: 100m 64Mi 1 256Mi
    securityContext: *locked
placements:
  - &apart {podAntiAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app.kubernetes.io/name: $APP}}}}]}}
  - &alone
    podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: topology.kubernetes.io/zone, labelSelector: {matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [$APP]}]}}]}
    nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: node.kubernetes.io/instance-type, operator: In, values: [i4i.2xlarge, i4i.4xlarge, r7gd.4xlarge]}]}]}}
  - &zones [{maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app.kubernetes.io/name: $APP}}}]
  - &spot [{key: karpenter.sh/capacity-type, value: spot, effect: NoSchedule}]
  - &gpu [{key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}]
  - &everywhere [{operator: Exists}]
workloads:
  - kind: Deployment
    name: storefront-web
    namespace: retail-shop
    annotations: {sidecar.istio.io/status: '{"initContainers":["istio-init"],"containers":["istio-proxy"],"volumes":["istio-envoy","istio-data"],"revision":"default"}', checksum/nginx: $SUM}
    spec:
      topologySpreadConstraints: *zones
      initContainers: [*istio-init]
      containers:
        - name: nginx
          image: nginxinc/nginx-unprivileged:1.29.2-alpine
          ports: http=8080 status=8081
          probes: 8081/stub_status
          size: 200m 128Mi 1 256Mi
          lifecycle: {preStop: {exec: {command: [/bin/sh, -c, "sleep 10; nginx -s quit"]}}}
          env: NGINX_ENTRYPOINT_WORKER_PROCESSES_AUTOTUNE=1 UPSTREAM=catalogue.$NS.svc:9000 CDN_ORIGIN=https://static.shop.example.com CSP_REPORT_URI=/_/csp GZIP_LEVEL=5
          mounts: /etc/nginx/templates=config:$APP-templates /var/cache/nginx=empty:cache /etc/nginx/tls=secret:wildcard-shop
        - *istio
  - kind: Deployment
    name: checkout-api
    namespace: payments-prod
    annotations: {prometheus.io/scrape: "true", prometheus.io/path: /actuator/prometheus, checksum/config: $SUM, checksum/secrets: $SUM}
    spec:
      affinity: *apart
      initContainers: [*istio-init]
      containers:
        - name: service
          image: registry.example.com/$NS/$APP@sha256:$SUM
          ports: http=8080 management=8090
          probes: 8090/actuator/health/readiness
          size: "2 3Gi 4 3Gi"
          env: >
            JAVA_TOOL_OPTIONS=-XX:MaxRAMPercentage=70 SPRING_PROFILES_ACTIVE=prod,eu,psd2 SPRING_DATASOURCE_URL=jdbc:postgresql://ledger-rw.$NS:5432/orders?sslmode=verify-full
            SPRING_DATASOURCE_PASSWORD=secret:$APP-db/password SPRING_DATASOURCE_HIKARI_MAXIMUMPOOLSIZE=24 SPRING_KAFKA_BOOTSTRAP_SERVERS=events-bootstrap.streaming:9093
            ACQUIRER_API_KEY=secret:acquirer/key ACQUIRER_TIMEOUT=PT4S FRAUD_SCORE_THRESHOLD=0.87 THREEDS_RETURN_URL=https://pay.example.com/3ds/return
            RESILIENCE4J_CIRCUITBREAKER_SLIDINGWINDOWSIZE=50 IDEMPOTENCY_TTL=24h SERVER_SHUTDOWN=graceful LOGGING_LEVEL_ORG_HIBERNATE=WARN
          mounts: /config=config:$APP /truststore=secret:corporate-truststore /tmp=empty:tmp
        - *istio
  - kind: Deployment
    name: customer-portal
    namespace: accounts-team
    annotations: {linkerd.io/inject: enabled, linkerd.io/trust-root-sha256: $SUM, config.linkerd.io/skip-outbound-ports: "5432,6379"}
    spec:
      affinity: *apart
      initContainers: [{name: assets, image: "registry.example.com/$APP:2026.48.1", command: [cp, -R, /app/public/., /assets], mounts: /assets=empty:assets}]
      containers:
        - name: puma
          image: registry.example.com/$APP:2026.48.1
          command: [bundle, exec, puma, -C, config/puma.rb]
          ports: http=3000
          probes: 3000/up
          size: 750m 1536Mi 2 2Gi
          env: >
            RAILS_ENV=production RAILS_MAX_THREADS=5 WEB_CONCURRENCY=3 RAILS_LOG_TO_STDOUT=true MALLOC_ARENA_MAX=2 RUBY_YJIT_ENABLE=1 SECRET_KEY_BASE=secret:rails/secret-key-base
            DATABASE_URL=secret:rails/database-url SIDEKIQ_REDIS_URL=redis://jobs.$NS:6379/2 SMTP_ADDRESS=email-smtp.eu-west-1.amazonaws.com DEFAULT_LOCALE=en-GB
            ACTIVE_STORAGE_BUCKET=example-$NS-uploads SENTRY_RELEASE=$SUM
          mounts: /app/public=empty:assets /app/tmp=empty:tmp
        - *linkerd
  - kind: Deployment
    name: graphql-gateway
    namespace: edge-services
    annotations: {instrumentation.opentelemetry.io/inject-nodejs: "true", kubectl.kubernetes.io/restartedAt: "2026-11-17T09:41:07+01:00"}
    spec:
      topologySpreadConstraints: *zones
      tolerations: *spot
      containers:
        - name: node
          image: ghcr.io/example/$APP@sha256:$SUM
          args: [node, --enable-source-maps, dist/server.js]
          ports: graphql=4000 metrics=9464
          probes: 4000/.well-known/apollo/server-health
          size: 500m 768Mi 1500m 1Gi
          securityContext: *locked
          env: >
            NODE_ENV=production NODE_OPTIONS=--max-old-space-size=768 UV_THREADPOOL_SIZE=16 APOLLO_GRAPH_REF=$APP@current APOLLO_KEY=secret:apollo/key QUERY_DEPTH_LIMIT=12
            PERSISTED_QUERIES_ONLY=true CORS_ORIGINS=https://www.example.com,https://m.example.com,https://partners.example.net JWKS_URI=https://login.example.com/.well-known/jwks.json
            SUBGRAPH_REVIEWS=http://reviews.content:4002/query SUBGRAPH_STOCK=http://stock.warehouse:4007/graphql FLAGS_SDK_KEY=secret:flags/server-key
          mounts: /app/schema=config:supergraph /var/log/app=empty:logs
        - *otel
        - *logs
  - kind: Deployment
    name: invoice-worker
    namespace: billing-backend
    annotations: {vault.hashicorp.com/agent-inject-status: injected, vault.hashicorp.com/agent-inject-template-db: '{{ with secret "database/creds/$APP" }}postgres://{{ .Data.username }}:{{ .Data.password }}@127.0.0.1/billing{{ end }}'}
    spec:
      terminationGracePeriodSeconds: 600
      tolerations: *spot
      containers:
        - name: celery
          image: europe-docker.pkg.dev/example-prod/billing/$APP:v8.14.2
          command: [celery, -A, billing.tasks, worker, "--queues=invoices,dunning,exports", --concurrency=8, --max-tasks-per-child=200, --without-gossip]
          probes: celery -A billing.tasks inspect ping --timeout 10
          size: 1 2Gi 2 4Gi
          env: >
            DJANGO_SETTINGS_MODULE=billing.settings.production PYTHONUNBUFFERED=1 CELERY_BROKER_URL=secret:broker/url CELERY_TASK_ACKS_LATE=True VAT_SERVICE=https://tax.example.com/v3
            PDF_FONT_DIR=/usr/share/fonts/noto GS_BUCKET_NAME=$NS-documents DUNNING_DAYS=7,14,28 DEFAULT_CURRENCY=EUR
          mounts: /vault/secrets=empty:vault-secrets /templates=config:letter-templates
        - *vault
        - *sql-proxy
  - kind: Deployment
    name: route-planner
    namespace: logistics-core
    annotations: {linkerd.io/inject: enabled, cluster-autoscaler.kubernetes.io/safe-to-evict: "true"}
    spec:
      nodeSelector: {kubernetes.io/arch: arm64}
      containers:
        - name: server
          image: registry.example.com/$NS/$APP@sha256:$SUM
          args: [serve, --grpc-addr=:50051, --graph=/maps/europe.ch, --max-stops=400, --solver-deadline=2500ms, "--traffic-feed=nats://feeds.$NS:4222", --pprof]
          ports: grpc=50051 debug=6060
          readinessProbe: {grpc: {port: 50051}, periodSeconds: 5}
          size: 6 20Gi 8 24Gi
          env: GOMAXPROCS=limit:cpu GOMEMLIMIT=limit:memory GOGC=200 GRPC_GO_LOG_SEVERITY_LEVEL=warning DEPOT_REGION=benelux TOLL_TABLE_VERSION=2026-q4
          mounts: /maps=claim:road-graph
        - *linkerd
        - *otel
  - kind: Deployment
    name: partner-blog
    namespace: marketing-sites
    annotations: {backup.velero.io/backup-volumes: uploads, checksum/php-ini: $SUM}
    spec:
      securityContext: {fsGroup: 33, fsGroupChangePolicy: OnRootMismatch}
      containers:
        - name: php-fpm
          image: wordpress:6.8.3-php8.3-fpm
          ports: fastcgi=9000
          probes: "9000"
          size: 300m 512Mi 1 1Gi
          env: >
            WORDPRESS_DB_HOST=127.0.0.1:3306 WORDPRESS_DB_NAME=wp_partners WORDPRESS_DB_PASSWORD=secret:wp/db WORDPRESS_TABLE_PREFIX=wp7_ WORDPRESS_AUTH_KEY=secret:wp/auth-key
            WORDPRESS_NONCE_SALT=secret:wp/nonce-salt WORDPRESS_CONFIG_EXTRA=define('DISALLOW_FILE_EDIT',true); PHP_OPCACHE_MEMORY_CONSUMPTION=192 PHP_UPLOAD_MAX_FILESIZE=64M
          mounts: /var/www/html/wp-content/uploads=claim:uploads /usr/local/etc/php/conf.d=config:php-ini
        - {name: httpd, image: "httpd:2.4.65", ports: http=80, probes: 80/wp-login.php, size: 50m 64Mi 500m 128Mi, mounts: /usr/local/apache2/conf=config:vhosts /var/log/app=empty:logs}
        - *sql-proxy
        - *logs
  - kind: Deployment
    name: single-sign-on
    namespace: identity-mgmt
    annotations: {reloader.stakater.com/last-reloaded-from: '{"type":"SECRET","name":"$APP-tls","namespace":"$NS","hash":"$SUM","containerRefs":["keycloak"]}'}
    spec:
      affinity: *apart
      containers:
        - name: keycloak
          image: quay.io/keycloak/keycloak:26.4.2
          args: [start, --optimized, --spi-events-listener-jboss-logging-success-level=info]
          ports: https=8443 management=9000 jgroups=7800 jgroups-fd=57800
          probes: 9000/health/ready
          size: 1 1700Mi 3 2Gi
          env: >
            KC_HOSTNAME=https://login.example.com KC_PROXY_HEADERS=xforwarded KC_DB=postgres KC_DB_URL_HOST=realms-rw.$NS KC_DB_USERNAME=secret:realms-app/username
            KC_DB_PASSWORD=secret:realms-app/password KC_DB_POOL_MAX_SIZE=30 KC_CACHE=ispn KC_CACHE_STACK=jdbc-ping KC_CACHE_EMBEDDED_NETWORK_BIND_ADDRESS=field:status.podIP
            KC_HTTPS_CERTIFICATE_FILE=/mnt/certificates/tls.crt KC_HTTPS_CERTIFICATE_KEY_FILE=/mnt/certificates/tls.key KC_FEATURES=token-exchange,passkeys,organization
            KC_METRICS_ENABLED=true KC_HTTP_MAX_QUEUED_REQUESTS=1000 KC_LOG_CONSOLE_OUTPUT=json KC_TRUSTSTORE_PATHS=/var/run/secrets/ldap
          mounts: /mnt/certificates=secret:$APP-tls /opt/keycloak/themes/corporate=config:theme /var/run/secrets/ldap=secret:ldap-ca
        - *vault
  - kind: Deployment
    name: chat-inference
    namespace: model-serving
    annotations: {serving.kserve.io/deploymentMode: RawDeployment, autoscaling.keda.sh/target: "vllm:num_requests_waiting"}
    spec:
      tolerations: *gpu
      nodeSelector: {nvidia.com/gpu.product: NVIDIA-H100-80GB-HBM3}
      initContainers:
        - {name: storage-initializer, image: "kserve/storage-initializer:v0.15.2", args: ["s3://example-models/$APP/$SUM", /mnt/models], size: 1 4Gi 4 8Gi, mounts: /mnt/models=empty:weights /var/run/secrets/eks.amazonaws.com/serviceaccount=token:aws-iam, env: "AWS_ROLE_ARN=arn:aws:iam::111122223333:role/$APP AWS_STS_REGIONAL_ENDPOINTS=regional AWS_DEFAULT_REGION=eu-west-1"}
      containers:
        - name: vllm
          image: vllm/vllm-openai:v0.11.0
          args: [--model=/mnt/models, --tensor-parallel-size=4, --max-model-len=32768, --gpu-memory-utilization=0.92, --enable-prefix-caching, --kv-cache-dtype=fp8, --served-model-name=$APP]
          ports: openai=8000
          probes: 8000/health
          resources: {limits: {cpu: 32, memory: 256Gi, nvidia.com/gpu: 4}}
          env: HF_HUB_OFFLINE=1 VLLM_WORKER_MULTIPROC_METHOD=spawn VLLM_NO_USAGE_STATS=1 VLLM_API_KEY=secret:serving/api-key PYTORCH_CUDA_ALLOC_CONF=expandable_segments:True TRITON_CACHE_DIR=/cache/triton
          mounts: /mnt/models=empty:weights /dev/shm=empty:shm /cache=empty:kernels
        - *otel
  - kind: Deployment
    name: public-ingress
    namespace: traffic-system
    annotations: {prometheus.io/port: "10254", fluentbit.io/parser: k8s-nginx-ingress}
    spec:
      topologySpreadConstraints: *zones
      affinity: *apart
      priorityClassName: system-cluster-critical
      containers:
        - name: controller
          image: registry.k8s.io/ingress-nginx/controller:v1.13.3@sha256:$SUM
          args: [/nginx-ingress-controller, --publish-service=$(POD_NAMESPACE)/$APP, --election-id=$APP-leader, --controller-class=k8s.io/ingress-nginx, --configmap=$(POD_NAMESPACE)/$APP, --validating-webhook=:8443, --validating-webhook-certificate=/usr/local/certificates/cert, --enable-ssl-passthrough]
          ports: http=80 https=443 metrics=10254 webhook=8443
          probes: 10254/healthz
          size: 2 1Gi 4 2Gi
          lifecycle: {preStop: {exec: {command: [/wait-shutdown]}}}
          securityContext: {capabilities: {add: [NET_BIND_SERVICE], drop: [ALL]}, runAsUser: 101, seccompProfile: {type: RuntimeDefault}}
          env: POD_NAME=field:metadata.name POD_NAMESPACE=field:metadata.namespace LD_PRELOAD=/usr/local/lib/libmimalloc.so
          mounts: /usr/local/certificates=secret:$APP-admission /etc/nginx/owasp-modsecurity-crs=config:waf-rules /etc/ingress-controller/geoip=empty:geoip
        - {name: geoipupdate, image: "ghcr.io/maxmind/geoipupdate:v7.1.1", size: 10m 32Mi 100m 128Mi, mounts: /usr/share/GeoIP=empty:geoip, env: "GEOIPUPDATE_EDITION_IDS=GeoLite2-City GEOIPUPDATE_FREQUENCY=72 GEOIPUPDATE_LICENSE_KEY=secret:maxmind/licence"}
        - *logs
  - kind: StatefulSet
    name: ledger-postgres
    namespace: finance-data
    annotations: {status: '{"conn_url":"postgres://$APP.$NS:5432/postgres","state":"running","role":"replica","version":"4.1.0","xlog_location":8841972318208,"replication_state":"streaming","timeline":14}'}
    spec:
      affinity: *alone
      containers:
        - name: postgres
          image: ghcr.io/zalando/spilo-17:4.0-p3
          ports: patroni=8008 postgresql=5432
          probes: 8008/readiness
          size: 8 48Gi 8 48Gi
          env: >
            SCOPE=$APP PGROOT=/home/postgres/pgdata/pgroot POD_IP=field:status.podIP PGUSER_SUPERUSER=postgres PGPASSWORD_SUPERUSER=secret:postgres.$APP.credentials/password
            PGPASSWORD_STANDBY=secret:standby.$APP.credentials/password KUBERNETES_ROLE_LABEL=spilo-role DCS_ENABLE_KUBERNETES_API=true WAL_S3_BUCKET=example-wal-archive
            USE_WALG_BACKUP=true BACKUP_NUM_TO_RETAIN=14 WALG_UPLOAD_CONCURRENCY=8 WAL_BUCKET_SCOPE_SUFFIX=/$SUM
            SPILO_CONFIGURATION={"postgresql":{"parameters":{"shared_buffers":"12GB","work_mem":"32MB","random_page_cost":"1.1"}},"bootstrap":{"initdb":[{"auth-host":"scram-sha-256"},"data-checksums"],"dcs":{"synchronous_mode":true,"ttl":30}}}
          mounts: /home/postgres/pgdata=claim:pgdata /dev/shm=empty:dshm /tls=secret:$APP-tls
        - {name: exporter, image: "quay.io/prometheuscommunity/postgres-exporter:v0.18.1", args: [--collector.stat_statements, --collector.long_running_transactions], ports: metrics=9187, probes: 9187/metrics, size: 50m 64Mi 500m 128Mi, env: "DATA_SOURCE_URI=localhost/postgres?sslmode=disable DATA_SOURCE_USER=monitor DATA_SOURCE_PASS=secret:monitor.$APP.credentials/password"}
        - {name: pgbouncer, image: "edoburu/pgbouncer:v1.24.1-p1", ports: pool=6432, probes: "6432", size: 500m 100Mi 1 100Mi, env: POOL_MODE=transaction MAX_CLIENT_CONN=10000 DEFAULT_POOL_SIZE=60 SERVER_IDLE_TIMEOUT=120}
  - kind: StatefulSet
    name: events-kafka
    namespace: stream-platform
    annotations: {strimzi.io/broker-configuration-hash: $SUM, strimzi.io/cluster-ca-cert-generation: "3", strimzi.io/server-cert-hash: $SUM, strimzi.io/kafka-version: 4.1.0}
    spec:
      affinity: *alone
      initContainers: [{name: rack, image: "quay.io/strimzi/operator:0.48.0", args: [/opt/strimzi/bin/kafka_init_run.sh], env: "NODE_NAME=field:spec.nodeName RACK_TOPOLOGY_KEY=topology.kubernetes.io/zone", mounts: /opt/kafka/init=empty:rack-volume}]
      containers:
        - name: broker
          image: quay.io/strimzi/kafka:0.48.0-kafka-4.1.0
          args: [/opt/kafka/kafka_run.sh]
          ports: tcp-ctrlplane=9090 tcp-replication=9091 tcp-clients=9092 tcp-clientstls=9093 tcp-prometheus=9404
          probes: /opt/kafka/kafka_readiness.sh
          size: 4 32Gi 8 32Gi
          env: >
            KAFKA_HEAP_OPTS=-Xmx6g KAFKA_JVM_PERFORMANCE_OPTS=-XX:MaxGCPauseMillis=20 KAFKA_JMX_EXPORTER_ENABLED=true STRIMZI_KAFKA_GC_LOG_ENABLED=false KAFKA_NUM_NETWORK_THREADS=8
            KAFKA_MIN_INSYNC_REPLICAS=2 KAFKA_LOG_RETENTION_HOURS=168 KAFKA_REPLICA_SELECTOR_CLASS=org.apache.kafka.common.replica.RackAwareReplicaSelector OAUTH_CLIENT_SECRET=secret:broker-oauth/secret
          mounts: >
            /var/lib/kafka/data-0=claim:data-0 /var/lib/kafka/data-1=claim:data-1 /opt/kafka/cluster-ca-certs=secret:$APP-cluster-ca-cert /opt/kafka/broker-certs=secret:$APP-brokers
            /opt/kafka/client-ca-certs=secret:$APP-clients-ca-cert /opt/kafka/custom-config=config:metrics-and-logging /var/opt/kafka=empty:ready-files /opt/kafka/init=empty:rack-volume
  - kind: StatefulSet
    name: session-redis
    namespace: shared-caches
    annotations: {checksum/configmap: $SUM, checksum/health: $SUM, checksum/scripts: $SUM, checksum/secret: $SUM}
    spec:
      affinity: *apart
      containers:
        - {name: redis, image: "redis:8.2.2", command: [/bin/bash, -c, /opt/scripts/start-node.sh], ports: redis=6379, probes: sh -c /health/ping_readiness_local.sh, size: 1 8Gi 2 8Gi, securityContext: *locked, mounts: /data=claim:redis-data /health=config:$APP-health /opt/scripts=config:$APP-scripts, env: "REDIS_MASTER_PORT_NUMBER=6379 ALLOW_EMPTY_PASSWORD=no REDIS_PASSWORD=secret:$APP/password REDIS_TLS_ENABLED=no REDIS_DATA_DIR=/data REDIS_MAXMEMORY_POLICY=volatile-lfu"}
        - {name: sentinel, image: "redis:8.2.2", command: [/bin/bash, -c, /opt/scripts/start-sentinel.sh], ports: redis-sentinel=26379, probes: sh -c /health/ping_sentinel.sh, size: 100m 128Mi 150m 192Mi, securityContext: *locked, mounts: /health=config:$APP-health /opt/scripts=config:$APP-scripts /etc/sentinel=empty:sentinel-data, env: "REDIS_SENTINEL_QUORUM=2 REDIS_SENTINEL_DOWN_AFTER_MILLISECONDS=5000 REDIS_PASSWORD=secret:$APP/password"}
        - {name: metrics, image: "oliver006/redis_exporter:v1.79.0", ports: metrics=9121, probes: "9121", size: 20m 32Mi 150m 192Mi, env: "REDIS_ALIAS=$APP REDIS_EXPORTER_CHECK_KEY_GROUPS=^(cart|login):"}
  - kind: StatefulSet
    name: product-search
    namespace: discovery-index
    annotations: {co.elastic.logs/module: elasticsearch, elasticsearch.k8s.elastic.co/config-hash: $SUM}
    spec:
      affinity: *alone
      initContainers:
        - {name: sysctl, image: "busybox:1.37", command: [sysctl, -w, vm.max_map_count=1048576], securityContext: {runAsUser: 0}}
        - name: keystore
          image: docker.elastic.co/elasticsearch/elasticsearch:9.1.5
          mounts: /mnt/secure-settings=secret:snapshot-repository /usr/share/elasticsearch/config=empty:config-local
          command:
            - bash
            - -euc
            - |
              marker=/usr/share/elasticsearch/config/keystore.ok
              if [[ -f $marker ]]; then echo "the keystore exists"; exit 0; fi
              bin/elasticsearch-keystore create
              for file in /mnt/secure-settings/*; do
                bin/elasticsearch-keystore add-file "$(basename "$file")" "$file"
              done
              bin/elasticsearch-plugin install --batch analysis-icu analysis-phonetic
              touch $marker
      containers:
        - name: elasticsearch
          image: docker.elastic.co/elasticsearch/elasticsearch:9.1.5
          ports: https=9200 transport=9300
          probes: bash -c /mnt/scripts/readiness-port-script.sh
          size: 7 58Gi 8 58Gi
          env: >
            node.name=field:metadata.name network.publish_host=field:status.podIP cluster.name=$APP node.roles=data_hot,data_content,ingest discovery.seed_hosts=$APP-masters.$NS.svc
            cluster.routing.allocation.awareness.attributes=k8s_node_name,zone xpack.security.transport.ssl.verification_mode=certificate indices.memory.index_buffer_size=20% NSS_SDB_USE_CACHE=no
          mounts: /usr/share/elasticsearch/data=claim:elasticsearch-data /usr/share/elasticsearch/config=empty:config-local /mnt/scripts=config:$APP-scripts /mnt/transport-certs=secret:$APP-transport /mnt/synonyms=config:synonyms
  - kind: StatefulSet
    name: fleet-prometheus
    namespace: site-monitoring
    annotations: {kubectl.kubernetes.io/default-container: prometheus}
    spec:
      terminationGracePeriodSeconds: 600
      securityContext: {fsGroup: 2000, runAsGroup: 2000, runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}
      containers:
        - {name: prometheus, image: "quay.io/prometheus/prometheus:v3.7.2", ports: http-web=9090, probes: 9090/-/ready, size: 4 40Gi 12 56Gi, args: [--config.file=/etc/prometheus/config_out/prometheus.env.yaml, --storage.tsdb.retention.time=36h, --storage.tsdb.max-block-duration=2h, --web.enable-lifecycle, "--enable-feature=exemplar-storage,native-histograms", "--web.external-url=https://metrics.example.com/$APP"], mounts: /prometheus=claim:tsdb /etc/prometheus/config_out=empty:config-out /etc/prometheus/certs=secret:tls-assets /etc/prometheus/rules=config:$APP-rulefiles-0}
        - {name: config-reloader, image: "quay.io/prometheus-operator/prometheus-config-reloader:v0.86.1", ports: reloader-web=8080, size: 10m 50Mi 200m 50Mi, args: ["--reload-url=http://127.0.0.1:9090/-/reload", --config-file=/etc/prometheus/config/prometheus.yaml.gz, --watched-dir=/etc/prometheus/rules], env: "POD_NAME=field:metadata.name SHARD=3", mounts: /etc/prometheus/config=secret:$APP /etc/prometheus/config_out=empty:config-out /etc/prometheus/rules=config:$APP-rulefiles-0}
        - {name: thanos-sidecar, image: "quay.io/thanos/thanos:v0.39.2", ports: http=10902 grpc=10901, probes: 10902/-/healthy, size: 200m 512Mi 2 4Gi, args: [sidecar, "--prometheus.url=http://127.0.0.1:9090/", --tsdb.path=/prometheus, --objstore.config=$(OBJSTORE_CONFIG), --shipper.upload-compacted], env: "OBJSTORE_CONFIG=secret:thanos/objstore.yml", mounts: /prometheus=claim:tsdb}
  - kind: StatefulSet
    name: telemetry-cassandra
    namespace: device-history
    annotations: {cassandra.datastax.com/resource-hash: $SUM}
    spec:
      affinity: *alone
      initContainers: [{name: server-config-init, image: "k8ssandra/k8ssandra-client:v0.8.3", args: [config, build], mounts: /config=empty:server-config, env: 'RACK_NAME=rack-b PRODUCT_VERSION=5.0.5 CONFIG_FILE_DATA={"cassandra-yaml":{"num_tokens":16,"authenticator":"PasswordAuthenticator","concurrent_compactors":4,"compaction_throughput":"128MiB/s","memtable_allocation_type":"offheap_objects"},"cluster-info":{"name":"$APP","seeds":"$APP-seed-service"},"datacenter-info":{"name":"dub1"}}'}]
      containers:
        - {name: cassandra, image: "k8ssandra/cass-management-api:5.0.5-ubi", ports: native=9042 tls-native=9142 internode=7000 tls-internode=7001 jmx=7199 mgmt-api-http=8080, probes: 8080/api/v0/probes/readiness, size: 14 96Gi 16 96Gi, lifecycle: {preStop: {exec: {command: [nodetool, drain]}}}, env: "USE_MGMT_API=true MGMT_API_EXPLICIT_START=true MGMT_API_NO_KEEP_ALIVE=true LOCAL_JMX=no MAX_HEAP_SIZE=31G", mounts: /var/lib/cassandra=claim:server-data /config=empty:server-config /var/log/cassandra=empty:logs}
        - {name: medusa, image: "k8ssandra/medusa:0.25.1", ports: grpc=50051, size: 100m 512Mi 2 8Gi, env: "MEDUSA_MODE=GRPC MEDUSA_TMP_DIR=/var/lib/cassandra/medusa CQL_USERNAME=secret:medusa-user/username CQL_PASSWORD=secret:medusa-user/password", mounts: /etc/medusa=config:$APP-medusa /var/lib/cassandra=claim:server-data}
        - *logs
  - kind: DaemonSet
    name: network-agent
    namespace: cilium-system
    annotations: {cilium.io/cilium-configmap-checksum: $SUM}
    spec:
      tolerations: *everywhere
      priorityClassName: system-node-critical
      initContainers:
        - {name: mount-cgroup, image: "quay.io/cilium/cilium:v1.18.3", command: [sh, -ec, 'cp /usr/bin/cilium-mount /hostbin/; nsenter --cgroup=/hostproc/1/ns/cgroup --mount=/hostproc/1/ns/mnt "${BIN_PATH}/cilium-mount" $CGROUP_ROOT'], env: CGROUP_ROOT=/run/cilium/cgroupv2 BIN_PATH=/opt/cni/bin, mounts: /hostproc=host:hostproc /hostbin=host:cni-path, securityContext: {capabilities: {add: [SYS_ADMIN, SYS_CHROOT, SYS_PTRACE], drop: [ALL]}, seLinuxOptions: {level: s0, type: spc_t}}}
        - {name: clean-cilium-state, image: "quay.io/cilium/cilium:v1.18.3", command: [/init-container.sh], env: CILIUM_ALL_STATE=false CILIUM_BPF_STATE=false WRITE_CNI_CONF_WHEN_READY=/host/etc/cni/net.d/05-cilium.conflist, mounts: /sys/fs/bpf=host:bpf-maps /var/run/cilium=host:cilium-run}
        - {name: install-cni-binaries, image: "quay.io/cilium/cilium:v1.18.3", command: [/install-plugin.sh], size: 100m 10Mi 1 1Gi, mounts: /host/opt/cni/bin=host:cni-path}
      containers:
        - name: cilium-agent
          image: quay.io/cilium/cilium:v1.18.3
          command: [cilium-agent, --config-dir=/tmp/cilium/config-map]
          ports: peer-service=4244 prometheus=9962 hubble-metrics=9965
          probes: 9879/healthz
          securityContext: {capabilities: {add: [CHOWN, KILL, NET_ADMIN, NET_RAW, IPC_LOCK, SYS_MODULE, SYS_ADMIN, SYS_RESOURCE, DAC_OVERRIDE, FOWNER, SETGID, SETUID], drop: [ALL]}}
          env: K8S_NODE_NAME=field:spec.nodeName CILIUM_K8S_NAMESPACE=field:metadata.namespace CILIUM_CLUSTERMESH_CONFIG=/var/lib/cilium/clustermesh/ KUBE_CLIENT_BACKOFF_DURATION=120
          mounts: /sys/fs/bpf=host:bpf-maps /var/run/cilium=host:cilium-run /host/etc/cni/net.d=host:etc-cni-netd /lib/modules=host:lib-modules /run/xtables.lock=host:xtables-lock /var/lib/cilium/tls/hubble=secret:hubble-tls
  - kind: DaemonSet
    name: host-observer
    namespace: datadog-agents
    annotations: {checksum/api_key: $SUM, checksum/autoconf-config: $SUM, ad.datadoghq.com/agent.checks: '{"kubelet":{"instances":[{"min_collection_interval":20}]}}'}
    spec:
      tolerations: *everywhere
      hostPID: true
      containers:
        - name: agent
          image: gcr.io/datadoghq/agent:7.71.2
          command: [agent, run]
          ports: dogstatsd=8125
          probes: 5555/ready
          size: 200m 256Mi 500m 512Mi
          env: >
            DD_API_KEY=secret:datadog/api-key DD_SITE=datadoghq.eu DD_KUBERNETES_KUBELET_HOST=field:status.hostIP DD_CLUSTER_NAME=prod-eu-1 DD_LOGS_ENABLED=true
            DD_LOGS_CONFIG_CONTAINER_COLLECT_ALL=true DD_CONTAINER_EXCLUDE=image:pause DD_DOGSTATSD_NON_LOCAL_TRAFFIC=true DD_DOGSTATSD_TAG_CARDINALITY=orchestrator
            DD_CLUSTER_AGENT_AUTH_TOKEN=secret:cluster-agent/token DD_KUBERNETES_POD_LABELS_AS_TAGS={"team":"owner","cost-centre":"budget"} DD_ORCHESTRATOR_EXPLORER_ENABLED=true
          mounts: /host/proc=host:procdir /host/sys/fs/cgroup=host:cgroups /var/log/pods=host:logpodpath /host/var/run=host:runtimesocketdir /etc/datadog-agent=empty:config /conf.d=config:confd
        - {name: trace-agent, image: "gcr.io/datadoghq/agent:7.71.2", command: [trace-agent, -config=/etc/datadog-agent/datadog.yaml], ports: traceport=8126, probes: "8126", size: 100m 200Mi 500m 400Mi, env: "DD_API_KEY=secret:datadog/api-key DD_APM_ENABLED=true DD_APM_RECEIVER_SOCKET=/var/run/datadog/apm.socket DD_APM_MAX_TPS=25", mounts: /var/run/datadog=host:dsdsocket /etc/datadog-agent=empty:config}
        - {name: system-probe, image: "gcr.io/datadoghq/agent:7.71.2", command: [system-probe], securityContext: {capabilities: {add: [SYS_ADMIN, NET_BROADCAST, DAC_READ_SEARCH]}}, env: DD_SYSTEM_PROBE_NETWORK_ENABLED=true DD_RUNTIME_SECURITY_CONFIG_ENABLED=false, mounts: /sys/kernel/debug=host:debugfs /host/etc/os-release=host:os-release-file}
  - kind: DaemonSet
    name: volume-plugin
    namespace: block-storage
    spec:
      tolerations: *everywhere
      priorityClassName: system-node-critical
      containers:
        - {name: ebs-plugin, image: "public.ecr.aws/ebs-csi-driver/aws-ebs-csi-driver:v1.51.1", args: [node, --endpoint=$(CSI_ENDPOINT), --csi-mount-point-prefix=/var/lib/kubelet/plugins/kubernetes.io/csi/ebs.csi.aws.com/, --reserved-volume-attachments=2, --logging-format=json], ports: healthz=9808, probes: 9808/healthz, size: 10m 40Mi 200m 256Mi, lifecycle: {preStop: {exec: {command: [/bin/aws-ebs-csi-driver, pre-stop-hook]}}}, env: "CSI_ENDPOINT=unix:/csi/csi.sock CSI_NODE_NAME=field:spec.nodeName AWS_ROLE_ARN=arn:aws:iam::111122223333:role/$APP", mounts: /var/lib/kubelet=host:kubelet-dir /csi=host:plugin-dir /dev=host:device-dir /var/run/secrets/eks.amazonaws.com/serviceaccount=token:aws-iam}
        - {name: node-driver-registrar, image: "registry.k8s.io/sig-storage/csi-node-driver-registrar:v2.15.0", args: [--csi-address=$(ADDRESS), --kubelet-registration-path=$(DRIVER_REG_SOCK_PATH)], probes: /csi-node-driver-registrar --mode=kubelet-registration-probe, size: 10m 40Mi 100m 256Mi, securityContext: *locked, env: ADDRESS=/csi/csi.sock DRIVER_REG_SOCK_PATH=/var/lib/kubelet/plugins/ebs.csi.aws.com/csi.sock, mounts: /csi=host:plugin-dir /registration=host:registration-dir}
        - {name: liveness-probe, image: "registry.k8s.io/sig-storage/livenessprobe:v2.17.0", args: [--csi-address=/csi/csi.sock], size: 10m 40Mi 100m 256Mi, securityContext: *locked, mounts: /csi=host:plugin-dir}
  - kind: Job
    name: ranker-training
    namespace: research-gpu
    annotations: {kueue.x-k8s.io/workload: job-$APP, k8s.v1.cni.cncf.io/networks: "rdma-rail0,rdma-rail1,rdma-rail2,rdma-rail3", karpenter.sh/do-not-disrupt: "true"}
    spec:
      tolerations: *gpu
      schedulerName: volcano
      initContainers: [{name: git-sync, image: "registry.k8s.io/git-sync/git-sync:v4.5.0", env: "GITSYNC_REPO=ssh://git.example.com/ml/ranking.git GITSYNC_REF=$SUM GITSYNC_ONE_TIME=true GITSYNC_ROOT=/workspace", mounts: /workspace=empty:code /etc/git-secret=secret:deploy-key}]
      containers:
        - name: pytorch
          image: nvcr.io/nvidia/pytorch:25.09-py3
          command: [torchrun, --nnodes=64, --nproc-per-node=8, --rdzv-backend=c10d, "--rdzv-endpoint=$APP-0.$APP:29400", train.py, --config=configs/two_tower_xl.yaml, optimizer.lr=3e-4, trainer.precision=bf16-mixed, trainer.max_steps=250000, data.shuffle_buffer=1000000, checkpoint.every=2000]
          ports: rendezvous=29400
          resources: {limits: {cpu: 176, memory: 1800Gi, nvidia.com/gpu: 8, vpc.amazonaws.com/efa: 32, hugepages-2Mi: 5120Mi}}
          securityContext: {capabilities: {add: [IPC_LOCK]}}
          env: >
            NCCL_DEBUG=WARN NCCL_SOCKET_IFNAME=^lo,docker NCCL_IB_HCA=mlx5 NCCL_IB_GID_INDEX=3 NCCL_BUFFSIZE=8388608 NCCL_NVLS_ENABLE=1 TORCH_NCCL_ASYNC_ERROR_HANDLING=1 FI_PROVIDER=efa
            FI_EFA_USE_DEVICE_RDMA=1 CUDA_DEVICE_MAX_CONNECTIONS=1 OMP_NUM_THREADS=12 TOKENIZERS_PARALLELISM=false WANDB_PROJECT=$APP WANDB_RUN_ID=$SUM WANDB_API_KEY=secret:wandb/key
            MLFLOW_TRACKING_URI=https://experiments.example.com TORCHINDUCTOR_CACHE_DIR=/scratch/inductor DATASET_MANIFEST=/datasets/clicks/2026-11/manifest.json
          mounts: /workspace=empty:code /datasets=claim:lustre-datasets /checkpoints=claim:lustre-checkpoints /dev/shm=empty:shm /scratch=host:local-nvme
        - *logs
  - kind: Job
    name: clickstream-etl
    namespace: warehouse-jobs
    annotations: {yunikorn.apache.org/task-group-name: spark-executor, dag_id: sessions_hourly, run_id: "scheduled__2026-11-30T04:00:00+00:00", try_number: "1"}
    spec:
      tolerations: *spot
      affinity: *apart
      containers:
        - name: spark-kubernetes-executor
          image: registry.example.com/data/spark:4.0.1-iceberg
          args: [executor]
          ports: blockmanager=7079
          size: 4 22Gi 5 22Gi
          env: >
            SPARK_USER=etl SPARK_DRIVER_URL=spark://CoarseGrainedScheduler@$APP-driver-svc.$NS.svc:7078 SPARK_EXECUTOR_CORES=4 SPARK_EXECUTOR_MEMORY=16384m SPARK_APPLICATION_ID=spark-$SUM
            SPARK_CONF_DIR=/opt/spark/conf SPARK_RESOURCE_PROFILE_ID=0 SPARK_EXECUTOR_POD_IP=field:status.podIP SPARK_EXECUTOR_POD_NAME=field:metadata.name SPARK_JAVA_OPT_0=-Djava.net.preferIPv6Addresses=false
            SPARK_JAVA_OPT_1=-XX:+IgnoreUnrecognizedVMOptions SPARK_JAVA_OPT_2=--add-opens=java.base/java.lang.invoke=ALL-UNNAMED SPARK_JAVA_OPT_3=--add-opens=java.base/java.nio=ALL-UNNAMED
            SPARK_JAVA_OPT_4=--add-opens=java.base/sun.nio.ch=ALL-UNNAMED SPARK_JAVA_OPT_5=--add-opens=java.base/sun.util.calendar=ALL-UNNAMED SPARK_JAVA_OPT_6=-Dspark.network.timeout=600s
            SPARK_JAVA_OPT_7=-Dspark.driver.blockManager.port=7079 SPARK_LOCAL_DIRS=/data/spill-1,/data/spill-2 HADOOP_CONF_DIR=/opt/hadoop/conf ICEBERG_CATALOG_TOKEN=secret:catalog/token AWS_ROLE_ARN=arn:aws:iam::444455556666:role/$NS
          mounts: /opt/spark/conf=config:spark-exec-conf-map /opt/hadoop/conf=config:hadoop-properties /data/spill-1=empty:spark-local-dir-1 /data/spill-2=empty:spark-local-dir-2 /var/run/secrets/eks.amazonaws.com/serviceaccount=token:aws-iam
        - *vault
  - kind: Job
    name: pipeline-runner
    namespace: build-farm
    annotations: {job.runner.gitlab.com/sha: $SUM, job.runner.gitlab.com/before_sha: $SUM, job.runner.gitlab.com/name: "test:integration 3/8", job.runner.gitlab.com/url: "https://git.example.com/mobile/backend/-/jobs/48213977"}
    spec:
      activeDeadlineSeconds: 3600
      hostAliases: [{ip: 127.0.0.1, hostnames: [mysql, selenium]}]
      containers:
        - name: build
          image: registry.example.com/ci/gradle:9.1-jdk21
          command: [sh, -c, "if [ -x /bin/bash ]; then exec /bin/bash; elif [ -x /busybox/sh ]; then exec /busybox/sh; else echo shell not found; exit 1; fi"]
          stdin: true
          size: 3 6Gi 6 10Gi
          env: >
            CI=true CI_JOB_ID=48213977 CI_JOB_STAGE=verify CI_JOB_TOKEN=secret:runner-job/token CI_PIPELINE_SOURCE=merge_request_event CI_PROJECT_PATH=mobile/backend CI_PROJECT_DIR=/builds/mobile/backend
            CI_COMMIT_SHA=$SUM CI_COMMIT_REF_SLUG=fix-retry-of-push-notifications CI_MERGE_REQUEST_IID=9142 CI_MERGE_REQUEST_LABELS=bug,needs-review CI_DEFAULT_BRANCH=main CI_NODE_INDEX=3 CI_NODE_TOTAL=8
            CI_API_V4_URL=https://git.example.com/api/v4 CI_RUNNER_TAGS=["linux","large"] GIT_DEPTH=20 GIT_SUBMODULE_STRATEGY=recursive FF_USE_FASTZIP=true FF_SCRIPT_SECTIONS=false GRADLE_OPTS=-Dorg.gradle.daemon=false
          mounts: /builds=empty:repo /scripts=empty:scripts /cache=claim:gradle-cache
        - {name: helper, image: "gitlab/gitlab-runner-helper:x86_64-v18.5.0", stdin: true, size: 100m 128Mi 1 512Mi, mounts: /builds=empty:repo /scripts=empty:scripts /etc/gitlab-runner/certs=secret:git-ca}
        - {name: svc-0, image: "mysql:8.4.7", args: [--innodb-flush-log-at-trx-commit=0, --skip-log-bin], size: 500m 1Gi 2 2Gi, env: MYSQL_DATABASE=app_test MYSQL_RANDOM_ROOT_PASSWORD=yes}
        - {name: svc-1, image: "selenium/standalone-chromium:141.0", size: 1 2Gi 2 3Gi, env: SE_NODE_MAX_SESSIONS=4 SE_SCREEN_WIDTH=1920 SE_START_VNC=false, mounts: /dev/shm=empty:shm}
  - kind: Job
    name: variant-calling
    namespace: genomics-lab
    annotations: {workflows.argoproj.io/node-name: "$APP[2].haplotypes(17:chr18)", workflows.argoproj.io/node-id: $SUM, kubectl.kubernetes.io/default-container: main}
    spec:
      tolerations: *spot
      initContainers: [{name: init, image: "quay.io/argoproj/argoexec:v3.7.3", command: [argoexec, init, --loglevel, info], mounts: /var/run/argo=empty:var-run-argo /argo/inputs/artifacts=empty:input-artifacts, env: &argo 'ARGO_POD_NAME=field:metadata.name ARGO_POD_UID=field:metadata.uid ARGO_WORKFLOW_NAME=$APP ARGO_DEADLINE=0001-01-01T00:00:00Z ARGO_PROGRESS_FILE=/var/run/argo/progress ARGO_TEMPLATE={"name":"haplotypes","inputs":{"parameters":[{"name":"interval","value":"chr18"}],"artifacts":[{"name":"reads","path":"/in/sample.cram","s3":{"key":"cohort-7/$SUM.cram"}}]},"outputs":{"artifacts":[{"name":"gvcf","path":"/out/calls.g.vcf.gz","archive":{"none":{}}}]},"retryStrategy":{"limit":"3","retryPolicy":"OnTransientError"}}'}]
      containers:
        - {name: wait, image: "quay.io/argoproj/argoexec:v3.7.3", command: [argoexec, wait], size: 100m 64Mi 500m 512Mi, env: *argo, mounts: /var/run/argo=empty:var-run-argo /argo/secret/artifacts=secret:artifact-store}
        - {name: main, image: "broadinstitute/gatk:4.6.2.0", command: [/var/run/argo/argoexec, emissary, --, gatk, HaplotypeCaller, -R, /reference/GRCh38.fasta, -I, /in/sample.cram, -L, chr18, -ERC, GVCF, -O, /out/calls.g.vcf.gz], size: 2 12Gi 4 12Gi, env: *argo, mounts: /var/run/argo=empty:var-run-argo /in=empty:input-artifacts /reference=claim:reference-genomes}
  - kind: StatefulSet
    name: analyst-notebook
    namespace: insights-hub
    annotations: {notebooks.kubeflow.org/last-activity: "2026-11-30T13:22:51Z", notebooks.kubeflow.org/server-type: jupyter, sidecar.istio.io/interceptionMode: REDIRECT}
    spec:
      initContainers: [*istio-init]
      containers:
        - name: notebook
          image: quay.io/jupyter/scipy-notebook:2025-10-20
          workingDir: /home/jovyan
          ports: notebook-port=8888
          size: 500m 4Gi 4 16Gi
          lifecycle: {postStart: {exec: {command: [sh, -c, "gitpuller https://git.example.com/analytics/cookbook main cookbook || true"]}}}
          env: NB_PREFIX=/notebook/$NS/$APP JUPYTERHUB_API_TOKEN=$SUM JUPYTERHUB_OAUTH_SCOPES=["access:servers!server=$APP/"] MEM_GUARANTEE=4294967296 TRINO_HOST=query.example.com DASK_GATEWAY__ADDRESS=http://traefik-dask-gateway.$NS
          mounts: /home/jovyan=claim:workspace /home/jovyan/shared=claim:team-share /dev/shm=empty:dshm
        - *istio
