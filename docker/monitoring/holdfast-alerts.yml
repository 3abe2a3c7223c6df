# Alert rules for Holdfast. The job of each cluster must have a name that begins with "holdfast".
#
# The nodes judge the cluster themselves, so the first group covers every alarm, also those of later versions. The
# other rules are about what a node cannot know: that it is down, a trend, or what your applications tolerate.
#
# "critical" means that clients fail now or soon. The limits for latency and lag are examples: choose your own.
#
# Service discovery drops the series `up` of a node that is gone. So the rules remember each cluster and its size for
# a day. A series holdfast:expected_nodes{job="NAME"}, which the Helm chart records, gives the size without a limit.

groups:
  - name: holdfast-alarms
    rules:
      # The range bridges the scrapes between which an alarm moves to a new leader. A node without a leader cannot tell
      # an outage from its own isolation. While others lead most of the time, their warning about it is enough.
      - alert: HoldfastAlarm
        expr: >-
          max by (job, code, level) (max_over_time(holdfast_alarm{job=~"holdfast.*"}[30s])) > 0
          unless (
          max by (job, code, level) (holdfast_alarm{code="no-leader"})
          and on (job) avg_over_time(max by (job) (holdfast_role{role="leader"})[1m:10s]) > 0.5
          )
        for: 1m
        labels: {severity: '{{ if eq $labels.level "red" }}critical{{ else }}warning{{ end }}'}
        annotations:
          summary: "Cluster {{ $labels.job }} has the alarm {{ $labels.code }}"
          description: "'holdfast alarm list' and the web UI show what is affected and what to do."
          runbook: "Operations/Troubleshooting.md#{{ $labels.code }}"

      - alert: HoldfastSpoolAlarm
        expr: holdfast_alarm{job="spools"} > 0
        for: 1m
        labels: {severity: '{{ if eq $labels.level "red" }}critical{{ else }}warning{{ end }}'}
        annotations:
          summary: "Spool {{ $labels.instance }} has the alarm {{ $labels.code }}"
          description: "'holdfast spool status' shows the problem."
          runbook: "Operations/Troubleshooting.md#{{ $labels.code }}"

  - name: holdfast-nodes
    rules:
      # Only the leader raises the alarms about a backup's age, and only by its own settings.
      - alert: HoldfastBackupBehind
        expr: >-
          max by (job) (holdfast_backup_age_seconds > (holdfast_backup_max_age_seconds > 0))
          unless on (job) holdfast_alarm{code=~"backup-behind|backup-overdue"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.job }} cannot restore its last {{ $value | humanizeDuration }}"
          description: "Check that the leader has the same settings for backups as the other nodes."
          runbook: "Operations/Troubleshooting.md#other-alerts"

      - alert: HoldfastClusterDown
        expr: |
          group by (job) (holdfast:expected_nodes or last_over_time(up{job=~"holdfast.*"}[1d]))
          unless on (job) up == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No node of cluster {{ $labels.job }} is responding"
          description: "Start the nodes. If they are running, check the network and Prometheus's token."
          runbook: "Operations/Troubleshooting.md#other-alerts"

      - alert: HoldfastNoTargets
        expr: absent_over_time(up{job=~"holdfast.*"}[1d]) unless on () holdfast:expected_nodes
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus is not scraping any Holdfast cluster"
          description: "Check that a job's name begins with 'holdfast', and that the job has targets."
          runbook: "Operations/Troubleshooting.md#other-alerts"

      # A leader proves that a majority is running, even if Prometheus cannot reach it.
      - alert: HoldfastMajorityDown
        expr: |
          2 * count by (job) (up{job=~"holdfast.*"} == 1) <= (
            max by (job) (holdfast:expected_nodes) or max_over_time(count by (job) (up{job=~"holdfast.*"})[1d:1m])
          ) unless on (job) holdfast_role{role="leader"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Most nodes of cluster {{ $labels.job }} are not responding"
          description: "Start the nodes. If they are running, check the network and Prometheus's token."
          runbook: "Operations/Troubleshooting.md#other-alerts"

      - alert: HoldfastNodeMissing
        expr: |
          count by (job) (up{job=~"holdfast.*"}) < (
            max by (job) (holdfast:expected_nodes) or max_over_time(count by (job) (up{job=~"holdfast.*"})[1d:1m])
          )
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus has only {{ $value }} of the nodes of cluster {{ $labels.job }} as targets"
          description: "Look for pending or deleted pods, and check service discovery."
          runbook: "Operations/Troubleshooting.md#other-alerts"

      - alert: HoldfastNodeDown
        expr: up{job=~"holdfast.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} is not responding"
          description: "Read 'journalctl -u holdfast' on its machine. If it is running, check Prometheus's token."
          runbook: "Operations/Troubleshooting.md#other-alerts"

      - alert: HoldfastNodeRestarts
        expr: changes(holdfast_start_time_seconds[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} keeps restarting"
          description: "The last line of its journal before each start names the fault."
          runbook: "Operations/Troubleshooting.md#other-alerts"

      - alert: HoldfastManyElections
        expr: max by (job) (changes(holdfast_term[15m])) > 5
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.job }} has frequent leader changes"
          description: "Look for packet loss and CPU saturation, or raise election-ms."
          runbook: "Operations/Troubleshooting.md#other-alerts"

      - alert: HoldfastEventLoopHeldUp
        expr: histogram_quantile(0.999, rate(holdfast_loop_turn_seconds_bucket[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} is responding slowly"
          description: "It may lose its leadership. Check CPU and memory usage on its machine."
          runbook: "Operations/Troubleshooting.md#other-alerts"

      - alert: HoldfastLostLogLines
        expr: increase(holdfast_lost_log_lines_total[15m]) > 0
        labels: {severity: info}
        annotations:
          summary: "Node {{ $labels.instance }} is dropping log lines"
          description: "The reader of its standard error is too slow."
          runbook: "Operations/Troubleshooting.md#other-alerts"

  - name: holdfast-disks
    rules:
      - alert: HoldfastDiskFillsUp
        expr: |
          holdfast_disk_free_bytes / holdfast_disk_total_bytes < 0.4
          and predict_linear(holdfast_disk_free_bytes[6h], 24 * 3600) < holdfast_disk_minimum_bytes
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The disk of node {{ $labels.instance }} will be low on space within a day"
          description: "Enlarge the disk, or shorten the retention of large topics, which discards unread records, too."
          runbook: "Operations/Troubleshooting.md#other-alerts"

      - alert: HoldfastDamagedEntries
        expr: increase(holdfast_damaged_entries_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The disk of node {{ $labels.instance }} is returning corrupt data"
          description: "The node repairs the entries from the other nodes. Replace the disk soon."
          runbook: "Operations/Troubleshooting.md#other-alerts"

      - alert: HoldfastSlowCommits
        expr: histogram_quantile(0.99, sum by (job, le) (rate(holdfast_commit_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Producers of cluster {{ $labels.job }} are seeing high acknowledgement latency"
          description: "Compare the sync times of the nodes on the dashboard to find a slow disk."
          runbook: "Operations/Troubleshooting.md#other-alerts"

  - name: holdfast-clients
    rules:
      # The last entry of a partition may be the marker of a transaction, which no consumer commits.
      - alert: HoldfastGroupFallsBehind
        expr: |
          max by (job, group, topic) (holdfast_group_topic_lag_seconds) > 600
          and max by (job, group, topic) (holdfast_group_topic_lag)
            > on (job, topic) group_left max by (job, topic) (holdfast_topic_partitions)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} is {{ $value | humanizeDuration }} behind in {{ $labels.topic }}"
          description: "'holdfast group status' shows its members. Start more. Deleting the group discards its backlog."
          runbook: "Operations/Troubleshooting.md#other-alerts"

      - alert: HoldfastQueueWithoutConsumer
        expr: |
          max by (job, vhost, queue) (holdfast_queue_ready{queue!~"holdfast.spool.+"}) > 0
          and max by (job, vhost, queue) (holdfast_queue_consumers) == 0
          unless max by (job, vhost, queue) (holdfast_queue_ready + holdfast_queue_unacked - holdfast_queue_spare) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Queue {{ $labels.queue }} in {{ $labels.vhost }} has messages and no consumer"
          description: >-
            Start a consumer. 'holdfast queue redrive' returns dead letters. For the error queue of a framework, use
            'holdfast queue move'; 'holdfast queue describe' shows the whole command.
          runbook: "Operations/Troubleshooting.md#other-alerts"

      - alert: HoldfastMessageNotAcked
        expr: |
          max by (job, vhost, queue) (holdfast_queue_oldest_unacked_seconds{queue!~"holdfast.spool.+"}) > 900
          unless max by (job, vhost, queue) (holdfast_queue_ready + holdfast_queue_unacked - holdfast_queue_spare) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Queue {{ $labels.queue }} in {{ $labels.vhost }} has an old unacked message"
          description: "Its consumers are too slow, or one of them is stuck."
          runbook: "Operations/Troubleshooting.md#other-alerts"

      - alert: HoldfastDeadLetters
        expr: sum by (job, vhost, queue) (increase(holdfast_queue_dead_lettered_total[15m])) > 0
        labels: {severity: info}
        annotations:
          summary: "Queue {{ $labels.queue }} in {{ $labels.vhost }} is dead-lettering messages"
          description: "Its messages are being rejected, expiring or exceeding a queue limit."
          runbook: "Operations/Troubleshooting.md#other-alerts"

      - alert: HoldfastPublishesAbandoned
        expr: increase(holdfast_amqp_abandoned_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has discarded messages from AMQP publishers"
          description: "Publishers without confirms may have lost messages: no leader, low disks or a rate quota."
          runbook: "Operations/Troubleshooting.md#other-alerts"

      - alert: HoldfastMessagesDiscarded
        expr: increase(holdfast_discarded_messages_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has discarded {{ $labels.kind }} messages"
          description: "Their producers were not told. Use publisher confirms, acks=all or synchronous sends."
          runbook: "Operations/Troubleshooting.md#other-alerts"

      - alert: HoldfastGroupMakesDeadLetters
        expr: max by (job, group) (delta(holdfast_group_dead_letters[15m])) > 0
        labels: {severity: info}
        annotations:
          summary: "Group {{ $labels.group }} is dead-lettering messages"
          description: "Its consumers have exhausted all retries. Fix the cause, and run 'holdfast group redrive'."
          runbook: "Operations/Troubleshooting.md#other-alerts"

      - alert: HoldfastOnewayRequestsFail
        expr: sum by (job) (increase(holdfast_rocketmq_failed_oneway_requests_total[15m])) > 0
        labels: {severity: info}
        annotations:
          summary: "Oneway requests from RocketMQ clients are failing in cluster {{ $labels.job }}"
          description: "The clients are not told, so their messages may be lost. The nodes' logs give the reason."
          runbook: "Operations/Troubleshooting.md#other-alerts"

      - alert: HoldfastMessagesDropped
        expr: max by (job, reason) (increase(holdfast_queues_drops_total{reason!~"purged|deleted"}[15m])) > 0
        labels: {severity: info}
        annotations:
          summary: "Messages are being dropped with reason {{ $labels.reason }}"
          description: "The leader's log and 'holdfast queue list' name the queues."
          runbook: "Operations/Troubleshooting.md#other-alerts"

  - name: holdfast-spools
    rules:
      - alert: HoldfastSpoolDown
        expr: up{job="spools"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Spool {{ $labels.instance }} is not responding"
          description: "Its producers cannot send. Read 'journalctl -u holdfast-spool' on its machine."
          runbook: "Operations/Troubleshooting.md#other-alerts"

      - alert: HoldfastSpoolHoldsOldRecords
        expr: holdfast_spool_oldest_seconds > 300
        labels: {severity: warning}
        annotations:
          summary: "Records have been waiting in spool {{ $labels.instance }} for {{ $value | humanizeDuration }}"
          description: "Only one disk has them. 'holdfast spool status' shows the problem."
          runbook: "Operations/Troubleshooting.md#other-alerts"
