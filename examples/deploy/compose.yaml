# Three replicas, as three services: the replicas of one service would all mount the same named volume.
x-replica: &replica
  build: .
  environment:
    PORT: "8080"
    QUORATE_DATA: /data/quorate
    QUORATE_DISCOVER: dns:app-peers:2380
    # With persistent volumes, any two replicas can resume after a full shutdown.
    QUORATE_MIN_VOTERS: "3"
    QUORATE_SECRET: ${QUORATE_SECRET:?generate one with openssl rand -hex 32, and put it in .env}
  networks:
    default:
      # The alias resolves to all running containers that have it, healthy or not.
      aliases: [app-peers]
  healthcheck:
    test: [CMD, node, -e, "fetch('http://127.0.0.1:8080/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"]
    interval: 5s
    start_period: 60s
  restart: unless-stopped
  stop_grace_period: 45s

services:
  app-1:
    <<: *replica
    ports: ["127.0.0.1:8081:8080"]
    volumes: ["data-1:/data"]
  app-2:
    <<: *replica
    ports: ["127.0.0.1:8082:8080"]
    volumes: ["data-2:/data"]
  app-3:
    <<: *replica
    ports: ["127.0.0.1:8083:8080"]
    volumes: ["data-3:/data"]

volumes:
  data-1:
  data-2:
  data-3:
