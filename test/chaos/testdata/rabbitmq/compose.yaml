# A RabbitMQ cluster, written as three services.
x-member: &member
  image: rabbitmq:3.10
  environment:
    # One unbound scheduler and no busy waiting, because the nodes share a machine.
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: -noinput -setcookie test +S 1:1 +stbt u +SDcpu 1 +sbwt none +sbwtdcpu none +sbwtdio none
  configs: [{source: rabbitmq, target: /etc/rabbitmq/rabbitmq.conf}]
  stop_grace_period: 1m
  healthcheck: # the listener opens once the member has joined
    test: [CMD, bash, -c, ": </dev/tcp/127.0.0.1/5672"]
    start_period: 10m
    start_interval: 4s
    interval: 10s
  x-gitswarm: {quorum: rabbit}

services:
  rabbit1: {<<: *member, hostname: rabbit1, volumes: ["data1:/var/lib/rabbitmq"]}
  rabbit2: {<<: *member, hostname: rabbit2, volumes: ["data2:/var/lib/rabbitmq"]}
  rabbit3: {<<: *member, hostname: rabbit3, volumes: ["data3:/var/lib/rabbitmq"]}

configs:
  rabbitmq:
    content: |
      cluster_formation.peer_discovery_backend = classic_config
      cluster_formation.classic_config.nodes.1 = rabbit@rabbit1
      cluster_formation.classic_config.nodes.2 = rabbit@rabbit2
      cluster_formation.classic_config.nodes.3 = rabbit@rabbit3
      log.console = true
      log.console.level = notice
      log.file = false

volumes: {data1: {}, data2: {}, data3: {}}
