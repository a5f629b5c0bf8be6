# The uploads are in the image's VOLUME.
services:
  wordpress:
    image: REGISTRY/wordpress:debian
    restart: always
    ports:
      - 8082:80
    environment:
      WORDPRESS_DB_HOST: db
      WORDPRESS_DB_USER: wordpress
      WORDPRESS_DB_PASSWORD: secret
      WORDPRESS_DB_NAME: wordpress

  db:
    image: REGISTRY/mariadb:debian
    restart: always
    environment:
      MARIADB_ROOT_PASSWORD: another secret
      MARIADB_DATABASE: wordpress
      MARIADB_USER: wordpress
      MARIADB_PASSWORD: secret
    volumes:
      - db_data:/var/lib/mysql

volumes:
  db_data:
