apiVersion: apps/v1
kind: DaemonSet
metadata: {name: generic, namespace: kube-system}
spec:
  selector: {matchLabels: {app: generic}}
  template:
    metadata: {labels: {app: generic}}
    spec:
      containers:
      - name: plugin
        image: localhost/device-plugins:1
        command: [/generic, --device, '{name: stick, groups: [{paths: [{path: /dev/shm/usb/*, mountPath: /dev/stick}]}]}']
        volumeMounts:
        - {name: plugins, mountPath: /var/lib/kubelet/device-plugins}
        - {name: usb, mountPath: /dev/shm/usb}
      volumes:
      - {name: plugins, hostPath: {path: /var/lib/kubelet/device-plugins, type: Directory}}
      - {name: usb, hostPath: {path: /dev/shm/usb}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: sample, namespace: kube-system}
spec:
  selector: {matchLabels: {app: sample}}
  template:
    metadata: {labels: {app: sample}}
    spec:
      nodeSelector: {kubernetes.io/hostname: h1}
      containers:
      - name: plugin
        image: localhost/device-plugins:1
        command: [/sample]
        env: [{name: CDI_ENABLED, value: "1"}]
        volumeMounts:
        - {name: plugins, mountPath: /var/lib/kubelet/device-plugins}
        - {name: cdi, mountPath: /var/run/cdi}
        - {name: tmp, mountPath: /tmp}
      volumes:
      - {name: plugins, hostPath: {path: /var/lib/kubelet/device-plugins}}
      - {name: cdi, hostPath: {path: /var/run/cdi}}
      - {name: tmp, emptyDir: {}}
---
apiVersion: v1
kind: Pod
metadata: {name: sample}
spec:
  terminationGracePeriodSeconds: 1
  tolerations: [{operator: Exists}]
  initContainers:
  - {name: sidecar, image: "busybox:1", command: [sleep, infinity], resources: &one {limits: {example.com/resource: 1}}, restartPolicy: Always}
  - {name: init, image: "busybox:1", command: [env], resources: *one}
  containers:
  - {name: main, image: "busybox:1", command: [sleep, infinity], resources: *one}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: reader}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: reader}}
  template:
    metadata: {labels: {app: reader}}
    spec:
      terminationGracePeriodSeconds: 1
      tolerations: [{key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 30}]
      containers:
      - name: main
        image: busybox:1
        command:
        - sh
        - -c
        - |
          test -s /data/report || echo 'echo first on $(NODE), now on $NODE, `head -c 4 /dev/stick | wc -c` bytes' >/data/report
          exec sleep infinity
        env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
        resources: {limits: {devic.es/stick: 1}}
        volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
