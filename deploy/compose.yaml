# A cluster on one machine: three controllers, three brokers in three zones, and an S3 server.
#
#   docker compose -f deploy/compose.yaml up --build --wait
#   echo hello | kcat -P -b localhost:19092 -t greetings
#   kcat -C -b localhost:29092 -t greetings -o beginning -e
#   docker compose -f deploy/compose.yaml exec broker-a ottla cluster status
#
# The cluster has no security, so its ports are published on loopback only. To secure it, add compose.secure.yaml.
# For a cluster that lasts, see docs/operations/cluster.md.
name: ottla

x-node: &node
  image: ottla:latest
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  restart: unless-stopped
  # The node sizes its buffers and caches for this limit.
  mem_limit: 1g
  # Longer than the node takes to answer everything and leave.
  stop_grace_period: 30s
  depends_on:
    s3:
      condition: service_started
  environment: &settings
    OTTLA__NODE__CONTROLLERS: 1@controller-1:9093,2@controller-2:9093,3@controller-3:9093
    OTTLA__OBJECT_STORE__URL: s3://ottla
    OTTLA__OBJECT_STORE__ENDPOINT: http://s3:7070
    OTTLA__OBJECT_STORE__ALLOW_HTTP: "true"
    OTTLA__OBJECT_STORE__REGION: us-east-1
    OTTLA__OBJECT_STORE__ACCESS_KEY_ID: ottla
    OTTLA__OBJECT_STORE__SECRET_ACCESS_KEY: only-for-this-example
  # The node's own readiness; `ottla cluster health` would also fail for a paused job. The image has no HTTP client.
  healthcheck:
    test:
      - CMD
      - bash
      - -c
      - exec 3<>/dev/tcp/127.0.0.1/9094 && printf 'GET /readyz HTTP/1.0\r\n\r\n' >&3 && head -1 <&3 | grep -q ' 200 '
    interval: 2s
    timeout: 5s
    retries: 30

services:
  controller-1:
    <<: *node
    command: [server, --roles=controller, --node-id=1, --data-dir=/data]
    volumes: [controller-1:/data]
  controller-2:
    <<: *node
    command: [server, --roles=controller, --node-id=2, --data-dir=/data]
    volumes: [controller-2:/data]
  controller-3:
    <<: *node
    command: [server, --roles=controller, --node-id=3, --data-dir=/data]
    volumes: [controller-3:/data]

  # Clients on this machine reach each broker by a port of its own. Brokers have no volume.
  broker-a:
    <<: *node
    command:
      - server
      - --roles=broker,compactor
      - --node-id=11
      - --zone=a
      - --kafka-listen=0.0.0.0:9092
      - --kafka-advertise=localhost:19092
      - --rpc-listen=0.0.0.0:9093
      - --rpc-advertise=broker-a:9093
    ports: ["127.0.0.1:19092:9092"]
  broker-b:
    <<: *node
    command:
      - server
      - --roles=broker,compactor
      - --node-id=12
      - --zone=b
      - --kafka-listen=0.0.0.0:9092
      - --kafka-advertise=localhost:29092
      - --rpc-listen=0.0.0.0:9093
      - --rpc-advertise=broker-b:9093
    ports: ["127.0.0.1:29092:9092"]
  broker-c:
    <<: *node
    command:
      - server
      - --roles=broker,compactor
      - --node-id=13
      - --zone=c
      - --kafka-listen=0.0.0.0:9092
      - --kafka-advertise=localhost:39092
      - --rpc-listen=0.0.0.0:9093
      - --rpc-advertise=broker-c:9093
    ports: ["127.0.0.1:39092:9092"]

  # A bucket is a folder of the S3 server's folder.
  bucket:
    image: busybox:1.37
    command: [mkdir, -p, /data/ottla]
    volumes: ["objects:/data"]
  s3:
    image: ghcr.io/versity/versitygw:v1.8.0
    restart: unless-stopped
    depends_on:
      bucket:
        condition: service_completed_successfully
    environment:
      ROOT_ACCESS_KEY: ottla
      ROOT_SECRET_KEY: only-for-this-example
      VGW_BACKEND: posix
      VGW_BACKEND_ARGS: /data
      VGW_PORT: ":7070"
    volumes: ["objects:/data"]

volumes:
  controller-1:
  controller-2:
  controller-3:
  objects:
