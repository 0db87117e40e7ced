services:
  writer:
    image: localhost/probe:1
    volumes:
      - seeded:/seed
      - ./data:/data
      - ./absent:/seed-too
      - ./app.conf:/etc/app.conf:ro
      - ./conf:/etc/conf.d:ro
      - {type: tmpfs, target: /cache, tmpfs: {size: 4m}}
    secrets: [token, {source: token, target: renamed}]
    configs: [{source: motd, target: /etc/motd}, inline]

  reader:
    image: localhost/probe:1
    user: app
    volumes: [seeded:/shared:ro, ./data/sub:/sub]
    depends_on: [writer]

  keeper:
    image: localhost/probe:volume
    environment: {RELEASE: "${RELEASE:-1}"}

volumes: {seeded: {}}
secrets:
  token: {file: token.txt}
configs:
  motd: {file: app.conf}
  inline: {content: "written in the file\n"}
