services:
  web:
    image: REGISTRY/gitea:debian
    restart: always
    environment:
      GITEA__database__DB_TYPE: mysql
      GITEA__database__HOST: db:3306
      GITEA__database__NAME: gitea
      GITEA__database__USER: gitea
      GITEA__database__PASSWD: secret
      GITEA__security__INSTALL_LOCK: "true"
      GITEA__server__ROOT_URL: http://DOMAIN/
    volumes:
      - files:/var/lib/gitea
    depends_on:
      - db
    x-gitswarm:
      http: {host: DOMAIN, port: 3000, redirect: false}

  db:
    image: REGISTRY/mariadb:debian
    restart: always
    environment:
      MARIADB_DATABASE: gitea
      MARIADB_USER: gitea
      MARIADB_PASSWORD: secret
    volumes:
      - db:/var/lib/mysql

volumes:
  files:
  db:
