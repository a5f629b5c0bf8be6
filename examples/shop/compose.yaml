# A web application that is built from source and stores its data in PostgreSQL.
name: shop
x-gitswarm:
  generate:
    DB_PASSWORD: {}   # each environment and preview gets its own

services:
  web:
    build: web
    ports: ["127.0.0.1:${PORT:-8080}:8000"]
    environment:
      PGHOST: db
      PGUSER: shop
      PGPASSWORD: ${DB_PASSWORD:?}
    depends_on:
      db: {condition: service_healthy}
    healthcheck:
      test: [CMD, python3, -c, "import socket; socket.create_connection(('127.0.0.1', 8000))"]
      interval: 10s
      start_period: 30s
      start_interval: 1s
    deploy:
      update_config: {order: start-first}
    x-gitswarm:
      http: ${DOMAIN:-shop.localhost}

  db:
    image: postgres:17.5
    environment:
      POSTGRES_USER: shop
      POSTGRES_PASSWORD: ${DB_PASSWORD:?}
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck:
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, shop]
      interval: 10s
      start_period: 1m
      start_interval: 1s

volumes:
  data:
