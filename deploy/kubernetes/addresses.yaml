# The addresses of the agents. Each keeps its address when its pod is made anew, and needs no DNS to be found.
# All publish pods that are not ready: an agent without a quorum must hear the others, and must go on answering.
apiVersion: v1
kind: Service
metadata: { name: holdfast, namespace: holdfast }
spec:
  # Headless: Prometheus finds each agent by it.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: holdfast }
  ports:
    - { name: http, port: 7480, targetPort: http }
---
apiVersion: v1
kind: Service
metadata: { name: holdfast-0, namespace: holdfast }
spec:
  clusterIP: 10.96.0.20
  publishNotReadyAddresses: true
  selector: { statefulset.kubernetes.io/pod-name: holdfast-0 }
  ports:
    - { name: peer, port: 7443, targetPort: peer }
    - { name: api, port: 7444, targetPort: api }
    - { name: dns, port: 53, targetPort: dns, protocol: UDP }
    - { name: dns-tcp, port: 53, targetPort: dns-tcp }
---
apiVersion: v1
kind: Service
metadata: { name: holdfast-1, namespace: holdfast }
spec:
  clusterIP: 10.96.0.21
  publishNotReadyAddresses: true
  selector: { statefulset.kubernetes.io/pod-name: holdfast-1 }
  ports:
    - { name: peer, port: 7443, targetPort: peer }
    - { name: api, port: 7444, targetPort: api }
    - { name: dns, port: 53, targetPort: dns, protocol: UDP }
    - { name: dns-tcp, port: 53, targetPort: dns-tcp }
---
apiVersion: v1
kind: Service
metadata: { name: holdfast-2, namespace: holdfast }
spec:
  clusterIP: 10.96.0.22
  publishNotReadyAddresses: true
  selector: { statefulset.kubernetes.io/pod-name: holdfast-2 }
  ports:
    - { name: peer, port: 7443, targetPort: peer }
    - { name: api, port: 7444, targetPort: api }
    - { name: dns, port: 53, targetPort: dns, protocol: UDP }
    - { name: dns-tcp, port: 53, targetPort: dns-tcp }
