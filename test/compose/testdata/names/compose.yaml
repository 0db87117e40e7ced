x-server: &server
  image: localhost/probe:1

services:
  front_end:
    <<: *server
    command: serve front_end
    networks: [front]
    ports: ["2283:8080", "2284:8081/udp", "127.0.0.1:2285:8080"]
  api:
    <<: *server
    command: serve api
    container_name: my_api
    cap_add: [NET_RAW] # Docker has it by default, Podman does not
    networks:
      front: {aliases: [api.example.test]}
      back: {aliases: [inner_api]}
  db:
    <<: *server
    command: serve db
    networks: [back]
  helper:
    <<: *server
    network_mode: service:db
  workers:
    <<: *server
    command: serve worker
    networks: [back]
    deploy: {replicas: 2}
  outside:
    <<: *server
    command: serve outside 2286
    network_mode: host

networks: {front: {}, back: {}}
