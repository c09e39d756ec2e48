# An application whose pods get their clients by DNS. external-dns publishes the address of each pod of a headless Service.
apiVersion: v1
kind: Service
metadata:
  name: web
  namespace: default
  annotations:
    external-dns.alpha.kubernetes.io/hostname: web.k8s.example.com
spec:
  clusterIP: None
  selector: { app.kubernetes.io/name: web }
  ports:
    - { name: http, port: 80 }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web, namespace: default }
spec:
  replicas: 2
  selector:
    matchLabels: { app.kubernetes.io/name: web }
  template:
    metadata:
      labels: { app.kubernetes.io/name: web }
    spec:
      containers:
        - name: web
          image: nginx:stable
          ports:
            - { name: http, containerPort: 80 }
