# Five nodes on one machine. README.md shows how to create the folder `pki`.
name: yakt

x-node: &node
  image: yakt
  # The image is built from the Containerfile. One of this name in a registry is a stranger's.
  pull_policy: never
  # A node finds its own entry by its host name.
  command:
    - node
    - --ensemble=1/yakt-1:5010,2/yakt-2:5010,3/yakt-3:5010,4/yakt-4:5010,5/yakt-5:5010
    - --cluster-key=/etc/yakt/cluster.key
    # Only Kafka needs the other flags. Name the release of your oldest broker.
    - --kafka=0.0.0.0:5012
    - --kafka-release=4.4
    # A cluster of an earlier release enforces ACLs only with this flag.
    - --kafka-authorizer
  # These are for commands such as `docker compose exec yakt-1 yakt status`.
  environment:
    YAKT_ADDR: "localhost:5011"
    YAKT_CLUSTER_KEY: /etc/yakt/cluster.key
  # Without --ready, the check would fail in all containers when one node or broker is down.
  healthcheck:
    test: ["CMD", "/usr/local/bin/yakt", "health", "--ready"]
    interval: 10s
    start_period: 30s
  restart: unless-stopped
  # A clean stop takes up to 16 s.
  stop_grace_period: 30s
  read_only: true
  cap_drop: ["ALL"]
  security_opt: ["no-new-privileges:true"]
  ulimits:
    nofile: 8192

# The key is mounted in a folder, because a mounted file does not show its replacement.
services:
  yakt-1:
    <<: *node
    hostname: yakt-1
    ports: ["127.0.0.1:5011:5011"]
    volumes: ["data-1:/data", "./pki/mounted:/etc/yakt:ro"]
  yakt-2:
    <<: *node
    hostname: yakt-2
    ports: ["127.0.0.1:5021:5011"]
    volumes: ["data-2:/data", "./pki/mounted:/etc/yakt:ro"]
  yakt-3:
    <<: *node
    hostname: yakt-3
    ports: ["127.0.0.1:5031:5011"]
    volumes: ["data-3:/data", "./pki/mounted:/etc/yakt:ro"]
  yakt-4:
    <<: *node
    hostname: yakt-4
    ports: ["127.0.0.1:5041:5011"]
    volumes: ["data-4:/data", "./pki/mounted:/etc/yakt:ro"]
  yakt-5:
    <<: *node
    hostname: yakt-5
    ports: ["127.0.0.1:5051:5011"]
    volumes: ["data-5:/data", "./pki/mounted:/etc/yakt:ro"]

volumes:
  data-1: {}
  data-2: {}
  data-3: {}
  data-4: {}
  data-5: {}
