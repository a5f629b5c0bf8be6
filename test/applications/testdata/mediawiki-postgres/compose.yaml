services:
  mediawiki:
    image: REGISTRY/mediawiki:debian
    restart: always
    ports:
      - 8081:80
    links:
      - database
    volumes:
      - images:/var/lib/mediawiki/images
      # After the installation:
      # - ./LocalSettings.php:/etc/mediawiki/LocalSettings.php

  database:
    image: REGISTRY/postgres:debian
    restart: always
    environment:
      POSTGRES_DB: wiki
      POSTGRES_USER: wiki
      POSTGRES_PASSWORD: secret
    volumes:
      - db:/var/lib/postgresql/data

volumes:
  images:
  db:
