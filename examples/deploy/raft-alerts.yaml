# Prometheus alerting rules for nodes, replicas and hosts of @quorate/raft. Add this file to `rule_files`. See docs/guides/monitoring.md.
#
# `job` is Prometheus's own label, and keeps clusters apart. If several clusters share it, add the label that distinguishes them.
# Do not use `group`, `member`, `outcome`, `peer` or `type` as target labels: Prometheus would rename the metrics' own labels,
# on which these rules depend. On a host, `group` names the affected group.
groups:
  - name: quorate-raft
    rules:
      - alert: QuorateRaftScrapeFailing
        expr: up == 0 and on (job) last_over_time(quorate_raft_up{group=""}[7d])
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The member at {{ $labels.instance }} cannot be scraped.
          description: Restart its process. If you have removed the member, remove its target too.

      # This rule works even if the member's target has disappeared. It uses the leader's view, because followers exchange
      # too few messages to detect a hung process. Only the leader reports peer_match_index. A host's groups share its connections.
      - alert: QuorateRaftMemberUnreachable
        expr: max by (job, peer) (quorate_raft_peer_connected{group=""} and quorate_raft_peer_match_index) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The leader of {{ $labels.job }} cannot reach member {{ $labels.peer }}.
          description: Start the member, or repair its network. If it is permanently lost, replace it. See docs/guides/membership.md.

      # Usually only the leader reports an alarm, so these two rules aggregate over all replicas.
      - alert: QuorateRaftReducedRedundancy
        expr: max by (job) (quorate_raft_replica_alarms{type="reducedRedundancy"}) == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.job }} has fewer available voters than its `voters` option specifies.
          description: Start more replicas, or lower `voters`.

      - alert: QuorateRaftReplicaConflict
        expr: max by (job, type) (quorate_raft_replica_alarms{type=~"secondCluster|copiedDirectory"}) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Replicas of {{ $labels.job }} report the alarm {{ $labels.type }}.
          description: The logs name the conflicting replicas. Their data may differ, so back up both sides. See docs/guides/discovery.md.

      # The other rules are silent without their metrics. This one also fires for a week after you remove a cluster.
      - alert: QuorateRaftMetricsMissing
        expr: |
          group by (job) (last_over_time(quorate_raft_up{group=""}[7d])) unless group by (job) (quorate_raft_up)
          or absent_over_time(quorate_raft_up{group=""}[7d])
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: No member reports its metrics{{ with $labels.job }} for {{ . }}{{ end }}.
          description: Check that the members are running, and that Prometheus scrapes their metrics().

      # A host omits has_leader for the groups of which it is not a member.
      - alert: QuorateRaftNotReady
        expr: |
          ((quorate_raft_up == 0 or quorate_raft_ready == 0) and quorate_raft_has_leader)
          or quorate_raft_replica_ready == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Member {{ $labels.member }} cannot serve calls.
          description: Run `quorate status --data` with its directory to see why.

      - alert: QuorateRaftNoLeader
        expr: quorate_raft_has_leader == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: Member {{ $labels.member }} has no leader.
          description: The member is partitioned, or the cluster has lost its quorum. See docs/guides/disaster.md.

      # This rule needs no series of single groups, so it also works with `metrics({ groups: [] })`.
      - alert: QuorateRaftGroupsWithoutLeader
        expr: quorate_raft_host_leaderless_groups > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Host {{ $labels.member }} has {{ $value }} replicas that have no leader or have stopped.
          description: Run `quorate status --data` with its directory to see which groups are affected, and why.

      # A stuck move is attempted again from time to time, and does not count meanwhile. The range bridges those gaps, and `for` is
      # longer, so that a host that restarts during the moves does not trigger the alert.
      - alert: QuorateRaftMoveStuck
        expr: max by (job) (max_over_time(quorate_raft_placement_stuck_groups[5m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.job }} has {{ $value }} groups that cannot move to their hosts.
          description: Run `quorate status --data` with the directory of any host to see why. See docs/guides/hosts.md.

      # `for` is longer than the range, so that the leader changes of one deploy do not trigger the alert.
      - alert: QuorateRaftLeaderUnstable
        expr: max by (job, group) (increase(quorate_raft_leader_changes_total[15m])) > 3
        for: 20m
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.job }} keeps changing its leader.
          description: An event loop is blocked, or a disk or link is too slow. See docs/guides/overload.md.

      # This rule, the next one and QuorateRaftEventsStuck fall back to a host's totals, which cover the groups that
      # `metrics({ groups })` omits. The totals alert only while no group does, so that one problem causes one alert.
      - alert: QuorateRaftShedding
        expr: |
          sum by (job, group) (rate(quorate_raft_commands_shed_total[5m])) > 0
          or on (job) sum by (job) (rate(quorate_raft_host_commands_shed_total[5m])) > 0
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.job }} is shedding commands.
          description: Commands arrive faster than the cluster completes them. See docs/guides/overload.md.

      - alert: QuorateRaftCommandsFailing
        expr: |
          sum by (job, group) (rate(quorate_raft_commands_total{outcome!="executed"}[5m])) > 0
          or on (job) sum by (job) (rate(quorate_raft_host_commands_total{outcome!="executed"}[5m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.job }} keeps failing commands.
          description: The cluster is overloaded or unavailable. Commands that your own code rejects do not count.

      - alert: QuorateRaftWarnings
        expr: quorate_raft_warnings > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.member }} has warnings.
          description: Run `quorate status --data` with its directory to read them.

      # A member that lags behind still holds events that have been handled, so the lowest age counts.
      # A host reports only the groups that it leads, so among hosts, the highest age counts.
      - alert: QuorateRaftEventsStuck
        expr: |
          min by (job, group) (quorate_raft_machine_oldest_event_age_seconds and quorate_raft_has_leader == 1) > 60
          or on (job) max by (job) (quorate_raft_host_machine_oldest_event_age_seconds) > 60
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.job }} has an event that has waited for {{ $value | humanizeDuration }}.
          description: An event handler is failing, missing or too slow. See the leader's log, or on hosts, run `quorate group list --stuck`.

      - alert: QuorateRaftObjectsNearLimit
        expr: sum without (kind) (quorate_raft_host_object_bytes) / quorate_raft_host_object_limit_bytes >= 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The objects on host {{ $labels.member }} take {{ $value | humanizePercentage }} of its limit.
          description: At the limit, new objects are refused. Remove objects, or add hosts or memory. See docs/guides/objects.md.

      - alert: QuorateRaftDiverged
        expr: max by (job, group) (quorate_raft_diverged) == 1
        labels:
          severity: critical
        annotations:
          summary: Cluster {{ $labels.job }} has members whose states differ.
          description: See docs/guides/state-machine-interface.md.

      # For daily backups. A member forgets its last backup when it restarts, so the rule looks at the history of all members. A new
      # cluster or group has 26 hours for its first backup. The last line exempts a host's own registry, which has no backups.
      # A member knows only that it has sent a backup, not that the file was stored: also alert on your backup job's exit code.
      - alert: QuorateRaftBackupStale
        expr: |
          group by (job, group) (quorate_raft_up)
          and group by (job, group) (last_over_time(quorate_raft_up[1d] offset 26h))
          unless time() - max by (job, group) (max_over_time(quorate_raft_last_backup_timestamp_seconds[26h])) < 26 * 3600
          unless group by (job) (quorate_raft_groups or quorate_raft_up{group!=""})
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.job }} has not been backed up for 26 hours.
          description: Check the job that runs `quorate backup`.
