# docker build -f container/Dockerfile -t tidewire .
FROM rust:1.95-bookworm AS build
WORKDIR /source
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/source/target \
    cargo build --profile dist --locked -p tidewire --features full && \
    install -D target/dist/tidewire /built/tidewire && \
    /built/tidewire config example > /built/tidewire.toml

FROM debian:bookworm-slim
# Sinks and commands verify servers against the system's CA certificates. Kafka's TLS and SASL use OpenSSL.
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates libssl3 && \
    rm -rf /var/lib/apt/lists/*
RUN groupadd --gid 10001 tidewire && \
    useradd --uid 10001 --gid 10001 --no-create-home --home-dir /var/lib/tidewire --shell /usr/sbin/nologin tidewire && \
    install -d -m 700 -o tidewire -g tidewire /var/lib/tidewire
COPY --from=build /built/tidewire /usr/local/bin/tidewire
COPY --from=build /built/tidewire.toml /etc/tidewire/tidewire.toml
# Numeric, so that Kubernetes can verify runAsNonRoot.
USER 10001:10001
# Fails the build if a shared library is missing.
RUN ["tidewire", "--version"]
# A relative cluster.data_dir is resolved against this directory.
WORKDIR /var/lib/tidewire
VOLUME /var/lib/tidewire
# 6379 is in use only if listen.redis is set to it.
EXPOSE 6379 7400 7401
# A liveness check, which also passes while the trees are being opened. Override it if you set listen.http_tls or
# use another port.
HEALTHCHECK --interval=10s --timeout=5s --start-period=10s \
    CMD ["bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/7401 && printf 'GET /healthz HTTP/1.1\\r\\nHost: localhost\\r\\nConnection: close\\r\\n\\r\\n' >&3 && grep -q '^HTTP/1.1 200' <&3"]
ENTRYPOINT ["tidewire"]
CMD ["serve", "-c", "/etc/tidewire/tidewire.toml"]
