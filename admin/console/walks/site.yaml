# A small site for the pictures of the manual and for looking at the console. It needs a lab's images only:
#
#   bin/lab exec h1 -- rookery apply -f admin/console/walks/site.yaml
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: v1
kind: Namespace
metadata: {name: office}
---
apiVersion: v1
kind: Namespace
metadata: {name: home}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: shop, namespace: shop}
data: {GREETING: Welcome, CURRENCY: EUR, DATABASE_HOST: database}
---
apiVersion: v1
kind: Secret
metadata: {name: database, namespace: shop}
stringData: {USERNAME: shop, PASSWORD: change-me}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop, namespace: shop, labels: {app: shop}}
spec:
  replicas: 3
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      containers:
      - name: shop
        image: localhost/hello:1
        args: [serve]
        ports: [{name: http, containerPort: 8080}]
        readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 10}
        resources: {requests: {cpu: 100m, memory: 32Mi}, limits: {memory: 128Mi}}
        envFrom: [{configMapRef: {name: shop}}]
        env:
        - {name: VERSION, value: "2.4"}
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: PEER_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: PASSWORD, valueFrom: {secretKeyRef: {name: database, key: PASSWORD}}}
---
apiVersion: v1
kind: Service
metadata: {name: shop, namespace: shop}
spec: {selector: {app: shop}, ports: [{port: 80, targetPort: http}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shop, namespace: shop}
spec:
  rules:
  - host: shop.example.org
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: shop, port: {number: 80}}}}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: orders, namespace: shop, labels: {app: orders}}
spec:
  replicas: 2
  selector: {matchLabels: {app: orders}}
  template:
    metadata: {labels: {app: orders}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: orders
        image: localhost/busybox:1
        command: [sh, -c]
        args:
        - |
          while sleep $((4 + RANDOM % 8)); do
            order=$((10000 + RANDOM))
            for item in $(seq $((1 + RANDOM % 4))); do wget -qO /dev/null -T 2 http://shop/ 2>/dev/null; done
            case $((RANDOM % 12)) in
              0) printf '\033[31mERROR\033[0m payment declined order=%d reason="card expired"\n' $order ;;
              1) printf '\033[33mWARN\033[0m  stock is low order=%d left=%d\n' $order $item ;;
              *) printf '\033[32mINFO\033[0m  order shipped order=%d items=%d took=%dms\n' $order $item $((RANDOM % 90)) ;;
            esac
          done
        resources: {requests: {cpu: 50m, memory: 16Mi}, limits: {memory: 64Mi}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: database, namespace: shop, labels: {app: database}}
spec:
  serviceName: database
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 256Mi}}}
  selector: {matchLabels: {app: database}}
  template:
    metadata: {labels: {app: database}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: database
        image: localhost/busybox:1
        command: [sh, -c]
        args:
        - |
          [ -e /data/tables ] || head -c 60000000 /dev/urandom >/data/tables
          echo 'ready to accept connections'
          while sleep 300; do date >/data/checkpoint; echo 'checkpoint complete'; done
        resources: {requests: {cpu: 200m, memory: 128Mi}, limits: {memory: 256Mi}}
        envFrom: [{secretRef: {name: database}}]
        volumeMounts: [{name: data, mountPath: /data}]
---
apiVersion: v1
kind: Service
metadata: {name: database, namespace: shop}
spec: {clusterIP: None, selector: {app: database}, ports: [{port: 5432, targetPort: 5432}]}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: invoices, namespace: shop}
spec:
  schedule: 35 * * * *
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers:
          - name: invoices
            image: localhost/busybox:1
            command: [sh, -c, 'sleep 3; echo "sent $((RANDOM % 40)) invoices"']
            resources: {requests: {cpu: 10m, memory: 8Mi}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: wiki, namespace: office}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 128Mi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: wiki, namespace: office, labels: {app: wiki}}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: wiki}}
  template:
    metadata: {labels: {app: wiki}}
    spec:
      containers:
      - name: wiki
        image: localhost/hello:1
        args: [serve]
        ports: [{name: http, containerPort: 8080}]
        readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 10}
        resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 128Mi}}
        env: [{name: GREETING, value: Wiki}]
        volumeMounts: [{name: data, mountPath: /shared}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: wiki}}]
---
apiVersion: v1
kind: Service
metadata: {name: wiki, namespace: office}
spec: {selector: {app: wiki}, ports: [{port: 80, targetPort: http}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: wiki, namespace: office}
spec:
  rules:
  - host: wiki.example.org
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: wiki, port: {number: 80}}}}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: calendar, namespace: office, labels: {app: calendar}}
spec:
  replicas: 2
  selector: {matchLabels: {app: calendar}}
  template:
    metadata: {labels: {app: calendar}}
    spec:
      containers:
      - name: calendar
        image: localhost/hello:1
        args: [serve]
        ports: [{name: http, containerPort: 8080}]
        readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 10}
        resources: {requests: {cpu: 20m, memory: 24Mi}, limits: {memory: 64Mi}}
---
apiVersion: v1
kind: Service
metadata: {name: calendar, namespace: office}
spec: {type: NodePort, selector: {app: calendar}, ports: [{port: 80, targetPort: http}]}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: photos, namespace: home}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 512Mi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: photos, namespace: home, labels: {app: photos}}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: photos}}
  template:
    metadata: {labels: {app: photos}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: photos
        image: localhost/busybox:1
        command: [sh, -c]
        args:
        - |
          [ -e /library/index.html ] || { head -c 90000000 /dev/urandom >/library/album; echo Photos >/library/index.html; }
          exec httpd -f -v -p 8080 -h /library
        resources: {requests: {cpu: 100m, memory: 96Mi}, limits: {memory: 256Mi}}
        ports: [{name: http, containerPort: 8080}]
        volumeMounts: [{name: data, mountPath: /library}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: photos}}]
---
apiVersion: v1
kind: Service
metadata: {name: photos, namespace: home}
spec: {selector: {app: photos}, ports: [{port: 80, targetPort: http}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: photos, namespace: home}
spec:
  rules:
  - host: photos.example.org
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: photos, port: {number: 80}}}}]}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: mqtt, namespace: home}
data:
  mqtt.conf: |
    listener 1883
    allow_anonymous false
    password_file /etc/mqtt/users/passwords
---
apiVersion: v1
kind: Secret
metadata: {name: mqtt-users, namespace: home}
stringData: {passwords: "thermostat:change-me"}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: mqtt, namespace: home, labels: {app: mqtt}}
spec:
  replicas: 2
  selector: {matchLabels: {app: mqtt}}
  template:
    metadata: {labels: {app: mqtt}}
    spec:
      containers:
      - name: mqtt
        image: localhost/hello:1
        args: [serve]
        ports: [{name: http, containerPort: 8080}]
        readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 10}
        resources: {requests: {cpu: 20m, memory: 16Mi}, limits: {memory: 64Mi}}
        volumeMounts: [{name: config, mountPath: /etc/mqtt/config}, {name: users, mountPath: /etc/mqtt/users}]
      volumes: [{name: config, configMap: {name: mqtt}}, {name: users, secret: {secretName: mqtt-users}}]
---
apiVersion: v1
kind: Service
metadata: {name: mqtt, namespace: home}
spec: {type: LoadBalancer, selector: {app: mqtt}, ports: [{port: 1883, targetPort: 8080}]}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: sensors, namespace: home, labels: {app: sensors}}
spec:
  selector: {matchLabels: {app: sensors}}
  template:
    metadata: {labels: {app: sensors}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: sensors
        image: localhost/busybox:1
        command: [sh, -c]
        args:
        - |
          while sleep 30; do echo "temperature=$((19 + RANDOM % 4)).$((RANDOM % 10)) humidity=$((40 + RANDOM % 9))"; done
        resources: {requests: {cpu: 10m, memory: 8Mi}, limits: {memory: 32Mi}}
