services:
  db:
    image: ${REGISTRY}/postgres:debian
    volumes:
      - ./data/db:/var/lib/postgresql/data
    environment:
      - POSTGRES_PASSWORD
    healthcheck:
      test: pg_isready -h localhost -U postgres
      interval: 1s
      retries: 120
  web:
    build:
      context: .
      args: [REGISTRY]
    image: mysite:dev
    command: python manage.py runserver 0.0.0.0:8000
    volumes:
      - .:/code
    ports:
      - "8000:8000"
    env_file: .env
    depends_on:
      db:
        condition: service_healthy
