apiVersion: holdfast/v1
kind: Zone
metadata: { name: whole.test }
spec:
  ttl: 10m
  soa: { mailbox: ops.whole.test, serial: 2026121801, refresh: 2h, retry: 15m, expire: 14d, negative_ttl: 7s }
  client_subnet: true
  name_servers:
    - { name: ns1.whole.test, addresses: [192.0.2.53, "2001:db8::53"] }
    - { name: ns.elsewhere.example }
  transfer:
    allow: [198.51.100.0/24, "2001:db8::7"]
    keys: [transfer.test]
    notify: [{ address: 198.51.100.7, key: transfer.test }, { address: "[2001:db8::7]:5353" }]
  updates:
    - { key: acme.test, names: ["_acme-challenge.whole.test", "*.lab.whole.test", "@"], types: [txt, TYPE52] }
    - { key: nodes.test, names: [shop.whole.test], registers: { pool: eu, port: 443 } }
    - { key: all.test }
  records:
    - { name: "@", type: MX, data: 10 mail.whole.test }
    - { name: "@", type: TXT, data: "v=spf1 -all" }
    - { name: "@", type: CAA, data: 0 issue "ca.example" }
    - { name: mail.whole.test., ttl: 60s, type: A, data: 192.0.2.25 }
    - { name: mail.whole.test, type: AAAA, data: "2001:db8::25" }
    - { name: alias.whole.test, type: CNAME, data: mail.whole.test. }
    - { name: flat.whole.test, type: ALIAS, data: mail.whole.test }
    - { name: "*.wild.whole.test", type: A, data: 192.0.2.99 }
    - { name: _x._tcp.whole.test, type: SRV, data: 10 5 443 mail.whole.test }
    - { name: texts.whole.test, type: TXT, data: [one, two words, 'with "quotes" and \255'] }
    - { name: svc.whole.test, type: HTTPS, data: '1 . alpn="h2,h3" port=8443' }
    - { name: _dns.svc.whole.test, type: SVCB, data: 0 svc.whole.test }
    - { name: old.whole.test, type: DNAME, data: new.example }
    - { name: _443._tcp.whole.test, type: TLSA, data: 3 1 1 00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff }
    - { name: any.whole.test, type: TYPE65400, data: '\# 2 00ff' }
    - { name: below.whole.test, type: NS, data: ns.below.whole.test }
    - { name: below.whole.test, type: DS, data: 60485 13 2 00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff }
    - { name: ns.below.whole.test, type: A, data: 192.0.2.60 }
---
apiVersion: holdfast/v1
kind: Zone
metadata: { name: plain.test }
spec:
  name_servers: [{ name: ns1.whole.test }]
  dnssec: {}
---
apiVersion: holdfast/v1
kind: Zone
metadata: { name: signed.test }
spec:
  name_servers: [{ name: ns1.whole.test }]
  dnssec:
    algorithm: ecdsa-p256
    denial: compact
    validity: 10d
    zone_propagation_delay: 20m
    parent_propagation_delay: 2h
---
apiVersion: holdfast/v1
kind: Zone
metadata: { name: hashed.test }
spec:
  name_servers: [{ name: ns1.whole.test }]
  dnssec: { algorithm: ed25519, denial: nsec3 }
---
apiVersion: holdfast/v1
kind: Zone
metadata: { name: copied.test }
spec:
  primaries: { addresses: [192.0.2.9, "[2001:db8::9]:5353"], key: transfer.test }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: plain }
spec:
  dns: { name: plain.whole.test }
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "203.0.113.7:443" }] }, { name: us }]
  checks: [{ name: up, type: tcp }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: whole, namespace: pay }
spec:
  tier: 3
  dns: { name: Whole.Whole.Test., ttl: 20s, ttl_min: 10s, txt: ["v=1", two words], https: "alpn=h2,h3" }
  policy: { multivalue: { max: 3 } }
  pools:
    - name: eu
      region: eu-west
      priority: 5
      weight: 80
      min_up: 2
      endpoints:
        - { name: eu-1, address: "203.0.113.7:443", weight: 3 }
        - { name: eu-2, address: "[2001:db8::1]:8443" }
        - { name: eu-3, address: "host.example:443", weight: 0 }
    - { name: us }
  checks:
    - name: page
      type: https
      interval: 5s
      timeout: 1s500ms
      rise: 1
      fall: 4
      confirm: 200ms
      port: 8443
      http_version: "2"
      method: HEAD
      path: /healthz?full=1
      host: whole.example
      headers: ["X-Token: abc", "Accept: text/html", "X-Token: def"]
      max_latency: 800ms
      follow_redirects: 2
      expect: { status: ["200-299", 301], body_pointer: { pointer: /status/ready, equals: "true" } }
      tls: { server_name: whole.example, ca_file: ca.pem, verify: false, min_days_left: 14 }
    - { name: text, type: http, http_version: "1.1", headers: { Accept: text/html }, expect: { body_contains: "ok" } }
    - { name: match, type: http, reuse_connection: true, expect: { body_matches: "^ok$" } }
    - { name: line, type: tcp, port: 25, send: "EHLO x\r\n", expect: { received: "250" } }
    - { name: raw, type: tcp, send: { hex: "00ff" } }
    - { name: rpc, type: grpc, service: pay.v1.Whole, tls: { ca_pem: "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n" } }
    - { name: clear, type: grpc }
    - { name: name, type: dns, query: www.example.test, record_type: AAAA, expect: { rcode: NXDOMAIN, data: ["2001:db8::1"] } }
    - { name: cert, type: tls, tls: { min_days_left: 7 } }
    - { name: shown, type: https, tls: { client_cert_file: client.pem, client_key_file: client.key } }
    - { name: inline, type: tls, tls: { client_pem: "-----BEGIN CERTIFICATE-----\nMIIBeTCCAR+gAwIBAgIUShZpuAc0kwNH4Gxt9mhgIsUjE8UwCgYIKoZIzj0EAwIw\nETEPMA0GA1UEAwwGcHJvYmVyMCAXDTI2MTIyMzEzNDMzOFoYDzIxMjYxMTI5MTM0\nMzM4WjARMQ8wDQYDVQQDDAZwcm9iZXIwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNC\nAAQfkOzW4phqKEhz9PhgnBOzgRaA+eggtHBRpSWBM4lFfKqdLIPa0arlKtH+GblH\nlvMJjw8GM9C4TDm0+w0+plRko1MwUTAdBgNVHQ4EFgQUKE7SHkDawodQ+Zd5yzfW\nf6EAzuMwHwYDVR0jBBgwFoAUKE7SHkDawodQ+Zd5yzfWf6EAzuMwDwYDVR0TAQH/\nBAUwAwEB/zAKBggqhkjOPQQDAgNIADBFAiAfvr6EKCyCviDcpDRTBhTRaYBaYA6C\nEknQfMV/5N0lLwIhAJ7VFimGOMIp1EinO+R6Vtu1uANBYf1XMMWkrnR8f61K\n-----END CERTIFICATE-----\n-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgvhPecpZYI4o++A8a\nd096+nMYMyiTtJND2Y9DGnz6JiShRANCAAQfkOzW4phqKEhz9PhgnBOzgRaA+egg\ntHBRpSWBM4lFfKqdLIPa0arlKtH+GblHlvMJjw8GM9C4TDm0+w0+plRk\n-----END PRIVATE KEY-----\n" } }
    - { name: beat, type: heartbeat, ttl: 30s }
  quorum: { regions: { at_least: 2 }, veto_percent: 20 }
  failover:
    mode: observe
    failback: manual
    hold_down: 10m
    cooldown: 1m
    max_moves: 3
    window: 1d
    all_down: { fallback: us }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: steered }
spec:
  dns: { name: steered.whole.test }
  policy:
    geo:
      rules:
        - match: { cidr: [192.0.2.0/24], continent: [EU], country: [de], subdivision: [US-CA], asn: [64500] }
          pools: [eu, us]
        - match: { default: true }
          pools: [us]
      then:
        nearest:
          regions:
            - { region: eu-1, at: [50.11, -8.68] }
            - { region: us-1, match: { cidr: ["2001:db8::/32"], continent: [NA], country: [US], subdivision: [CA-QC], asn: [64501] }, at: [40, -74.5] }
            - { region: ap-1, match: { default: true }, at: [1.35, 103.8] }
          then: { multivalue: { max: 2 } }
  pools:
    - { name: eu, region: eu-1, endpoints: [{ name: eu-1, address: "203.0.113.7:443" }] }
    - { name: us, region: us-1, endpoints: [{ name: us-1, address: "203.0.113.8:443" }] }
  checks: [{ name: up, type: tcp }]
  quorum: { regions: { percent: 60 } }
  failover: { mode: enforce, failback: auto, all_down: fail_open }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: nearest }
spec:
  dns: { name: nearest.whole.test }
  policy: { nearest: { then: weighted } }
  pools: [{ name: eu, region: eu-1, endpoints: [{ name: eu-1, address: "203.0.113.7:443" }] }]
  checks: [{ name: up, type: tcp }]
  quorum: { regions: any }
  failover: { all_down: last_known_good }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: sticky }
spec:
  dns: { name: sticky.whole.test }
  policy: { geo: { rules: [{ pools: [eu] }], then: sticky } }
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "203.0.113.7:443" }] }]
  checks: [{ name: up, type: tcp }]
  quorum: { regions: majority }
  failover: { all_down: fail_closed }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: by-failover }
spec:
  dns: { name: failover.whole.test }
  policy: failover
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "203.0.113.7:443" }] }]
  checks: [{ name: up, type: tcp }]
  quorum: { regions: all }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: by-weighted }
spec:
  dns: { name: weighted.whole.test }
  policy: weighted
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "203.0.113.7:443" }] }]
  checks: [{ name: up, type: tcp }]
  quorum: { regions: majority }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: by-sticky }
spec:
  dns: { name: sticky.whole.test }
  policy: sticky
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "203.0.113.7:443" }] }]
  checks: [{ name: up, type: tcp }]
  quorum: { regions: all }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: by-multivalue }
spec:
  dns: { name: multivalue.whole.test }
  policy: multivalue
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "203.0.113.7:443" }] }]
  checks: [{ name: up, type: tcp }]
  quorum: { regions: all }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: geo-failover }
spec:
  dns: { name: geo-failover.whole.test }
  policy: { geo: { rules: [{ pools: [eu] }], then: failover } }
  pools: [{ name: eu, region: eu-1, endpoints: [{ name: eu-1, address: "203.0.113.7:443" }] }]
  checks: [{ name: up, type: tcp }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: geo-weighted }
spec:
  dns: { name: geo-weighted.whole.test }
  policy: { geo: { rules: [{ pools: [eu] }], then: weighted } }
  pools: [{ name: eu, region: eu-1, endpoints: [{ name: eu-1, address: "203.0.113.7:443" }] }]
  checks: [{ name: up, type: tcp }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: geo-multivalue }
spec:
  dns: { name: geo-multivalue.whole.test }
  policy: { geo: { rules: [{ pools: [eu] }], then: multivalue } }
  pools: [{ name: eu, region: eu-1, endpoints: [{ name: eu-1, address: "203.0.113.7:443" }] }]
  checks: [{ name: up, type: tcp }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: nearest-failover }
spec:
  dns: { name: nearest-failover.whole.test }
  policy: { nearest: { regions: [{ region: eu-1, match: { cidr: [192.0.2.0/24], continent: [EU], country: [DE], subdivision: [US-CA], asn: [64500] } }, { region: us-1, match: { default: true }, at: [40, -74.5] }], then: failover } }
  pools: [{ name: eu, region: eu-1, endpoints: [{ name: eu-1, address: "203.0.113.7:443" }] }]
  checks: [{ name: up, type: tcp }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: nearest-sticky }
spec:
  dns: { name: nearest-sticky.whole.test }
  policy: { nearest: { regions: [{ region: eu-1, at: [50.11, 8.68] }], then: sticky } }
  pools: [{ name: eu, region: eu-1, endpoints: [{ name: eu-1, address: "203.0.113.7:443" }] }]
  checks: [{ name: up, type: tcp }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: nearest-multivalue }
spec:
  dns: { name: nearest-multivalue.whole.test }
  policy: { nearest: { regions: [{ region: eu-1, at: [50.11, 8.68] }], then: multivalue } }
  pools: [{ name: eu, region: eu-1, endpoints: [{ name: eu-1, address: "203.0.113.7:443" }] }]
  checks: [{ name: up, type: tcp }]
---
apiVersion: holdfast/v1
kind: Role
metadata: { name: night }
spec: { allow: [order] }
---
apiVersion: holdfast/v1
kind: Binding
metadata: { name: night }
spec: { role: night, subjects: ["group:oncall"], on: [service/shop], until: "2027-01-01T00:00:00Z" }
---
apiVersion: holdfast/v1
kind: Role
metadata: { name: everything }
spec: { allow: [read, report, declare, order, keys, audit, administer, approve] }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: owned }
spec:
  dns: { name: owned.whole.test }
  pools: [{ name: eu, region: eu-1, endpoints: [{ name: eu-1, address: "203.0.113.7:443" }] }]
  checks: [{ name: up, type: tcp }]
  owner: { team: team-pay, escalation: the board, runbook: "https://runbooks.example.com/pay", chat: "#pay", steward: ann }
  depends_on: [{ service: shop, type: hard }, { service: pay/outside, type: soft }]
---
apiVersion: holdfast/v1
kind: Receiver
metadata: { name: pager }
spec: { type: pagerduty, routing_key: 0123456789abcdef0123456789abcdef, url: "https://events.eu.pagerduty.com", change_events: true }
---
apiVersion: holdfast/v1
kind: Receiver
metadata: { name: chat }
spec: { type: slack, url: "https://hooks.slack.com/services/T012/B012/0123456789" }
---
apiVersion: holdfast/v1
kind: Receiver
metadata: { name: bot }
spec: { type: slack_bot, token: xoxb-0123, channel: C012AB3CD }
---
apiVersion: holdfast/v1
kind: Receiver
metadata: { name: team }
spec: { type: teams, url: "https://teams.example/workflow" }
---
apiVersion: holdfast/v1
kind: Receiver
metadata: { name: mail }
spec: { type: smtp, host: mail.example.com, port: 465, user: ops, password: secret, from: "Holdfast <ha@example.com>", to: ['"Ops, EU" <ops@example.com>'] }
---
apiVersion: holdfast/v1
kind: Receiver
metadata: { name: hook }
spec: { type: webhook, url: "https://tasks.example/hook", secrets: ["whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="], ca_pem: "-----BEGIN CERTIFICATE-----\nMIIBeTCCAR+gAwIBAgIUShZpuAc0kwNH4Gxt9mhgIsUjE8UwCgYIKoZIzj0EAwIw\nETEPMA0GA1UEAwwGcHJvYmVyMCAXDTI2MTIyMzEzNDMzOFoYDzIxMjYxMTI5MTM0\nMzM4WjARMQ8wDQYDVQQDDAZwcm9iZXIwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNC\nAAQfkOzW4phqKEhz9PhgnBOzgRaA+eggtHBRpSWBM4lFfKqdLIPa0arlKtH+GblH\nlvMJjw8GM9C4TDm0+w0+plRko1MwUTAdBgNVHQ4EFgQUKE7SHkDawodQ+Zd5yzfW\nf6EAzuMwHwYDVR0jBBgwFoAUKE7SHkDawodQ+Zd5yzfWf6EAzuMwDwYDVR0TAQH/\nBAUwAwEB/zAKBggqhkjOPQQDAgNIADBFAiAfvr6EKCyCviDcpDRTBhTRaYBaYA6C\nEknQfMV/5N0lLwIhAJ7VFimGOMIp1EinO+R6Vtu1uANBYf1XMMWkrnR8f61K\n-----END CERTIFICATE-----\n" }
---
apiVersion: holdfast/v1
kind: Receiver
metadata: { name: manager }
spec: { type: alertmanager, urls: ["http://203.0.113.5:9093", "http://203.0.113.6:9093"], authorization: Bearer abc }
---
apiVersion: holdfast/v1
kind: AlertRoute
metadata: { name: main }
spec:
  matchers: ['tier=~"0|1"']
  receiver: chat
  group_by: [alertname, service]
  group_wait: 10s
  group_interval: 1m
  repeat_interval: 1h
  quiet: [nights]
  escalation: [{ after: 15m, receiver: pager }]
  routes: [{ matchers: ['severity="critical"'], continue: true, receiver: hook, group_by: ["..."] }, { receiver: mail }]
---
apiVersion: holdfast/v1
kind: Silence
metadata: { name: quiet }
spec: { matchers: ['service="shop"'], comment: a new switch, until: "2027-01-31T18:00:00Z" }
---
apiVersion: holdfast/v1
kind: Watchdog
metadata: { name: outside }
spec: { url: "https://hc-ping.com/2f1b0d4e-6c1a-4a0b-9d5e-3a7c8b9f0e12", interval: 2m }
---
apiVersion: holdfast/v1
kind: Maintenance
metadata: { name: racks }
spec:
  matchers: ['region="eu-1"']
  effects: [mute, hold_failback, exclude_from_objectives, drain]
  reason: new racks
  start: 2027-03-28T02:30 Europe/Paris
  duration: 2h
  repeat: FREQ=WEEKLY;BYDAY=SU
  except: [2027-12-26]
  public: { title: New racks, text: The shop may be slower. }
---
apiVersion: holdfast/v1
kind: Maintenance
metadata: { name: nights }
spec: { reason: people sleep, start: "2027-03-28T22:00 Europe/Paris", duration: 8h, repeat: FREQ=DAILY }
---
apiVersion: holdfast/v1
kind: Freeze
metadata: { name: peak }
spec:
  matchers: ['namespace="shop"']
  risk: medium
  reason: the best weeks
  ask: releases@example.com
  start: 2027-12-15T00:00 Europe/Paris
  duration: 14d
  repeat: FREQ=YEARLY
  except: [2027-12-24]
  waivers: [{ approved_by: ann, until: "2027-12-16T18:00:00Z", matchers: ['service="cart"'] }]
---
apiVersion: holdfast/v1
kind: IncidentRule
metadata: { name: pages }
spec: { matchers: ['severity="critical"', 'tier=~"0|1"'] }
---
apiVersion: holdfast/v1
kind: StatusPage
metadata: { name: public }
spec:
  title: Example status
  url: https://status.example.com
  time_zone: Europe/Paris
  receiver: hook
  groups: [{ name: Shop, components: [{ name: Checkout, description: Cards, service: shop }, { name: Payments, matchers: ['owner="team-pay"'] }] }]
---
apiVersion: holdfast/v1
kind: AlertRoute
metadata: { name: deep }
spec:
  receiver: chat
  routes:
    - matchers: ['severity="critical"']
      continue: true
      group_wait: 5s
      group_interval: 2m
      repeat_interval: 3h
      quiet: [nights]
      escalation: [{ after: 5m, receiver: pager }]
      routes: [{ matchers: ['service="shop"'], receiver: mail }]
---
apiVersion: holdfast/v1
kind: Freeze
metadata: { name: low }
spec: { risk: low, reason: peak, ask: ann, start: "2027-12-15T00:00 Europe/Paris", duration: 1d }
---
apiVersion: holdfast/v1
kind: Freeze
metadata: { name: high }
spec: { risk: high, reason: peak, ask: ann, start: "2027-12-15T00:00 Europe/Paris", duration: 1d }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: shop, namespace: eu }
spec:
  tier: 1
  dns: { name: shop.example.test, ttl: 30s, ttl_min: 5s, txt: ["v=1"], https: "alpn=h2,h3" }
  policy:
    geo:
      rules:
        - { match: { country: [DE, FR], cidr: [192.0.2.0/24] }, pools: [eu, us] }
        - { match: { default: true }, pools: [us, eu] }
      then:
        nearest:
          regions:
            - { region: eu, match: { continent: [EU] }, at: [50.1, 8.7] }
            - { region: us, at: [40.7, -74.5] }
          then: { multivalue: { max: 2 } }
  pools:
    - name: eu
      region: eu
      priority: 10
      weight: 3
      min_up: 1
      endpoints: [{ name: eu-1, address: "198.51.100.10:443", weight: 2 }]
    - { name: us, region: us, endpoints: [{ name: us-1, address: "203.0.113.10:443" }] }
  checks:
    - name: web
      type: https
      interval: 10s
      timeout: 4s
      rise: 2
      fall: 3
      confirm: 500ms
      port: 8443
      path: /healthz
      method: GET
      host: shop.example.test
      headers: { Accept: application/json }
      http_version: "2"
      follow_redirects: 1
      max_latency: 800ms
      expect: { status: [200, 300-399], body_pointer: { pointer: /ready, equals: "true" } }
      tls: { ca_file: ca.pem, server_name: shop.example.test, verify: true, min_days_left: 14 }
    - { name: word, type: http, expect: { body_contains: ready } }
    - { name: pattern, type: http, expect: { body_matches: "^(ok|ready)$" } }
    - { name: files, type: https, tls: { client_cert_file: client.pem, client_key_file: client.key } }
    - name: texts
      type: tls
      tls:
        ca_pem: |
          -----BEGIN CERTIFICATE-----
          MAYwADAAAwA=
          -----END CERTIFICATE-----
        client_pem: "sealed:5f0c61d2a7b8e943:Zm9yIHRoaXMgcGFnZSBhbG9uZSwgYW5kIG5vIG90aGVycyE="
    - { name: mail, type: tcp, port: 25, send: "EHLO probe\r\n", expect: { received: "250" } }
    - { name: cart, type: grpc, service: shop.v1.Cart }
    - name: name
      type: dns
      query: example.test
      record_type: AAAA
      expect: { rcode: NOERROR, data: ["2001:db8::1"] }
    - { name: job, type: heartbeat, ttl: 1m }
  quorum: { regions: { at_least: 2 }, veto_percent: 33 }
  failover:
    mode: enforce
    failback: auto
    hold_down: 5m
    cooldown: 5m
    max_moves: 6
    window: 1h
    all_down: { fallback: us }
  objectives: { rto: 90s, rpo: 5s, mtd: 15m }
  redundancy: { policy: N+1, needs: 1, anti_affinity: { zone: { eu-1: eu-a, us-1: us-a } } }
  owner:
    team: pay
    escalation: "+49 30 1234"
    runbook: https://wiki.example.com/shop
    runbook_reviewed: 2026-12-01
    chat: "#pay"
    steward: anna
  depends_on: [{ service: payments, type: soft }]
  slos: [{ name: availability, target: 99.9 }]
---
apiVersion: holdfast/v1
kind: Receiver
metadata: { name: pager-2 }
spec:
  type: pagerduty
  routing_key: 0123456789abcdef0123456789abcdef
  url: https://events.eu.pagerduty.com
  change_events: true
---
apiVersion: holdfast/v1
kind: Receiver
metadata: { name: chat-2 }
spec: { type: slack, url: "https://hooks.slack.com/services/T012/B012/0123456789" }
---
apiVersion: holdfast/v1
kind: Receiver
metadata: { name: threads-2 }
spec: { type: slack_bot, token: xoxb-0123456789, channel: C012AB3CD }
---
apiVersion: holdfast/v1
kind: Receiver
metadata: { name: office-2 }
spec: { type: teams, url: "https://prod-1.westeurope.logic.azure.com/workflows/0123?sig=456" }
---
apiVersion: holdfast/v1
kind: Receiver
metadata: { name: mail-2 }
spec:
  type: smtp
  host: mail.example.com
  port: 587
  user: holdfast
  password: hush
  from: Holdfast <ha@example.com>
  to: [ops@example.com]
  ca_pem: |
    -----BEGIN CERTIFICATE-----
    MAYwADAAAwA=
    -----END CERTIFICATE-----
---
apiVersion: holdfast/v1
kind: Receiver
metadata: { name: hook-2 }
spec:
  type: webhook
  url: https://ops.example.com/alerts
  secrets: [whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=]
  follow_ups: true
---
apiVersion: holdfast/v1
kind: Receiver
metadata: { name: prometheus-2 }
spec:
  type: alertmanager
  urls: ["http://am-1.example.com:9093", "http://am-2.example.com:9093"]
  authorization: Bearer 0123456789
---
apiVersion: holdfast/v1
kind: AlertRoute
metadata: { name: main-2 }
spec:
  matchers: [namespace="eu"]
  receiver: chat
  group_by: [service]
  group_wait: 30s
  group_interval: 5m
  repeat_interval: 4h
  quiet: [nights]
  escalation: [{ after: 15m, receiver: mail }]
  routes:
    - { matchers: [severity="critical"], receiver: pager, continue: true }
---
apiVersion: holdfast/v1
kind: Silence
metadata: { name: new-switch }
spec:
  matchers: [service="shop"]
  comment: a new switch
  from: "2027-01-05T16:00:00Z"           # without it, from now on
  until: "2027-01-05T18:00:00Z"
---
apiVersion: holdfast/v1
kind: Watchdog
metadata: { name: outside-2 }
spec: { url: "https://hc-ping.com/2f1b0d4e-6c1a-4a0b-9d5e-3a7c8b9f0e12", interval: 1m }
---
apiVersion: holdfast/v1
kind: Maintenance
metadata: { name: racks-2 }
spec:
  matchers: [pool="eu"]
  effects: [mute, hold_failback]
  reason: new racks
  start: 2027-01-03T02:30 Europe/Paris
  duration: 2h
  repeat: FREQ=WEEKLY;BYDAY=SU
  except: ["2027-01-10"]
  public: { title: New racks, text: Some pages may be slow. }
---
apiVersion: holdfast/v1
kind: Freeze
metadata: { name: weekends }
spec:
  matchers: [namespace="shop"]
  risk: medium
  reason: nobody is at work
  ask: the release team
  start: 2027-12-03T18:00 Europe/Paris
  duration: 2d
  repeat: FREQ=WEEKLY;BYDAY=FR
  except: ["2027-12-24"]
  waivers: [{ approved_by: anna, until: "2027-12-04T18:00:00Z", matchers: [service="cart"] }]
---
apiVersion: holdfast/v1
kind: IncidentRule
metadata: { name: pages-2 }
spec: { matchers: [severity="critical"], respond_within: 15m, resolve_within: 4h }
---
apiVersion: holdfast/v1
kind: StatusPage
metadata: { name: public-2 }
spec:
  title: Example status
  url: https://status.example.com
  time_zone: Europe/Paris
  receiver: hook
  groups:
    - name: Shop
      components:
        - { name: Checkout, description: Baskets and orders, service: shop }
        - { name: Payments, matchers: [owner="team-pay"] }
        - { name: Buying, journey: buy }
---
apiVersion: holdfast/v1
kind: Journey
metadata: { name: buy }
spec: { services: [shop, cart], percent: 50, weights: { shop: 3 }, alerts: services }
---
apiVersion: holdfast/v1
kind: Journey
metadata: { name: search }
spec: { services: [index, suggestions], at_least: 1 }
---
apiVersion: holdfast/v1
kind: Slo
metadata: { name: shop-up }
spec:
  service: shop
  owner: team-pay
  description: Customers reach the shop.
  labels: { vendor: acme }
  target: 99.95
  windows: [28d, month Europe/Paris]
  indicator: time
  partial: statuspage
  weights: { eu: 80, us: 20 }
  unknown: down
  exclusions: drop
  min_bad: 4
  gate: { warn_below: 30, block_below: 5, risk: high }
  waivers: [{ approved_by: ann, reason: the release mends the cause, until: "2027-03-02T18:00:00Z" }]
---
apiVersion: holdfast/v1
kind: Slo
metadata: { name: shop-fast }
spec: { service: shop, target: 99, indicator: latency, threshold: 250ms, alerts: false }
---
apiVersion: holdfast/v1
kind: Slo
metadata: { name: shop-requests }
spec:
  service: shop
  indicator: prometheus
  prometheus:
    url: https://prometheus.example.com
    total: sum(http_requests_total)
    bad: sum(http_requests_total{code=~"5.."})
    counter: true
    scrape: 30s
    tenant: shop
    token: made-up
  method: ratio_timeslices
  slice: 5m
---
apiVersion: holdfast/v1
kind: Slo
metadata: { name: shop-orders }
spec:
  service: shop
  indicator: prometheus
  prometheus: { url: "https://prometheus.example.com", total: sum(orders_total), good: sum(paid_total), counter: true }
  method: timeslices
  slice_target: 95
---
apiVersion: holdfast/v1
kind: Exclusion
metadata: { name: flood }
spec:
  type: force_majeure
  matchers: [service="shop"]
  from: "2027-03-01T10:00:00Z"
  until: "2027-03-01T12:00:00Z"
  reason: The data centre was flooded.
  author: bob
  approved_by: ann
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: twice }
spec:
  dns: { name: twice.whole.test }
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "192.0.2.1:443" }] }]
  checks: [{ name: port, type: tcp }]
  redundancy: { policy: 2N }
---
apiVersion: holdfast/v1
kind: Journey
metadata: { name: whole }
spec: { services: [shop, cart], alerts: journey }
---
apiVersion: holdfast/v1
kind: Slo
metadata: { name: pushed }
spec: { service: shop, indicator: events, method: occurrences, exclusions: neutral, gate: { risk: low } }
---
apiVersion: holdfast/v1
kind: Slo
metadata: { name: binary }
spec: { service: shop, partial: binary, unknown: up, gate: { risk: medium } }
---
apiVersion: holdfast/v1
kind: Slo
metadata: { name: shares }
spec: { service: shop, partial: proportional, unknown: exclude }
---
apiVersion: holdfast/v1
kind: Exclusion
metadata: { name: customer-caused }
spec: { type: customer_caused, matchers: ['slo="pushed"'], from: "2027-03-01T10:00:00Z", until: "2027-03-01T12:00:00Z", reason: agreed, author: bob }
---
apiVersion: holdfast/v1
kind: Exclusion
metadata: { name: dependency-contractual }
spec: { type: dependency_contractual, matchers: ['slo="pushed"'], from: "2027-03-01T10:00:00Z", until: "2027-03-01T12:00:00Z", reason: agreed, author: bob }
---
apiVersion: holdfast/v1
kind: Exclusion
metadata: { name: measurement-fault }
spec: { type: measurement_fault, matchers: ['slo="pushed"'], from: "2027-03-01T10:00:00Z", until: "2027-03-01T12:00:00Z", reason: agreed, author: bob }
---
apiVersion: holdfast/v1
kind: Exclusion
metadata: { name: planned-maintenance }
spec: { type: planned_maintenance, matchers: ['slo="pushed"'], from: "2027-03-01T10:00:00Z", until: "2027-03-01T12:00:00Z", reason: agreed, author: bob }
---
apiVersion: holdfast/v1
kind: Slo
metadata: { name: with-password }
spec:
  service: shop
  indicator: prometheus
  prometheus:
    url: https://prometheus.example.com
    total: sum(increase(orders_total[{{.window}}]))
    good: sum(increase(paid_total[{{.window}}]))
    user: holdfast
    password: made-up
    ca_pem: |
      -----BEGIN CERTIFICATE-----
      MAYwADAAAwA=
      -----END CERTIFICATE-----
---
apiVersion: holdfast/v1
kind: Switch
metadata: { name: failovers }
spec: { enabled: true, reason: the migration is over }
---
apiVersion: holdfast/v1
kind: SafetyRule
metadata: { name: careful }
spec: { matchers: [tier="0"], min_regions: 1, switch: failovers, wait: 5m }
---
apiVersion: holdfast/v1
kind: Hook
metadata: { name: routes }
spec:
  type: command
  command: routes
  regions: [eu, us]
  agents: [eu-1, us-1]
  side: to
  overlap: true
  answers: [ping]
  timeout: 20s
  attempts: 5
  parameters: { table: main }
---
apiVersion: holdfast/v1
kind: Hook
metadata: { name: tickets }
spec:
  type: webhook
  url: https://tickets.example.com/holdfast
  secrets: [whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=]
---
apiVersion: holdfast/v1
kind: Hook
metadata: { name: storage }
spec:
  type: grpc
  url: https://storage.example.com:8443
  token: an-example-token
  ca_pem: |
    -----BEGIN CERTIFICATE-----
    MAYwADAAAwA=
    -----END CERTIFICATE-----
---
apiVersion: holdfast/v1
kind: Hook
metadata: { name: replica-lag }
spec:
  type: prometheus
  url: https://mimir.example.com/prometheus
  query: max(pg_replication_lag_seconds{region="{{.to_region}}"})
  user: holdfast
  password: an-example-password
  tenant: shop
---
apiVersion: holdfast/v1
kind: Plan
metadata: { name: shop-away }
spec:
  direction: away
  services: [eu/shop]
  from: eu
  to: us
  trigger: ask
  rto: 5m
  steps:
    - { type: check, timeout: 30s }
    - { type: hook, name: close, hook: routes, action: withdraw, undo: announce, ungraceful: try }
    - { type: lag, hook: storage, ungraceful_hook: replica-lag, max_lag: 5s }
    - { type: switch, share: 100 }
    - type: hook
      name: promote
      hook: storage
      parameters: { volume: shop }
      undo: demote
      undo_hook: routes
      on_failure: ask
    - { type: wait_ttl }
    - { type: verify, with_previous: true }
    - { type: notify, message: the shop runs in us }
---
apiVersion: holdfast/v1
kind: Plan
metadata: { name: back-to-eu }
spec:
  direction: back
  region: eu
  wave_size: 50
  steps:
    - { type: approval, once: true, by_other: true }
    - { type: capacity, needs: 100, headroom: 120 }
    - { type: ramp, shares: [10, 50, 100], every: 2m, hook: replica-lag, max_errors: 0.5 }
    - { type: bake, duration: 10m, services: [eu/shop] }
    - { type: release }
---
apiVersion: holdfast/v1
kind: Plan
metadata: { name: everything }
spec:
  steps:
    - { type: plan, plan: shop-away }
    - { type: wait, duration: 1m }
---
apiVersion: holdfast/v1
kind: Drill
metadata: { name: lose-eu }
spec:
  plan: db-away
  back: db-back
  services: [shop]
  fault: { region: eu, pool: eu, endpoints: [eu-1], agent: a2 }
  duration: 30m
  hold: 5m
  rto: 1m
  start: 2027-01-05T10:00 Europe/Paris
  repeat: FREQ=WEEKLY
  except: [2027-12-28]
  blocked_by: ['severity="critical"']
  abort_on: ['alertname="BudgetBurnsFast",service="shop"', 'alertname="CheckoutErrors"']
---
apiVersion: holdfast/v1
kind: Drill
metadata: { name: lose-leader }
spec: { fault: { leader: true } }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: one-writer }
spec:
  dns: { name: one-writer.example.test }
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "198.51.100.10:5432" }] }]
  checks: [{ name: port, type: tcp }]
  failover: { exclusive: { lease: 10s, guarded: false, fence: storage } }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: approved }
spec:
  dns: { name: approved.example.test }
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "198.51.100.10:5432" }] }]
  checks: [{ name: port, type: tcp }]
  failover: { mode: approve }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: by-hand }
spec:
  dns: { name: by-hand.example.test }
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "198.51.100.10:5432" }] }]
  checks: [{ name: port, type: tcp }]
  failover: { mode: manual }
---
apiVersion: holdfast/v1
kind: Hook
metadata: { name: old-side }
spec: { type: command, command: routes, side: from }
---
apiVersion: holdfast/v1
kind: Hook
metadata: { name: with-password }
spec: { type: prometheus, url: "https://prometheus.example.com", query: sum(up), user: holdfast, password: made-up, tenant: shop }
---
apiVersion: holdfast/v1
kind: Plan
metadata: { name: rebuild }
spec:
  direction: rebuild
  services: [shop]
  to: eu
  trigger: manual
  steps:
    - { type: hook, name: copy, hook: storage, ungraceful: same, on_failure: stop }
    - { type: hook, name: warm, hook: storage, ungraceful: skip, on_failure: continue }
---
apiVersion: holdfast/v1
kind: Plan
metadata: { name: by-itself }
spec: { services: [shop], from: eu, trigger: auto, steps: [{ type: drain, on_failure: rollback }] }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: rerouted }
spec:
  dns: { name: rerouted.example.com }
  pools:
    - { name: eu, region: eu, endpoints: [{ name: eu-1, address: "192.0.2.21:80" }] }
    - { name: us, region: us, endpoints: [{ name: us-1, address: "192.0.2.22:80" }] }
  checks: [{ name: port, type: tcp }]
  failover:
    prevent_cross_region: true
    reroute:
      regions:
        - { region: ap, match: { cidr: [198.51.100.0/24] } }
        - { region: eu, at: [50.1, 8.7] }
        - { region: us, match: { continent: [NA], country: [BR], subdivision: [US-CA], asn: [64500] } }
      after: 20s
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: shop-2, namespace: eu, labels: { env: prod }, annotations: { docs: "https://wiki.example/shop" } }
spec:
  tier: 1
  tier_defaults: true
  dns: { name: shop.example.test, ttl: 30s, ttl_min: 5s, flatten: true, txt: ["v=1"], https: "alpn=h2,h3" }
  policy:
    geo:
      rules:
        - { match: { country: [DE, FR], cidr: [192.0.2.0/24] }, pools: [eu, us] }
        - { match: { default: true }, pools: [us, eu] }
      then:
        nearest:
          regions:
            - { region: eu, match: { continent: [EU] }, at: [50.1, 8.7] }
            - { region: us, at: [40.7, -74.5] }
          then: { multivalue: { max: 2 } }
  pools:
    - name: eu
      region: eu
      priority: 10
      weight: 3
      min_up: 1
      endpoints: [{ name: eu-1, address: "198.51.100.10:443", probe_address: "10.0.1.10:443", weight: 2 }]
    - { name: us, region: us, endpoints: [{ name: us-1, address: "203.0.113.10:443" }] }
  checks:
    - name: web
      type: https
      interval: 10s
      timeout: 4s
      rise: 2
      fall: 3
      confirm: 500ms
      port: 8443
      path: /healthz
      method: GET
      host: shop.example.test
      headers: { Accept: application/json }
      http_version: "2"
      follow_redirects: 1
      max_latency: 800ms
      expect: { status: [200, 300-399], body_pointer: { pointer: /ready, equals: "true" } }
      tls: { ca_file: ca.pem, server_name: shop.example.test, verify: true, min_days_left: 14 }
    - { name: word, type: http, expect: { body_contains: ready } }
    - { name: pattern, type: http, expect: { body_matches: "^(ok|ready)$" } }
    - { name: files, type: https, tls: { client_cert_file: client.pem, client_key_file: client.key } }
    - name: texts
      type: tls
      tls:
        ca_pem: |
          -----BEGIN CERTIFICATE-----
          MAYwADAAAwA=
          -----END CERTIFICATE-----
        client_pem: "sealed:5f0c61d2a7b8e943:Zm9yIHRoaXMgcGFnZSBhbG9uZSwgYW5kIG5vIG90aGVycyE="
    - { name: mail, type: tcp, port: 25, send: "EHLO probe\r\n", expect: { received: "250" } }
    - { name: cart, type: grpc, service: shop.v1.Cart }
    - name: name
      type: dns
      query: example.test
      record_type: AAAA
      expect: { rcode: NOERROR, data: ["2001:db8::1"] }
    - { name: job, type: heartbeat, ttl: 1m }
  quorum: { regions: { at_least: 2 }, veto_percent: 33 }
  failover:
    mode: enforce
    failback: auto
    hold_down: 5m
    cooldown: 5m
    max_moves: 6
    window: 1h
    all_down: { fallback: us }
  objectives: { rto: 90s, rpo: 5s, mtd: 15m }
  redundancy: { policy: N+1, needs: 1, anti_affinity: { zone: { eu-1: eu-a, us-1: us-a } } }
  owner:
    team: pay
    escalation: "+49 30 1234"
    runbook: https://wiki.example.com/shop
    runbook_reviewed: 2026-12-01
    chat: "#pay"
    steward: anna
  depends_on: [{ service: payments, type: soft }]
  slos: [{ name: availability, target: 99.9 }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: db }
spec:
  dns: { name: db.example.test }
  pools: [{ name: eu, endpoints: [{ name: db-eu, address: "198.51.100.10:5432" }] }]
  checks: [{ name: port, type: tcp }]
  failover:
    exclusive: { lease: 5s, guarded: false, fence: pg, switchover: { hook: pg, max_lag: 10s } }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: search }
spec:
  dns: { name: search.example.test }
  pools:
    - { name: eu, region: eu, capacity: 80, endpoints: [{ name: eu-1, address: "192.0.2.10:80" }] }
    - { name: us, region: us, capacity: 60, endpoints: [{ name: us-1, address: "198.51.100.10:80" }] }
  checks: [{ name: port, type: tcp }, { name: home, type: http }, { name: query, type: http, path: /search }]
  quorum:
    checks: 2
    observers: { regions: [eu, us], agents: [ap-1], outside_region: true }
  failover: { max_hold_down: 1h, without_headroom: spill }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: invoices }
spec:
  dns: { name: invoices.example.test, read_name: invoices-ro.example.test, ttl: 5s }
  pools:
    - { name: eu, endpoints: [{ name: eu-1, address: "198.51.100.20:5432" }] }
    - { name: us, endpoints: [{ name: us-1, address: "203.0.113.20:5432" }] }
  checks:
    - { name: sql, type: postgres, user: holdfast, password: change-me, database: postgres, max_lag: 10s }
    - name: patroni
      type: http
      port: 8008
      path: /primary
      expect: { standby_status: [503], body_pointer: { pointer: /state, equals: running } }
  failover: { mode: enforce }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: app-1 }
spec:
  dns: { name: app-1.example.test }
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "198.51.100.10:80" }] }]
  checks: [{ name: port, type: tcp }, { name: health, type: https, effect: advisory, address: payments.example.com, latency_factor: 3 }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: app-2 }
spec:
  dns: { name: app-2.example.test }
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "198.51.100.10:80" }] }]
  checks: [{ name: port, type: tcp }, { name: health, type: http, effect: advisory, path: /load, weight_percent: 50 }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: app-4 }
spec:
  dns: { name: app-4.example.test }
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "198.51.100.10:80" }] }]
  checks: [{ name: health, type: http, watch_connection: true, confirm: 300ms }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: app-5 }
spec:
  dns: { name: app-5.example.test }
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "198.51.100.10:80" }] }]
  checks: [{ name: health, type: http, method: POST, body: ping, cookies: true, proxy_protocol: v2, expect: {assertions: ["json /queue/depth < 100"]} }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: app-6 }
spec:
  dns: { name: app-6.example.test }
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "198.51.100.10:80" }] }]
  checks: [{ name: health, type: https, oauth2: {token_url: "https://login.example.com/token", client_id: holdfast, client_secret: example, params: {scope: health}} }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: app-7 }
spec:
  dns: { name: app-7.example.test }
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "198.51.100.10:80" }] }]
  checks: [{ name: health, type: https, proxy: {url: "http://proxy.example.com:3128", headers: {Proxy-Authorization: Bearer example}} }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: app-8 }
spec:
  dns: { name: app-8.example.test }
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "198.51.100.10:80" }] }]
  checks: [{ name: health, type: https, websocket: true, dialogue: [{send: ping}, {expect: ^pong}] }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: app-9 }
spec:
  dns: { name: app-9.example.test }
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "198.51.100.10:80" }] }]
  checks: [{ name: health, type: tcp, dialogue: [{send: {hex: "0000000804d2162f"}}, {expect_bytes: S}, {starttls: true}] }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: app-10 }
spec:
  dns: { name: app-10.example.test }
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "198.51.100.10:80" }] }]
  checks: [{ name: health, type: transaction, secrets: {key: example}, steps: [{name: create, type: https, method: POST, path: /carts, headers: {X-Key: "{{key}}"}, extract: {id: json /id}}], cleanup: [{name: delete, type: https, method: DELETE, path: "/carts/{{id}}"}] }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: app-11 }
spec:
  dns: { name: app-11.example.test }
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "198.51.100.10:80" }] }]
  checks: [{ name: health, type: icmp, hop_limit: 32 }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: app-12 }
spec:
  dns: { name: app-12.example.test }
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "198.51.100.10:80" }] }]
  checks: [{ name: port, type: tcp }, { name: health, type: promql, effect: advisory, servers: ["http://prometheus.example.com:9090"], expr: "error_ratio", expect: {assertions: ["value < 0.05"]} }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: app-13 }
spec:
  dns: { name: app-13.example.test }
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "198.51.100.10:80" }] }]
  checks: [{ name: health, type: command, command: check_ldap, fail_on_warning: true }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: app-14 }
spec:
  dns: { name: app-14.example.test }
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "198.51.100.10:80" }] }]
  checks: [{ name: port, type: tcp }, { name: health, type: domain, effect: advisory, domain: example.com, min_days_left: 60, rdap: "https://rdap.example.net/" }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: app-15 }
spec:
  dns: { name: app-15.example.test }
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "198.51.100.10:80" }] }]
  checks: [{ name: health, type: dns, query: example.com, transport: tcp }]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: partner }
spec:
  dns: { name: partner.example.org, external: true }
  pools: [{ name: eu, endpoints: [{ name: eu-1, address: "203.0.113.41:443" }] }]
  checks: [{ name: port, type: tcp }]
---
apiVersion: holdfast/v1
kind: Binding
metadata: { name: pay }
spec: { role: maintainer, subjects: ["group:pay"], on: [service/pay/*], limit_reads: true }
---
apiVersion: holdfast/v1
kind: Receiver
metadata: { name: tickets }
spec:
  type: webhook
  url: https://tickets.example.com/alerts
  headers: { X-Api-Key: hush }
  content_type: json
  body: '{"id": "{{.alias}}", "title": "{{.title | max 100}}"}'
  on_acknowledged: { path: "/{{.alias}}/take", body: "{}" }
  on_resolved: { path: "/{{.alias}}/close", body: "{}" }
---
apiVersion: holdfast/v1
kind: Receiver
metadata: { name: mail-by-token }
spec:
  type: smtp
  host: mail.example.com
  user: ha@example.com
  from: ha@example.com
  to: [ops@example.com]
  oauth:
    token_url: https://login.example.com/token
    client_id: holdfast
    client_secret: hush
    scope: mail.send
    refresh_token: hush-again
---
apiVersion: holdfast/v1
kind: Slo
metadata: { name: shop-up-2 }
spec:
  service: shop
  owner: team-pay
  description: Customers reach the shop.
  labels: { vendor: acme }
  target: 99.95
  windows: [28d, month Europe/Paris]
  indicator: time
  partial: statuspage
  family: ipv4
  weights: { eu: 80, us: 20 }
  unknown: down
  exclusions: drop
  min_bad: 4
  gate: { warn_below: 30, block_below: 5, risk: high }
  waivers: [{ approved_by: ann, reason: the release mends the cause, until: "2027-03-02T18:00:00Z" }]
---
apiVersion: holdfast/v1
kind: Slo
metadata: { name: shop-requests-2 }
spec:
  service: shop
  indicator: prometheus
  prometheus:
    url: https://prometheus.example.com
    total: sum(http_requests_total)
    bad: sum(http_requests_total{code=~"5.."})
    counter: true
    scrape: 30s
    delay: 1m
    tenant: shop
    token: made-up
  method: ratio_timeslices
  slice: 5m
---
apiVersion: holdfast/v1
kind: Drill
metadata: { name: lose-eu-2 }
spec:
  plan: db-away
  back: db-back
  services: [shop]
  fault: { region: eu, pool: eu, endpoints: [eu-1], agent: a2, refuse: true }
  duration: 30m
  hold: 5m
  rto: 1m
  start: 2027-01-05T10:00 Europe/Paris
  repeat: FREQ=WEEKLY
  except: [2027-12-28]
  blocked_by: ['severity="critical"']
  abort_on: ['alertname="BudgetBurnsFast",service="shop"', 'alertname="CheckoutErrors"']
---
apiVersion: holdfast/v1
kind: DnsProvider
metadata: { name: bind }
spec:
  type: rfc2136
  zone: example.org
  server: ns1.example.org:53
  key_name: holdfast
  algorithm: hmac-sha512
  secret: Y2hhbmdlLW1lLWNoYW5nZS1tZQ==
  dry_run: true
  adopt: [www.example.org]
  approximate: true
  owner: prod
  min_ttl: 10s
  scan_interval: 1m
---
apiVersion: holdfast/v1
kind: DnsProvider
metadata: { name: route53 }
spec: { type: route53, zone: example.org, zone_id: Z0EXAMPLE, role: web-identity }
---
apiVersion: holdfast/v1
kind: DnsProvider
metadata: { name: govcloud }
spec:
  type: route53
  zone: gov.example.org
  zone_id: Z1EXAMPLE
  access_key_id: AKIAEXAMPLE
  secret: change-me
  region: us-gov-west-1
  url: https://route53.us-gov.amazonaws.com
---
apiVersion: holdfast/v1
kind: Quota
metadata: { name: pay }
spec:
  services: 50
  endpoints: 400
  probes_per_second: 200
  silences: 20
  maintenance_windows: 20
  alert_routes: 10
  plans: 10
  slos: 50
  changes_per_second: 20
---
apiVersion: holdfast/v1
kind: ApprovalPolicy
metadata: { name: critical }
spec: { matchers: ['tier=~"0|1"'], risk: medium, expires_after: 1h }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: invoices-2 }
spec:
  dns: { name: invoices.example.test, read_name: invoices-ro.example.test, ttl: 5s }
  pools:
    - { name: eu, endpoints: [{ name: eu-1, address: "198.51.100.20:5432" }] }
    - { name: us, endpoints: [{ name: us-1, address: "203.0.113.20:5432" }] }
  checks:
    - { name: sql, type: postgres, user: holdfast, password: change-me, database: postgres, max_lag: 10s }
    - name: patroni
      type: http
      port: 8008
      path: /primary
      expect: { standby_status: [503], body_pointer: { pointer: /state, equals: running } }
    - { name: maria, type: mysql, port: 3306, user: holdfast, tls: { verify: false } }
    - { name: cache, type: redis, port: 6379 }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: game }
spec:
  dns: { name: game.example.test }
  pools: [{ name: eu, capacity: 80, endpoints: [{ name: eu-1, address: "198.51.100.40:7777" }] }]
  checks:
    - { name: ping, type: udp, effect: required, send: ping, expect: { received: pong } }
    - { name: port, type: tcp, effect: shadow, proxy_protocol: v1 }
    - { name: zone, type: dns, query: example.test, transport: udp }
  failover: { without_headroom: approve }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: lobby }
spec:
  dns: { name: lobby.example.test }
  pools: [{ name: eu, capacity: 80, endpoints: [{ name: eu-1, address: "[2001:db8::41]:443" }] }]
  checks: [{ name: port, type: tcp }]
  failover: { without_headroom: proceed }
---
apiVersion: holdfast/v1
kind: Slo
metadata: { name: lobby-ipv6 }
spec: { service: lobby, family: ipv6 }
---
apiVersion: holdfast/v1
kind: Receiver
metadata: { name: as-form }
spec: { type: webhook, url: "https://sms.example.com/send", content_type: form, body: "text={{.title}}" }
---
apiVersion: holdfast/v1
kind: Receiver
metadata: { name: as-text }
spec: { type: webhook, url: "https://push.example.com/ops", content_type: text, body: "{{.title}}" }
---
apiVersion: holdfast/v1
kind: DnsProvider
metadata: { name: cloudflare }
spec: { type: cloudflare, zone: example.net, zone_id: 0123456789abcdef0123456789abcdef, secret: change-me }
