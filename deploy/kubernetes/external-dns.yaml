# external-dns writes the addresses of annotated Services into a zone of Holdfast, by dynamic updates (RFC 2136).
apiVersion: v1
kind: ServiceAccount
metadata: { name: external-dns, namespace: holdfast }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: holdfast-external-dns }
rules:
  - { apiGroups: [""], resources: [services, endpoints, pods, nodes], verbs: [get, list, watch] }
  - { apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [get, list, watch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: holdfast-external-dns }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: holdfast-external-dns }
subjects:
  - { kind: ServiceAccount, name: external-dns, namespace: holdfast }
---
# Any agent takes updates, so this leads to those that are ready.
apiVersion: v1
kind: Service
metadata: { name: holdfast-updates, namespace: holdfast }
spec:
  selector: { app.kubernetes.io/name: holdfast }
  ports:
    - { name: dns-tcp, port: 53, targetPort: dns-tcp }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: external-dns, namespace: holdfast }
spec:
  replicas: 1
  strategy: { type: Recreate }
  selector:
    matchLabels: { app.kubernetes.io/name: external-dns }
  template:
    metadata:
      labels: { app.kubernetes.io/name: external-dns }
    spec:
      serviceAccountName: external-dns
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        fsGroup: 65534
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: external-dns
          image: registry.k8s.io/external-dns/external-dns:v0.18.0
          args:
            - --source=service
            - --domain-filter=k8s.example.com
            - --provider=rfc2136
            - --rfc2136-host=holdfast-updates.holdfast.svc
            - --rfc2136-port=53
            - --rfc2136-zone=k8s.example.com
            - --rfc2136-tsig-keyname=external-dns
            - --rfc2136-tsig-secret-alg=hmac-sha256
            - --rfc2136-tsig-axfr
            # Without it, records that have no TTL annotation get a TTL of 0.
            - --rfc2136-min-ttl=60s
            - --registry=txt
            - --txt-owner-id=eu
            # The records of ownership stand beside a name, because the name of a service takes addresses alone.
            - --txt-prefix=owner-%{record_type}.
            # `sync` deletes the ownership record with the last ready pod, and then never registers a pod again.
            - --policy=upsert-only
          env:
            - name: EXTERNAL_DNS_RFC2136_TSIG_SECRET
              valueFrom: { secretKeyRef: { name: external-dns, key: secret } }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
