apiVersion: openslo/v1
kind: DataSource
metadata: { name: main }
spec:
  type: Prometheus
  connectionDetails:
    - url: https://prometheus.example.test
    - accessKey: not-for-a-manifest
---
apiVersion: openslo/v1
kind: SLI
metadata: { name: orders-good }
spec:
  ratioMetric:
    counter: true
    good: { metricSource: { metricSourceRef: main, spec: { query: 'sum(orders_total{ok="1"})' } } }
    total: { metricSource: { metricSourceRef: main, spec: { query: sum(orders_total) } } }
---
apiVersion: openslo/v1
kind: AlertCondition
metadata: { name: fast }
spec:
  severity: page
  condition: { kind: burnrate, op: lte, threshold: 2, lookbackWindow: 1h, alertAfter: 5m }
---
apiVersion: openslo/v1
kind: AlertPolicy
metadata: { name: wake }
spec:
  conditions: [ { conditionRef: fast } ]
---
apiVersion: openslo/v1
kind: SLO
metadata:
  name: orders
  labels: { vendor: [acme], teams: [a, b] }
spec:
  description: Orders are taken.
  service: shop
  indicatorRef: orders-good
  timeWindow:
    - duration: 1m
      calendar: { startTime: 2026-01-01 00:00:00, timeZone: Europe/Paris }
      isRolling: false
  budgetingMethod: Timeslices
  objectives:
    - { target: 0.9995, timeSliceTarget: 0.95, timeSliceWindow: 5m }
  alertPolicies: [ { alertPolicyRef: wake } ]
---
apiVersion: openslo/v1
kind: SLO
metadata: { name: queue }
spec:
  service: shop
  indicator:
    metadata: { name: queue-age }
    spec:
      thresholdMetric:
        metricSource: { type: Prometheus, spec: { query: max(queue_age_seconds) } }
  timeWindow: [ { duration: 4w, isRolling: true } ]
  budgetingMethod: Occurrences
  objectives:
    - { op: lte, value: 2.5, targetPercent: 99 }
    - { op: lt, value: 10, targetPercent: 99.9 }
