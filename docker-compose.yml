# docker compose up --scale node=5          start five nodes, which find each other by service name
# docker compose run --rm prompt "Hello"    send them a prompt
# http://127.0.0.1:7777/v1                  API endpoint for clients on this machine
# docker compose run --rm health            show nodes, models and layers
# docker compose down                       stop the nodes, keeping their keys and models
# docker compose down --volumes             also delete the keys and models
#
# To add a model from Hugging Face:
#
#   docker compose exec node bored model get Qwen/Qwen3-4B-GGUF --name qwen
#   echo BORED_MODELS=qwen >> .env && docker compose up --detach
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
    # With `auto` the nodes would serve requests only while the machine is idle.
    BORED_RUN: ${BORED_RUN:-always}
    # What each node hosts; empty means the default. BORED_LAYERS=2 splits a model across nodes.
    BORED_LAYERS: ${BORED_LAYERS:-}
    BORED_MEMORY: ${BORED_MEMORY:-}
    BORED_MODELS: ${BORED_MODELS:-}
    # Each node claims its own data directory in the shared volume: node-1, node-2, ...
    BORED_DATA: "/data/node-#"
  networks: [mesh]
  init: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  node:
    <<: *bored
    command: ["node", "--peer", "node:7777"]
    volumes: ["data:/data"]
    restart: unless-stopped
    stop_grace_period: 5s

  # The API server for local clients. It must listen on all addresses inside the container, but
  # its port is published only on loopback, so it needs no API key.
  serve: &serve
    <<: *bored
    command: ["serve", "--listen", "0.0.0.0:7777", "--no-key", "--peer", "node:7777"]
    # A separate data directory, because the nodes reclaim the numbered ones when they restart.
    environment: {<<: *environment, BORED_DATA: /data/gateway, BORED_HOSTS: serve}
    ports: ["127.0.0.1:7777:7777/tcp"]
    depends_on: [node]
    volumes: ["data:/data"]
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
    volumes: ["data:/data"]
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
    entrypoint: ["/usr/local/bin/bored", "prompt", "--peer", "node:7777"]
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
