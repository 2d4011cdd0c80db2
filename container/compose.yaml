# Two sites that replicate with each other, and a Kafka broker that receives the changes of eu-west:
#
#   docker compose -f container/compose.yaml up --build
#
# The dashboards are at http://127.0.0.1:7401/ and http://127.0.0.1:7411/. Traffic between the containers is not
# encrypted. To run sites on several machines, see docs/operate/peers.md.
name: tidewire
services:
  eu-west:
    image: tidewire
    build:
      context: ..
      dockerfile: container/Dockerfile
    volumes:
      - ./eu-west.toml:/etc/tidewire/tidewire.toml:ro
      - eu-west:/var/lib/tidewire
    ports: ["127.0.0.1:7401:7401"]
    stop_grace_period: 3m
  us-east:
    image: tidewire
    # Uses the image that is built for eu-west.
    depends_on: [eu-west]
    volumes:
      - ./us-east.toml:/etc/tidewire/tidewire.toml:ro
      - us-east:/var/lib/tidewire
    ports: ["127.0.0.1:7411:7401"]
    stop_grace_period: 3m
  kafka:
    image: apache/kafka:4.1.0
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 1
      KAFKA_LOG_DIRS: /var/lib/kafka/data
    volumes: ["kafka:/var/lib/kafka/data"]
volumes:
  eu-west:
  us-east:
  kafka:
