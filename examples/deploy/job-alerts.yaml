# Prometheus alerting rules for scheduled jobs. Add this file to `rule_files`. See docs/guides/jobs.md.
#
# Every process reports the same values for the whole cluster, so the rules aggregate with `max`. `job` is Prometheus's own label,
# and keeps applications apart. If several clusters share it, add the label that distinguishes them.
groups:
  - name: quorate-jobs
    rules:
      # Covers every cause: failed attempts, a hung run, a lost quorum, a pause, or no process that schedules the job.
      # 3600 is the time in seconds that a run may take after its tick, including all retries.
      - alert: QuorateJobDidNotSucceed
        expr: time() - max by (job, job_name) (quorate_job_due_timestamp_seconds) > 3600
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Job {{ $labels.job_name }} has not succeeded, and was due {{ $value | humanizeDuration }} ago.
          description: Run `quorate jobs history` with its name to see why, and `quorate jobs run --failed` or `backfill` to run it again.

      # The rule above is silent without its metric, as when every process of an application is down. This one remembers an
      # application for a week, so it also fires for that long after you remove the application or its last job.
      - alert: QuorateJobMetricsMissing
        expr: |
          group by (job) (last_over_time(quorate_job_processes[7d])) unless group by (job) (quorate_job_processes)
          or absent_over_time(quorate_job_processes[7d])
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: No process reports the metrics of scheduled jobs{{ with $labels.job }} for {{ . }}{{ end }}.
