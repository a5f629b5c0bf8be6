services:
  web:
    image: ${REGISTRY}/laravel:debian
    working_dir: /var/www/html
    command: php -S 0.0.0.0:80 -t public
    ports:
      - "${APP_PORT:-80}:80"
    volumes:
      - ${PWD}:/var/www/html
      - ~/.cache/composer:/root/.cache/composer
