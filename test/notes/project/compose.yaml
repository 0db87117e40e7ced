services:
  web:
    image: notes-web:1
    ports: ["2283:8080"]
    environment:
      DATABASE_URL: postgres://postgres:${DB_PASSWORD:-secret}@db/postgres
      REDIS_HOST: redis
    depends_on:
      db: {condition: service_healthy}
      redis: {condition: service_started}
    init: true
    restart: unless-stopped

  db:
    image: notes-postgres:1
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD:-secret}
    volumes: [pgdata:/var/lib/postgresql/data]
    healthcheck:
      test: pg_isready -h 127.0.0.1
      interval: ${CHECK_EVERY:-1s}
      retries: 120
    shm_size: 128mb
    restart: unless-stopped

  redis:
    image: notes-redis:1
    command: redis-server --protected-mode no --appendonly yes
    volumes: [redisdata:/data]
    restart: unless-stopped

volumes:
  pgdata:
  redisdata:
