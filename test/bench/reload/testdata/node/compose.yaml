services:
  web:
    build:
      context: .
      args: [REGISTRY]
    init: true
    ports:
      - "8000:3000"
    volumes:
      - .:/app
      - /app/node_modules
