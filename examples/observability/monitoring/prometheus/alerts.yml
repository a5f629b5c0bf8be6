# Every manager counts the whole cluster, so these rules take the largest count.
groups:
  - name: gitswarm
    rules:
      - alert: MachineSilent
        expr: up{job="gitswarm"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} serves no metrics"
          description: "Its daemon may be stopped, or the machine is gone. `gitswarm node ls` tells which."

      - alert: NoLeader
        expr: max(gitswarm_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster has no leader"
          description: "Containers run on, but nothing can be changed or replaced. `gitswarm node ls` names the managers that are away."

      - alert: MachineDown
        expr: max(gitswarm_nodes{state="down"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} machines of the cluster are down"
          description: "Their replicas run elsewhere if there is room. `gitswarm status` has the reason."

      - alert: StackDown
        expr: max(gitswarm_stacks_running{runtime="down"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} stacks are down"
          description: "`gitswarm status` lists them first, each with what to do."

      - alert: ReplicasMissing
        expr: |
          max by (service) (gitswarm_service_replicas{state="wanted"})
            - max by (service) (gitswarm_service_replicas{state="healthy"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} lacks {{ $value }} replicas"
          description: "`gitswarm inspect {{ $labels.service }}` says what they wait for."

      - alert: ServiceProblem
        expr: max by (service, reason) (gitswarm_service_problems) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }}: {{ $labels.reason }}"
          description: "`gitswarm status` and `gitswarm inspect {{ $labels.service }}` have the details."

      - alert: ImageDiskPressure
        expr: gitswarm_image_disk_pressure > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is low on disk space, and removing unused images did not help"
          description: "`gitswarm image ls` shows why the other images are kept."

      - alert: RolloutFailed
        expr: max by (stack) (increase(gitswarm_rollouts_total{phase=~"failed|rolled-back"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "A commit of {{ $labels.stack }} failed"
          description: "`gitswarm history {{ $labels.stack }}` says which, and why."

      - alert: MemoryShort
        expr: gitswarm_task_memory_bytes / gitswarm_task_memory_limit_bytes > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }}.{{ $labels.slot }} uses {{ $value | humanizePercentage }} of its memory"
          description: "At its limit the kernel ends it. Raise `deploy.resources.limits.memory`, or look for a leak."

      - alert: RequestsFail
        expr: |
          sum by (service) (rate(gitswarm_http_requests_total{code="5xx"}[5m]))
            / sum by (service) (rate(gitswarm_http_requests_total[5m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.service }} fail"
          description: "`gitswarm logs --access {{ $labels.service }}` shows which."
