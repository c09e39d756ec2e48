version: prometheus/v1
service: shop
labels: { vendor: acme, tier: 2 }
slos:
  - name: Cart_Errors
    objective: 99.9
    sli:
      events:
        error_query: sum(rate(carts_total{code=~"5.."}[{{.window}}]))
        total_query: |
          sum(rate(carts_total[{{.window}}]))
    alerting: { name: CartErrors }
  - name: search
    objective: 90
    sli:
      raw:
        error_ratio_query: avg_over_time(search_failure_ratio[{{.window}}])
