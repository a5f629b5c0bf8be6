services:
  web:
    image: REGISTRY/mediawiki:debian
    restart: always
    environment:
      DB_PASSWORD: secret
    volumes:
      - files:/var/lib/mediawiki/images
      # After the installation:
      # - ./LocalSettings.php:/etc/mediawiki/LocalSettings.php:ro
    x-gitswarm:
      http: {host: DOMAIN, port: 80, redirect: false}

  db:
    image: REGISTRY/mariadb:debian
    restart: always
    environment:
      MARIADB_DATABASE: wiki
      MARIADB_USER: wiki
      MARIADB_PASSWORD: secret
    volumes:
      - db:/var/lib/mysql

volumes:
  files:
  db:
