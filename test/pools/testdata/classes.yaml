apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: big}
provisioner: volumes.rookery.io
volumeBindingMode: WaitForFirstConsumer
parameters: {kind: replicated, pool: big, every: 10s}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: big-local}
provisioner: volumes.rookery.io
volumeBindingMode: WaitForFirstConsumer
parameters: {kind: local, pool: big}
---
apiVersion: storage.k8s.io/v1
kind: VolumeAttributesClass
metadata: {name: big}
driverName: volumes.rookery.io
parameters: {pool: big}
