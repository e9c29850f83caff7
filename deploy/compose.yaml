# A cluster on one machine: three controllers, three brokers in three zones, and an S3 server.
#
#   docker compose -f deploy/compose.yaml up --build --wait
#   echo hello | kcat -P -b localhost:19092 -t greetings
#   kcat -C -b localhost:29092 -t greetings -o beginning -e
#   curl localhost:8081/subjects localhost:8082/topics
#   docker compose -f deploy/compose.yaml exec broker-a ottla cluster status
#
# The cluster has no security, so its ports are published on loopback only. To secure it, add compose.secure.yaml.
# For a cluster that lasts, see docs/operations/cluster.md.
name: ottla

x-node: &node
  image: ottla:latest
  # controller-1 builds the image for all nodes. Several builds of one tag would race.
  pull_policy: never
  command: [server]
  restart: unless-stopped
  # The node sizes its buffers and caches for this limit.
  mem_limit: 1g
  # Longer than the node takes to answer everything and leave.
  stop_grace_period: 30s
  depends_on:
    s3:
      condition: service_started
    prepare:
      condition: service_completed_successfully
  environment: &settings
    OTTLA__NODE__CONTROLLERS: 1@controller-1:9093,2@controller-2:9093,3@controller-3:9093
    OTTLA__OBJECT_STORE__URL: s3://ottla
    OTTLA__OBJECT_STORE__ENDPOINT: http://s3:7070
    OTTLA__OBJECT_STORE__ALLOW_HTTP: "true"
    OTTLA__OBJECT_STORE__REGION: us-east-1
    OTTLA__OBJECT_STORE__ACCESS_KEY_ID: ottla
    OTTLA__OBJECT_STORE__SECRET_ACCESS_KEY: only-for-this-example
  # The node's own readiness; `ottla cluster health` would also fail for another node.
  healthcheck:
    test: [CMD, ottla, node, ready, --admin=127.0.0.1:9094]
    interval: 2s
    timeout: 5s
    retries: 30

x-broker: &broker
  <<: *settings
  OTTLA__NODE__ROLES: broker,compactor
  OTTLA__KAFKA__LISTEN: 0.0.0.0:9092
  OTTLA__KAFKA__LISTENERS: HOST://0.0.0.0:9095
  OTTLA__RPC__LISTEN: 0.0.0.0:9093
  OTTLA__REGISTRY__LISTEN: 0.0.0.0:8081
  OTTLA__REST__LISTEN: 0.0.0.0:8082

services:
  controller-1:
    <<: *node
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    pull_policy: build
    environment: {<<: *settings, OTTLA__NODE__ROLES: controller, OTTLA__NODE__ID: "1", OTTLA__NODE__ZONE: a}
    volumes: ["controller-1:/ottla-data"]
  controller-2:
    <<: *node
    environment: {<<: *settings, OTTLA__NODE__ROLES: controller, OTTLA__NODE__ID: "2", OTTLA__NODE__ZONE: b}
    volumes: ["controller-2:/ottla-data"]
  controller-3:
    <<: *node
    environment: {<<: *settings, OTTLA__NODE__ROLES: controller, OTTLA__NODE__ID: "3", OTTLA__NODE__ZONE: c}
    volumes: ["controller-3:/ottla-data"]

  # Brokers have no volume. Other containers use their main listeners, and clients on this machine the listeners HOST.
  # The settings are variables, so that commands inside a container find them.
  broker-a:
    <<: *node
    environment:
      <<: *broker
      OTTLA__NODE__ID: "11"
      OTTLA__NODE__ZONE: a
      OTTLA__KAFKA__ADVERTISE: broker-a:9092
      OTTLA__KAFKA__ADVERTISED_LISTENERS: HOST://localhost:19092
      OTTLA__RPC__ADVERTISE: broker-a:9093
    # Every broker serves the schema registry and the REST API. One is enough for this machine.
    ports: ["127.0.0.1:19092:9095", "127.0.0.1:8081:8081", "127.0.0.1:8082:8082"]
  broker-b:
    <<: *node
    environment:
      <<: *broker
      OTTLA__NODE__ID: "12"
      OTTLA__NODE__ZONE: b
      OTTLA__KAFKA__ADVERTISE: broker-b:9092
      OTTLA__KAFKA__ADVERTISED_LISTENERS: HOST://localhost:29092
      OTTLA__RPC__ADVERTISE: broker-b:9093
    ports: ["127.0.0.1:29092:9095"]
  broker-c:
    <<: *node
    environment:
      <<: *broker
      OTTLA__NODE__ID: "13"
      OTTLA__NODE__ZONE: c
      OTTLA__KAFKA__ADVERTISE: broker-c:9092
      OTTLA__KAFKA__ADVERTISED_LISTENERS: HOST://localhost:39092
      OTTLA__RPC__ADVERTISE: broker-c:9093
    ports: ["127.0.0.1:39092:9095"]

  # A bucket is a folder of the S3 server's folder. The controllers' volumes must belong to the image's user.
  prepare:
    image: busybox:1.37
    command: [sh, -c, "mkdir -p /data/ottla && chown -R 65532:65532 /controllers"]
    volumes:
      - objects:/data
      - controller-1:/controllers/1
      - controller-2:/controllers/2
      - controller-3:/controllers/3
  s3:
    image: ghcr.io/versity/versitygw:v1.8.0
    restart: unless-stopped
    depends_on:
      prepare:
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
