apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: nfs}
provisioner: nfs.rookery.io
parameters: {server: nas.invalid, share: /export}
allowVolumeExpansion: true
volumeBindingMode: WaitForFirstConsumer
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: smb}
provisioner: smb.rookery.io
parameters:
  source: //nas.invalid/media
  csi.storage.k8s.io/node-stage-secret-name: nas
  csi.storage.k8s.io/node-stage-secret-namespace: kube-system
---
apiVersion: v1
kind: Secret
metadata: {name: nas, namespace: kube-system}
stringData: {username: anna, password: wrong}
