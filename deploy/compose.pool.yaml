# A pool of identical processes without disks, on one machine: see docs/operations/without-disks.md. From the root of the repository:
#   export PAXMESH_CLUSTER_SECRET=$(openssl rand -hex 32) PAXMESH_TOKEN=$(openssl rand -hex 24)
#   docker compose -f deploy/compose.pool.yaml up --build --detach
#   docker compose -f deploy/compose.pool.yaml exec paxmesh paxmesh status
# Compose would replace all processes at once. To deploy one at a time, repeat these two commands for each old container:
#   docker compose -f deploy/compose.pool.yaml up --build --detach --wait --no-recreate --scale paxmesh=4
#   docker stop OLD && docker rm OLD
name: paxmesh-pool

x-redis: &redis
  image: redis:7.4-alpine
  # A Redis that forgets an acknowledged write would break the cluster, so the nodes refuse one without these settings.
  command: >-
    redis-server --save "" --appendonly yes --appendfsync always --no-appendfsync-on-rewrite no
    --aof-load-truncated no --maxmemory-policy noeviction --maxmemory 1gb
  restart: unless-stopped
  healthcheck:
    test: [CMD, redis-cli, ping]
    interval: 5s

services:
  paxmesh:
    build: ..
    depends_on:
      redis-a: { condition: service_healthy }
      redis-b: { condition: service_healthy }
      redis-c: { condition: service_healthy }
    environment:
      PAXMESH_STORE: redis://redis-a:6379,redis://redis-b:6379,redis://redis-c:6379
      PAXMESH_CLUSTER_SECRET: ${PAXMESH_CLUSTER_SECRET:?set it to 32 random bytes}
      PAXMESH_TOKENS: ops:admin:${PAXMESH_TOKEN:?set it to 24 random bytes}
      # The command paxmesh in the containers uses this token.
      PAXMESH_TOKEN: ${PAXMESH_TOKEN}
    # Each process gets a free port on this machine, which `docker compose ps` shows.
    ports: ['127.0.0.1::7001']
    restart: unless-stopped
    read_only: true
    stop_grace_period: 2m
    deploy: { replicas: 3 }
    healthcheck:
      test: [CMD, node, -e, "fetch('http://127.0.0.1:7001/readyz').then((answer) => process.exit(answer.ok ? 0 : 1))"]
      interval: 5s
      start_period: 30s
  redis-a:
    <<: *redis
    volumes: ['redis-a:/data']
  redis-b:
    <<: *redis
    volumes: ['redis-b:/data']
  redis-c:
    <<: *redis
    volumes: ['redis-c:/data']

volumes:
  redis-a:
  redis-b:
  redis-c:
