# Three brokers that form one cluster. The Containerfile in this folder says how to build the image. Other services
# connect to kafka-1:19092, programs on the host to localhost:9092.

x-variables: &variables
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENERS: INSIDE://:19092,OUTSIDE://:9092,CONTROLLER://:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: INSIDE
  BARNABAS_METRICS: 9644

x-node: &node
  image: barnabas
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 30s
  healthcheck:
    test: ["CMD-SHELL", "barnabas health --node $$KAFKA_NODE_ID --data /var/lib/barnabas"]
    interval: 5s
    start_period: 60s

services:
  kafka-1:
    <<: *node
    ports: ["127.0.0.1:9092:9092"]
    volumes: ["kafka-1:/var/lib/barnabas"]
    environment:
      <<: *variables
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: INSIDE://kafka-1:19092,OUTSIDE://localhost:9092
  kafka-2:
    <<: *node
    ports: ["127.0.0.1:9094:9092"]
    volumes: ["kafka-2:/var/lib/barnabas"]
    environment:
      <<: *variables
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: INSIDE://kafka-2:19092,OUTSIDE://localhost:9094
  kafka-3:
    <<: *node
    ports: ["127.0.0.1:9096:9092"]
    volumes: ["kafka-3:/var/lib/barnabas"]
    environment:
      <<: *variables
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: INSIDE://kafka-3:19092,OUTSIDE://localhost:9096

volumes:
  kafka-1:
  kafka-2:
  kafka-3:
