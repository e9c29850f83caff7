# The image of the one binary: docker build -f deploy/Dockerfile -t ottla .
FROM rust:1.95-bookworm AS build
WORKDIR /ottla
COPY . .
# The context has no .git: --build-arg OTTLA_COMMIT=$(git rev-parse --short HEAD)
ARG OTTLA_COMMIT
RUN cargo build --release --locked -p ottla

FROM debian:bookworm-slim
# Certificates for object stores with TLS.
RUN apt-get update && apt-get install --yes --no-install-recommends ca-certificates \
    && rm -rf /var/lib/apt/lists/*
COPY --from=build /ottla/target/release/ottla /usr/local/bin/ottla
ENTRYPOINT ["ottla"]
CMD ["server"]
