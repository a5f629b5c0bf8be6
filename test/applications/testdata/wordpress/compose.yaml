services:
  web:
    image: REGISTRY/wordpress:debian
    restart: always
    environment:
      WORDPRESS_DB_HOST: db:3306
      WORDPRESS_DB_USER: wordpress
      WORDPRESS_DB_PASSWORD: secret
      WORDPRESS_DB_NAME: wordpress
      WORDPRESS_CONFIG_EXTRA: define('WP_POST_REVISIONS', 5);
    volumes:
      - files:/var/lib/wordpress/wp-content/uploads
    x-gitswarm:
      http: {host: DOMAIN, port: 80, redirect: false}

  db:
    image: REGISTRY/mariadb:debian
    restart: always
    environment:
      MARIADB_DATABASE: wordpress
      MARIADB_USER: wordpress
      MARIADB_PASSWORD: secret
    volumes:
      - db:/var/lib/mysql

volumes:
  files:
  db:
