# A public address for the DNS of each agent. `Local` keeps the addresses of resolvers, which steering and limits need.
apiVersion: v1
kind: Service
metadata: { name: holdfast-0-dns, namespace: holdfast }
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  publishNotReadyAddresses: true
  selector: { statefulset.kubernetes.io/pod-name: holdfast-0 }
  ports:
    - { name: dns, port: 53, targetPort: dns, protocol: UDP }
    - { name: dns-tcp, port: 53, targetPort: dns-tcp }
---
apiVersion: v1
kind: Service
metadata: { name: holdfast-1-dns, namespace: holdfast }
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  publishNotReadyAddresses: true
  selector: { statefulset.kubernetes.io/pod-name: holdfast-1 }
  ports:
    - { name: dns, port: 53, targetPort: dns, protocol: UDP }
    - { name: dns-tcp, port: 53, targetPort: dns-tcp }
---
apiVersion: v1
kind: Service
metadata: { name: holdfast-2-dns, namespace: holdfast }
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  publishNotReadyAddresses: true
  selector: { statefulset.kubernetes.io/pod-name: holdfast-2 }
  ports:
    - { name: dns, port: 53, targetPort: dns, protocol: UDP }
    - { name: dns-tcp, port: 53, targetPort: dns-tcp }
