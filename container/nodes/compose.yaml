# One site on two nodes, with PostgreSQL as its store. Create the site once, and then start the nodes:
#
#   docker compose -f container/nodes/compose.yaml run --build --rm node-a site init -c /etc/tidewire/tidewire.toml
#   docker compose -f container/nodes/compose.yaml up
#
# Both http://127.0.0.1:7401/ and http://127.0.0.1:7411/ serve the site. Traffic between the containers is neither
# encrypted nor authenticated, so use this file only to try Tidewire. See docs/operate/nodes.md.
name: tidewire-nodes
services:
  node-a:
    image: tidewire
    build:
      context: ../..
      dockerfile: container/Dockerfile
    depends_on:
      postgres:
        condition: service_healthy
    environment:
      TIDEWIRE__SITE__NODE: a
      TIDEWIRE__SITE__URL: http://node-a:7401
    volumes:
      - ./tidewire.toml:/etc/tidewire/tidewire.toml:ro
      - node-a:/var/lib/tidewire
    ports: ["127.0.0.1:7401:7401"]
    stop_grace_period: 3m
  node-b:
    # Uses the image that is built for node-a.
    image: tidewire
    depends_on:
      postgres:
        condition: service_healthy
    environment:
      TIDEWIRE__SITE__NODE: b
      TIDEWIRE__SITE__URL: http://node-b:7401
    volumes:
      - ./tidewire.toml:/etc/tidewire/tidewire.toml:ro
      - node-b:/var/lib/tidewire
    ports: ["127.0.0.1:7411:7401"]
    stop_grace_period: 3m
  postgres:
    image: postgres:15
    environment:
      POSTGRES_USER: tidewire
      POSTGRES_HOST_AUTH_METHOD: trust
    healthcheck:
      # Over TCP, because the server that initializes the database listens only on a socket.
      test: ["CMD", "pg_isready", "-h", "127.0.0.1", "-U", "tidewire"]
      interval: 2s
      retries: 30
    volumes: ["postgres:/var/lib/postgresql/data"]
volumes:
  node-a:
  node-b:
  postgres:
