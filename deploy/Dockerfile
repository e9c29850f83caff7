# The image of the one binary: docker build -f deploy/Dockerfile -t ottla .
# `make dist` builds the same image without Docker, and reads its configuration from the last stage.
FROM rust:1.100-bookworm AS build
# The image's own compiler. rust-toolchain.toml could make rustup download another one.
ENV RUSTUP_TOOLCHAIN=$RUST_VERSION
WORKDIR /ottla
COPY . .
# The context has no .git: --build-arg OTTLA_COMMIT=$(git rev-parse --short HEAD)
ARG OTTLA_COMMIT
RUN cargo build --release --locked -p ottla \
    && deploy/package/image-root.sh target/release/ottla /image \
    && chown 65532:65532 /image/ottla-data

FROM scratch
COPY --from=build /image /
ENV PATH=/usr/local/bin
USER 65532:65532
WORKDIR /
EXPOSE 9092 8081 8082
ENTRYPOINT ["ottla"]
CMD ["server", "--config", "/etc/ottla/image.toml"]
