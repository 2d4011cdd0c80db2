# docker build -f container/Dockerfile -t tidewire .
FROM rust:1.100-bookworm AS build
WORKDIR /source
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/source/target \
    cargo build --profile dist --locked -p tidewire --features full && \
    install -D target/dist/tidewire /built/tidewire && \
    /built/tidewire config example > /built/tidewire.toml && \
    sed -i 's|^data_dir = "./data"|data_dir = "/var/lib/tidewire/data"|' /built/tidewire.toml

FROM debian:bookworm-slim
# Sinks and commands verify servers against the system's CA certificates. Kafka and the health check use OpenSSL.
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates libssl3 openssl && \
    rm -rf /var/lib/apt/lists/*
RUN groupadd --gid 10001 tidewire && \
    useradd --uid 10001 --gid 10001 --no-create-home --home-dir /var/lib/tidewire --shell /usr/sbin/nologin tidewire && \
    install -d -m 700 -o tidewire -g tidewire /var/lib/tidewire
COPY --from=build /built/tidewire /usr/local/bin/tidewire
COPY --from=build /built/tidewire.toml /etc/tidewire/tidewire.toml
# Otherwise glibc keeps a copy of the Kafka client's buffers for each thread that has used them.
ENV MALLOC_ARENA_MAX=1
# Numeric, so that Kubernetes can verify runAsNonRoot.
USER 10001:10001
# Fails the build if a shared library is missing.
RUN ["tidewire", "--version"]
# Mount a folder from `tidewire init` here, and run `serve -c tidewire.toml`.
WORKDIR /var/lib/tidewire
VOLUME /var/lib/tidewire
# 6379 is in use only if listen.redis is set to it.
EXPOSE 6379 7400 7401
# A liveness check, with or without TLS, which also passes while the trees are being opened. It sends no secret, so it
# accepts any certificate. Set HEALTH_PORT if listen.http has another port.
HEALTHCHECK --interval=10s --timeout=5s --start-period=10s \
    CMD ["bash", "-c", "port=${HEALTH_PORT:-7401}; ask() { printf 'GET /healthz HTTP/1.1\\r\\nHost: localhost\\r\\nConnection: close\\r\\n\\r\\n'; }; ok() { grep -q '^HTTP/1.1 200'; }; (exec 3<>/dev/tcp/127.0.0.1/$port && ask >&3 && ok <&3) || ask | timeout 4 openssl s_client -quiet -connect 127.0.0.1:$port 2>/dev/null | ok"]
ENTRYPOINT ["tidewire"]
CMD ["serve", "-c", "/etc/tidewire/tidewire.toml"]
