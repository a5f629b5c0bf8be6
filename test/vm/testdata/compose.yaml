# n1 runs containers with crun, n2 with runc. REGISTRY and RELEASE are in .env.
# n2 has the label "second", which n1 gets before n2 is removed.
x-shell: &shell
  image: ${REGISTRY}/shell:1
  entrypoint: [/bin/sh, -c]
  environment: {RELEASE: "${RELEASE}"}
  x-gitswarm: &slow {progress_deadline: 1h}

x-web: &web
  <<: *shell
  command: ["trap 'exit 0' TERM; echo ok >/tmp/index.html; httpd -f -p 80 -h /tmp & wait"]
  healthcheck: {test: [CMD, /bin/true], interval: 60s, timeout: 5m, retries: 20, start_period: 30m}

x-n1: &n1 {placement: {constraints: [node.hostname == n1]}, update_config: {monitor: 1s}}
x-n2: &n2 {placement: {constraints: [node.labels.second == yes]}, update_config: {monitor: 1s}}

services:
  web1:
    <<: *web
    ports: ["8081:80"]
    security_opt: ["no-new-privileges:true"]
    deploy: *n1

  web2:
    <<: *web
    ports: ["8082:80"]
    security_opt: ["no-new-privileges:true"]
    deploy: *n2

  # At shutdown, front must finish before back gets its signal. It takes longer than the
  # TimeoutStopSec of gitswarm.service.
  front:
    <<: *shell
    command: ["trap 'sleep 35; echo front >>/log/stops; exit 0' USR1; sleep 1000000 & wait"]
    stop_signal: SIGUSR1
    stop_grace_period: 10m
    depends_on: [back]
    restart: "no"
    volumes: ["log:/log"]
    deploy: *n1

  back:
    <<: *shell
    command: ["trap 'echo back >>/log/stops; exit 0' TERM; sleep 1000000 & wait"]
    stop_grace_period: 10m
    restart: on-failure
    volumes: ["log:/log"]
    deploy: *n1

  # As process 1 without a handler it ignores SIGTERM, for which systemd would wait 90 seconds.
  deaf:
    <<: *shell
    command: ["exec sleep 1000000"]
    stop_grace_period: 1s
    mem_limit: 32m
    deploy: *n1

  db:
    image: ${REGISTRY}/postgres:debian
    environment: {POSTGRES_PASSWORD: secret}
    volumes: ["data:/var/lib/postgresql/data"]
    x-gitswarm: *slow
    deploy: *n2

networks:
  default:
    driver_opts: {encrypted: ""}

volumes:
  log:
  data:
