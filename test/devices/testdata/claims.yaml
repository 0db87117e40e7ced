# Three ways to a device: a template, a named claim, and an extended resource. The driver sets a variable for each.
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: template}
spec: {spec: {devices: {requests: [{name: device, exactly: {deviceClassName: example}}]}}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: named}
spec: {devices: {requests: [{name: device, exactly: {deviceClassName: example}}]}}
---
apiVersion: v1
kind: List
items:
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: template}
  spec:
    selector: {matchLabels: {app: template}}
    template:
      metadata: {labels: {app: template}}
      spec:
        <<: &patient
          terminationGracePeriodSeconds: 1
          tolerations: [{key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 45}]
        resourceClaims: [{name: c, resourceClaimTemplateName: template}]
        containers:
        - <<: &container
            name: main
            image: busybox:1
            command: [sleep, infinity]
          resources: {claims: [{name: c}]}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: named}
  spec:
    selector: {matchLabels: {app: named}}
    template:
      metadata: {labels: {app: named}}
      spec:
        <<: *patient
        resourceClaims: [{name: c, resourceClaimName: named}]
        containers: [{<<: *container, resources: {claims: [{name: c}]}}]
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: extended}
  spec:
    selector: {matchLabels: {app: extended}}
    template:
      metadata: {labels: {app: extended}}
      spec:
        <<: *patient
        containers: [{<<: *container, resources: {limits: {example.com/device: 1}}}]
