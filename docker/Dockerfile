# Build from the top of the repository:  docker build -f docker/Dockerfile -t holdfast .
# One node for tests:  docker run --rm -p 127.0.0.1:9092:9092 -p 127.0.0.1:8081:8081 holdfast dev
#
# .dockerignore keeps build folders, local clusters and .git out of the build context. To let `holdfast version` show
# the commit, add --build-arg CLUSTER_COMMIT=$(git rev-parse HEAD).
# docker/release replaces the first stage with the files of a program that is built already.
#
# The image contains one static binary, root certificates and licences: no shell, no C library and no packages to
# update. Host names still resolve, because since version 2.34 glibc reads /etc/hosts and /etc/resolv.conf without
# loading a shared library.

FROM swift:6.3-bookworm AS build
WORKDIR /source
# The libraries have a layer of their own, which outlives changes of the sources. Build with --no-cache to update them.
COPY cluster/lib/needs.sh cluster/lib/
COPY docker/libraries docker/
RUN docker/libraries install
COPY . .
ARG CLUSTER_COMMIT
RUN docker/package --image-files /out

FROM scratch
COPY --from=build /out/root/ /
# A new named volume gets the owner of this directory.
COPY --from=build --chown=10001:10001 /out/data /data
USER 10001:10001
VOLUME /data
# The image does not contain swift-backtrace, the program that prints backtraces.
ENV SWIFT_BACKTRACE=enable=no
ENV HOLDFAST_DATA=/data
ENV HOLDFAST_KAFKA_LISTEN=0.0.0.0:9092
ENV HOLDFAST_AMQP_LISTEN=0.0.0.0:5672
ENV HOLDFAST_ROCKETMQ_LISTEN=0.0.0.0:9876
ENV HOLDFAST_PEER_LISTEN=0.0.0.0:7001
ENV HOLDFAST_ADMIN_LISTEN=0.0.0.0:8081
# Ports for Kafka, RabbitMQ and RocketMQ clients, the other nodes, and for metrics, health checks and administration.
# RabbitMQ has two: AMQP and the management API. RocketMQ has two: name server and broker.
EXPOSE 9092 5672 15672 9876 10911 7001 8081
# At SIGTERM a node hands over leadership, flushes its log and exits with code 0. With RocketMQ clients, it first serves
# for up to 35 s, so start its container with --stop-timeout 60.
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=5s --timeout=3s --start-period=30s --retries=3 CMD ["/holdfast", "health", "--container"]
ENTRYPOINT ["/holdfast"]
# Without settings, this names the command `dev`. compose.yaml shows the settings of a cluster.
CMD ["serve"]
