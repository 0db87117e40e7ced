version: "3.8"
include: [common/included.yaml]
x-quick: &quick
  image: localhost/probe:1
  stop_grace_period: 1s

services:
  plain: *quick

  dressed:
    <<: *quick
    extends: {file: common/base.yaml, service: base}
    command: wait 'two words' $$HOME $$(TEXT) "${FROM_DOTENV}" ${UNSET:-default}
    user: app
    group_add: ["4000", staff]
    working_dir: /made/on/demand
    hostname: dressed-host
    init: true
    shm_size: 128mb
    tmpfs: ["/scratch:size=8m,mode=1770"]
    ulimits: {nofile: {soft: 1000, hard: 2000}, nproc: 500}
    sysctls: {net.core.somaxconn: 777, net.ipv4.ip_forward: 1}
    extra_hosts: ["printer:192.0.2.7", "nas=192.0.2.8"]
    stop_signal: SIGUSR1
    env_file: [service.env, {path: missing.env, required: false}]
    environment:
      NUMBER: 8080
      EMPTY: ""
      TEXT: $$(NUMBER) and $$$$ stay
      DB_PASSWORD: "p@ss $$(NUMBER) \"quoted\""
      spring.profile: dotted
      FROM_DOTENV:
      NEVER_SET:
      FROM_IMAGE: replaced

  locked:
    <<: *quick
    entrypoint: [/probe, wait]
    user: "2000:3000"
    working_dir: /
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]

  capable:
    <<: *quick
    entrypoint: /probe wait 'of the entrypoint'
    command: [of the command]
    cap_drop: [ALL]
    cap_add: [NET_ADMIN, CAP_CHOWN]
    devices: ["/dev/zero:/dev/renamed"]

  tool:
    <<: *quick
    profiles: [tools]
