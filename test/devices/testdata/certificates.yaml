apiVersion: v1
kind: ServiceAccount
metadata: {name: signer}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: signer}
rules:
- {apiGroups: [certificates.k8s.io], resources: [podcertificaterequests], verbs: [get, list, watch]}
- {apiGroups: [certificates.k8s.io], resources: [podcertificaterequests/status], verbs: [update]}
- {apiGroups: [certificates.k8s.io], resources: [clustertrustbundles], verbs: [get, create, update, delete]}
- {apiGroups: [certificates.k8s.io], resources: [signers], resourceNames: [example.com/pods], verbs: [sign, attest]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: signer}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: signer}
subjects: [{kind: ServiceAccount, name: signer, namespace: default}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: signer}
spec:
  replicas: 0
  selector: {matchLabels: {app: signer}}
  template:
    metadata: {labels: {app: signer}}
    spec:
      serviceAccountName: signer
      nodeSelector: {kubernetes.io/hostname: h3}
      containers: [{name: signer, image: "localhost/pod-signer:1", args: [--signer-name=example.com/pods]}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: holder}
spec:
  selector: {matchLabels: {app: holder}}
  template:
    metadata: {labels: {app: holder}}
    spec:
      terminationGracePeriodSeconds: 1
      securityContext: {runAsUser: 1000}
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - {weight: 100, preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [h2]}]}}
      containers:
      - {name: holder, image: "busybox:1", command: [sleep, infinity], volumeMounts: [{name: identity, mountPath: /identity}]}
      volumes:
      - name: identity
        projected:
          sources:
          - podCertificate: {signerName: example.com/pods, keyType: ED25519, credentialBundlePath: bundle.pem}
