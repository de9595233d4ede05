# Prometheus alerting rules for stores and servers that use discovery. Add this file to `rule_files`, along with etcd's own rules,
# which cover everything else. See docs/guides/discovery.md.
#
# `job` is Prometheus's own label, and keeps clusters apart. Usually only the leader reports an alarm, so scrape every replica.
# Do not use `type` as a target label: Prometheus would rename the metric's own label, and these rules would never fire.
groups:
  - name: quorate-store
    rules:
      - alert: QuorateStoreReducedRedundancy
        expr: max by (job) (quorate_discovery_alarm{type="reducedRedundancy"}) == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.job }} has fewer available voters than its `voters` option asks for.
          description: Start more replicas, or lower `voters`.

      - alert: QuorateStoreReplicaConflict
        expr: max by (job, type) (quorate_discovery_alarm{type=~"secondCluster|copiedDirectory"}) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Replicas of {{ $labels.job }} report the alarm {{ $labels.type }}.
          description: Their logs name the replicas, which may hold different data, so back up both sides. See docs/guides/discovery.md.
