# A mesh of five nodes on this machine. docs/operating/containers.md describes the settings.
#
#   docker compose up --detach                start the nodes, and the API at 127.0.0.1:7777/v1
#   docker compose run --rm prompt "Hello"    run a prompt, and show its chain of containers
#   docker compose run --rm health --watch    show which node holds which layers
#   docker compose down                       stop; --volumes also deletes the keys and models
#
# To download a model from Hugging Face, and split it over the nodes:
#
#   BORED_MODELS=Qwen/Qwen3-4B-GGUF docker compose up --detach
#
# To pool this machine with others instead, give its address on the LAN, and start one node:
#
#   echo BORED_ADVERTISE=192.168.1.20:7777 >> .env && docker compose up --detach home home-serve
#   docker compose exec home bored invite       on the first machine
#   docker compose exec home bored join CODE    on the others
x-bored: &bored
  build: .
  image: boredmesh
  environment: &environment
    BORED_PEERS: node:7777
    # A change also restarts the API server, which then forgets the previous model.
    BORED_MODELS: ${BORED_MODELS:-}
    BORED_DATA: /data/gateway
    # These are passed on if they are set.
    HF_TOKEN:
    HF_ENDPOINT:
  volumes: ["data:/data"]
  networks: [mesh]
  init: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  node:
    <<: *bored
    command: ["node", "--peer", "node:7777", "--shared-data", "/data/gateway", "--no-shared-models"]
    deploy: {replicas: 5}
    environment:
      <<: *environment
      # Each node claims its own data directory in the volume: node-1, node-2, ...
      BORED_DATA: "/data/node-#"
      # With `auto` the nodes would serve requests only while the machine is idle.
      BORED_RUN: ${BORED_RUN:-always}
      # With half of a model on each node, five nodes give every layer a second holder.
      BORED_LAYERS: ${BORED_LAYERS:-50%}
      BORED_MEMORY: ${BORED_MEMORY:-}
    restart: unless-stopped
    stop_grace_period: 5s
    # A node starts once its models have been downloaded, and `up` waits for that.
    healthcheck: {start_period: 24h}

  # The API server for local clients. It must listen on all addresses inside the container, but
  # its port is published only on loopback, so it needs no API key.
  serve: &serve
    <<: *bored
    command: ["serve", "--listen", "0.0.0.0:7777", "--no-key", "--peer", "node:7777"]
    environment: {<<: *environment, BORED_HOSTS: serve}
    ports: ["127.0.0.1:${BORED_API_PORT:-7777}:7777/tcp"]
    depends_on: {node: {condition: service_healthy}}
    restart: unless-stopped
    stop_grace_period: 30s
    healthcheck:
      test:
        - CMD
        - bash
        - -c
        - >-
          exec 3<> /dev/tcp/127.0.0.1/7777 &&
          printf 'GET /health HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n' >&3 &&
          head -n 1 <&3 | grep -q ' 200 '
      interval: 10s
      timeout: 5s
      start_period: 30s

  # This machine as one computer of a fleet. Its API server shares its data directory.
  home:
    <<: *bored
    command: ["node"]
    environment:
      BORED_ADVERTISE: ${BORED_ADVERTISE:-}
      BORED_NODE_NAME: ${BORED_NODE_NAME:-}
      BORED_MEMORY: ${BORED_MEMORY:-}
      BORED_LAYERS: ${BORED_LAYERS:-}
      BORED_DATA: /data/home
    ports: ["7777:7777/udp"]
    restart: unless-stopped
    profiles: [home]

  home-serve:
    <<: *serve
    command: ["serve", "--listen", "0.0.0.0:7777", "--no-key"]
    environment: {BORED_DATA: /data/home, BORED_HOSTS: home-serve}
    depends_on: [home]
    profiles: [home]

  prompt:
    <<: *bored
    entrypoint: ["/usr/local/bin/bored", "prompt", "--peer", "node:7777", "--chain"]
    command: ["Who are you?"]
    healthcheck: {disable: true}
    profiles: [tools]

  health:
    <<: *bored
    entrypoint: ["/usr/local/bin/bored", "health", "--peer", "node:7777"]
    command: []
    healthcheck: {disable: true}
    profiles: [tools]

networks:
  mesh: {}

volumes:
  data: {}
