# Objects that are accepted as they are, to be changed in places.
apiVersion: v1
kind: Namespace
metadata: {name: f0, labels: {pod-security.kubernetes.io/warn: baseline}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: f0, labels: {app: web}, annotations: {note: x}, finalizers: [example.com/hold]}
data: {k: v, other: "1"}
binaryData: {b: aGVsbG8=}
---
apiVersion: v1
kind: Secret
metadata: {name: f0, ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: f0, uid: 7a2e0fcb-6d0c-4e41-9d06-2b8a44f0a4a1, blockOwnerDeletion: true}]}
type: kubernetes.io/basic-auth
stringData: {username: a, password: b}
---
apiVersion: v1
kind: Secret
metadata: {name: f1, annotations: {kubernetes.io/service-account.name: default}}
type: kubernetes.io/service-account-token
---
apiVersion: v1
kind: Service
metadata: {name: f0}
spec:
  type: NodePort
  selector: {app: web}
  sessionAffinity: ClientIP
  ports: [{name: http, port: 80, targetPort: http}, {name: dns, port: 53, protocol: UDP}]
---
apiVersion: v1
kind: Service
metadata: {name: f1}
spec: {clusterIP: None, selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: f2}
spec: {type: ExternalName, externalName: example.com}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: f0}
secrets: [{name: f1}]
imagePullSecrets: [{name: f2}]
---
apiVersion: v1
kind: Pod
metadata: {name: f0, labels: {app: web}}
spec:
  nodeName: f0
  initContainers: [{name: init, image: localhost/hello:1, restartPolicy: Always}]
  containers:
  - name: main
    image: localhost/hello:1
    command: [/hello]
    env:
    - {name: A, value: b}
    - {name: C, valueFrom: {configMapKeyRef: {name: f0, key: k}}}
    - {name: D, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
    envFrom: [{secretRef: {name: f0}}]
    ports: [{name: http, containerPort: 8080, hostPort: 8080}]
    resources: {requests: {cpu: 100m, memory: 16Mi}, limits: {memory: 32Mi}}
    readinessProbe: {httpGet: {path: /, port: http}, periodSeconds: 1}
    livenessProbe: {exec: {command: [/hello]}}
    startupProbe: {tcpSocket: {port: 8080}}
    lifecycle: {preStop: {sleep: {seconds: 1}}}
    securityContext: {runAsUser: 1000, capabilities: {drop: [ALL]}, seccompProfile: {type: RuntimeDefault}}
    volumeMounts: [{name: tmp, mountPath: /tmp}, {name: all, mountPath: /all, readOnly: true}]
  volumes:
  - {name: tmp, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
  - name: all
    projected:
      sources:
      - {serviceAccountToken: {path: token, expirationSeconds: 600}}
      - {configMap: {name: f0, items: [{key: k, path: k}]}}
      - {downwardAPI: {items: [{path: labels, fieldRef: {fieldPath: metadata.labels}}]}}
  affinity: {podAntiAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: web}}}}]}}
  topologySpreadConstraints: [{maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchExpressions: [{key: app, operator: In, values: [web]}]}}]
  tolerations: [{key: x, operator: Exists, effect: NoExecute, tolerationSeconds: 3}]
  hostAliases: [{ip: 10.0.0.1, hostnames: [a]}]
  dnsConfig: {nameservers: [10.0.0.1], options: [{name: ndots, value: "2"}]}
---
apiVersion: v1
kind: Pod
metadata: {name: f1}
spec: {containers: [{name: main, image: a}]}
status: {phase: Running, podIP: 10.42.0.5, podIPs: [{ip: 10.42.0.5}], conditions: [{type: Ready, status: "True"}], containerStatuses: [{name: main, ready: true, restartCount: 1, image: a, imageID: a, state: {running: {startedAt: "2026-01-02T03:04:05Z"}}}]}
---
apiVersion: v1
kind: PodTemplate
metadata: {name: f0}
template: {metadata: {labels: {app: web}}, spec: {containers: [{name: main, image: a}]}}
---
apiVersion: v1
kind: ReplicationController
metadata: {name: f0}
spec: {replicas: 1, selector: {app: web}, template: {metadata: {labels: {app: web}}, spec: {containers: [{name: main, image: a}]}}}
---
apiVersion: v1
kind: Node
metadata: {name: f0, labels: {kubernetes.io/hostname: f0}}
spec: {podCIDR: 10.42.0.0/24, podCIDRs: [10.42.0.0/24], taints: [{key: x, effect: NoSchedule}]}
status: {capacity: {cpu: "4", memory: 4Gi, pods: "110"}, allocatable: {cpu: "4", memory: 4Gi, pods: "110"}, addresses: [{type: InternalIP, address: 10.77.0.1}], conditions: [{type: Ready, status: "True"}], daemonEndpoints: {kubeletEndpoint: {Port: 6443}}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: f0}
spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], persistentVolumeReclaimPolicy: Retain, storageClassName: f0, hostPath: {path: /tmp/x}, nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [f0]}]}]}}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: f0}
spec: {accessModes: [ReadWriteOnce], storageClassName: f0, resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: LimitRange
metadata: {name: f0}
spec: {limits: [{type: Container, default: {memory: 64Mi}, defaultRequest: {memory: 16Mi}, max: {memory: 1Gi}}, {type: PersistentVolumeClaim, max: {storage: 1Gi}}]}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: f0}
spec: {hard: {pods: "50", configmaps: "500", count/deployments.apps: "50", requests.cpu: "100"}, scopes: [NotTerminating]}
---
apiVersion: v1
kind: Endpoints
metadata: {name: f0}
subsets: [{addresses: [{ip: 10.42.0.5, targetRef: {kind: Pod, name: f0}}], ports: [{name: http, port: 80}]}]
---
apiVersion: v1
kind: Event
metadata: {name: f0, namespace: default}
involvedObject: {kind: Pod, name: f0, namespace: default}
reason: Fuzz
message: hello
type: Normal
---
apiVersion: v1
kind: Binding
metadata: {name: f0}
target: {kind: Node, name: f0}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: f0, labels: {app: web}}
spec:
  replicas: 2
  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 25%, maxUnavailable: 0}}
  selector: {matchLabels: {app: web}}
  template: {metadata: {labels: {app: web}}, spec: {containers: [{name: main, image: a, ports: [{containerPort: 80}]}]}}
---
apiVersion: apps/v1
kind: ReplicaSet
metadata: {name: f0}
spec: {replicas: 1, selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}}, spec: {containers: [{name: main, image: a}]}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: f0}
spec: {replicas: 1, serviceName: f1, selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}}, spec: {containers: [{name: main, image: a}]}}, volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: f0}
spec: {selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}}, spec: {containers: [{name: main, image: a}]}}}
---
apiVersion: apps/v1
kind: ControllerRevision
metadata: {name: f0}
revision: 1
data: {spec: {a: b}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: f0}
spec: {completions: 3, parallelism: 2, completionMode: Indexed, backoffLimit: 1, ttlSecondsAfterFinished: 5, podFailurePolicy: {rules: [{action: FailJob, onExitCodes: {operator: In, values: [1]}}]}, template: {spec: {restartPolicy: Never, containers: [{name: main, image: a}]}}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: f0}
spec: {schedule: "*/5 * * * *", timeZone: Etc/UTC, concurrencyPolicy: Forbid, jobTemplate: {spec: {template: {spec: {restartPolicy: OnFailure, containers: [{name: main, image: a}]}}}}}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: f0}
spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: f0}, minReplicas: 1, maxReplicas: 3, metrics: [{type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}}], behavior: {scaleDown: {stabilizationWindowSeconds: 5, policies: [{type: Pods, value: 1, periodSeconds: 10}]}}}
---
apiVersion: autoscaling/v1
kind: HorizontalPodAutoscaler
metadata: {name: f1, annotations: {autoscaling.alpha.kubernetes.io/metrics: '[{"type":"Resource","resource":{"name":"memory","targetAverageUtilization":60}}]'}}
spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: f0}, maxReplicas: 3, targetCPUUtilizationPercentage: 50}
---
apiVersion: autoscaling/v1
kind: Scale
metadata: {name: f0}
spec: {replicas: 3}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: f0}
spec: {minAvailable: 50%, selector: {matchLabels: {app: web}}, unhealthyPodEvictionPolicy: AlwaysAllow}
---
apiVersion: policy/v1
kind: Eviction
metadata: {name: f0}
deleteOptions: {gracePeriodSeconds: 0, preconditions: {resourceVersion: "1"}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: f0}
spec: {ingressClassName: f0, tls: [{hosts: [a.example.com], secretName: f0}], rules: [{host: a.example.com, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: f0, port: {number: 80}}}}]}}]}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: f0, annotations: {ingressclass.kubernetes.io/is-default-class: "true"}}
spec: {controller: example.com/c}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: f0}
spec: {podSelector: {matchLabels: {app: web}}, policyTypes: [Ingress, Egress], ingress: [{from: [{ipBlock: {cidr: 10.0.0.0/8, except: [10.1.0.0/16]}}], ports: [{port: 80, endPort: 90}]}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: f0, labels: {kubernetes.io/service-name: f0}}
addressType: IPv4
ports: [{name: http, port: 80, protocol: TCP}]
endpoints: [{addresses: [10.42.0.5], conditions: {ready: true}, nodeName: f0, targetRef: {kind: Pod, name: f0, namespace: default}}]
---
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: {name: f0}
spec: {holderIdentity: a, leaseDurationSeconds: 15, renewTime: "2026-01-02T03:04:05.000000Z", leaseTransitions: 1}
---
apiVersion: events.k8s.io/v1
kind: Event
metadata: {name: f1, namespace: default}
eventTime: "2026-01-02T03:04:05.000000Z"
reportingController: example.com/c
reportingInstance: c-0
action: Do
reason: Fuzz
type: Normal
regarding: {kind: Pod, name: f0, namespace: default}
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: {name: f0}
value: 1000
globalDefault: true
---
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: {name: f0}
handler: runc
overhead: {podFixed: {memory: 1Mi}}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: f0, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: example.com/p
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: f0}
spec: {attachRequired: false, tokenRequests: [{audience: a, expirationSeconds: 600}]}
---
apiVersion: storage.k8s.io/v1
kind: CSINode
metadata: {name: f0}
spec: {drivers: [{name: d, nodeID: n, allocatable: {count: 1}}]}
---
apiVersion: storage.k8s.io/v1
kind: VolumeAttachment
metadata: {name: f0}
spec: {attacher: a, nodeName: f0, source: {persistentVolumeName: f0}}
---
apiVersion: storage.k8s.io/v1
kind: CSIStorageCapacity
metadata: {name: f0}
storageClassName: f0
capacity: 1Gi
nodeTopology: {matchLabels: {a: b}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: f0}
rules: [{apiGroups: [""], resources: [pods], verbs: [get, list]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: f0}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects: [{kind: User, name: alice, apiGroup: rbac.authorization.k8s.io}, {kind: ServiceAccount, name: fuzz, namespace: kube-system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: f0}
aggregationRule: {clusterRoleSelectors: [{matchLabels: {a: b}}]}
rules: [{nonResourceURLs: [/metrics], verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: f0}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{kind: Group, name: people, apiGroup: rbac.authorization.k8s.io}]
---
apiVersion: authentication.k8s.io/v1
kind: TokenRequest
spec: {audiences: [a], expirationSeconds: 600, boundObjectRef: {kind: Pod, apiVersion: v1, name: f0}}
---
apiVersion: authentication.k8s.io/v1
kind: TokenReview
spec: {token: abc.def.ghi, audiences: [a]}
---
apiVersion: authorization.k8s.io/v1
kind: SubjectAccessReview
spec: {user: alice, groups: [people], resourceAttributes: {namespace: default, verb: list, resource: pods, labelSelector: {requirements: [{key: a, operator: In, values: [b]}]}}}
---
apiVersion: authorization.k8s.io/v1
kind: SelfSubjectAccessReview
spec: {nonResourceAttributes: {path: /metrics, verb: get}}
---
apiVersion: authorization.k8s.io/v1
kind: LocalSubjectAccessReview
metadata: {namespace: default}
spec: {user: alice, resourceAttributes: {namespace: default, verb: get, resource: pods}}
---
apiVersion: authorization.k8s.io/v1
kind: SelfSubjectRulesReview
spec: {namespace: default}
---
apiVersion: certificates.k8s.io/v1
kind: CertificateSigningRequest
metadata: {name: f0}
spec: {signerName: kubernetes.io/kube-apiserver-client, usages: [client auth, digital signature], expirationSeconds: 3600, request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlIS01ISUNBUUF3RURFT01Bd0dBMVVFQXd3RllXeHBZMlV3V1RBVEJnY3Foa2pPUFFJQkJnZ3Foa2pPUFFNQgotLS0tLUVORCBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0K}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: f0}
webhooks: [{name: a.example.com, clientConfig: {url: "https://127.0.0.1:1/x"}, rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [endpoints]}], sideEffects: None, admissionReviewVersions: [v1], failurePolicy: Ignore, timeoutSeconds: 1, matchConditions: [{name: c, expression: "request.name == 'f5'"}]}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: f0}
webhooks: [{name: b.example.com, clientConfig: {service: {name: f0, namespace: default, path: /m}}, rules: [{apiGroups: [batch], apiVersions: ["*"], operations: ["*"], resources: ["*"]}], sideEffects: NoneOnDryRun, admissionReviewVersions: [v1], reinvocationPolicy: IfNeeded, timeoutSeconds: 1}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: f0}
spec: {matchConstraints: {resourceRules: [{apiGroups: [apps], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [deployments]}]}, paramKind: {apiVersion: v1, kind: ConfigMap}, variables: [{name: n, expression: object.spec.replicas}], validations: [{expression: "variables.n < 5", messageExpression: "'too many: ' + string(variables.n)"}], auditAnnotations: [{key: k, valueExpression: "'v'"}]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: f0}
spec: {policyName: f0, paramRef: {name: f0, namespace: default, parameterNotFoundAction: Allow}, validationActions: [Deny, Audit]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata: {name: f0}
spec: {matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [configmaps]}]}, failurePolicy: Fail, reinvocationPolicy: Never, mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'add', path: '/metadata/labels', value: {'a': 'b'}}]"}}, {patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{metadata: Object.metadata{labels: {'c': 'd'}}}"}}]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata: {name: f0}
spec: {policyName: f0}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.fuzz.example.com}
spec:
  group: fuzz.example.com
  scope: Namespaced
  names: {plural: widgets, singular: widget, kind: Widget, shortNames: [wd]}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}, scale: {specReplicasPath: .spec.replicas, statusReplicasPath: .status.replicas}}
    additionalPrinterColumns: [{name: Size, type: integer, jsonPath: .spec.size}]
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            required: [size]
            x-kubernetes-validations: [{rule: "self.size < 100", message: too big}]
            properties:
              size: {type: integer, minimum: 0, default: 3}
              replicas: {type: integer}
              color: {type: string, enum: [red, green]}
              parts: {type: array, maxItems: 10, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [name], items: {type: object, required: [name], properties: {name: {type: string, maxLength: 20}, port: {x-kubernetes-int-or-string: true}}}}
              free: {type: object, x-kubernetes-preserve-unknown-fields: true}
          status: {type: object, properties: {replicas: {type: integer}}}
---
apiVersion: fuzz.example.com/v1
kind: Widget
metadata: {name: f0}
spec: {size: 5, color: red, replicas: 2, parts: [{name: a, port: 80}, {name: b, port: http}], free: {x: {y: [1, 2]}}}
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1.broken.example.com}
spec: {group: broken.example.com, version: v1, groupPriorityMinimum: 100, versionPriority: 10, insecureSkipTLSVerify: true, service: {name: f0, namespace: default, port: 443}}
