# Every manager exports the cluster-wide metrics, so these rules deduplicate with max().
groups:
  - name: gitswarm
    rules:
      - alert: MachineSilent
        expr: up{job="gitswarm"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          description: "The daemon may be stopped or the node may be down. Run `gitswarm node ls` to check."

      - alert: NoLeader
        expr: max(gitswarm_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster has no leader"
          description: "Containers keep running, but cannot be updated or rescheduled. Run `gitswarm node ls` to see which managers are unreachable."

      - alert: MachineDown
        expr: max(gitswarm_nodes{state="down"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} nodes are down"
          description: "Their replicas are rescheduled if other nodes have capacity. Run `gitswarm status` for the cause."

      - alert: StackDown
        expr: max(gitswarm_stacks_running{runtime="down"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} stacks are down"
          description: "Run `gitswarm status`, which lists them first with a suggested fix."

      - alert: ReplicasMissing
        expr: |
          max by (service) (gitswarm_service_replicas{state="wanted"})
            - max by (service) (gitswarm_service_replicas{state="healthy"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} is missing {{ $value }} replicas"
          description: "Run `gitswarm inspect {{ $labels.service }}` to see why."

      - alert: ServiceProblem
        expr: max by (service, reason) (gitswarm_service_problems) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }}: {{ $labels.reason }}"
          description: "Run `gitswarm status` or `gitswarm inspect {{ $labels.service }}` for details."

      - alert: VolumeNotProtected
        expr: max by (volume, reason) (gitswarm_volume_problems{reason!~"restoring|failover"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.volume }}: {{ $labels.reason }}"
          description: "Run `gitswarm status` for the age of the volume's newest usable copy and a suggested fix."

      - alert: ClusterStateNotBackedUp
        expr: min by (target) (gitswarm_state_backup_age_seconds) > 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The cluster's state has not been backed up to {{ $labels.target }} for a day"
          description: "Run `gitswarm status` for the error."

      - alert: ImageDiskPressure
        expr: gitswarm_image_disk_pressure > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is low on disk space, and removing unused images did not help"
          description: "Run `gitswarm image ls` to see why the remaining images are kept."

      - alert: RolloutFailed
        expr: max by (stack) (increase(gitswarm_rollouts_total{phase=~"failed|rolled-back"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "A rollout of {{ $labels.stack }} failed"
          description: "Run `gitswarm stack history {{ $labels.stack }}` to see the commit and the cause."

      - alert: MemoryShort
        expr: gitswarm_task_memory_bytes / gitswarm_task_memory_limit_bytes > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }}.{{ $labels.slot }} uses {{ $value | humanizePercentage }} of its memory limit"
          description: "The container will be OOM-killed at the limit. Raise `deploy.resources.limits.memory` or check for a memory leak."

      - alert: RequestsFail
        expr: |
          sum by (service) (rate(gitswarm_http_requests_total{code="5xx"}[5m]))
            / sum by (service) (rate(gitswarm_http_requests_total[5m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of requests to {{ $labels.service }} are failing with 5xx"
          description: "Run `gitswarm logs --access {{ $labels.service }}` to see the failed requests."
