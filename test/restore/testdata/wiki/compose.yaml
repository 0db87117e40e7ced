services:
  web:
    build: app
    ports: ["8088:8080"]
    environment: [GREETING]
    secrets: [token]
    volumes: [./data:/data, ./motto.txt:/motto.txt:ro]
    init: true
    restart: unless-stopped
secrets:
  token: {file: ./token.txt}
