# Each service adds its name to /log/order when it gets that far.
x-logged: &logged
  image: localhost/probe:1
  entrypoint: [sh, -c]
  init: true
  volumes: [log:/log]

services:
  db:
    <<: *logged
    command: ["sleep 2; echo db is healthy >>/log/order; touch /tmp/ready; exec sleep 3600"]
    healthcheck: {test: test -e /tmp/ready, interval: 1s, retries: 60}
  migrate:
    <<: *logged
    command: ["sleep 1; echo migrated >>/log/order"]
    depends_on: {db: {condition: service_healthy}}
  cache: # its image has the health check
    <<: *logged
    image: localhost/probe:healthcheck
    command: ["sleep 2; echo cache is healthy >>/log/order; touch /tmp/ready; exec sleep 3600"]
    depends_on: {migrate: {condition: service_completed_successfully}}
  web:
    <<: *logged
    command: ["echo web has started >>/log/order; exec sleep 3600"]
    depends_on: {cache: {condition: service_healthy}}

  once:
    <<: *logged
    command: ["echo run >>/log/once; exit 4"]
  until-success:
    <<: *logged
    command: ["echo run >>/log/until-success; [ $$(wc -l </log/until-success) = 3 ]"]
    restart: on-failure
  twice-more:
    <<: *logged
    command: ["echo run >>/log/twice-more; exit 1"]
    restart: on-failure:2
  always:
    <<: *logged
    command: ["echo run >>/log/always; [ $$(wc -l </log/always) -lt 3 ] || exec sleep 3600"]
    restart: always
  unhealthy:
    <<: *logged
    command: ["echo run >>/log/unhealthy; exec sleep 3600"]
    healthcheck: {test: [CMD, "false"], interval: 1s, retries: 2}
    restart: always

volumes: {log: {}}
