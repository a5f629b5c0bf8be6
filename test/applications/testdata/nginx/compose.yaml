services:
  web:
    image: REGISTRY/nginx:r0
    ports: ["8080:80"]
