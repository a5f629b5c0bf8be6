# REGISTRY is in .env. The firewall allows 80, 8081 and 8083 to everyone, 8084 to the test's client and
# 8085 to someone else. It closes 8082 and 8086.
x-shell: &shell
  image: ${REGISTRY}/shell:1
  entrypoint: [/bin/sh, -c]
  command: ["trap 'exit 0' TERM; echo ok >/tmp/index.html; httpd -f -p 80 -h /tmp & wait"]

services:
  web:
    <<: *shell
    ports: ["8081:80", "8082:80", "8084:80", "8085:80"]
    x-gitswarm: {progress_deadline: 1h, http: "http://shop.example.org"}
    deploy: {placement: {constraints: [node.hostname == n2]}}

  local:
    <<: *shell
    ports:
      - {target: 80, published: "8083", mode: host}
      - {target: 80, published: "8086", mode: host}
    x-gitswarm: {progress_deadline: 1h}
    deploy: {placement: {constraints: [node.hostname == n1]}}
