apiVersion: v1
kind: Namespace
metadata: {name: door}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: page, namespace: door}
data: {index.html: "from a Source\n"}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: door, namespace: door}
spec:
  selector: {matchLabels: {app: door}}
  template:
    metadata: {labels: {app: door}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: door
        image: localhost/busybox:1
        command: [httpd, -f, -p, "8080", -h, /www]
        volumeMounts: [{name: page, mountPath: /www}]
      volumes: [{name: page, configMap: {name: page}}]
---
apiVersion: v1
kind: Service
metadata: {name: door, namespace: door}
spec: {selector: {app: door}, ports: [{port: 8080}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: door, namespace: door}
spec:
  rules:
  - host: door.home.arpa
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: door, port: {number: 8080}}}}]}
